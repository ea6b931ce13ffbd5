// Topics in use with their subscribers, and topic objects.
import { ask, query, segment, useRights } from './api.js';
import { BrokerChoice, Chips, Plain, Search, Sheet, Table, usePages, useParameter, useRested } from './controls.js';
import { Send } from './message.js';
import { ago, count, Fault, Head, line, Nothing, Panel, to } from './parts.js';
import { html, useState } from './preact.js';
import { Retained, Tail } from './publications.js';
import { column, Things } from './things.js';

/** @import { Column } from './controls.js' */
/** @import { MatchView, TopicView } from './openapi.js' */

/** @type {import('./form.js').Kind} */
const TOPIC = {
  noun: 'topic',
  schema: 'TopicSettings',
  path: '/topics',
  first: ['topic_string', 'publish', 'subscribe', 'scope'],
};

/** @type {Column<MatchView>[]} */
const RECEIVER_COLUMNS = [
  ['Subscription', (match) => html`<b>${line(match.subscription)}</b>`],
  ['Filter', (match) => line(match.filter)],
  ['To', (match) => line(match.to ?? '')],
  ['Receives publications', (match) => `${match.gets ? 'yes' : 'no'}: ${line(match.why)}`, 'wraps'],
];

/** @param {{at: string, topic: string, onClose: () => void}} props */
function Receivers({ at, topic, onClose }) {
  const path = /** @type {const} */ (`/topic-strings/${segment(topic)}/subscriptions`);
  const { data, error } = usePages(() => ask(path, { at }), `${at} ${path}`);
  const id = (/** @type {MatchView} */ match) => `${match.subscription} ${match.filter}`;
  return html`<${Sheet} title="Subscribers of ${line(topic)}" onClose=${onClose} onSubmit=${onClose}>
    <${Fault} error=${error}/><${Table} columns=${RECEIVER_COLUMNS} rows=${data?.items ?? []} id=${id}/>
    ${data && (data.total ?? 0) > data.items.length && html`<${Nothing}>${count(data.items.length)} of ${count(data.total)}</${Nothing}>`}
    ${data?.items.length === 0 && html`<${Nothing}>No subscribers.</${Nothing}>`}</${Sheet}>`;
}

/** @param {{at: string, topic: string, onClose: () => void}} props */
const Publish = ({ at, topic, onClose }) =>
  html`<${Send} store=${{ at, kind: 'topic', name: topic }} onClose=${onClose}/>`;

/** @param {TopicView} a @param {TopicView} b */
const busiestFirst = (a, b) => b.rate - a.rate || b.published_total - a.published_total;

/**
 * The topics that were used recently, or have a subscriber of their own, a channel, a topic object or a retained publication.
 * @param {{at: string, filter: string}} props
 */
function LiveTopics({ at, filter }) {
  const path = /** @type {const} */ (`/topic-strings/${segment(filter)}`);
  const [order, setOrder] = useState('name');
  const look = (after = '') => ask(query(path, { limit: order === 'name' ? 50 : 10_000, after }), { at });
  const { data, error, pager } = usePages(look, `${at} ${path} ${order}`);
  const rows = order === 'name' ? data?.items : data?.items.slice().sort(busiestFirst).slice(0, 50);
  const [shown, show] = useState(/** @type {{form: unknown, topic: string} | undefined} */ (undefined));
  const [tailed, tail] = useState('');
  const rights = useRights(at);
  // A team's permissions depend on the topic, so the broker decides.
  const { manage, browse } = rights.view === false ? { manage: true, browse: true } : rights;
  /** @param {TopicView} t */
  const actions = ({ topic, retained_time }) => html`<span class="tools">
    ${browse && retained_time && html`<${Plain} label="Retained" onClick=${() => show({ form: Retained, topic })}/>`}
    ${browse && html`<${Plain} label="Tail" onClick=${() => tail(topic)}/>`}
    <${Plain} label="Subscribers" onClick=${() => show({ form: Receivers, topic })}/></span>`;
  const publish = () => show({ form: Publish, topic: /[+#]/.test(filter) ? '' : filter });
  const tools = html`<${Chips} label="Order" choices=${{ name: 'Name', busiest: 'Busiest' }} value=${order} onChange=${setOrder}/>
    <span class="grow"></span>
    ${browse && html`<button type="button" class="btn" onClick=${() => tail(filter)}>Live tail</button>`}
    ${manage && html`<button type="button" class="btn" onClick=${publish}>Publish a message</button>`}`;
  /** @type {Column<TopicView>[]} */
  const columns = [
    ['Topic', (t) => html`<b>${line(t.topic)}</b>`],
    ['Channel', (t) => t.channel && html`<a href=${to.store(at, 'channel', t.topic)}>${line(t.topic)}</a>`, 'wide'],
    ['Subscribers', (t) => count(t.subscribers), 'num'],
    ['Published', (t) => count(t.published_total), 'num wide'],
    ['In /s', (t) => count(t.rate), 'num'],
    ['Last publication', (t) => ago(t.last_publication_time), 'num'],
    ['Retained', (t) => ago(t.retained_time), 'num wide'],
    ['', actions, 'num'],
  ];
  return html`<div>
    ${tailed && html`<${Tail} key="tail ${tailed}" at=${at} topic=${tailed} onClose=${() => tail('')}/>`}
    ${shown && html`<${shown.form} key=${shown.topic} at=${at} topic=${shown.topic} onClose=${() => show(undefined)}/>`}
    <${Panel} title="Topics in use" tools=${tools}><${Fault} error=${error}/>
      <${Table} columns=${columns} rows=${rows ?? []} id=${(/** @type {TopicView} */ t) => t.topic}/>
      ${data && rows && rows.length < data.items.length && html`<${Nothing}>The ${rows.length} busiest of ${count(data.items.length)}</${Nothing}>`}
      ${data?.items.length === 0 && !pager && html`<${Nothing}>No topics are in use. Enter a topic to see the wildcard subscriptions that match it.</${Nothing}>`}${pager}
    </${Panel}></div>`;
}

/** @param {{at: string, brokers: string[]}} props */
export function Topics({ at, brokers }) {
  const [typed, setTyped] = useParameter('match');
  const columns = [
    column('Topic string', 'topic_string'),
    column('Publish', 'publish'),
    column('Subscribe', 'subscribe'),
    column('Scope', 'scope'),
  ];
  return html`<${Head} title="Topics of ${at}" sub="Topics don't need to be defined. A topic object defines settings and permissions for a topic and its subtopics.">
      <${Search} label="Topic, or a filter with + and #" value=${typed} onChange=${setTyped}/>
      <${BrokerChoice} page="topics" at=${at} brokers=${brokers}/></${Head}>
    <div class="stack"><${LiveTopics} at=${at} filter=${useRested(typed) || '#'}/>
      <${Things} kind=${TOPIC} at=${at} title="Topic objects" empty="None defined." columns=${columns}/></div>`;
}
