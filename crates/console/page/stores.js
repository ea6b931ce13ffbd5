// The list of queues and channels, which is the same for one broker and for all. The brokers search, sort and page it.
import { ask, askAll, post, query, segment, session, useLive, usePath, useRights } from './api.js';
import { inOrder, Plain, Search, Table, typing, usePages, useParameter, useRested, useTicked } from './controls.js';
import { SettingsForm } from './form.js';
import { pathOf } from './message.js';
import {
  age,
  Command,
  clock,
  count,
  Fault,
  Field,
  Head,
  line,
  Nothing,
  Panel,
  plural,
  Spark,
  State,
  Sure,
  to,
  tone,
  useAction,
} from './parts.js';
import { html, useRef, useState } from './preact.js';

/** @import { DeletedView, Responses } from './openapi.js' */
/**
 * @typedef {Responses['GET /stores'] & {at: string}} List The stores of one broker.
 * @typedef {List['items'][number] & {at: string}} Row
 */

/** @type {Record<string, import('./form.js').Kind>} */
export const KINDS = {
  queue: {
    noun: 'queue',
    schema: 'QueueSettings',
    path: '/queues',
    first: ['capacity', 'ttl', 'max_delivery_attempts', 'dead_letter_queue', 'max_bytes'],
    hidden: ['paused', 'scope'],
    refused: { type: 'transient' },
    inherits: true,
  },
  channel: {
    noun: 'channel',
    schema: 'ChannelSettings',
    path: '/channels',
    first: ['capacity', 'ttl', 'retention', 'max_bytes'],
    hidden: ['scope'],
    inherits: true,
  },
};

/**
 * One page out of the sorted lists of several brokers. `next` says how many each has given so far.
 * @param {List[]} lists @param {string} sort @param {number} limit @param {Record<string, number>} before
 */
export function merged(lists, sort, limit, before) {
  const compare = inOrder(sort);
  const taken = { ...before };
  const items = [];
  while (items.length < limit) {
    const left = lists.filter((list) => list.items.length);
    if (!left.length) break;
    const { at, items: rest } = left.reduce((best, list) => (compare(list.items[0], best.items[0]) < 0 ? list : best));
    items.push({ at, ...rest.splice(0, 1)[0] });
    taken[at] = (taken[at] ?? 0) + 1;
  }
  const isLast = lists.every((list) => (taken[list.at] ?? 0) >= (list.total ?? 0));
  return { items, total: lists.reduce((sum, list) => sum + (list.total ?? 0), 0), next: !isLast && taken };
}

/** @param {Row} store */
const remark = (store) =>
  store.transmission ? 'transmission queue' : store.paused ? 'paused' : store.kind === 'channel' && 'channel';

/** @type {import('./controls.js').Column<Row>[]} */
const COLUMNS = [
  [
    'Name',
    (s) => html`<a href=${to.store(s.at, s.kind, s.name)}>${line(s.name)}</a> <span class="faint">${remark(s)}</span>`,
    '',
    'name',
  ],
  ['Broker', (s) => s.at, 'dim'],
  ['Backlog', (s) => html`<span class=${s.waits ? s.state : ''}>${count(s.waits)}</span>`, 'num', '-waits'],
  ['Unacked', (s) => count(s.in_delivery), 'num wide', '-in_delivery'],
  ['Oldest', (s) => (s.waits ? age(s.oldest_ms) : '–'), 'num', '-oldest_ms'],
  ['In /s', (s) => count(s.in_rate), 'num', '-in_rate'],
  ['Out /s', (s) => count(s.out_rate), 'num wide', '-out_rate'],
  ['Last 2 min', (s) => html`<${Spark} samples=${s.samples} width=${60} height=${16} tone=${tone(s.state)}/>`, 'wide'],
  ['Consumers', (s) => s.consumers, 'num', '-consumers'],
  ['Reason', (s) => s.why && html`<${State} state=${s.state}>${s.why}</${State}>`, 'why cut wide'],
];

/**
 * Changes the selected stores one after another. A refusal of one does not stop the others.
 * @param {{chosen: Row[], action: ReturnType<typeof useAction>}} props
 */
