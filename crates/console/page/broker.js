// Broker: what does this site do? And the list of queues and channels, which is the same for one broker and for all.
import { askAll, query, useLive, usePath } from './api.js';
import { age, bytes, clock, count, Fault, Head, html, Nothing, Panel, plural, Spark, State, to, tone } from './parts.js';
import { Members } from './members.js';
import { Alarms, linkState } from './network.js';
import { useState } from './preact.js';

const ORDERS = [['-waits', 'Longest queue first'], ['-oldest_ms', 'Longest wait first'], ['-in_rate', 'Most a second'], ['name', 'By name']];

/** Queues and channels of some brokers. */
export function Stores({ brokers, limit = 12, wanted = '' }) {
  const [sort, setSort] = useState('-waits');
  // Queues for links are the broker's own business, unless something waits there.
  const path = query('/stores', { sort, limit, match: wanted, filter: 'transmission = FALSE OR waits > 0' });
  const { data, error } = useLive(() => askAll(brokers, path), `${brokers} ${path}`);
  const many = brokers.length > 1, [member, falls] = sort[0] === '-' ? [sort.slice(1), -1] : [sort, 1];
  const rows = (data?.found ?? []).flatMap(({ at, items }) => items.map(item => ({ at, ...item })));
  const order = (a, b) => (a[member] > b[member] ? 1 : a[member] < b[member] ? -1 : 0) * falls;
  const shown = rows.sort(order).slice(0, Math.max(limit, 12));
  const total = (data?.found ?? []).reduce((n, page) => n + page.total, 0);
  return html`<${Panel} title="Queues and channels" tools=${html`<div class="chips" role="group" aria-label="Order">${ORDERS.map(([key, text]) => html`<button type="button" aria-pressed=${sort === key} onClick=${() => setSort(key)}>${text}</button>`)}</div>
      <span class="grow"></span><span class="faint">${total > shown.length ? `${count(shown.length)} of ${count(total)}` : count(total)}</span>`}>
    <${Fault} error=${error}/>
    <table><thead><tr><th>Name</th>${many && html`<th>At</th>`}<th class="num">Wait</th><th class="num">Oldest</th><th class="num">In /s</th><th class="num">Out /s</th><th>Last 2 min</th><th class="num">Taken by</th><th class="why">Why it waits</th></tr></thead><tbody>
    ${shown.map(s => html`<tr key=${`${s.at} ${s.kind} ${s.name}`}><td><a href=${to.store(s.at, s.kind, s.name)}>${s.name}</a> ${(s.transmission || s.kind === 'channel') && html`<span class="faint">${s.transmission ? 'for a link' : 'channel'}</span>`}</td>
      ${many && html`<td class="dim">${s.at}</td>`}<td class="num ${s.waits ? s.state : ''}">${count(s.waits)}</td><td class="num">${s.waits ? age(s.oldest_ms) : html`<span class="faint">–</span>`}</td>
      <td class="num">${count(s.in_rate)}</td><td class="num">${count(s.out_rate)}</td><td><${Spark} samples=${s.samples} width=${60} height=${16} tone=${tone(s.state)}/></td>
      <td class="num">${s.consumers}</td><td class="cut">${s.why && html`<${State} state=${s.state}>${s.why}</${State}>`}</td></tr>`)}
    ${data && !rows.length && html`<tr><td colspan="9"><${Nothing}>${wanted ? `Nothing is named like '${wanted}'.` : 'There is none yet. Clients make queues when they first use them.'}</${Nothing}></td></tr>`}</tbody></table></${Panel}>`;
}

/** All queues and channels of the network. */
export function AllStores({ brokers }) {
  const [wanted, want] = useState('');
  return html`<${Head} title="Queues and channels" sub="Those where most waits come first.">
      <input class="text find-here" aria-label="Name" placeholder="Name, or a pattern like orders.*" value=${wanted} onInput=${e => want(e.target.value)}/></${Head}>
    <${Stores} brokers=${brokers} limit=${100} wanted=${wanted}/>`;
}

const Figure = ({ label, value, unit, samples, state }) => html`<div><span>${label}</span><b class=${state}>${value} <small>${unit}</small></b>${samples && html`<${Spark} samples=${samples} width=${58} height=${20} tone=${tone(state)}/>`}</div>`;

