// Dead letters: one cause, or many? And back to where they belong.
import { ask, askAll, post, query, useLive } from './api.js';
import { age, ago, clock, Command, count, Fault, Field, Head, html, line, Nothing, Panel, plural, State, Sure, useAction, word } from './parts.js';
import { Message } from './messages.js';
import { useState } from './preact.js';

const quoted = text => `'${text.replace(/'/g, "''")}'`;
const chosen = cause => `postroad_dl_reason = ${quoted(cause.reason)} AND postroad_dl_dest = ${quoted(cause.dest)}`;
const id = cause => JSON.stringify([cause.at, cause.queue, cause.reason, cause.dest]);

/** Sends letters on, piece by piece, until none is left. */
async function resend(cause, how, selection) {
  let resent = 0, stuck = [], from;
  do {
    const done = await post('/dead-letters', { ...how, queue: cause.queue, ...selection, ...from && { from } }, cause.at);
    resent += done.resent; stuck = stuck.concat(done.stuck); from = done.next;
  } while (from && !stuck.length);
  if (stuck.length) throw new Error(`${plural(resent, 'letter')} sent on. Then one could not go: ${stuck[0].reason}`);
  return resent;
}

function Letters({ cause, onTried }) {
  const [typed, type] = useState(''), [more, use] = useState(''), [picked, pick] = useState(null), [target, aim] = useState('');
  const filter = more ? `${chosen(cause)} AND (${more})` : chosen(cause), newest = cause.to;
  const { data, error, again } = useLive(() => ask(query(`/queues/${encodeURIComponent(cause.queue)}/browse`, { filter, max: 50 }), { at: cause.at }), `${id(cause)} ${more}`, 4000);
  const letters = data?.items ?? [], letter = letters.find(l => l.id === picked) ?? letters[0], many = !more ? count(cause.letters) : data?.next ? 'all that match' : letters.length;
  const action = useAction(() => { again(); onTried() });
  const all = { filter, to: newest }, where = cause.dest;
  const retry = (selection, done) => action.run(() => resend(cause, { action: 'retry' }, selection), done);
  const forward = event => { event.preventDefault(); action.run(() => resend(cause, { action: 'forward', address: target }, all), n => `${plural(n, 'letter')} sent to ${target}.`) };
  const remove = () => action.run(() => post(`/queues/${encodeURIComponent(cause.queue)}/purge`, all, cause.at), done => `${plural(done.purged, 'letter')} deleted.`);
  const properties = [...new Set(letters.flatMap(l => Object.keys(l.properties)))].filter(name => !name.startsWith('postroad_dl_')).slice(0, 3);
  return html`<div class="cols letters"><div class="stack"><section class="panel"><header><h2>${cause.letters === 1 ? 'The one' : `The ${count(cause.letters)}`} for ${line(where)}</h2>
      <form class="filter" onSubmit=${e => { e.preventDefault(); use(typed) }}><input class="text mono" aria-label="Filter" placeholder="total > 100" value=${typed} onInput=${e => type(e.target.value)}/></form></header>
      <${Fault} error=${error}/><table><thead><tr><th>Message id</th><th>Died</th>${properties.map(p => html`<th>${line(p)}</th>`)}<th class="num">Died before</th></tr></thead><tbody>
      ${letters.map(l => html`<tr key=${l.id} class=${l === letter ? 'picked' : ''} onClick=${() => pick(l.id)}><td class="mono short"><button type="button" class="row" aria-pressed=${l === letter}>${line(l.message_id ?? `Number ${l.id}`)}</button></td><td>${clock(l.dead_letter?.time ?? l.arrived)}</td>
        ${properties.map(p => html`<td class="short">${line(l.properties[p] ?? '')}</td>`)}<td class="num faint">${l.dead_letter?.count > 1 ? `${l.dead_letter.count - 1} times` : 'never'}</td></tr>`)}</tbody></table>
      ${data && !letters.length && html`<${Nothing}>None is left.</${Nothing}>`}</section>${letter && html`<${Message} message=${letter}/>`}</div>
    <div class="stack"><${Panel} title="Send them to ${line(where)} again">
        <div class="sheet">${action.said}<p class="dim">Try one first, and see whether it comes back. Each letter moves in one step: none is lost, none is doubled.</p>
          <div class="state"><button type="button" class="btn main" disabled=${action.busy || !letters.length} onClick=${() => retry(all, n => `${plural(n, 'letter')} sent to ${where} again.`)}>Retry ${many}</button>
          ${letter && html`<button type="button" class="btn" disabled=${action.busy} onClick=${() => retry({ from: letter.id, to: letter.id }, `One was sent to ${where} again.`)}>Try one</button>`}</div></div>
        <div class="sheet lined"><${Command} at=${cause.at} text=${`postroad dlq retry --queue ${word(cause.queue)} --filter ${word(filter)}`}/></div></${Panel}>
      <${Panel} title="Or"><form class="sheet" onSubmit=${forward}><${Field} label="Send them somewhere else"><input class="text" required placeholder="orders.manual" value=${target} onInput=${e => aim(e.target.value)}/></${Field}>
        <div class="state"><button class="btn" disabled=${action.busy}>Send ${many}</button><${Sure} label="Delete ${many}" question="Delete them for good?" yes="Delete" onYes=${remove}/></div></form></${Panel}></div></div>`;
}

