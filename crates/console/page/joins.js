// Joins: what goes where; what if I add one? The form can do all that the mouse can.
import { ask, askAll, post, query, segment, useLive, useRights } from './api.js';
import { useParameter, useRested } from './controls.js';
import { findStores, StoreChoice } from './stores.js';
import { Command, count, Fault, Field, Head, html, line, Mark, Nothing, plural, State, Sure, useAction, word } from './parts.js';
import { id, mostJoined, Yard, yard } from './yard.js';
import { useEffect, useState } from './preact.js';

const EMPTY = { from: '', to: '', filter: '', start: 'new', max_hops: 10, archive: false };
const parts = key => { const [at, kind, name] = key ? JSON.parse(key) : ['', '', '']; return { at, kind, name } };
/** The destination as the source's broker writes it. */
const address = (from, to) => to.at === from.at ? to.name : `${to.name}@${to.at}`;

/** Where a join of broker `at` leads, as a key of the picture. */
function ends(join, at, stores) {
  const [name, broker = at] = join.destination.split('@');
  const kind = stores.find(s => s.at === broker && s.name === name)?.kind ?? 'queue';
  return { ...join, at, from: id({ at, kind: 'channel', name: join.source }), to: id({ at: broker, kind, name }) };
}

/** What would happen, asked whenever the form has changed and rested for a moment. */
function usePreview(draft, body) {
  const [preview, set] = useState({}), key = JSON.stringify([draft.from, body]);
  useEffect(() => {
    if (!draft.from || !draft.to) return set({});
    const timer = setTimeout(() => post('/joins?dry_run=true', body, parts(draft.from).at).then(data => set({ data }), error => set({ error })), 250);
    return () => clearTimeout(timer);
  }, [key]);
  return preview;
}

function NewJoin({ draft, change, brokers, onDone }) {
  const from = parts(draft.from), to = parts(draft.to), set = key => value => change({ ...draft, [key]: value });
  const body = { source: from.name, destination: draft.to && address(from, to), max_hops: Number(draft.max_hops), start: draft.start, ...draft.filter.trim() && { filter: draft.filter }, ...draft.archive && { archive: true } };
  const { data, error } = usePreview(draft, body), action = useAction(onDone);
  const create = event => { event.preventDefault(); action.run(() => post('/joins', body, from.at), made => `Join ${made.name} is running.`) };
  const flags = [draft.filter.trim() && `--filter ${word(draft.filter)}`, draft.archive && '--archive', Number(draft.max_hops) !== 10 && `--max-hops ${draft.max_hops}`, draft.start !== 'new' && `--start ${draft.start}`].filter(Boolean);
  return html`<form class="panel" onSubmit=${create}><header><h2>New join</h2></header>
    <div class="sheet"><p class="said">${draft.to ? html`Events in <b>${line(from.name)}</b> at ${from.at} are copied to <b>${line(to.name)}</b> at ${to.at}.` : 'Drag from the connector of a channel to a destination, or select both here.'}</p>
      <div class="pair tops"><${StoreChoice} label="From the channel" kind="channel" value=${draft.from} brokers=${brokers} onChange=${set('from')}/><${StoreChoice} label="To" value=${draft.to} brokers=${brokers} onChange=${set('to')}/></div>
      <${Field} label="Event filter"><textarea rows="2" spellcheck=${false} placeholder="region = 'IT'" value=${draft.filter} onInput=${e => set('filter')(e.target.value)}></textarea></${Field}>
      ${data && draft.filter.trim() && html`<p class="state dim"><${Mark} state=${data.matching ? 'done' : 'warn'}/>${count(data.matching)} of the last ${plural(data.tried, 'event')} match.</p>`}
      <div class="pair"><${Field} label="Start from"><select value=${draft.start} onChange=${e => set('start')(e.target.value)}><option value="new">new events only</option><option value="all">all stored events</option></select></${Field}>
        <${Field} label="Hop limit"><input class="text" type="number" required min="0" max="255" value=${draft.max_hops} onInput=${e => set('max_hops')(e.target.value)}/></${Field}></div>
      ${to.kind === 'queue' && html`<label class="check"><input type="checkbox" checked=${draft.archive} onChange=${e => set('archive')(e.target.checked)}/> Archive: record every arrival, including duplicates</label>`}</div>
    ${(data || error) && html`<div class="sheet lined"><h2>Preview</h2><${Fault} error=${error}/>
      ${data && html`<p class="what"><${Mark} state="done"/><span>${data.rate ? `About ${plural(data.rate, 'event')} per second.` : 'No events are arriving now.'}</span></p>`}
      ${data?.consequences.map(c => html`<p class="what"><${Mark} state=${c.state}/><span>${c.text}</span></p>`)}</div>`}
    <div class="sheet lined">${draft.to && html`<${Command} at=${from.at} text=${`postroad join create ${word(from.name)} ${word(body.destination)}${flags.map(flag => ` ${flag}`).join('')}`}/>`}${action.said}
      <div class="state"><button class="btn main" disabled=${!draft.from || !draft.to || action.busy}>Create join</button>${draft.from && html`<button type="button" class="btn" onClick=${() => change(EMPTY)}>Cancel</button>`}</div></div></form>`;
}

