// Network: where does it stand?
import { advice } from './advice.js';
import { NetworkMap, roundTrip } from './map.js';
import { useState } from './preact.js';
import { age, ago, clock, count, Fault, Head, html, Mark, Nothing, Panel, plural, Spark, State, to, tone } from './parts.js';

/** Where an alarm leads. */
function place({ noun, object, broker, code }) {
  if (code === 'DEAD_LETTERS') return '#/dead';
  if (noun === 'queue' || noun === 'channel') return to.store(broker, noun, object);
  return { client: to.client(broker, object), link: `#/links/${encodeURIComponent(broker)}`, subscription: `#/subscribers/${encodeURIComponent(broker)}`, join: '#/joins', bridge: `#/bridges/${encodeURIComponent(broker)}` }[noun] ?? to.broker(broker);
}

/** What needs somebody. */
export function Alarms({ alarms, omitted, limit = 8 }) {
  const [showsAll, showAll] = useState(false), shown = showsAll ? alarms : alarms.slice(0, limit);
  return html`<${Panel} title="Needs attention">
  ${shown.map(a => html`<div class="ask" key=${`${a.broker} ${a.code} ${a.object}`}><${Mark} state=${a.severity}/><div><a href=${place(a)}><b>${a.what}</b></a><time>${ago(a.since)}</time></div>
    <p>${advice(a.why)} <code class="faint">${a.code}</code></p></div>`)}
  ${!alarms.length && html`<${Nothing}>No problems found.</${Nothing}>`}
  ${alarms.length > shown.length ? html`<${Nothing}><button type="button" class="plain" onClick=${() => showAll(true)}>Show ${count(alarms.length - shown.length)} more</button></${Nothing}>`
    : omitted > 0 && html`<${Nothing}>${plural(omitted, 'less urgent alarm is', 'less urgent alarms are')} not listed.</${Nothing}>`}</${Panel}>`;
}

export const Changes = ({ changes }) => html`<${Panel} title="Recent changes" tools=${html`<span class="grow"></span><a class="flow" href="#/activity">All</a>`}>
  ${changes.slice(0, 5).map(c => html`<div class="ask"><span></span><div><span>${c.text}</span></div><p class="faint">${clock(c.time)} ${c.broker}${c.by && `, ${c.by}`}</p></div>`)}
  ${!changes.length && html`<${Nothing}>No changes since startup.</${Nothing}>`}</${Panel}>`;

const ORDER = { cut: 0, stopped: 1, unknown: 2 };
/** What a link does, in words. */
export function linkState(link) {
  if (link.state === 'stopped' || link.state === 'unknown') return link.state;
  if (link.state === 'cut') return link.next_call_in_ms ? `down, retries in ${age(link.next_call_in_ms)}` : 'down';
  return link.detour ? `running, on the alternative route ${link.detour.join(' – ')}` : 'running';
}

function Links({ links }) {
  const sorted = [...links].sort((a, b) => (ORDER[a.state] ?? 3) - (ORDER[b.state] ?? 3) || (b.there + b.back) - (a.there + a.back));
  return html`<section class="panel"><table><thead><tr><th>Link</th><th>State</th><th class="num">Forward /s</th><th class="num">Reverse /s</th><th class="num">Backlog</th><th class="num">Round trip</th><th>Last 2 min</th><th class="num">Since</th></tr></thead><tbody>
    ${sorted.map(l => { const unknown = l.state === 'unknown', bad = l.state !== 'running' && !unknown; return html`<tr key=${`${l.a} ${l.b}`}><td><a href=${to.broker(l.a)}>${l.a} – ${l.b}</a></td>
      <td><${State} state=${unknown ? 'unknown' : bad ? 'bad' : 'info'}>${linkState(l)}</${State}></td>
      <td class="num">${count(l.there)}</td><td class="num">${count(l.back)}</td><td class="num ${bad && l.waits ? 'bad' : ''}">${count(unknown ? null : l.waits)}</td><td class="num">${roundTrip(l)}</td>
      <td><${Spark} samples=${l.samples} width=${84} height=${16} tone=${tone(bad && 'bad')}/></td><td class="num">${ago(l.since)}</td></tr>`; })}
    ${!links.length && html`<tr><td colspan="8"><${Nothing}>This broker has no links. <a href="#/links">Invite another broker</a></${Nothing}></td></tr>`}</tbody></table></section>`;
}

const sum = (items, key) => items.reduce((total, item) => total + item[key], 0);

export function Network({ network, error }) {
  if (!network) return html`<${Head} title="Network" sub=${error ? '' : 'Loading …'}/><${Fault} error=${error}/>`;
  const { brokers, links } = network, stores = sum(brokers, 'queues') + sum(brokers, 'channels');
  const many = [[brokers.length, 'broker'], [links.length, 'link'], [stores, 'store'], [sum(brokers, 'clients'), 'client']];
  return html`<${Head} title=${network.headline} sub=${many.map(([n, noun]) => plural(n, noun)).join(', ')}><a class="btn" href="#/stores">Queues and channels</a></${Head}>
    <${Fault} error=${error}/>
    <div class="cols wide"><div class="stack"><${NetworkMap} network=${network}/><${Links} links=${links}/></div>
      <div class="stack"><${Alarms} alarms=${network.alarms} omitted=${sum(brokers.filter(b => b.answers), 'alarms_omitted')}/><${Changes} changes=${network.changes}/></div></div>`;
}
