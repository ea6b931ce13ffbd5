// Messages of a queue or channel: looked at without taking them, chosen by a tick or a filter, moved and deleted.
import { ask, post, query, segment, useLive } from './api.js';
import {
  Chips,
  pickByArrows,
  submitting,
  Table,
  typing,
  usePages,
  useParameter,
  useRested,
  useTicked,
} from './controls.js';
import { exported, Message, pathOf, preview, save } from './message.js';
import {
  age,
  bytes,
  Command,
  count,
  dated,
  Fault,
  Field,
  line,
  Nothing,
  Panel,
  plural,
  Sure,
  useAction,
  word,
} from './parts.js';
import { html, useState } from './preact.js';
import { Repair } from './repair.js';
import { findStores } from './stores.js';

/** @import { EventView, ScheduledView } from './openapi.js' */

/**
 * @typedef {import('./message.js').Store} Store
 * @typedef {{filter?: string, from?: number, to?: number}} Selection
 */

const PAGE = 50;

/**
 * Sends messages of a queue on, piece by piece, and says how many. It ends after a piece with messages that can't go.
 * @param {Store} queue @param {{action: string, address?: string}} how @param {Selection[]} selections
 */
export async function resend({ at, name }, how, selections) {
  let resent = 0;
  for (const selection of selections) {
    let { from } = selection;
    do {
      const done = await post('/dead-letters', { ...how, queue: name, ...selection, from }, at);
      resent += done.resent;
      if (done.stuck.length) {
        const rest = done.next || selection !== selections.at(-1) ? ', and the rest were not tried' : '';
        const failed = `${count(done.stuck.length)} did not move${rest}`;
        throw new Error(`${plural(resent, 'message')} sent. ${failed}: ${done.stuck[0].reason}`);
      }
      from = done.next ?? undefined;
    } while (from);
  }
  return resent;
}

/** @param {Store} store @param {Selection[]} selections */
export async function purge(store, selections) {
  let purged = 0;
  for (const selection of selections) purged += (await post(`${pathOf(store)}/purge`, selection, store.at)).purged;
  return purged;
}

/** Bytes of an export at most, because the browser holds it in memory. */
const EXPORT_BYTES = 256 * 2 ** 20;

/**
 * Saves messages as a file for `postroad queue import`, and says how many.
 * @param {Store} store @param {(Selection & {contains?: string})[]} selections
 */
async function exportMessages(store, selections) {
  const lines = [];
  let size = 0;
  for (const selection of selections) {
    let after = '';
    do {
      const page = await ask(query(`${pathOf(store)}/browse`, { ...selection, max: PAGE, after }), store);
      size += page.items.reduce((sum, message) => sum + message.size, 0);
      if (size > EXPORT_BYTES)
        throw new Error(`The messages exceed ${bytes(EXPORT_BYTES)}: select fewer, or use the command line.`);
      lines.push(...(await Promise.all(page.items.map((message) => exported(store, message)))).filter(Boolean));
      after = page.next ?? '';
    } while (after);
  }
  save(`${store.name}.jsonl`, lines);
  return lines.length;
}

/**
 * Tick boxes for a page of messages.
 * @param {{id: number}[]} messages
 */
export function useTicks(messages) {
  const { ticked, box, every, clear } = useTicked(messages.map((message) => message.id));
  const selections = [...ticked].sort((a, b) => a - b).map((id) => ({ from: id, to: id }));
  /** @param {number} id @param {boolean} isPicked */
  const eventBox = (id, isPicked) => box(id, `event ${id}`, isPicked);
  return { box: eventBox, every, selections, clear };
}

/**
 * Asks where messages should go, and once more before they do.
 * @param {{store: Store, many: string, busy: boolean, onMove: (address: string) => void}} props
 */
export function Move({ store, many, busy, onMove }) {
  const [target, setTarget] = useState('');
  const wanted = useRested(target);
  const { data } = useLive(() => findStores([store.at], wanted, { limit: 6 }), wanted, 0);
  /** @type {string[]} */
  const names = data?.items.map((s) => s.name) ?? [];
  const isUnknown = data && wanted === target && !names.includes(target) && !/[@:]/.test(target);
  const question = `${isUnknown ? `${store.at} has no queue of that name. ` : ''}Move ${many} to ${line(target)}?`;
  const choices = Object.fromEntries(names.filter((name) => name !== store.name).map((name) => [name, name]));
  return html`<div class="sheet">
    <${Field} label="Destination queue or channel">
      <input class="text" value=${target} onInput=${typing(setTarget)} placeholder="orders.later or orders@munich"/></${Field}>
    <${Chips} label="Destinations" choices=${choices} value=${target} onChange=${setTarget}/>
    <div class="buttons"><${Sure} label="Move ${many}" question=${question} yes="Move" disabled=${busy || !target}
      onYes=${() => onMove(target)}/></div></div>`;
}

