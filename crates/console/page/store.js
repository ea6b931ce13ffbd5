// Queue and channel: who fills it, who takes from it, who doesn't?
import { askAll, enc, useLive, usePath } from './api.js';
import { age, count, Fault, Head, html, line, plural, Spark, to, tone } from './parts.js';
import { Lane, Still } from './map.js';
import { Messages, Send } from './messages.js';
import { useState } from './preact.js';

/** Those at the top of a list, and one for all others. */
const top = (items, most, rest) => items.length <= most ? items : [...items.slice(0, most - 1), rest(items.slice(most - 1))];
const others = clients => ({ name: `${clients.length} more clients`, rate: clients.reduce((sum, c) => sum + c.rate, 0), says: '', href: '#/clients' });

/** Where messages come from and who takes them, as roads into the store and out of it. */
function Way({ store, clients, joins, at }) {
  const sends = clients.filter(c => c.links.some(l => !l.takes && l.store === store.name)), takes = clients.filter(c => c.links.some(l => l.takes && l.store === store.name));
  // A client with links elsewhere has no rate of its own for this store.
  const rated = (c, verb) => c.links.length === 1 ? `${count(c.rate)}/s` : `${verb}, and works elsewhere`, here = `${store.name}@${at}`;
  const into = [...joins.filter(j => j.destination === (j.at === at ? store.name : here)).map(j => ({ name: `join ${j.source} → ${store.name}`, rate: j.rate, says: `${j.at === at ? '' : `from ${j.at}, `}${count(j.rate)}/s`, still: j.state !== 'running', href: '#/joins' })),
    ...top(sends.map(c => ({ name: c.name, rate: c.rate, says: `client, ${rated(c, 'sends')}`, href: '#/clients' })), 3, others)];
  const out = [...top(takes.map(c => ({ name: c.name, rate: c.rate, still: c.state !== 'info', says: c.held_ms > 10000 ? `holds ${count(c.holds)} for ${age(c.held_ms)}` : `holds ${count(c.holds)}, ${rated(c, 'takes')}`, href: '#/clients' })), 4, others),
    ...joins.filter(j => j.at === at && j.source === store.name).slice(0, 3).map(j => ({ name: `join to ${j.destination}`, rate: j.rate, says: j.state === 'running' ? `${count(j.rate)}/s` : `${j.state}, ${plural(j.lag_events, 'event')} behind`, still: j.state !== 'running', href: '#/joins' }))];
  if (!into.length) into.push(store.in_rate ? { name: 'other brokers', says: 'send to it over links', rate: store.in_rate } : { name: 'nobody', says: 'sends to it now' });
  if (!out.length) out.push({ name: 'nobody', says: store.kind === 'queue' ? 'takes from it' : 'reads it now', still: store.kind === 'queue' && store.waits > 0 });
  const height = Math.max(148, 40 + 44 * Math.max(into.length, out.length)), middle = height / 2, y = (i, n) => middle + (i - (n - 1) / 2) * 44;
  const curve = (x1, y1, x2, y2) => `M${x1} ${y1}C${(x1 + x2) / 2} ${y1} ${(x1 + x2) / 2} ${y2} ${x2} ${y2}`;
  const side = (ends, left) => ends.map(({ name, says, rate, still, href }, i) => {
    const level = y(i, ends.length), d = left ? curve(300, level, 478, middle) : curve(686, middle, 864, level), place = { x: left ? 288 : 876, 'text-anchor': left ? 'end' : 'start' };
    const text = html`<text ...${place} y=${level - 1} class="name">${line(name).slice(0, 34)}</text><text ...${place} class="small ${still ? 'badly' : ''}" y=${level + 14}>${says}</text>`;
    return html`<g class=${still ? 'cutroad' : ''}><path class="kerb narrow" d=${d}/><path class="bed narrow" d=${d}/>${still ? html`<${Still} d=${d}/>` : html`<${Lane} d=${d} rate=${rate}/>`}${href ? html`<a href=${href}>${text}</a>` : text}</g>`;
  });
  const kept = store.kind === 'channel' ? `${plural(store.depth, 'event')} kept` : `${count(store.waits)} wait`;
  return html`<section class="panel way"><div class="map"><svg viewBox="0 0 1164 ${height}" role="group" aria-label="${count(store.in_rate)} a second come in, ${count(store.out_rate)} go out.">
    ${side(into, true)}${side(out, false)}<g class="town" transform="translate(478 ${middle - 36})"><rect width="208" height="72" rx="7"/><text class="name" x="14" y="25">${line(store.name).slice(0, 24)}</text>
    <text x="14" y="45" class="strong" style=${{ fill: store.state === 'info' ? 'var(--ink)' : `var(--${store.state})` }}>${kept}</text><text class="small" x="14" y="61">in ${count(store.in_rate)}/s, out ${count(store.out_rate)}/s</text>
    <${Spark} samples=${store.samples ?? store.stored} width=${62} height=${28} x="134" y="12" tone=${tone(store.state)}/></g></svg></div></section>`;
}

/** The answer to the page's question. */
function headline(s, joins) {
  const readers = [s.consumers && plural(s.consumers, 'client'), joins && plural(joins, 'join')].filter(Boolean).join(' and ') || 'nobody';
  const taken = s.consumers ? plural(s.consumers, 'client') : 'nobody';
  if (s.why) return `${plural(s.waits || s.depth, 'message')} ${(s.waits || s.depth) === 1 ? 'waits' : 'wait'}: ${s.why}.`;
  if (s.kind === 'channel') return `${plural(s.depth, 'event')} kept, read by ${readers}.`;
  if (!s.waits) return s.consumers ? `Nothing waits. ${taken} ${s.consumers === 1 ? 'takes' : 'take'} from it.` : 'It is empty, and nobody takes from it.';
  return `${plural(s.waits, 'message')} ${s.waits === 1 ? 'waits' : 'wait'}. ${s.consumers ? `${taken} ${s.consumers === 1 ? 'takes' : 'take'} from it.` : 'Nobody takes from it.'}`;
}

export function Store({ at, kind, name, brokers }) {
  const { data: store, error } = usePath(`/stores/${kind}/${enc(name)}`, at);
  const clients = usePath(`/clients?limit=50&store=${enc(name)}`, at).data?.items ?? [];
  const joins = useLive(() => askAll(brokers, '/joins'), `${brokers} joins`).data?.found.flatMap(({ at, items }) => items.map(join => ({ at, ...join }))) ?? [];
  const [sending, send] = useState(false);
  if (!store) return html`<${Head} title=${line(name)} sub=${error ? '' : 'Asking …'}/><${Fault} error=${error}/>`;
  const oldest = store.waits && store.oldest_ms > 1000 ? ` The oldest has waited for ${age(store.oldest_ms)}.` : '';
  return html`<${Head} title=${headline(store, joins.filter(j => j.at === at && j.source === name).length)} sub=${html`<b>${line(name)}</b>, a ${kind} at <a href=${to.broker(at)}>${at}</a>.${oldest}`}>
      ${!store.transmission && html`<button class="btn" type="button" aria-expanded=${sending} onClick=${() => send(!sending)}>Send a message</button>`}</${Head}>
    <${Fault} error=${error}/>${sending && html`<${Send} at=${at} kind=${kind} name=${name} onClose=${() => send(false)}/>`}
    <${Way} store=${store} clients=${clients} joins=${joins} at=${at}/>
    <${Messages} key=${`${at} ${kind} ${name}`} at=${at} kind=${kind} name=${name} depth=${store.depth} newest=${store.last_event_id}/>`;
}