function OneJoin({ join, onDone, onClose }) {
  const [filter, write] = useState(join.filter ?? ''), [hops, set] = useState(join.max_hops), action = useAction(onDone), path = `/joins/${segment(join.name)}`, { at } = join;
  const save = event => { event.preventDefault(); action.run(() => ask(path, { at, method: 'PATCH', body: { filter: filter.trim() || null, max_hops: Number(hops) } }), 'Saved.') };
  const paused = !join.enabled, { manage } = useRights(at);
  return html`<form class="panel" onSubmit=${save}><header><h2>Join ${line(join.name)}</h2><span class="grow"></span><button type="button" class="btn" onClick=${onClose}>Close</button></header>
    <div class="sheet"><p class="said">Events in <b>${line(join.source)}</b> at ${at} are copied to <b>${line(join.destination)}</b>${join.archive ? ', including duplicates' : ''}.</p>
      <p class="what"><${Mark} state=${join.state === 'running' ? 'info' : 'bad'}/><span>${join.state === 'running' ? `Running: ${count(join.rate)} per second.` : `The join is ${join.state}${join.reason && `: ${join.reason}`}. ${plural(join.lag_events, 'event')} behind.`}</span></p>
      <${Field} label="Event filter"><textarea rows="2" spellcheck=${false} value=${filter} onInput=${e => write(e.target.value)}></textarea></${Field}>
      <${Field} label="Hop limit"><input class="text" type="number" required min="0" max="255" value=${hops} onInput=${e => set(e.target.value)}/></${Field}></div>
    <dl class="lined"><dt>Forwarded</dt><dd>${count(join.forwarded_total)}</dd><dt>Filtered out</dt><dd>${count(join.filtered_total)}</dd><dt>Duplicates</dt><dd>${count(join.duplicate_total)}</dd></dl>
    ${manage && html`<div class="sheet lined">${action.said}<div class="buttons"><button class="btn main" disabled=${action.busy}>Save</button>
      <button type="button" class="btn" onClick=${() => action.run(() => post(`${path}/${paused ? 'resume' : 'pause'}`, {}, at), paused ? 'Join resumed.' : 'Join paused. Events wait until it is resumed.')}>${paused ? 'Resume' : 'Pause'}</button>
      <${Sure} label="Delete" question=${join.lag_events > 0 ? `Delete this join and discard ${plural(join.lag_events, 'waiting event')}?` : 'Delete this join?'} yes="Delete" onYes=${() => action.run(async () => { await ask(query(path, { discard: join.lag_events > 0 }), { at, method: 'DELETE' }); onClose() }, 'Deleted.')}/></div></div>`}</form>`;
}

