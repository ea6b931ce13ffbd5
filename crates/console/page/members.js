// The machines of a cluster: who leads, and who lacks something.
import { post, usePath, useRights } from './api.js';
import { useState } from './preact.js';
import { age, bytes, html, Panel, plural, State, Sure, useAction } from './parts.js';

const ROLES = { leader: '(leader)', voter: '(follower)', copy: '(replica)' };
/** The states in which a member can't be relied on for a majority. */
const TROUBLES = { catching_up: 'catching up', fetching_snapshot: 'fetching a snapshot', stalled: 'disk stalled', disk_full: 'disk full' };

/** A ring for each member; the leader's is filled. */
function Dot({ m }) {
  const colour = m.reached ? 'var(--flow)' : 'var(--bad-mark)';
  return html`<svg width="12" height="12" viewBox="0 0 12 12" aria-hidden="true"><circle cx="6" cy="6" r="4.5" stroke=${colour} stroke-width="2" fill=${m.role === 'leader' ? colour : 'none'}/></svg>`;
}

function Progress({ m }) {
  const trouble = TROUBLES[m.health?.state];
  if (trouble) return html`<${State} state=${m.health.state === 'catching_up' ? 'warn' : 'bad'}>${trouble}</${State}>`;
  if (!m.reached) return html`<${State} state="bad">unreachable${m.silent_ms >= 1000 && ` for ${age(m.silent_ms)}`}</${State}>`;
  if (m.disk_full) return html`<${State} state="bad">disk full</${State}>`;
  return m.behind ? `${plural(m.behind, 'entry', 'entries')} behind` : 'up to date';
}

/**
 * The cells with a member's own figures.
 * @param {{ health: import('./openapi.js').MemberHealth | null }} props
 */
function Figures({ health }) {
  if (!health || health.state === 'unreachable') return html`<td class="num dim" colspan="3">–</td>`;
  const { disk_free_bytes: free, disk_low_bytes: low, memory_bytes: memory } = health.machine;
  return html`<td class="num"><span class=${free !== null && free < low ? 'warn' : 'dim'}>${free === null ? '–' : bytes(free)}</span></td>
    <td class="num"><span class=${health.slow_for_ms ? 'warn' : 'dim'}>${health.sync_ms} ms</span></td>
    <td class="num dim">${memory === null ? '–' : bytes(memory)}</td>`;
}

/** Shows nothing for a broker that is no cluster. */
export function Members({ at }) {
  const { data, again } = usePath('/members', at);
  const { run, said, busy } = useAction(again), { manage } = useRights(at), [wanted, want] = useState(null);
  if (wanted != null && data?.items.some(m => m.member === wanted && m.role === 'leader')) want(null);
  if (!data?.items.length) return null;
  const voters = data.items.filter(m => m.role !== 'copy');
  const spare = voters.filter(m => m.reached && !TROUBLES[m.health?.state]).length - Math.floor(voters.length / 2) - 1;
  const lead = m => run(() => post(`/members/${m.member}/lead`, {}, at).then(() => want(m.member)), '');
  return html`<${Panel} title="Members" tools=${html`<span class="grow"></span><span class=${spare > 0 ? 'faint' : 'warn'}>${spare > 0 ? `tolerates ${plural(spare, 'member failure')}` : 'no failure tolerance'}</span>`}>
    <table><thead><tr><th>Member</th><th>Address</th><th>Version</th><th>Log</th><th class="num">Disk free</th><th class="num">Sync</th><th class="num">Memory</th><th class="num">Hand over</th></tr></thead><tbody>
    ${data.items.map(m => html`<tr key=${m.member}><td><span class="state"><${Dot} m=${m}/><span>Member ${m.member} ${ROLES[m.role]}</span></span></td>
      <td class="dim">${m.address}</td><td class="dim">${m.version ?? '–'}</td><td><${Progress} m=${m}/></td><${Figures} health=${m.health}/>
      <td class="num">${manage && m.role === 'voter' && m.reached && html`<${Sure} quiet label="Make leader" question="All clients will have to reconnect." yes="Hand over" disabled=${busy} onYes=${() => lead(m)}/>`}</td></tr>`)}
    </tbody></table>${said}${data.items.some(m => m.member === wanted && m.role === 'voter' && m.reached) && html`<p class="nothing" role="status">Member ${wanted} is becoming the leader.</p>`}</${Panel}>`;
}
