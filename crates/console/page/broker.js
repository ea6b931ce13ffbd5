// Broker: what does this site do?
import { usePath, useRights } from './api.js';
import { Listeners } from './connections.js';
import { age, bytes, clock, count, Fault, Head, html, Nothing, Panel, plural, Spark, State, to, tone } from './parts.js';
import { Day } from './day.js';
import { Members } from './members.js';
import { Sites } from './sites.js';
import { Alarms, linkState } from './network.js';
import { Stores } from './stores.js';

const Figure = ({ label, value, unit, samples, state }) => html`<div><span>${label}</span><b class=${state}>${value} <small>${unit}</small></b>${samples && html`<${Spark} samples=${samples} width=${58} height=${20} tone=${tone(state)}/>`}</div>`;

/** Two minutes of load, with its scale, and what happened meanwhile. */
function Minutes({ b }) {
  const [width, height, seconds] = [860, 132, 2], top = Math.max(10, ...b.stored, ...b.delivered), scale = 10 ** Math.floor(Math.log10(top)), ceiling = Math.ceil(top / scale * 2) / 2 * scale;
  const now = Date.now(), x = ago => width - 14 - ago / 120 * (width - 58), y = v => height - 22 - v / ceiling * (height - 40);
  const line = samples => `M${samples.map((v, i) => `${x((samples.length - 1 - i) * seconds).toFixed(1)} ${y(v).toFixed(1)}`).join('L')}`;
  const events = b.changes.filter(c => c.severity !== 'info').map(c => [(now - c.time) / 1000, c.text]).filter(([ago]) => ago > 0 && ago < 115).filter(([ago], i, all) => !i || ago - all[i - 1][0] > 25).slice(0, 2);
  return html`<svg class="hour" viewBox="0 0 ${width} ${height}" role="img" aria-label="Messages in and out in the last two minutes">
    ${[0, ceiling / 2, ceiling].map(v => html`<path d="M44 ${y(v)}H${width - 14}" stroke="var(--line)"/><text x="36" y=${y(v) + 4} text-anchor="end">${count(v)}</text>`)}
    ${[120, 90, 60, 30].map(ago => html`<text x=${x(ago)} y=${height - 5}>${clock(now - ago * 1000).slice(0, 8)}</text>`)}
    ${events.map(([ago, what]) => html`<path d="M${x(ago)} 14V${y(0)}" stroke="var(--bad-mark)" stroke-dasharray="2 3"/><text x=${x(ago) + (ago > 60 ? 5 : -5)} y="15" text-anchor=${ago > 60 ? 'start' : 'end'} class="bad">${what}</text>`)}
    ${[[b.delivered, 'var(--ink2)'], [b.stored, 'var(--flow)']].map(([samples, stroke]) => samples.length > 1 && html`<path d=${line(samples)} fill="none" stroke=${stroke} stroke-width="1.5"/>`)}</svg>`;
}

/** What fills the disk? A message that several stores hold counts for each. */
function Largest({ at }) {
  const stores = usePath('/stores?sort=-bytes&limit=5', at).data?.items.filter(s => s.bytes) ?? [];
  return stores.length > 0 && html`<${Panel} title="Largest stores"><table><tbody>${stores.map(s => html`<tr key=${`${s.kind} ${s.name}`}>
    <td><a href=${to.store(at, s.kind, s.name)}>${s.name}</a></td>
    <td><svg width="160" height="6" aria-hidden="true"><rect width=${Math.max(2, 160 * s.bytes / stores[0].bytes)} height="6" rx="2" fill="var(--flow)"/></svg></td>
    <td class="num">${bytes(s.bytes)}</td></tr>`)}</tbody></table></${Panel}>`;
}

const Gauge = ({ label, used, of, isLow, text }) => html`<div class="gauge"><span>${label}</span><span class=${isLow ? 'warn' : 'dim'}>${text}</span>
  ${of > 0 && html`<svg height="6" aria-hidden="true"><rect width="100%" height="6" rx="2" fill="var(--sunk)"/><rect width="${Math.min(100, 100 * used / of)}%" height="6" rx="2" fill=${tone(isLow && 'warn')}/></svg>`}</div>`;