/** Two minutes of load, with its scale, and what happened meanwhile. */
function Minutes({ b }) {
  const [width, height, seconds] = [860, 132, 2], top = Math.max(10, ...b.stored, ...b.delivered), scale = 10 ** Math.floor(Math.log10(top)), ceiling = Math.ceil(top / scale * 2) / 2 * scale;
  const now = Date.now(), x = ago => width - 14 - ago / 120 * (width - 58), y = v => height - 22 - v / ceiling * (height - 40);
  const line = samples => `M${samples.map((v, i) => `${x((samples.length - 1 - i) * seconds).toFixed(1)} ${y(v).toFixed(1)}`).join('L')}`;
  const events = b.changes.filter(c => c.severity !== 'info').map(c => [(now - c.time) / 1000, c.text]).filter(([ago]) => ago > 0 && ago < 115).filter(([ago], i, all) => !i || ago - all[i - 1][0] > 25).slice(0, 2);
  return html`<svg class="hour" viewBox="0 0 ${width} ${height}" role="img" aria-label="Taken in and given out in the last two minutes">
    ${[0, ceiling / 2, ceiling].map(v => html`<path d="M44 ${y(v)}H${width - 14}" stroke="var(--line)"/><text x="36" y=${y(v) + 4} text-anchor="end">${count(v)}</text>`)}
    ${[120, 90, 60, 30].map(ago => html`<text x=${x(ago)} y=${height - 5}>${clock(now - ago * 1000).slice(0, 8)}</text>`)}
    ${events.map(([ago, what]) => html`<path d="M${x(ago)} 14V${y(0)}" stroke="var(--bad-mark)" stroke-dasharray="2 3"/><text x=${x(ago) + (ago > 60 ? 5 : -5)} y="15" text-anchor=${ago > 60 ? 'start' : 'end'} class="bad">${what}</text>`)}
    ${[[b.delivered, 'var(--ink2)'], [b.stored, 'var(--flow)']].map(([samples, stroke]) => samples.length > 1 && html`<path d=${line(samples)} fill="none" stroke=${stroke} stroke-width="1.5"/>`)}</svg>`;
}

/** What fills the disk? A message that several stores hold counts for each. */
function Largest({ at }) {
  const stores = usePath('/stores?sort=-bytes&limit=5', at).data?.items.filter(s => s.bytes) ?? [];
  return stores.length > 0 && html`<${Panel} title="The largest stores"><table><tbody>${stores.map(s => html`<tr key=${`${s.kind} ${s.name}`}>
    <td><a href=${to.store(at, s.kind, s.name)}>${s.name}</a></td>
    <td><svg width="160" height="6" aria-hidden="true"><rect width=${Math.max(2, 160 * s.bytes / stores[0].bytes)} height="6" rx="2" fill="var(--flow)"/></svg></td>
    <td class="num">${bytes(s.bytes)}</td></tr>`)}</tbody></table></${Panel}>`;
}

export function Broker({ name, network }) {
  const { data: b, error } = usePath('/overview', name);
  const clients = usePath('/clients?sort=-holds&limit=5', name).data?.items.filter(c => c.holds) ?? [];
  if (!b) return html`<${Head} title=${name} sub=${error ? 'These are not known now:' : 'Asking …'}/><${Fault} error=${error}/>`;
  const hops = network?.brokers.find(other => other.name === name)?.hops;
  const up = age(b.uptime_seconds * 1000);
  return html`<${Head} title=${b.headline} sub="${b.name}: Postroad ${b.version}, up ${up}${hops ? `, ${plural(hops, 'link')} away` : ''}. ${plural(b.clients, 'client')}."><a class="btn" href="#/config/${encodeURIComponent(name)}">Configuration</a></${Head}>
    <${Fault} error=${error}/>
    <div class="figures"><${Figure} label="Taken in" value=${count(b.in_rate)} unit="/s" samples=${b.stored}/><${Figure} label="Given out" value=${count(b.out_rate)} unit="/s" samples=${b.delivered}/>
      <${Figure} label="Wait" value=${count(b.waits)} unit=${b.waits ? `oldest ${age(b.oldest_ms)}` : ''} samples=${b.waiting}/><${Figure} label="Dead letters" value=${count(b.dead_letters)} state=${b.dead_letters ? 'warn' : ''}/>
      <${Figure} label="Messages held" value=${count(b.messages)} unit=${bytes(b.message_bytes)}/></div>
    <div class="cols wide"><div class="stack"><${Members} at=${name}/><${Stores} brokers=${[name]}/>
        <${Panel} title="The last two minutes" tools=${html`<span class="state dim"><i class="stroke"></i>taken in</span><span class="state dim"><i class="stroke ink"></i>given out</span><span class="grow"></span><span class="faint">messages a second</span>`}><${Minutes} b=${b}/></${Panel}><${Largest} at=${name}/></div>
      <div class="stack"><${Alarms} alarms=${b.alarms} limit=${5}/>
        <${Panel} title="Sent over links"><table><tbody>${b.links.map(l => { const bad = l.state !== 'running'; return html`<tr key=${l.name}><td><${State} state=${bad ? 'bad' : 'info'}><a href=${to.broker(l.to)}>${l.to}</a></${State}></td>
          <td class="num ${bad ? 'bad' : 'dim'}">${bad ? `${linkState({ state: l.state === 'stopped' ? 'stopped' : 'cut' })}, ${count(l.waits)} wait` : `${count(l.rate)}/s`}</td><td class="num"><${Spark} samples=${l.samples} width=${52} height=${16} tone=${tone(bad && 'bad')}/></td></tr>`; })}</tbody></table>
          ${!b.links.length && html`<${Nothing}>It has none.</${Nothing}>`}</${Panel}>
        <${Panel} title="Who holds messages" tools=${html`<span class="grow"></span><a class="flow" href="#/clients">All clients</a>`}><table><tbody>${clients.map(c => html`<tr key=${c.id}><td><${State} state=${c.state}>${c.name}</${State}></td><td class="num">${count(c.holds)}</td><td class="num ${c.state === 'info' ? 'dim' : c.state}">${age(c.held_ms)}</td></tr>`)}</tbody></table>
          ${!clients.length && html`<${Nothing}>Nobody.</${Nothing}>`}</${Panel}></div></div>`;
}