function BulkActions({ chosen, action }) {
  /** @param {Row[]} stores @param {string} verb @param {(store: Row) => Promise<unknown>} change */
  const each = (stores, verb, change) => () =>
    action.run(async () => {
      /** @type {string[]} */
      const refused = [];
      for (const store of stores) await change(store).catch((error) => refused.push(`${store.name}: ${error.message}`));
      const done = `${count(stores.length - refused.length)} of ${count(stores.length)} ${verb}.`;
      if (refused.length) throw new Error(`${done} ${refused.join('; ')}`);
      return done;
    }, String);
  const queues = chosen.filter((store) => store.kind === 'queue');
  /** @param {string} label @param {boolean} paused */
  const pause = (label, paused) => html`<button type="button" class="btn" disabled=${action.busy || !queues.length}
    onClick=${each(queues, paused ? 'paused' : 'resumed', (s) => ask(pathOf(s), { at: s.at, method: 'PATCH', body: { paused } }))}>${label}</button>`;
  const stored = chosen.reduce((sum, store) => sum + store.depth, 0);
  // Messages that came after the last look stay.
  const purge = each(
    chosen,
    'purged',
    async (s) => s.depth && post(`${pathOf(s)}/purge`, { to: s.last_event_id }, s.at),
  );
  const remove = each(chosen, 'deleted', (s) => ask(pathOf(s), { at: s.at, method: 'DELETE' }));
  return html`<div class="buttons" role="group" aria-label="Selected queues and channels"><b>${count(chosen.length)} selected</b>
    ${pause('Pause', true)}${pause('Resume', false)}
    <${Sure} label="Purge" question="Delete their ${plural(stored, 'message')} permanently?" yes="Purge" onYes=${purge} disabled=${action.busy || !stored}/>
    <${Sure} label="Delete" question="Delete those that are empty and unused?" yes="Delete" onYes=${remove} disabled=${action.busy}/></div>`;
}

/** For a broker that has no queue or channel yet. */
const FirstStep = () => html`<div class="sheet">
  <p>You have no queues or channels yet. Create one with <b>New queue</b> under <a href="#/stores">Queues, channels</a>,
    and then use <b>Send a message</b> on its page. Or use the command line:</p>
  <${Command} text="postroad queue create orders && postroad send orders hello"/></div>`;

/** @param {{brokers: string[], limit?: number, wanted?: string, manage?: boolean}} props */
export function Stores({ brokers, limit = 12, wanted = '', manage }) {
  const [sort, setSort] = useParameter('sort', '-waits');
  const rights = useRights(brokers.length === 1 ? brokers[0] : undefined);
  // Queues for links are the broker's own business, unless something waits there.
  const parameters = { sort, limit, match: wanted, filter: 'transmission = FALSE OR waits > 0' };
  const look = async (before = /** @type {Record<string, number>} */ ({})) => {
    const { found } = await askAll(brokers, (at) => query('/stores', { ...parameters, after: before[at] }));
    return merged(found, sort, limit, before);
  };
  const { data, error, again, pager } = usePages(look, JSON.stringify([brokers, parameters]));
  const { items = [], total = 0 } = data ?? {};
  // As on their own pages, transmission queues have no actions.
  const own = items.filter((store) => !store.transmission);
  const { ticked, box, every, clear } = useTicked(own.map(storeKey));
  // A row that the filter hides is not changed.
  const chosen = own.filter((store) => ticked.includes(storeKey(store)));
  const action = useAction(() => [again(), clear()]);
  const ticks = manage && {
    every,
    box: (/** @type {Row} */ s) => own.includes(s) && box(storeKey(s), `${s.kind} ${line(s.name)}`),
  };
  const tools = html`${chosen.length > 0 && html`<${BulkActions} chosen=${chosen} action=${action}/>`}<span class="grow"></span>
    <span class="faint">${data && (total > items.length ? `${count(items.length)} of ${count(total)}` : count(total))}</span>`;
  const nothing = html`<${Nothing}>${wanted ? `No queues or channels match '${line(wanted)}'.` : 'None defined.'}</${Nothing}>`;
  const isNew = !wanted && rights.manage && !pager && items.every((store) => store.dead_letters);
  return html`<${Panel} title="Queues and channels" tools=${tools} class="stores"><${Fault} error=${error}/>${action.said}
    <${Table} columns=${COLUMNS.filter(([heading]) => heading !== 'Broker' || brokers.length > 1)} rows=${items}
      id=${storeKey} sort=${sort} onSort=${setSort} ticks=${ticks}/>
    ${data && (isNew ? html`<${FirstStep}/>` : !items.length && nothing)}
    ${pager}</${Panel}>`;
}

