// Policies: settings for all queues, channels or subscriptions whose names match a pattern.
import { ask, query, segment } from './api.js';
import { BrokerChoice, Chips, Plain, Sheet, Table, usePages } from './controls.js';
import { count, Fault, Head, line, Nothing, to } from './parts.js';
import { html, useState } from './preact.js';
import { shown, Things } from './things.js';

/** @typedef {import('./form.js').Kind} Kind */

const PATTERNS = ['queue', 'channel', 'topic'];
const REDELIVERY = ['max_delivery_attempts', 'redelivery_delay', 'dead_letter_queue'];
/** Members of a policy that are no settings. */
const STATE = ['name', 'created', 'made_by', 'warnings', 'differs', ...PATTERNS];

/**
 * The form for one target. It offers only the settings that the schema `of` has too.
 * @param {string} target @param {string} of @param {string[]} first @returns {Kind}
 */
const kind = (target, of, first) => ({
  noun: 'policy',
  schema: 'PolicySettings',
  path: '/policies',
  first: [target, ...first],
  narrowedBy: of,
  refused: target === 'queue' ? { type: 'transient' } : {},
});

/** @type {Record<string, Kind>} */
const KINDS = {
  queue: kind('queue', 'QueueSettings', ['auto_create', 'capacity', 'max_bytes', 'ttl', ...REDELIVERY]),
  channel: kind('channel', 'ChannelSettings', ['auto_create', 'capacity', 'max_bytes', 'ttl', 'retention']),
  topic: {
    ...kind('topic', 'NamedObjectSettings', REDELIVERY),
    hidden: ['type', 'consumers_before_dispatch', 'delay_before_dispatch'],
  },
};

/** @param {Record<string, unknown>} policy */
const targetOf = (policy) => PATTERNS.find((key) => key in policy) ?? 'queue';

/** @param {Record<string, unknown>} policy */
const settings = (policy) =>
  Object.entries(policy)
    .filter(([key]) => !STATE.includes(key))
    .map(([key, value]) => `${key} = ${JSON.stringify(value)}`);

/** @type {import('./controls.js').Column<Record<string, unknown>>[]} */
const COLUMNS = [
  ['Applies to', (policy) => html`${targetOf(policy)} <code>${line(policy[targetOf(policy)])}</code>`],
  ['Settings', (policy) => shown(settings(policy)), 'wraps'],
];

/** @typedef {import('./openapi.js').PolicyEffect} Effect */

/** @param {{at: string, policy: Record<string, unknown>, onClose: () => void}} props */
function Destinations({ at, policy, onClose }) {
  const path = /** @type {const} */ (`/policies/${segment(String(policy.name))}/destinations`);
  const { data, error, pager } = usePages((after = '') => ask(query(path, { limit: 50, after }), { at }), path, 10_000);
  const target = targetOf(policy);
  /** @param {Effect} effect */
  const name = ({ name }) =>
    target === 'topic' ? line(name) : html`<a class="flow" href=${to.store(at, target, name)}>${line(name)}</a>`;
  /** @param {Effect} effect */
  const overrides = ({ overridden }) =>
    shown(Object.entries(overridden).map(([key, source]) => `${key} (${source === 'own' ? 'its own' : source})`));
  /** @type {import('./controls.js').Column<Effect>[]} */
  const columns = [
    ['Name', name],
    ['From this policy', (effect) => shown(effect.applied), 'wraps'],
    ['Overridden', overrides, 'wraps'],
  ];
  const title = `Destinations of ${line(policy.name)}${data ? `: ${count(data.total)}` : ''}`;
  return html`<${Sheet} title=${title} onClose=${onClose} onSubmit=${onClose}><${Fault} error=${error}/>
    <${Table} columns=${columns} rows=${data?.items ?? []} id=${(/** @type {Effect} */ effect) => effect.name}/>
    ${data?.items.length === 0 && html`<${Nothing}>Nothing matches its pattern yet.</${Nothing}>`}${pager}</${Sheet}>`;
}

const TARGETS = { queue: 'Queues', channel: 'Channels', topic: 'Subscriptions' };

/** @param {import('./things.js').Place} props */
export function Policies({ at, brokers }) {
  const [target, setTarget] = useState('queue');
  const [open, setOpen] = useState(/** @type {Record<string, unknown> | undefined} */ (undefined));
  /** @type {typeof COLUMNS} */
  const columns = [
    ...COLUMNS,
    ['Affects', (policy) => html`<${Plain} label="Destinations" onClick=${() => setOpen(policy)}/>`],
  ];
  return html`<${Head} title="Policies of ${at}" sub="A destination's own setting takes precedence, then the most specific policy, then the defaults.">
      <${BrokerChoice} page="policies" at=${at} brokers=${brokers}/></${Head}>
    ${open && html`<${Destinations} key=${open.name} at=${at} policy=${open} onClose=${() => setOpen(undefined)}/>`}
    <div class="stack"><${Chips} label="New policies apply to" choices=${TARGETS} value=${target} onChange=${setTarget}/>
      <${Things} key=${target} kind=${KINDS[target]} kindOf=${(/** @type {Record<string, unknown>} */ policy) => KINDS[targetOf(policy)]}
        at=${at} title="Policies" empty="None defined." columns=${columns}/></div>`;
}
