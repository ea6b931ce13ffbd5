// Explain: where is a message, and who had it? Where does an address lead?
import { advice } from './advice.js';
import { ask, enc, query, segment, useLive, useRights } from './api.js';
import { clock, Command, count, Fault, Head, html, line, plural, State, to, word } from './parts.js';
import { WayMap } from './map.js';
import { Message } from './message.js';
import { useState } from './preact.js';

const STONE = html`<svg width="21" height="24" viewBox="0 0 18 20" aria-hidden="true"><path d="M2 19V8a7 7 0 0 1 14 0v11z" fill="var(--ink2)"/></svg>`;
const dot = colour => html`<svg class="dot" width="12" height="12" aria-hidden="true"><circle cx="6" cy="6" r="4" fill="var(--panel)" stroke=${colour} stroke-width="2"/></svg>`;
const capital = text => text[0].toUpperCase() + text.slice(1);

/** One step of a way. A broker is a milestone. */
const Step = ({ broker, time, colour = 'var(--flow)', children }) => html`<div class=${broker && 'stone'}>
  <time>${time && clock(time).replace(/:..:..$/, seconds => `${seconds}.${String(time % 1000).padStart(3, '0')}`)}</time><span class="rail">${broker ? STONE : dot(colour)}</span>
  <div class="said">${broker && html`<b>${line(broker)}</b> `}${children}</div></div>`;

function leads({ error, result, at }) {
  if (error) return `The address can't be resolved: ${error.message}.`;
  if (result.place === 'remote') return `It resolves to ${result.name} at ${result.broker}.`;
  if (result.place === 'created-by-use') return `It resolves to ${result.name} at ${at}, which is auto-created.`;
  return `It resolves to the ${result.place} ${result.name} at ${at}.`;
}

/** The rules that say more than the result does: aliases, remote queues and the like. */
const isDetour = ({ matched, why }) => matched && /^(alias|broker alias|remote queue|advertised|the topic object)/.test(why);

/** One broker's part in the route of an address. */
function did({ at, address, result, way = [] }) {
  const from = way.length > 1 ? `from ${line(way.at(-2))}` : '', name = html`<code>${line(result?.name ?? address)}</code>`;
  if (!result) return html`${from ? 'gets' : 'resolves'} ${name} ${from}`;
  if (result.place === 'remote') return html`sends ${name} on to ${line(result.broker)}`;
  if (result.place === 'created-by-use') return html`creates ${name} on first use`;
  if (result.place === 'dynamic') return html`creates a temporary queue from ${name}`;
  return html`${result.place} ${result.place === 'topic' ? name : html`<a class="flow" href=${to.store(at, result.place, result.name)}>${name}</a>`}${from && `, ${from}`}`;
}

const Receivers = ({ receivers }) => html`<table class="fates even"><tbody>${receivers.map(r => html`<tr>
  <td><${State} state=${r.gets ? 'done' : 'no'}>${line(r.name)}</${State}></td><td>${line(r.why)}</td></tr>`)}</tbody></table>`;

function ofAddress(stations) {
  const steps = stations.map(s => html`<${Step} broker=${s.at}>${did(s)}</${Step}>
    ${s.steps?.filter(isDetour).map(step => html`<${Step}><b>${line(step.name)}</b>: ${line(step.why)}</${Step}>`)}
    ${s.notes?.map(note => html`<${Step}>${capital(line(advice(note)))}</${Step}>`)}
    ${s.receivers?.length > 0 && html`<${Step}><${Receivers} receivers=${s.receivers}/></${Step}>`}
    ${s.receivers?.length === 0 && html`<${Step}>It has no receivers.</${Step}>`}
    ${s.error && html`<${Step} colour="var(--bad-mark)"><b>${line(advice(s.error.message))}</b></${Step}>`}`);
  return { title: advice(stations[0].summary ?? leads(stations[0])), steps, ways: stations.map(s => s.way ?? [s.at]) };
}

/** A reason, with the part of the filter that failed. */
function marked({ reason, unmet }) {
  const at = unmet ? reason.lastIndexOf(unmet) : -1;
  return at < 0 ? line(reason) : html`${line(reason.slice(0, at))}<code><mark>${line(unmet)}</mark></code>${line(reason.slice(at + unmet.length))}`;
}

const Joins = ({ joins }) => joins.length > 0 && html`<table class="fates"><tbody>${joins.map(j => html`<tr>
  <td><${State} state=${j.taken ? 'done' : j.taken === false ? 'no' : 'warn'}>${line(j.destination)}</${State}></td><td>${marked(j)}</td></tr>`)}</tbody></table>`;

