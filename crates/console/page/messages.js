// Messages of a queue or channel: looked at without taking them, chosen by a filter, moved, deleted and sent.
import { ask, enc, post, query, useLive } from './api.js';
import { age, ago, bytes, clock, Command, count, Fault, Field, html, line, Mark, Nothing, Panel, plain, plural, Sure, to, useAction, word } from './parts.js';
import { useState } from './preact.js';

const PAGE = 50;

/** The application properties that most of the messages have: columns of the table. */
function columns(messages, most) {
  const seen = {};
  for (const message of messages) for (const name of Object.keys(message.properties)) seen[name] = (seen[name] ?? 0) + 1;
  return Object.keys(seen).sort((a, b) => seen[b] - seen[a]).slice(0, most);
}
const numeric = text => /^-?\d+(\.\d+)?$/.test(text ?? '');

/** The text of a message as people read it: JSON with its lines. */
function pretty(body) {
  try { JSON.parse(body) } catch { return body }
  // Only white space changes: parsed numbers would lose digits.
  let depth = 0;
  const indent = change => `\n${'  '.repeat(Math.min(depth += change, 20))}`;
  return body.replace(/("(?:[^"\\]|\\.)*"|\[\]|\{\})|([[{])|([\]}])|[,:\s]/g, (sign, whole, opens, closes) =>
    whole ?? (opens ? sign + indent(1) : closes ? indent(-1) + sign : sign === ',' ? sign + indent(0) : sign === ':' ? ': ' : ''));
}

export function Message({ message: m, children }) {
  const dead = m.dead_letter, said = Object.entries(m.properties);
  return html`<section class="panel message"><header><h2 class="mono">${line(m.message_id ?? `Number ${count(m.id)}`)}</h2><span class="grow"></span>${m.message_id != null && html`<a class="flow" href=${to.message(m.message_id)}>Explain</a>`}</header>
    <dl><dt>Came</dt><dd>${clock(m.arrived)}, ${ago(m.arrived)} ago</dd>${m.expires > 0 && html`<dt>Expires</dt><dd>${clock(m.expires)}</dd>`}
      <dt>Size</dt><dd>${bytes(m.size)}${m.durable ? '' : ', not kept on disk'}</dd>${m.delivery_count > 0 && html`<dt>Failed</dt><dd>${plural(m.delivery_count, 'attempt')}</dd>`}
      <dt>Now</dt><dd>${m.in_delivery ? 'with a client' : 'stored'}</dd>
      ${dead && html`<dt>Died</dt><dd>${clock(dead.time)}, on its way to ${dead.dest}</dd><dt>Why</dt><dd>${line(dead.text)}</dd>`}</dl>
    ${said.length > 0 && html`<dl class="lined">${said.map(([name, value]) => html`<dt>${line(name)}</dt><dd class="mono">${line(value)}</dd>`)}</dl>`}
    ${m.body != null ? html`<pre class="body lined" tabindex="0" aria-label="Body">${plain(pretty(m.body))}${m.cut ? '\n…' : ''}</pre>` : html`<${Nothing}>The body is no text.</${Nothing}>`}${children}</section>`;
}