/** Deleted stores of this broker that can come back. */
function Deleted() {
  const { data, again } = usePath('/deleted', undefined, 10_000);
  const action = useAction(again);
  /** @param {DeletedView} store */
  const undelete = (store) => action.run(() => post(`/deleted/${segment(store.number)}/undelete`), '');
  /** @type {import('./controls.js').Column<DeletedView>[]} */
  const columns = [
    ['Name', (s) => `${s.kind} ${line(s.name)}`],
    ['Messages', (s) => count(s.messages), 'num'],
    ['Restorable until', (s) => clock(s.until)],
    ['', (s) => html`<${Plain} label="Restore" onClick=${() => undelete(s)}/>`, 'num'],
  ];
  return (
    data &&
    data.items.length > 0 &&
    html`<${Panel} title="Recently deleted at ${session.broker}">${action.said}
      <${Table} columns=${columns} rows=${data.items} id=${(/** @type {DeletedView} */ s) => s.number}/></${Panel}>`
  );
}

/** @param {{brokers: string[]}} props */
export function AllStores({ brokers }) {
  const [typed, setTyped] = useParameter('match');
  const [noun, setNoun] = useState('');
  const [at, setAt] = useState(session.broker);
  const { view, manage: managesBroker } = useRights();
  // A team's permissions depend on the name, so the broker decides.
  const manage = managesBroker || view === false;
  /** @param {{name: string}} made */
  const open = (made) => location.assign(to.store(at, noun, made.name));
  const where = html`<div><${Field} label="Broker"><select onChange=${typing(setAt)}>
    ${brokers.map((name) => html`<option value=${name} selected=${name === at}>${name}</option>`)}</select></${Field}></div>`;
  return html`<${Head} title="Queues and channels" sub="A queue delivers each message to one consumer. A channel stores events for any number of readers.">
      <${Search} label="Name, or a pattern like orders.*" value=${typed} onChange=${setTyped}/>
      ${manage && Object.keys(KINDS).map((key) => html`<button type="button" class="btn" onClick=${() => setNoun(key)}>New ${key}</button>`)}
    </${Head}>
    ${
      noun &&
      html`<${SettingsForm} key=${noun} kind=${KINDS[noun]} at=${at} onDone=${open} onClose=${() => setNoun('')}>
        ${brokers.length > 1 && where}</${SettingsForm}>`
    }
    <div class="stack"><${Stores} brokers=${brokers} limit=${100} wanted=${useRested(typed)} manage=${manage}/>${manage && html`<${Deleted}/>`}</div>`;
}

/**
 * Stores that people send to, whose names have to do with a text.
 * @param {string[]} brokers @param {string} wanted @param {{kind?: string, limit?: number}} [only]
 */
export async function findStores(brokers, wanted, { kind, limit = 50 } = {}) {
  const filter = `transmission = FALSE AND dead_letters = FALSE AND name NOT LIKE '$%'${kind ? ` AND kind = '${kind}'` : ''}`;
  const { found } = await askAll(
    brokers,
    query('/stores', { match: wanted, filter, limit, sort: wanted ? 'name' : '-in_rate' }),
  );
  const items = found.flatMap(({ at, items }) => items.map((store) => ({ at, ...store })));
  return { items, more: found.some((list) => list.next) };
}

/** @param {{at: string, kind: string, name: string}} store */
export const storeKey = ({ at, kind, name }) => JSON.stringify([at, kind, name]);

/**
 * A choice among the stores of some brokers. If the list can't hold them all, a search stands above it.
 * @param {{label: string, brokers: string[], kind?: string, value: string, onChange: (key: string) => void}} props
 */
export function StoreChoice({ label, brokers, kind, value, onChange }) {
  const [typed, setTyped] = useState('');
  const wanted = useRested(typed);
  const { data } = useLive(() => findStores(brokers, wanted, { kind }), `${brokers} ${wanted}`, 5000);
  const hadMore = useRef(false);
  hadMore.current ||= Boolean(data?.more);
  /** @type {Set<string>} */
  const keys = new Set([...(value ? [value] : []), ...(data?.items.map(storeKey) ?? [])]);
  /** @param {string} key */
  const option = (key) => {
    const [at, own, name] = JSON.parse(key);
    const hasTwin = keys.has(storeKey({ at, name, kind: own === 'queue' ? 'channel' : 'queue' }));
    return html`<option key=${key} value=${key} selected=${key === value}>${line(name)}${hasTwin && ` (${own})`} at ${at}</option>`;
  };
  return html`<div class="choice">
    <${Field} label=${label}><select onChange=${typing(onChange)}><option value="" selected=${!value}>…</option>${[...keys].map(option)}</select></${Field}>
    ${hadMore.current && html`<input class="text" aria-label="Search: ${label}" placeholder="Search for other names" value=${typed} onInput=${typing(setTyped)}/>`}</div>`;
}