/** Everything that happened at one broker, in the order of its clock. */
function happened({ broker, found, history }) {
  const stored = found.map(f => [f.arrived, html`<${Step} time=${f.arrived}>
    ${f.topic ? html`${capital(line(f.name))} contains the message, on topic <b>${line(f.topic)}</b>`
      : html`${capital(f.kind)} <a href=${to.store(broker, f.kind, f.name)}><b>${line(f.name)}</b></a> stored the message as event ${count(f.event)}`}. ${capital(line(f.state))}.<${Joins} joins=${f.joins}/></${Step}>`]);
  // Each store that has the message knows the same returns.
  const returns = new Map(found.flatMap(f => f.returns.map((r, i) => [`${i} ${r.time} ${r.client}`, r])));
  const returned = [...returns.values()].map(r => [r.time, html`<${Step} time=${r.time} colour="var(--warn-mark)">
    ${capital(line(r.client))} received the message from <b>${line(r.store)}</b> and ${r.how}.</${Step}>`]);
  const held = found.flatMap(f => f.held_by.map(client => html`<${Step}>${capital(line(client))} received the message from <b>${line(f.name)}</b>. Not acknowledged yet.</${Step}>`));
  const passed = kinds => history.filter(h => kinds.test(h.what)).map(h => [h.time, html`<${Step} time=${h.time} colour=${h.failed ? 'var(--warn-mark)' : undefined}>${capital(line(h.text))}.</${Step}>`]);
  return [...passed(/sent|arrived/), ...[...stored, ...returned, ...passed(/forwarded|delivered|consumed/)].sort(([a], [b]) => a - b)].map(([, step]) => step).concat(held);
}

function ofMessage(stations) {
  // Brokers stand in the order of the message's way: their clocks may differ.
  const way = (station, seen = []) => {
    const from = station?.history?.find(h => h.what === 'arrived')?.peer;
    return from && !seen.includes(from) ? [...way(stations.find(s => s.broker === from), [...seen, from]), from] : station?.found[0]?.passed ?? [];
  };
  const having = stations.filter(s => s.found.length || s.history?.length).sort((a, b) => way(a).length - way(b).length);
  const past = having.flatMap(s => s.history.map(h => ({ ...h, at: s.broker }))), end = past.findLast(h => h.what === 'consumed') ?? past.at(-1);
  const places = having.flatMap(s => s.found.map(f => ({ ...f, at: s.broker })));
  const last = places.find(f => f.held_by.length) ?? places.at(-1), unsure = stations.filter(s => !s.complete);
  const more = places.length > 1 ? `, and in ${plural(places.length - 1, 'more place')}` : '';
  const title = last ? `The message is at ${last.at}, in ${last.name}${more}.${last.held_by.length ? ' A client has not acknowledged it yet.' : ''}`
    : end ? `At ${end.at}, ${end.text}.`
    : unsure.length ? 'The message was not found, but the search is incomplete.' : 'No broker has a record of this message.';
  const steps = having.map(s => html`<${Step} broker=${s.broker}>${way(s).length ? `received the message from ${line(way(s).join(' over '))}` : 'received the message from its sender'}</${Step}>${happened(s)}`);
  return { title, place: last, ways: having.map(s => [...way(s), s.broker]), steps: [...steps, ...unsure.map(s => html`<${Step} colour="var(--bad-mark)">${line(advice(s.text.split('\n').at(-1)))}</${Step}>`)] };
}

const QUESTIONS = {
  message: {
    chip: 'A message', label: 'Message id', question: 'Trace a message', hint: 'Enter the message id set by the sender. All brokers are searched.',
    path: id => query('/explain/message', { id, trace: true }), answer: ofMessage,
  },
  address: {
    chip: 'An address', label: 'Address', question: 'Follow an address to its receivers', hint: 'Enter the address as a client would, such as orders, orders@munich, queue://orders.',
    path: (address, trace) => query('/explain', { address, trace }), answer: ofAddress,
  },
};

/** The message itself. Who may not browse its store sees only its way. */
function Content({ place: { at, kind, name, event } }) {
  const path = query(`/${kind}s/${segment(name)}/browse`, { from: event, to: event });
  const message = useLive(async () => kind !== 'topic' && ask(path, { at }), `${at} ${path}`, 0).data?.items?.[0];
  return message && html`<${Message} message=${message} store=${{ at, kind, name }}/>`;
}

export function Explain({ what, wanted = '', network }) {
  const kind = what === 'address' ? what : 'message', { label, question, hint, path, answer } = QUESTIONS[kind];
  // A trace needs `view` for the whole broker. A team sees this broker's part.
  const { view, manage } = useRights(), trace = view !== false, isKnown = manage !== undefined;
  const [typed, type] = useState(wanted), { data, error, again } = useLive(async () => wanted && isKnown && ask(path(wanted, trace)), `${wanted} ${isKnown} ${trace}`, 0);
  const { title, steps, ways, place } = data ? answer([data, ...data.next ?? []]) : { title: question, steps: [] };
  const go = event => { event.preventDefault(); if (typed === wanted) again(); else location.hash = `#/explain/${kind}/${enc(typed)}` };
  return html`<${Head} title=${line(title)} sub=${wanted && !data && !error ? 'Loading …' : hint}/>
    <form class="state explain" onSubmit=${go}>
      <div class="chips" role="group" aria-label="What to explain">${Object.entries(QUESTIONS).map(([key, { chip }]) => html`
        <button type="button" aria-pressed=${key === kind} onClick=${() => { location.hash = `#/explain/${key}` }}>${chip}</button>`)}</div>
      <input class="text mono" aria-label=${label} placeholder=${label} value=${typed} onInput=${e => type(e.target.value)}/><button class="btn main">Explain</button></form>
    <${Fault} error=${error}/>
    ${steps.length > 0 && html`<div class="cols letters"><section class="panel route ${kind === 'message' ? 'timed' : ''}">${steps}</section>
      <div class="stack">${network?.links.length > 0 && html`<${WayMap} network=${network} ways=${ways}/>`}${place && html`<${Content} place=${place}/>`}
        <${Command} text=${`postroad explain ${kind} ${word(wanted)} --trace`}/></div></div>`}`;
}
