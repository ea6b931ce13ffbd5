// Queue and channel: who fills it, who takes from it, who doesn't?
import { askAll, enc, segment, useLive, usePath, useRights } from './api.js';
import { age, count, Fault, Head, html, line, plural, Spark, to, tone } from './parts.js';
import { Lane, Still } from './map.js';
import { Consumers } from './connections.js';
import { Day } from './day.js';
import { useManagement } from './manage.js';
import { Messages, Scheduled } from './messages.js';
import { SubscriptionList } from './subscribers.js';

/** Those at the top of a list, and one for all others. */
const top = (items, most, rest) => items.length <= most ? items : [...items.slice(0, most - 1), rest(items.slice(most - 1))];
const rest = (noun, isCut) => items => ({ name: `${isCut ? 'over ' : ''}${items.length} more ${noun}`, rate: items.reduce((sum, it) => sum + it.rate, 0), says: '', href: `#/${noun}` });

/** Where messages come from and who takes them, as roads into the store and out of it. */
function Way({ store, clients, isCut, joins, at }) {
  const others = rest('clients', isCut);
  const sends = clients.filter(c => c.links.some(l => !l.takes && l.store === store.name)), takes = clients.filter(c => c.links.some(l => l.takes && l.store === store.name));
  // A client with links elsewhere has no rate of its own for this store.
  const rated = (c, verb) => c.links.length === 1 ? `${count(c.rate)}/s` : `${verb}, among others`, here = `${store.name}@${at}`;
  const into = [...joins.filter(j => j.destination === (j.at === at ? store.name : here)).map(j => ({ name: `join ${j.source} → ${store.name}`, rate: j.rate, says: `${j.at === at ? '' : `from ${j.at}, `}${count(j.rate)}/s`, still: j.state !== 'running', href: '#/joins' })),
    ...top(sends.map(c => ({ name: c.name, rate: c.rate, says: `client, ${rated(c, 'sends')}`, href: '#/clients' })), 3, others)];
  const out = [...top(takes.map(c => ({ name: c.name, rate: c.rate, still: c.state !== 'info', says: c.held_ms > 10000 ? `${count(c.holds)} unacked for ${age(c.held_ms)}` : `${count(c.holds)} unacked, ${rated(c, 'receives')}`, href: '#/clients' })), 4, others),
    ...top(joins.filter(j => j.at === at && j.source === store.name).map(j => ({ name: `join to ${j.destination}`, rate: j.rate, says: j.state === 'running' ? `${count(j.rate)}/s` : `${j.state}, ${plural(j.lag_events, 'event')} behind`, still: j.state !== 'running', href: '#/joins' })), 4, rest('joins'))];
  if (!into.length) into.push(store.in_rate ? { name: 'recent traffic', says: `${count(store.in_rate)}/s in`, rate: store.in_rate } : { name: 'no producers', says: 'at the moment' });
  if (!out.length) out.push({ name: store.kind === 'queue' ? 'no consumers' : 'no readers', says: 'at the moment', still: store.kind === 'queue' && store.waits > 0 });
  const height = Math.max(148, 40 + 44 * Math.max(into.length, out.length)), middle = height / 2, y = (i, n) => middle + (i - (n - 1) / 2) * 44;
  const curve = (x1, y1, x2, y2) => `M${x1} ${y1}C${(x1 + x2) / 2} ${y1} ${(x1 + x2) / 2} ${y2} ${x2} ${y2}`;
  const side = (ends, left) => ends.map(({ name, says, rate, still, href }, i) => {
    const level = y(i, ends.length), d = left ? curve(300, level, 478, middle) : curve(686, middle, 864, level), place = { x: left ? 288 : 876, 'text-anchor': left ? 'end' : 'start' };
    const text = html`<text ...${place} y=${level - 1} class="name">${line(name).slice(0, 34)}</text><text ...${place} class="small ${still ? 'badly' : ''}" y=${level + 14}>${says}</text>`;
    return html`<g class=${still ? 'cutroad' : ''}><path class="kerb narrow" d=${d}/><path class="bed narrow" d=${d}/>${still ? html`<${Still} d=${d}/>` : html`<${Lane} d=${d} rate=${rate}/>`}${href ? html`<a href=${href}>${text}</a>` : text}</g>`;
  });
  const kept = store.kind === 'channel' ? `${plural(store.depth, 'event')} stored` : `${count(store.waits)} waiting`;
  return html`<section class="panel way"><div class="map"><svg viewBox="0 0 1164 ${height}" role="group" aria-label="${count(store.in_rate)} messages per second in, ${count(store.out_rate)} out.">
    ${side(into, true)}${side(out, false)}<g class="town" transform="translate(478 ${middle - 36})"><rect width="208" height="72" rx="7"/><text class="name" x="14" y="25">${line(store.name).slice(0, 24)}</text>
    <text x="14" y="45" class="strong" style=${{ fill: store.state === 'info' ? 'var(--ink)' : `var(--${store.state})` }}>${kept}</text><text class="small" x="14" y="61">in ${count(store.in_rate)}/s, out ${count(store.out_rate)}/s</text>
    <${Spark} samples=${store.samples ?? store.stored} width=${62} height=${28} x="134" y="12" tone=${tone(store.state)}/></g></svg></div></section>`;
}