/**
 * The application properties that most of the messages have: columns of the table.
 * @param {{properties: object}[]} messages
 */
function commonProperties(messages) {
  const seen = new Map();
  for (const name of messages.flatMap((message) => Object.keys(message.properties)))
    seen.set(name, (seen.get(name) ?? 0) + 1);
  return [...seen.keys()].sort((a, b) => seen.get(b) - seen.get(a)).slice(0, 2);
}

/** @param {{messages: EventView[], picked: EventView, onPick: (id: number) => void, ticks?: ReturnType<typeof useTicks>, isQueue: boolean}} props */
function Rows({ messages, picked, onPick, ticks, isQueue }) {
  const names = commonProperties(messages);
  /** @param {EventView} m */
  const failed = (m) => (m.max_attempts ? `${m.counted_attempts} of ${m.max_attempts}` : m.delivery_count);
  /** @param {EventView} m */
  const row = (m) => html`<tr key=${m.id} class=${m === picked ? 'picked' : ''} onClick=${() => onPick(m.id)}>
    ${ticks && html`<td>${ticks.box(m.id, m === picked)}</td>`}
    <td class="num"><button type="button" class="row" tabindex=${m === picked ? 0 : -1} aria-pressed=${m === picked}>${count(m.id)}</button></td>
    <td class="mono short">${line(m.message_id ?? '–')}</td>
    <td class="mono short">${m === picked ? html`<span class="faint">(open)</span>` : preview(m)}</td><td class="num">${age(Date.now() - m.arrived)}</td>
    ${names.map((name) => html`<td class="short wide">${Object.hasOwn(m.properties, name) && line(m.properties[name])}</td>`)}
    <td class="num">${bytes(m.size)}</td>
    ${isQueue && html`<td class="wide dim">${m.in_delivery && 'unacked '}${m.delivery_count > 0 && html`<span class="warn">failed ${failed(m)}</span>`}</td>`}</tr>`;
  return html`<div class="rows"><table><thead><tr>${ticks && html`<td class="tick">${ticks.every}</td>`}
    <th class="num slim">Event id</th><th>Message id</th><th>Body</th><th class="num">Age</th>
    ${names.map((name) => html`<th class="short wide">${line(name)}</th>`)}<th class="num">Size</th>${isQueue && html`<th class="wide">State</th>`}
    </tr></thead><tbody onKeyDown=${pickByArrows}>${messages.map(row)}</tbody></table></div>`;
}

/**
 * A page of a channel from its end: the events up to `to`, the newest first.
 * @param {Store} store @param {number} to @param {number} oldest
 */
async function newestPage(store, to, oldest) {
  const from = Math.max(1, to - PAGE + 1);
  const { items } = await ask(query(`${pathOf(store)}/browse`, { from, to, max: PAGE }), store);
  return { items: items.reverse(), next: from > oldest && from - 1 };
}

/**
 * The table, the picked message beside it, and what can be done with those that are ticked or match.
 * @param {{store: Store, depth: number, newest: number, manage?: boolean}} props
 */