export function Joins({ brokers }) {
  const [draft, change] = useState(EMPTY), [picked, pick] = useState(null), [around, look] = useParameter('match'), [sites, show] = useState(null);
  const wanted = useRested(around), { manage } = useRights();
  const { data, error, again } = useLive(async () => {
    const lists = [findStores(brokers, '', { limit: 200 }), findStores(brokers, '', { kind: 'channel', limit: 200 }), wanted && findStores(brokers, wanted)];
    const [joins, ...stores] = await Promise.all([askAll(brokers, '/joins?limit=10000'), ...lists]);
    const all = [...new Map(stores.flatMap(list => list.items ?? []).map(s => [id(s), s])).values()];
    return { stores: all, joins: joins.found.flatMap(({ at, items }) => items.map(join => ends(join, at, all))) };
  }, `${brokers}`);
  useEffect(() => { if (data) again() }, [wanted]);
  if (!data) return html`<${Head} title="Joins" sub=${error ? '' : 'Loading …'}/><${Fault} error=${error}/>`;
  const { stores, joins } = data, seen = sites ?? mostJoined(brokers, joins), columns = yard(stores, joins, seen, around), join = joins.find(j => `${j.at} ${j.name}` === picked);
  const matching = joins.filter(j => !around || `${j.source} ${j.destination}`.toLowerCase().includes(around.toLowerCase()));
  const shown = matching.sort((a, b) => b.rate - a.rate).slice(0, 100);
  const toggle = at => show(seen.includes(at) ? seen.filter(other => other !== at) : [...seen.slice(-2), at]);
  const choose = j => pick(`${j.at} ${j.name}`);
  return html`<${Head} title="Joins copy a channel's events to another channel or queue." sub="${plural(joins.length, 'join')}. Enter a queue or channel name to see its joins.">
      <input class="text find-here" aria-label="Filter by name" placeholder="Filter by name" value=${around} onInput=${e => look(e.target.value)}/></${Head}>
    <${Fault} error=${error}/><div class="cols joins"><div class="stack">
      ${brokers.length > 3 && html`<div class="chips" role="group" aria-label="Brokers in the diagram">${brokers.slice(0, 12).map(at => html`<button type="button" aria-pressed=${seen.includes(at)} onClick=${() => toggle(at)}>${at}</button>`)}${brokers.length > 12 && html`<span class="faint">12 of ${count(brokers.length)}</span>`}</div>`}
      ${columns.length ? html`<${Yard} columns=${columns} joins=${joins} draft=${draft} chosen=${join} onPick=${choose} onDraw=${(from, to) => { pick(null); change({ ...EMPTY, from, to }) }}/>` : html`<section class="panel"><${Nothing}>No queues or channels ${around ? 'match that name' : 'yet'}. <a href="#/stores">Create one</a></${Nothing}></section>`}
      <section class="panel"><table><thead><tr><th>From</th><th>To</th><th>Filter</th><th class="num">Events /s</th><th class="num">Lag</th></tr></thead><tbody>
        ${shown.map(j => html`<tr key=${`${j.at} ${j.name}`} class=${j === join ? 'picked' : ''} onClick=${() => choose(j)}><td><button type="button" class="row" aria-pressed=${j === join}>${line(j.source)} at ${j.at}</button></td><td><${State} state=${j.state === 'running' ? 'info' : 'bad'}>${line(j.destination)}</${State}></td>
          <td class="mono dim short">${line(j.filter ?? '')}</td><td class="num">${j.state === 'running' ? count(j.rate) : '–'}</td><td class="num ${j.state === 'running' ? '' : 'bad'}">${count(j.lag_events)}</td></tr>`)}</tbody></table>
        ${shown.length < matching.length && html`<${Nothing}>The busiest ${shown.length} of ${count(matching.length)}. Filter by name to see others.</${Nothing}>`}
        ${!shown.length && html`<${Nothing}>None defined.</${Nothing}>`}</section></div>
      ${join ? html`<${OneJoin} key=${picked} join=${join} onDone=${again} onClose=${() => pick(null)}/>` : manage && html`<${NewJoin} draft=${draft} change=${change} brokers=${brokers} onDone=${() => { again(); change(EMPTY) }}/>`}</div>`;
}