/** The answer to the page's question. */
function headline(s, joins) {
  const readers = [s.consumers && plural(s.consumers, 'client'), joins && plural(joins, 'join')].filter(Boolean).join(' and ') || 'nobody';
  const taken = s.consumers ? plural(s.consumers, 'consumer') : 'no consumers';
  if (s.paused && (s.alarms ?? []).every(code => code === 'QUEUE_UNATTENDED')) return `It is paused. ${plural(s.waits, 'message')} waiting.`;
  if (s.why) return `${plural(s.waits || s.depth, 'message')} waiting: ${s.why}.`;
  if (s.kind === 'channel') return `${plural(s.depth, 'event')} stored${readers === 'nobody' ? '. No active readers' : `, read by ${readers}`}.`;
  if (!s.waits && s.scheduled) return `${plural(s.scheduled, 'message is', 'messages are')} scheduled.`;
  if (!s.waits) return s.consumers ? `No backlog, ${taken}.` : 'Empty, with no consumers.';
  return `${plural(s.waits, 'message')} waiting, ${taken}.`;
}

export function Store({ at, kind, name, brokers }) {
  const path = `/stores/${kind}/${segment(name)}`, { data: store, error, again } = usePath(path, at);
  const { items: clients = [], next } = usePath(`/clients?limit=50&store=${enc(name)}`, at).data ?? {};
  const joins = useLive(() => askAll(brokers, '/joins?limit=10000'), `${brokers} joins`).data?.found.flatMap(({ at, items }) => items.map(join => ({ at, ...join }))) ?? [];
  const place = { at, kind, name }, { manage, browse } = useRights(at, kind, name), { buttons, form } = useManagement(place, store, again);
  if (!store) return html`<${Head} title=${line(name)} sub=${error ? '' : 'Loading …'}/><${Fault} error=${error}/>`;
  const oldest = store.waits && store.oldest_ms > 1000 ? ` The oldest has waited for ${age(store.oldest_ms)}.` : '';
  return html`<${Head} title=${headline(store, joins.filter(j => j.at === at && j.source === name).length)} sub=${html`<b>${line(name)}</b>, a ${kind} at <a href=${to.broker(at)}>${at}</a>.${oldest}`}>
      ${manage && !store.transmission && buttons}</${Head}>
    <${Fault} error=${error}/>${form}
    <${Way} store=${store} clients=${clients} isCut=${Boolean(next)} joins=${joins} at=${at}/>
    <${Consumers} ...${place} clients=${clients} total=${store.consumers}/>
    ${kind === 'channel' && html`<${SubscriptionList} at=${at} channel=${name}/>`}
    ${browse && store.scheduled > 0 && html`<${Scheduled} store=${place} total=${store.scheduled} manage=${manage}/>`}
    <div class="stack">${browse && html`<${Messages} store=${place} depth=${store.depth} newest=${store.last_event_id} manage=${manage}/>`}
      <${Day} path="${path}/history" at=${at} recent=${store}/></div>`;
}