/** Each broker's dead-letter queue, and those that single queues have. */
async function allQueues(brokers) {
  const { found } = await askAll(brokers, '/dead-letters');
  const more = found.flatMap(({ at, others }) => others.map(async queue => ({ at, ...await ask(query('/dead-letters', { queue }), { at }) })));
  return { found: [...found, ...await Promise.all(more)] };
}

export function Dead({ brokers }) {
  const { data, error, again } = useLive(() => allQueues(brokers), `${brokers}`, 4000), [picked, pick] = useState(null);
  if (!data) return html`<${Head} title="Dead letters" sub=${error ? '' : 'Asking the brokers …'}/><${Fault} error=${error}/>`;
  const causes = data.found.flatMap(({ at, queue, items }) => items.map(item => ({ at, queue, ...item }))).sort((a, b) => b.letters - a.letters);
  const total = data.found.reduce((n, page) => n + page.letters, 0), cause = causes.find(c => id(c) === picked) ?? causes[0], oldest = Math.min(...causes.map(c => c.first));
  const title = !total ? 'There are no dead letters.' : `${plural(total, 'dead letter')}. ${causes[0] ? `${causes.length === 1 ? 'The cause' : `The cause of ${count(causes[0].letters)}`}: ${line(causes[0].text).replace(/^(.{70}).+/, '$1…')}` : ''}`;
  return html`<${Head} title=${title} sub=${total ? `At ${plural(new Set(causes.map(c => c.at)).size, 'broker')}. The oldest died ${age(Date.now() - oldest)} ago.` : 'Messages come here that could not be delivered, with the reason.'}/>
    <${Fault} error=${error}/>
    ${causes.length > 0 && html`<section class="panel causes"><table><thead><tr><th class="num slim">Letters</th><th>Why</th><th>Was going to</th><th class="num">Latest</th></tr></thead><tbody>
      ${causes.map(c => html`<tr key=${id(c)} class=${c === cause ? 'picked' : ''} onClick=${() => pick(id(c))}><td class="num"><b>${count(c.letters)}</b></td><td><button type="button" class="row" aria-pressed=${c === cause}>${line(c.text)}</button><br/><span class="faint mono">${c.reason}</span></td>
        <td>${line(c.dest)} <span class="faint">at ${c.at}</span></td><td class="num">${ago(c.latest)}</td></tr>`)}</tbody></table></section>
    <${Letters} key=${id(cause)} cause=${cause} onTried=${again}/>`}`;
}
