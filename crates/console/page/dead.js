// Dead letters: one cause, or many? And back to where they belong.
import { ask, askAll, query, segment, useLive, useRights } from './api.js';
import { age, ago, clock, Command, count, Fault, Head, html, line, Nothing, Panel, plural, Sure, useAction, word } from './parts.js';
import { pickByArrows, usePages } from './controls.js';
import { Message } from './message.js';
import { Move, purge, resend, useTicks } from './messages.js';
import { Repair } from './repair.js';
import { useState } from './preact.js';

const id = cause => JSON.stringify([cause.at, cause.queue, cause.filter]);

function Letters({ cause, onTried, onEdit }) {
  const [typed, type] = useState(''), [more, use] = useState(''), [picked, pick] = useState(null);
  const store = { at: cause.at, kind: 'queue', name: cause.queue }, { manage } = useRights(cause.at, 'queue', cause.queue);
  const filter = more ? `${cause.filter} AND (${more})` : cause.filter, where = cause.dest;
  const { data, error, again, pager } = usePages(after => ask(query(`/queues/${segment(cause.queue)}/browse`, { filter, max: 50, after }), store), `${id(cause)} ${more}`, 4000);
  const letters = data?.items ?? [], letter = letters.find(l => l.id === picked) ?? letters[0], ticks = useTicks(letters), ticked = ticks.selections.length;
  const many = ticked ? `${ticked} selected` : !more ? count(cause.letters) : pager ? 'all matching' : letters.length;
  const action = useAction(() => { again(); ticks.clear(); onTried() });
  const all = ticked ? ticks.selections : [{ filter, to: cause.to }];
  const retry = (selections, done) => action.run(() => resend(store, { action: 'retry' }, selections), done);
  const forward = address => action.run(() => resend(store, { action: 'forward', address }, all), n => `${plural(n, 'dead letter')} sent to ${address}.`);
  const remove = () => action.run(() => purge(store, all), n => `${plural(n, 'dead letter')} deleted.`);
  const properties = [...new Set(letters.flatMap(l => Object.keys(l.properties)))].filter(name => !name.startsWith('postroad_dl_')).slice(0, 3);
  return html`<div class="cols letters"><div class="stack">
      <section class="panel"><header><h2>${plural(cause.letters, 'dead letter')} for ${line(where)}</h2>
      <form class="filter" onSubmit=${e => { e.preventDefault(); use(typed) }}><input class="text mono" aria-label="Filter" placeholder="total > 100" value=${typed} onInput=${e => type(e.target.value)}/></form></header>
      <${Fault} error=${error}/><table><thead><tr>${manage && html`<td class="tick">${ticks.every}</td>`}<th>Message id</th><th>Dead-lettered</th>${properties.map(p => html`<th>${line(p)}</th>`)}<th class="num">Earlier failures</th></tr></thead><tbody onKeyDown=${pickByArrows}>
      ${letters.map(l => html`<tr key=${l.id} class=${l === letter ? 'picked' : ''} onClick=${() => pick(l.id)}>${manage && html`<td>${ticks.box(l.id, l === letter)}</td>`}<td class="mono short"><button type="button" class="row" tabindex=${l === letter ? 0 : -1} aria-pressed=${l === letter}>${line(l.message_id ?? `Event ${l.id}`)}</button></td><td>${clock(l.dead_letter?.time ?? l.arrived)}</td>
        ${properties.map(p => html`<td class="short">${line(l.properties[p] ?? '')}</td>`)}<td class="num faint">${l.dead_letter?.count > 1 ? `${l.dead_letter.count - 1} times` : 'never'}</td></tr>`)}</tbody></table>
      ${data && !letters.length && html`<${Nothing}>No dead letters remain.</${Nothing}>`}${pager}</section>${letter && html`<${Message} message=${letter} store=${store} onEdit=${manage && (() => onEdit({ store, message: letter }))}/>`}</div>
    ${manage && html`<div class="stack"><${Panel} title="Resend to ${line(where)}">
        <div class="sheet">${action.said}<p class="dim">Retry one message first to check that it no longer fails. Each message moves atomically, without loss or duplicates.</p>
          <div class="state"><button type="button" class="btn main" disabled=${action.busy || !letters.length} onClick=${() => retry(all, n => `${plural(n, 'dead letter')} resent to ${where}.`)}>Retry ${many}</button>
          ${letter && html`<button type="button" class="btn" disabled=${action.busy} onClick=${() => retry([{ from: letter.id, to: letter.id }], `1 dead letter resent to ${where}.`)}>Try one</button>`}</div></div>
        <div class="sheet lined"><${Command} at=${cause.at} text=${`postroad dlq retry --queue ${word(cause.queue)} --filter ${word(filter)}`}/></div></${Panel}>
      <${Panel} title="Move or delete"><${Move} store=${store} many=${many} busy=${action.busy} onMove=${forward}/>
        <div class="sheet lined"><div class="buttons"><${Sure} label="Delete ${many}" question="Delete them permanently?" yes="Delete" onYes=${remove}/></div></div></${Panel}></div>`}</div>`;
}

/** Each broker's dead-letter queue, and those that single queues have. */
async function allQueues(brokers) {
  const { found } = await askAll(brokers, '/dead-letters');
  const more = found.flatMap(({ at, others }) => others.map(async queue => ({ at, ...await ask(query('/dead-letters', { queue }), { at }) })));
  return { found: [...found, ...await Promise.all(more)] };
}

export function Dead({ brokers }) {
  const { data, error, again } = useLive(() => allQueues(brokers), `${brokers}`, 4000), [picked, pick] = useState(null);
  // The form outlives its cause, whose last dead letter it may send.
  const [edited, edit] = useState(null);
  if (!data) return html`<${Head} title="Dead letters" sub=${error ? '' : 'Loading …'}/><${Fault} error=${error}/>`;
  const causes = data.found.flatMap(({ at, queue, items }) => items.map(item => ({ at, queue, ...item }))).sort((a, b) => b.letters - a.letters);
  const total = data.found.reduce((n, page) => n + page.letters, 0), cause = causes.find(c => id(c) === picked) ?? causes[0], oldest = Math.min(...causes.map(c => c.first));
  const title = !total ? 'There are no dead letters.' : `${plural(total, 'dead letter')}, with ${plural(causes.length, 'cause')}.`;
  return html`<${Head} title=${title} sub=${total ? `At ${plural(new Set(causes.map(c => c.at)).size, 'broker')}. The oldest was dead-lettered ${age(Date.now() - oldest)} ago.` : 'Undeliverable messages appear here, with the reason.'}/>
    <${Fault} error=${error}/>
    ${edited && html`<${Repair} key=${JSON.stringify([edited.store, edited.message.id])} ...${edited} onDone=${again} onClose=${() => edit(null)}/>`}
    ${causes.length > 0 && html`<section class="panel causes"><table><thead><tr><th class="num slim">Messages</th><th>Reason</th><th>Original destination</th><th class="num">Latest</th></tr></thead><tbody>
      ${causes.map(c => html`<tr key=${id(c)} class=${c === cause ? 'picked' : ''} onClick=${() => pick(id(c))}><td class="num"><b>${count(c.letters)}</b></td><td><button type="button" class="row" aria-pressed=${c === cause}>${line(c.text)}</button><br/><span class="faint mono">${c.reason}</span></td>
        <td>${line(c.dest)} <span class="faint">at ${c.at}</span></td><td class="num">${ago(c.latest)}</td></tr>`)}</tbody></table></section>
    <${Letters} key=${id(cause)} cause=${cause} onTried=${again} onEdit=${edit}/>`}`;
}