export function Messages({ store, depth, newest, manage }) {
  const { at, kind, name } = store;
  const isQueue = kind === 'queue';
  const [filter, setFilter] = useParameter('filter');
  const [typed, setTyped] = useState(filter);
  const [contains, setContains] = useParameter('contains');
  const [typedText, setTypedText] = useState(contains);
  const [picked, pick] = useState(0);
  const [edited, edit] = useState(/** @type {EventView | undefined} */ (undefined));
  const fromEnd = !isQueue && !filter && !contains && newest > 0;
  /** @param {string | number} [after] @returns {Promise<{items: EventView[], next?: string | number | false}>} */
  const look = async (after) => {
    const page = (/** @type {object} */ more) =>
      ask(query(`${pathOf(store)}/browse`, { filter, contains, ...more }), store);
    if (!fromEnd) return page({ max: PAGE, after });
    return newestPage(store, Number(after ?? newest), (await page({ max: 1 })).items[0]?.id ?? newest);
  };
  // A search reads bodies from disk, so it is not repeated.
  const { data, error, again, pager } = usePages(
    look,
    JSON.stringify([fromEnd, filter, contains]),
    contains ? 0 : 4000,
  );
  const counting = async () =>
    manage && filter && post(query(`${pathOf(store)}/purge`, { dry_run: true }), { filter }, at);
  const matching = useLive(counting, `${manage} ${filter} ${depth}`, 0).data || undefined;
  const messages = data?.items ?? [];
  const message = messages.find((m) => m.id === picked) ?? messages[0];
  const ticks = useTicks(messages);
  const action = useAction(() => [again(), ticks.clear()]);
  // Messages that came after the last look stay where they are.
  const selections = ticks.selections.length
    ? ticks.selections
    : [{ filter: filter || undefined, to: matching?.to ?? newest }];
  const unticked = filter ? (matching?.purged ?? 0) : depth;
  // Deleting and moving know no text search, so after one they take only ticked messages.
  const n = manage ? ticks.selections.length || (contains ? 0 : unticked) : 0;
  const noMatch = data?.next ? 'No matches yet. The search continues on the next page.' : 'No matching messages.';
  const many = `${count(n)}${ticks.selections.length ? ' selected' : ''}`;
  /** @param {string} verb */
  const said = (verb) => (/** @type {number} */ done) => `${plural(done, 'message')} ${verb}.`;
  /** @param {string} address */
  const move = (address) =>
    action.run(() => resend(store, { action: 'forward', address }, selections), said(`moved to ${address}`));
  const remove = () => action.run(() => purge(store, selections), said('deleted'));
  const shown = ticks.selections.length ? ticks.selections : [{ filter, contains, to: newest }];
  const download = () => action.run(() => exportMessages(store, shown), said('exported'));
  const total = filter
    ? matching && `${count(matching.purged)}${matching.more ? '+' : ''} of ${count(depth)} match`
    : plural(depth, 'message');
  return html`<div class="cols messages"><div class="stack">
      ${edited && html`<${Repair} key=${edited.id} store=${store} message=${edited} onDone=${again} onClose=${() => edit(undefined)}/>`}<section class="panel">
      <header><h2>Messages</h2>
        <form class="filter" onSubmit=${submitting(() => setFilter(typed))}>
          <input class="text mono" aria-label="Filter" placeholder="total > 100" value=${typed} onInput=${typing(setTyped)}/></form>
        <form class="filter" onSubmit=${submitting(() => [setContains(typedText), ticks.clear()])}>
          <input class="text" aria-label="Search bodies" placeholder="Search bodies" value=${typedText} onInput=${typing(setTypedText)}/></form>
        <span class="faint grow">${total}</span>
        ${messages.length > 0 && html`<button type="button" class="btn" disabled=${action.busy} onClick=${download}>Export${ticks.selections.length > 0 && ' selected'}</button>`}
        ${n > 0 && html`<${Sure} label="Delete ${many}" question="Delete ${plural(n, 'message')} permanently?" yes="Delete" onYes=${remove} disabled=${action.busy}/>`}
      </header>
      <${Fault} error=${error}/>${action.said}
      ${messages.length > 0 && html`<${Rows} messages=${messages} picked=${message} onPick=${pick} ticks=${manage && ticks} isQueue=${isQueue}/>`}
      ${data && !messages.length && html`<${Nothing}>${filter || contains ? noMatch : 'No messages.'}</${Nothing}>`}${pager}</section>
      <${Command} at=${at} text="postroad ${kind} browse ${word(name)}${filter && ` --filter ${word(filter)}`}"/></div>
    <div class="stack in-view">
      ${message && html`<${Message} message=${message} store=${store} onEdit=${manage && (() => edit(message))}/>`}
      ${isQueue && n > 0 && html`<${Panel} title="Move messages"><${Move} store=${store} many=${many} busy=${action.busy} onMove=${move}/></${Panel}>`}</div></div>`;
}

/**
 * Messages that wait for their time.
 * @param {{store: Store, total: number, manage?: boolean}} props
 */
export function Scheduled({ store, total, manage }) {
  const path = /** @type {const} */ (`${pathOf(store)}/scheduled`);
  const look = (after = '') => ask(query(path, { max: 20, after }), store);
  const { data, error, again, pager } = usePages(look, path, 4000);
  const action = useAction(again);
  /** @param {ScheduledView} m */
  const cancel = (m) =>
    action.run(
      () => ask(`${path}/${segment(m.number)}`, { at: store.at, method: 'DELETE' }),
      'Scheduled message cancelled.',
    );
  /** @type {import('./controls.js').Column<ScheduledView>[]} */
  const columns = [
    ['Due', (m) => dated(m.due)],
    ['Message id', (m) => line(m.message_id ?? '–'), 'short'],
    ['Body', (m) => line(m.body ?? ''), 'does wide'],
    ['Size', (m) => bytes(m.size), 'num'],
    [
      '',
      (m) =>
        manage &&
        html`<${Sure} quiet label="Cancel" question="The message will not be delivered." yes="Cancel message" onYes=${() => cancel(m)}/>`,
      'num',
    ],
  ];
  return html`<${Panel} title=${plural(total, 'scheduled message')} class="sending">${action.said}<${Fault} error=${error}/>
    <${Table} columns=${columns} rows=${data?.items ?? []} id=${(/** @type {ScheduledView} */ m) => m.number}/>${pager}</${Panel}>`;
}