/** The table, the chosen message beside it, and what can be done with all that match. */
export function Messages({ at, kind, name, depth, newest }) {
  const [typed, type] = useState(''), [filter, use] = useState(''), [picked, pick] = useState(null), [target, aim] = useState('');
  const place = `/${kind}s/${enc(name)}`, isQueue = kind === 'queue';
  const { data, error, again } = useLive(() => ask(query(`${place}/browse`, { max: PAGE, filter }), { at }), `${at} ${place} ${filter}`, 4000);
  const matching = useLive(() => filter ? post(`${place}/purge?dry_run=true`, { filter }, at) : Promise.resolve(null), `${at} ${place} ${filter} ${depth}`, 0).data;
  const messages = data?.items ?? [], shown = columns(messages, 3), message = messages.find(m => m.id === picked) ?? messages[0];
  const action = useAction(again), n = filter ? matching?.purged : depth;
  // What came after the last look stays where it is.
  const selection = { ...filter && { filter }, to: matching?.to ?? newest };
  const remove = () => action.run(() => post(`${place}/purge`, selection, at), done => `${plural(done.purged, 'message')} deleted.`);
  const move = event => {
    event.preventDefault();
    action.run(async () => {
      let moved = 0, stuck = [], from;
      do {
        const done = await post('/dead-letters', { action: 'forward', address: target, queue: name, ...selection, ...from && { from } }, at);
        moved += done.resent; stuck = stuck.concat(done.stuck); from = done.next;
      } while (from);
      if (stuck.length) throw new Error(`${plural(moved, 'message')} moved. ${plural(stuck.length, 'message')} not: ${stuck[0].reason}`);
      return moved;
    }, moved => `${plural(moved, 'message')} moved to ${target}.`);
  };
  const command = `postroad ${kind} ${filter ? `browse ${word(name)} --filter ${word(filter)}` : `browse ${word(name)}`}`;
  return html`<div class="cols messages"><div class="stack"><section class="panel"><header><h2>Messages</h2>
      <form class="filter" onSubmit=${e => { e.preventDefault(); use(typed) }}><input class="text mono" aria-label="Filter" placeholder="total > 100" value=${typed} onInput=${e => type(e.target.value)}/></form>
      <span class="faint">${filter ? matching ? `${count(matching.purged)}${matching.more ? '+' : ''} of ${count(depth)} match` : '' : plural(depth, 'message')}</span><span class="grow"></span>
      ${n > 0 && html`<${Sure} label="Delete ${count(n)}" question="Delete ${plural(n, 'message')} for good?" yes="Delete" onYes=${remove} disabled=${action.busy}/>`}</header>
    <${Fault} error=${error}/>${action.said}
    <table><thead><tr><th class="num slim">Number</th><th>Message id</th><th class="num">Age</th>${shown.map(name => html`<th class=${numeric(messages[0].properties[name]) ? 'num' : ''}>${line(name)}</th>`)}<th class="num">Size</th>${isQueue && html`<th class="num">Failed</th><th>Now</th>`}</tr></thead><tbody>
      ${messages.map(m => html`<tr key=${m.id} class=${m === message ? 'picked' : ''} onClick=${() => pick(m.id)}><td class="num"><button type="button" class="row" aria-pressed=${m === message}>${count(m.id)}</button></td><td class="mono short">${line(m.message_id ?? '–')}</td><td class="num">${age(Date.now() - m.arrived)}</td>
        ${shown.map(name => html`<td class="short ${numeric(m.properties[name]) ? 'num' : ''}">${line(m.properties[name] ?? '')}</td>`)}<td class="num">${bytes(m.size)}</td>
        ${isQueue && html`<td class="num ${m.delivery_count ? 'warn' : 'faint'}">${m.delivery_count ? m.max_attempts ? `${m.counted_attempts} of ${m.max_attempts}` : m.delivery_count : '–'}</td><td>${m.in_delivery && html`<span class="dim">with a client</span>`}</td>`}</tr>`)}</tbody></table>
    ${data && !messages.length && html`<${Nothing}>${filter ? 'No message matches.' : 'It is empty.'}</${Nothing}>`}
    ${data?.next && html`<${Nothing}>These are the first ${count(messages.length)}. A filter finds others.</${Nothing}>`}</section>
    <${Command} at=${at} text=${command}/></div>
    <div class="stack">${message && html`<${Message} message=${message}/>`}
      ${isQueue && n > 0 && html`<${Panel} title="Move them"><form class="sheet" onSubmit=${move}><${Field} label="To the queue or channel"><input class="text" required value=${target} onInput=${e => aim(e.target.value)} placeholder="orders.later or orders@munich"/></${Field}>
        <div class="state"><button class="btn" disabled=${action.busy}>Move ${count(n)}</button></div></form></${Panel}>`}</div></div>`;
}

/** A form that sends a message. */
export function Send({ at, kind, name, onClose }) {
  const [body, write] = useState(''), [properties, say] = useState(''), action = useAction();
  const parsed = () => Object.fromEntries(properties.split('\n').filter(text => text.trim()).map(text => {
    const [name, ...rest] = text.split('='), value = rest.join('=').trim();
    if (!rest.length) throw new Error(`Write properties as name = value, one a line: '${text}'`);
    return [name.trim(), /^-?\d+(\.\d+)?$/.test(value) ? Number(value) : /^(true|false)$/.test(value) ? value === 'true' : value.replace(/^'(.*)'$/, '$1')];
  }));
  const send = event => { event.preventDefault(); action.run(async () => post('/messages', { to: kind === 'queue' ? name : `channel://${name}`, body, properties: parsed() }, at), 'Sent and stored.') };
  return html`<form class="panel sending" onSubmit=${send}><header><h2>Send a message to ${name}</h2><span class="grow"></span><button class="btn" type="button" onClick=${onClose}>Close</button></header>
    <div class="sheet pair"><${Field} label="Text"><textarea rows="5" value=${body} onInput=${e => write(e.target.value)}></textarea></${Field}>
      <${Field} label="Properties, one a line"><textarea rows="5" placeholder="region = EU" value=${properties} onInput=${e => say(e.target.value)}></textarea></${Field}></div>
    <div class="sheet">${action.said}<div class="state"><button class="btn main" disabled=${action.busy}>Send</button></div></div></form>`;
}
