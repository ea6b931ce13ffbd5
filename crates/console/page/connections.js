// Connections in detail: the page of one client, the consumers of a destination, disconnects and listeners.
import { ask, segment, usePath, useRights } from './api.js';
import { Table } from './controls.js';
import { bytes, Command, count, dated, Fault, Head, line, Nothing, Panel, Sure, to, useAction, word } from './parts.js';
import { html } from './preact.js';

/** @import { Column } from './controls.js' */
/** @import { Disconnect, EndCount, Responses } from './openapi.js' */
/** @typedef {Responses['GET /clients/{}']} Client */

/** @type {Column<EndCount>[]} */
const CONSUMER_COLUMNS = [
  ['Selector', (end) => html`<code>${line(end.selector ?? '')}</code>`],
  ['Prefetch', (end) => end.takes && count(end.prefetch), 'num'],
  ['Unacked', (end) => end.takes && count(end.held), 'num'],
];

/** @param {{at: string, kind: string, name: string, clients: Client[], total: number}} props */
export function Consumers({ at, kind, name, clients, total }) {
  const ends = clients.flatMap((client) => (client.links ?? []).map((end) => ({ ...end, client })));
  const rows = ends.filter((end) => end.takes && !end.browses && end.kind === kind && end.store === name);
  /** @type {Column<(typeof rows)[number]>[]} */
  const columns = [
    [
      'Client',
      ({ client }) => html`<a class="flow" href=${to.client(at, client.id)}>${line(client.name)}</a>`,
      'short',
    ],
    ['User', ({ client }) => line(client.user), 'wide'],
    ['From', ({ client }) => `${client.address} (${client.protocol})`, 'dim wide'],
    ...CONSUMER_COLUMNS,
  ];
  const tools = total > rows.length && html`<span class="faint">${rows.length} of ${count(total)}</span>`;
  const id = (/** @type {(typeof rows)[number]} */ end) => `${end.client.id} ${end.link}`;
  return (
    rows.length > 0 &&
    html`<${Panel} title="Consumers" class="sending" tools=${tools}>
    <${Table} columns=${columns} rows=${rows} id=${id}/></${Panel}>`
  );
}

/** @param {string} at @param {EndCount} end */
function destination(at, { topics, topics_omitted: more, store, kind, named_object }) {
  if (topics?.length) return line(topics.join(', ')) + (more ? `, and ${count(more)} more` : '');
  if (!store) return 'any address';
  return html`<a class="flow" href=${to.store(at, kind, store)}>${line(store)}</a>${named_object && `::${line(named_object)}`}`;
}

/** @param {{at: string, id: string}} props */
export function Connection({ at, id }) {
  const path = /** @type {const} */ (`/clients/${segment(id)}`);
  const { data: client, error } = usePath(path, at);
  const { manage } = useRights(at);
  const action = useAction(() => location.assign('#/clients'));
  if (!client) return html`<${Head} title="Client" sub=${error ? '' : 'Loading …'}/><${Fault} error=${error}/>`;
  const { transport } = client;
  const facts = {
    User: client.user,
    Address: client.address,
    Protocol: client.protocol,
    Connected: dated(client.since),
    'Messages /s': count(client.rate),
    Unacked: count(client.holds),
    ...(transport && {
      TLS: transport.tls ? 'yes' : 'no',
      Heartbeat: transport.heartbeat_timeout_ms ? `timeout ${count(transport.heartbeat_timeout_ms / 1000)} s` : 'none',
      'Bytes in': bytes(transport.bytes_received),
      'Bytes out': bytes(transport.bytes_sent),
    }),
  };
  /** @type {Column<EndCount>[]} */
  const columns = [
    ['Role', (end) => (end.browses ? 'browser' : end.takes ? 'consumer' : 'producer')],
    ['Destination', (end) => destination(at, end)],
    ...CONSUMER_COLUMNS,
  ];
  const listed = client.links?.length ?? 0;
  const part =
    client.links_total > listed && html`<span class="faint">${listed} of ${count(client.links_total)}</span>`;
  const close = () => action.run(() => ask(path, { at, method: 'DELETE' }), '');
  return html`<${Head} title=${line(client.name)} sub=${client.why || `A client of ${at}.`}>
      ${manage && html`<${Sure} label="Close connection" question="Close this connection?" yes="Close" onYes=${close}/>`}</${Head}>
    <${Fault} error=${error}/>${action.said}
    <div class="stack"><${Panel} title="Connection">
        <dl>${Object.entries(facts).map(([name, value]) => html`<dt>${name}</dt><dd>${line(value)}</dd>`)}</dl></${Panel}>
      <${Panel} title="Producers and consumers" tools=${part}>
        <${Table} columns=${columns} rows=${client.links ?? []} id=${(/** @type {EndCount} */ end) => `${end.link} ${end.store}`}/>
        ${!client.links?.length && html`<${Nothing}>None.</${Nothing}>`}</${Panel}>
      <${Command} at=${at} text="postroad client show ${word(id)}"/></div>`;
}

/** @param {{at: string}} props */
export function Listeners({ at }) {
  const { data } = usePath('/listeners', at, 60_000);
  return (
    data &&
    html`<${Panel} title="Listeners"><dl>
    ${data.items.map((it) => html`<dt>${it.protocol}</dt><dd class="mono">${it.address}${it.tls && ', TLS'}</dd>`)}</dl></${Panel}>`
  );
}

/** @type {Column<Disconnect>[]} */
const DISCONNECT_COLUMNS = [
  ['Time', (it) => dated(it.time)],
  ['Client', (it) => line(it.client), 'short'],
  ['User', (it) => line(it.user), 'wide'],
  ['From', (it) => `${it.address} (${it.protocol})`, 'dim wide'],
  ['Cause', (it) => `${it.cause}: ${it.detail}`, 'wraps'],
];

/** @param {{at: string}} props */
export function Disconnects({ at }) {
  const { data, error } = usePath('/disconnects', at);
  const id = (/** @type {Disconnect} */ it) => `${it.time} ${it.address}`;
  return html`<${Panel} title="Recent disconnects at ${at}" class="sending"><${Fault} error=${error}/>
    <${Table} columns=${DISCONNECT_COLUMNS} rows=${data?.items ?? []} id=${id}/>
    ${data?.items.length === 0 && html`<${Nothing}>None.</${Nothing}>`}</${Panel}>`;
}
