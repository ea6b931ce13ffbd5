// Durable subscribers, and the events that wait for each.
import { ask, post, query, segment, useRights } from './api.js';
import { BrokerChoice, Plain, Search, Table, usePages, useRested } from './controls.js';
import { Backlog, NewObject, Reposition } from './objects.js';
import { age, ago, count, Fault, Head, line, Nothing, Panel, plural, State, Sure, to, useAction } from './parts.js';
import { html, useState } from './preact.js';

/** @import { NamedObject } from './openapi.js' */

/** @param {{channel: string, owner: string, name: string}} subscriber */
function pathOf({ channel, owner, name }) {
  const parts =
    owner === 'native' ? ['channels', channel, 'named-objects', name] : ['subscriptions', channel, owner, name];
  return `/${parts.map(segment).join('/')}`;
}

/** @param {NamedObject} s */
const Consumers = (s) =>
  html`<${State} state=${s.consumers ? 'info' : s.backlog ? 'warn' : 'no'}>${s.consumers || 'none'}</${State}>`;

/** @param {{at: string, list: '/subscriptions' | '/named-objects', title: string, channel?: string, wanted?: string}} props */
function List({ at, list, title, channel, wanted }) {
  const { manage, browse } = useRights(at, 'channel', channel);
  const path = (after = '') => query(list, { channel, match: wanted, limit: 50, after });
  const { data, error, again, pager } = usePages((after = '') => ask(path(after), { at }), `${at} ${path()}`);
  const action = useAction(again);
  const [sheet, open] = useState(/** @type {{form: unknown, object?: NamedObject} | undefined} */ (undefined));
  const areObjects = list === '/named-objects';
  const close = () => open(undefined);
  const done = () => {
    close();
    again();
  };
  /** @param {NamedObject} s */
  const tools = (s) => {
    const owed = plural(s.backlog, 'event');
    const purge = () => action.run(() => post(`${pathOf(s)}/purge`, {}, at), `${line(s.name)} is purged.`);
    const remove = () => action.run(() => ask(pathOf(s), { at, method: 'DELETE' }), `${line(s.name)} is deleted.`);
    return html`<span class="tools">
      ${areObjects && browse && html`<${Plain} label="Browse" onClick=${() => open({ form: Backlog, object: s })}/>`}
      ${areObjects && manage && html`<${Plain} label="Reposition" onClick=${() => open({ form: Reposition, object: s })}/>`}
      ${manage && s.backlog > 0 && html`<${Sure} quiet label="Purge" question="It never gets its backlog, now ${owed}." yes="Purge" onYes=${purge}/>`}
      ${manage && html`<${Sure} quiet label="Delete" question="Delete it, with its backlog of ${owed}?" yes="Delete" onYes=${remove}/>`}</span>`;
  };
  /** @type {import('./controls.js').Column<NamedObject>[]} */
  const columns = [
    ['Name', (s) => html`<b>${line(s.name)}</b> <span class="faint">${s.owner !== 'native' && line(s.owner)}</span>`],
    [
      'Channel or topic',
      (s) =>
        s.channel[0] === '$'
          ? line(s.channel)
          : html`<a href=${to.store(at, 'channel', s.channel)}>${line(s.channel)}</a>`,
    ],
    ['Selector', (s) => line(s.selector ?? ''), 'short wide'],
    ['Backlog', (s) => count(s.backlog), 'num'],
    ['Oldest', (s) => (s.backlog ? age(s.oldest_ms) : '–'), 'num'],
    ['Consumers', Consumers],
    ['Last read', (s) => ago(s.last_read_time), 'num wide'],
  ];
  // Subscriptions are named objects, too, and have their own list.
  const rows = data?.items.filter((s) => list === '/subscriptions' || s.owner === 'native');
  const mayCreate = areObjects && manage;
  if (channel && !rows?.length && !pager && !mayCreate) return null;
  return html`<${Panel} title=${title} class="sending">${action.said}<${Fault} error=${error}/>
    <${Table} columns=${manage || (areObjects && browse) ? [...columns, ['', tools, 'num']] : columns} rows=${rows ?? []} id=${pathOf}/>
    ${rows?.length === 0 && !pager && html`<${Nothing}>There is none${wanted && ' of that name'}.</${Nothing}>`}${pager}
    ${mayCreate && html`<div class="sheet lined"><div class="buttons"><button type="button" class="btn" onClick=${() => open({ form: NewObject })}>New named object</button></div></div>`}
    </${Panel}>
    ${sheet && html`<${sheet.form} key=${sheet.object && pathOf(sheet.object)} at=${at} channel=${channel} object=${sheet.object} onDone=${done} onClose=${close}/>`}`;
}

/**
 * The subscribers of a broker, or of one of its channels.
 * @param {{at: string, channel?: string, wanted?: string}} props
 */
export const SubscriberLists = (props) =>
  html`<${List} list="/subscriptions" title="Subscriptions" ...${props}/>
    <${List} list="/named-objects" title="Named objects" ...${props}/>`;

/** @param {{at: string, brokers: string[]}} props */
export function Subscribers({ at, brokers }) {
  const [typed, setTyped] = useState('');
  return html`<${Head} title="Subscribers of ${at}" sub="Events wait for a durable subscriber while it is offline.">
      <${Search} label="Name, client or channel" value=${typed} onChange=${setTyped}/>
      <${BrokerChoice} page="subscribers" at=${at} brokers=${brokers}/></${Head}>
    <${SubscriberLists} at=${at} wanted=${useRested(typed)}/>`;
}
