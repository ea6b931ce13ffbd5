// All forms of subscription in one list, with the backlog of each.
import { ask, post, query, segment, useRights } from './api.js';
import { BrokerChoice, Plain, Search, Table, usePages, useParameter, useRested } from './controls.js';
import { SettingsForm } from './form.js';
import { Backlog, NewObject, pathOf, Reposition } from './objects.js';
import {
  age,
  ago,
  bytes,
  count,
  Fault,
  Head,
  line,
  Nothing,
  Panel,
  plural,
  State,
  Sure,
  to,
  useAction,
} from './parts.js';
import { html, useState } from './preact.js';

/** @import { NamedObject } from './openapi.js' */

/**
 * Only a subscription to topics has `topics`. The others read a channel.
 * @typedef {NamedObject & {topics?: {to?: string}}} Subscription
 */

/** @type {import('./form.js').Kind} */
const DEFINITION = {
  noun: 'subscription',
  schema: 'SubscriptionSettings',
  path: '/subscriptions',
  first: ['topic', 'to', 'selector'],
};

/** @param {{at: string, onDone: () => void, onClose: () => void}} props */
const NewSubscription = ({ at, onDone, onClose }) =>
  html`<${SettingsForm} kind=${DEFINITION} at=${at} onDone=${onDone} onClose=${onClose}/>`;

/**
 * An operator's subscription that fills a queue is deleted with its definition.
 * @param {Subscription} s
 */
function deletionPath(s) {
  const isDefinition = s.topics?.to && s.owner === 'native' && ['operator', 'configuration'].includes(s.created_by);
  // The question names the backlog. If it names none, the broker refuses to discard one.
  return isDefinition ? `/subscriptions/${segment(s.name)}` : query(pathOf(s), { discard: s.backlog > 0 });
}

/** @param {Subscription} s */
const Consumers = (s) =>
  s.topics?.to && s.owner === 'native'
    ? '–'
    : html`<${State} state=${s.consumers ? 'info' : s.backlog ? 'warn' : 'no'}>${s.consumers || (s.offline_since ? `offline: ${ago(s.offline_since)}` : 'none')}</${State}>`;

/**
 * @param {string} at
 * @returns {import('./controls.js').Column<Subscription>[]}
 */
const columnsAt = (at) => [
  [
    'Name',
    (s) =>
      html`<b>${s.name === '$mqtt' ? 'MQTT session' : line(s.name)}</b> <span class="faint">${s.owner !== 'native' && line(s.owner)}</span>`,
  ],
  [
    'Channel or topic',
    (s) =>
      s.topics
        ? line(s.filters?.join(', ') ?? s.channel)
        : html`<a href=${to.store(at, 'channel', s.channel)}>${line(s.channel)}</a>`,
  ],
  ['To queue', (s) => line(s.topics?.to ?? ''), 'short'],
  ['Selector', (s) => line(s.selector ?? ''), 'short wide'],
  ['Backlog', (s) => count(s.backlog) + (s.capacity ? ` of ${count(s.capacity)}` : ''), 'num'],
  ['Size', (s) => bytes(s.bytes ?? 0), 'num'],
  ['Skipped', (s) => count(s.skipped_events), 'num wide'],
  ['In /s', (s) => count(s.rate?.added), 'num wide'],
  ['Out /s', (s) => count(s.rate?.delivered), 'num wide'],
  ['Oldest', (s) => (s.backlog ? age(s.oldest_ms) : '–'), 'num'],
  ['Consumers', Consumers],
  ['Last read', (s) => ago(s.last_read_time), 'num wide'],
];

/**
 * The subscriptions of a broker, or of one of its channels.
 * @param {{at: string, channel?: string, wanted?: string}} props
 */
export function SubscriptionList({ at, channel, wanted }) {
  const rights = useRights(at, 'channel', channel);
  // A team's permissions depend on the topics, so the broker decides.
  const { manage, browse } = !channel && rights.view === false ? { manage: true, browse: true } : rights;
  const path = (after = '') => query('/named-objects', { channel, match: wanted, limit: 50, after });
  const { data, error, again, pager } = usePages((after = '') => ask(path(after), { at }), `${at} ${path()}`);
  const action = useAction(again);
  const [sheet, open] = useState(/** @type {{form: unknown, object?: Subscription} | undefined} */ (undefined));
  const close = () => open(undefined);
  const done = () => {
    close();
    again();
  };
  /** @param {Subscription} s */
  const tools = (s) => {
    const owed = plural(s.backlog, 'event');
    const purge = () => action.run(() => post(`${pathOf(s)}/purge`, {}, at), `${line(s.name)} was purged.`);
    const remove = () =>
      action.run(() => ask(deletionPath(s), { at, method: 'DELETE' }), `${line(s.name)} was deleted.`);
    return html`<span class="tools">
      ${browse && html`<${Plain} label="Browse" onClick=${() => open({ form: Backlog, object: s })}/>`}
      ${manage && !s.topics && html`<${Plain} label="Reposition" onClick=${() => open({ form: Reposition, object: s })}/>`}
      ${manage && s.backlog > 0 && html`<${Sure} quiet label="Purge" question="Discard its backlog of ${owed}?" yes="Purge" onYes=${purge}/>`}
      ${manage && html`<${Sure} quiet label="Delete" question="Delete this subscription and its backlog of ${owed}?" yes="Delete" onYes=${remove}/>`}</span>`;
  };
  /** @param {string} label @param {unknown} form */
  const button = (label, form) =>
    html`<button type="button" class="btn" onClick=${() => open({ form })}>${label}</button>`;
  const rows = data?.items;
  const columns = columnsAt(at).filter(([, cell]) => rows?.some(cell));
  if (channel && !rows?.length && !pager && !manage) return null;
  return html`<${Panel} title="Subscriptions" class="sending">${action.said}<${Fault} error=${error}/>
    <${Table} columns=${manage || browse ? [...columns, ['', tools, 'num']] : columns} rows=${rows ?? []} id=${pathOf}/>
    ${rows?.length === 0 && !pager && html`<${Nothing}>No subscriptions${wanted && ' match that name'}.</${Nothing}>`}${pager}
    ${rights.manage && html`<div class="sheet lined"><div class="buttons">${!channel && button('New subscription', NewSubscription)}${button('New named object', NewObject)}</div></div>`}
    </${Panel}>
    ${sheet && html`<${sheet.form} key=${sheet.object && pathOf(sheet.object)} at=${at} channel=${channel} object=${sheet.object} onDone=${done} onClose=${close}/>`}`;
}

/** @param {{at: string, brokers: string[]}} props */
export function Subscribers({ at, brokers }) {
  const [typed, setTyped] = useParameter('match');
  return html`<${Head} title="Subscribers of ${at}" sub="Events are retained for durable subscribers while they are offline.">
      <${Search} label="Name, client or channel" value=${typed} onChange=${setTyped}/>
      <${BrokerChoice} page="subscribers" at=${at} brokers=${brokers}/></${Head}>
    <${SubscriptionList} at=${at} wanted=${useRested(typed)}/>`;
}