/** Disk and memory, as far as the broker knows them. */
function Machine({ b }) {
  const m = b.machine ?? {}, has = code => b.alarms.some(alarm => alarm.code === code), within = (used, limit) => `${bytes(used)}${limit ? ` of ${bytes(limit)}` : ''}`;
  return b.machine && html`<${Panel} title="Disk and memory"><div class="sheet">
    ${m.disk_bytes > 0 && html`<${Gauge} label="Disk" used=${m.disk_bytes - m.disk_free_bytes} of=${m.disk_bytes} isLow=${has('DISK_LOW') || has('DISK_FULL')} text="${within(m.disk_free_bytes, m.disk_bytes)} free"/>`}
    ${m.memory_bytes > 0 && html`<${Gauge} label="Memory" used=${m.memory_bytes} of=${m.memory_limit_bytes} isLow=${has('MEMORY_LOW')} text=${within(m.memory_bytes, m.memory_limit_bytes)}/>`}
    <${Gauge} label="Messages in memory" used=${b.message_memory} of=${b.message_memory_limit} text=${within(b.message_memory, b.message_memory_limit)}/></div></${Panel}>`;
}

export function Broker({ name, network }) {
  const { data: b, error } = usePath('/overview', name), { view } = useRights(name);
  const clients = usePath('/clients?sort=-holds&limit=5', name).data?.items.filter(c => c.holds) ?? [];
  if (network?.brokers.find(other => other.name === name)?.activemq) return html`<${Head} title=${name} sub="An ActiveMQ broker. Its links provide at-least-once delivery. See its own console for statistics."/>`;
  if (!b) return html`<${Head} title=${name} sub=${error ? 'Currently unavailable:' : 'Loading …'}/><${Fault} error=${error}/>`;
  const hops = network?.brokers.find(other => other.name === name)?.hops;
  const up = age(b.uptime_seconds * 1000);
  return html`<${Head} title=${b.headline} sub="${b.name}: Postroad ${b.version}, up ${up}${hops ? `, ${plural(hops, 'link')} away` : ''}. ${plural(b.clients, 'client')}."><a class="btn" href="#/config/${encodeURIComponent(name)}">Configuration</a></${Head}>
    <${Fault} error=${error}/>
    <div class="figures"><${Figure} label="Messages in" value=${count(b.in_rate)} unit="/s" samples=${b.stored}/><${Figure} label="Messages out" value=${count(b.out_rate)} unit="/s" samples=${b.delivered}/>
      <${Figure} label="Backlog" value=${count(b.waits)} unit=${b.waits ? `oldest ${age(b.oldest_ms)}` : ''} samples=${b.waiting}/><${Figure} label="Dead letters" value=${count(b.dead_letters)} state=${b.dead_letters ? 'warn' : ''}/>
      <${Figure} label="Stored messages" value=${count(b.messages)} unit=${bytes(b.message_bytes)}/></div>
    <div class="cols wide"><div class="stack">${view !== false && html`<${Sites} at=${name}/><${Members} at=${name}/>`}<${Stores} brokers=${[name]}/>
        <${Panel} title="The last two minutes" tools=${html`<span class="state dim"><i class="stroke"></i>in</span><span class="state dim"><i class="stroke ink"></i>out</span><span class="grow"></span><span class="faint">messages per second</span>`}><${Minutes} b=${b}/></${Panel}>${view !== false && html`<${Day} path="/history" at=${name}/>`}<${Largest} at=${name}/></div>
      <div class="stack"><${Alarms} alarms=${b.alarms} omitted=${b.alarms_omitted} limit=${5}/><${Machine} b=${b}/>${view && html`<${Listeners} at=${name}/>`}
        <${Panel} title="Sent over links"><table><tbody>${b.links.map(l => { const bad = l.state !== 'running'; return html`<tr key=${l.name}><td><${State} state=${bad ? 'bad' : 'info'}><a href=${to.broker(l.to)}>${l.to}</a></${State}></td>
          <td class="num ${bad ? 'bad' : 'dim'}">${bad ? `${linkState({ state: l.state === 'stopped' ? 'stopped' : 'cut' })}, ${count(l.waits)} waiting` : `${count(l.rate)}/s`}</td><td class="num"><${Spark} samples=${l.samples} width=${52} height=${16} tone=${tone(bad && 'bad')}/></td></tr>`; })}</tbody></table>
          ${!b.links.length && html`<${Nothing}>No links.</${Nothing}>`}</${Panel}>
        <${Panel} title="Clients with unacknowledged messages" tools=${html`<span class="grow"></span><a class="flow" href="#/clients">All clients</a>`}><table><tbody>${clients.map(c => html`<tr key=${c.id}><td><${State} state=${c.state}>${c.name}</${State}></td><td class="num">${count(c.holds)}</td><td class="num ${c.state === 'info' ? 'dim' : c.state}">${age(c.held_ms)}</td></tr>`)}</tbody></table>
          ${!clients.length && html`<${Nothing}>None.</${Nothing}>`}</${Panel}></div></div>`;
}
