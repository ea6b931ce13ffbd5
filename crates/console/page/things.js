// Links, users and rights: lists of definitions, each with its form.
import { advice } from './advice.js';
import { ask, post, query, segment, session, useRights } from './api.js';
import { BrokerChoice, Plain, Sheet, Table, typing, usePages } from './controls.js';
import { SettingsForm, ticks, useDiscard, Warnings, words } from './form.js';
import { roundTrip } from './map.js';
import {
  bytes,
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
  State,
  Sure,
  useAction,
} from './parts.js';
import { html, useState } from './preact.js';

/** @import { Column } from './controls.js' */
/** @import { Kind, Thing } from './form.js' */
/** @import { Authority, Bridge, Invited, Link, Remarks } from './openapi.js' */

/**
 * @typedef {{at: string, brokers: string[]}} Place
 * @typedef {(work: () => Promise<unknown>, done: string) => void} Run
 */

/**
 * @param {{kind: Kind, at: string, title: string, empty: string, columns: Column<Thing>[], given?: Record<string, string>,
 *   actions?: (thing: Thing, run: Run) => unknown, loses?: (thing: Thing) => number, kindOf?: (thing: Thing) => Kind}} props
 *   `given` opens the form with these texts. `loses` counts the messages that are deleted with a thing. `kindOf` picks a thing's form.
 */
export function Things({ kind, at, title, empty, columns, given, actions, loses, kindOf }) {
  const { manage } = useRights(at);
  const look = (after = '') => ask(query(kind.path, { limit: 100, after }), { at });
  const { data, error, again, pager } = usePages(look, `${at} ${kind.path}`);
  const [open, setOpen] = useState(/** @type {{thing?: Thing, given?: object} | undefined} */ (given && { given }));
  const [saved, setSaved] = useState(/** @type {Remarks | undefined} */ (undefined));
  const action = useAction(again);
  const discard = useDiscard();
  /** @param {Remarks} answer */
  const done = (answer) => {
    setOpen(undefined);
    setSaved(answer);
    action.run(async () => {}, `${line(answer.name)} was saved.`);
  };
  /** @param {Thing} thing */
  const tools = (thing) => {
    const lost = loses?.(thing) ?? 0;
    const remove = () =>
      discard.attempt((query) =>
        ask(`${kind.path}/${segment(thing.name)}${lost ? '?discard=true' : query}`, { at, method: 'DELETE' }),
      );
    const also = lost ? ` and ${plural(lost, 'waiting message')}` : '';
    return html`<span class="tools">${actions?.(thing, action.run)}
      <${Plain} label="Settings" onClick=${() => setOpen({ thing })}/>
      <${Sure} quiet label="Delete" question="Delete ${line(thing.name)}${also}?" yes="Delete"
        onYes=${() => action.run(remove, `${line(thing.name)} was deleted.`)}/></span>`;
  };
  const all = [['Name', (/** @type {Thing} */ thing) => html`<b>${line(thing.name)}</b>`], ...columns];
  const add = html`<span class="grow"></span>
    <button type="button" class="btn" onClick=${() => setOpen({})}>New ${kind.noun}</button>`;
  return html`<div>
    ${open && html`<${SettingsForm} key=${open.thing?.name} kind=${(open.thing && kindOf?.(open.thing)) ?? kind} at=${at} ...${open} onDone=${done} onClose=${() => setOpen(undefined)}/>`}
    <${Panel} title=${title} tools=${manage && add}>${action.said}${discard.box}<${Fault} error=${error}/>
      ${
        saved &&
        Boolean(saved.password || saved.warnings?.length) &&
        html`<div class="sheet"><${Warnings} warnings=${saved.warnings}/>
          ${saved.password && html`<p>The password of ${line(saved.name)} is shown only once.</p><${Command} text=${saved.password}/>`}</div>`
      }
      <${Table} columns=${manage ? [...all, ['', tools, 'num']] : all} rows=${data?.items ?? []} id=${(/** @type {Thing} */ thing) => thing.name}/>
      ${data?.items.length === 0 && html`<${Nothing}>${empty}</${Nothing}>`}${pager}
    </${Panel}></div>`;
}

/** @param {unknown} value */
export const shown = (value) => line(Array.isArray(value) ? value.join(', ') : String(value ?? '')) || '–';

/** @param {string} heading @param {string} member @returns {Column<Record<string, unknown>>} */
export const column = (heading, member) => [heading, (thing) => shown(thing[member])];

/**
 * The button that starts or stops a link or a bridge.
 * @param {Kind} kind @param {string} at @returns {(thing: Link | Bridge, run: Run) => unknown}
 */
export const switches = (kind, at) => (thing, run) => {
  const turn = (/** @type {string} */ verb) => () => post(`${kind.path}/${segment(thing.name)}/${verb}`, {}, at);
  /** @param {string} label @param {string} done */
  const start = (label, done) => html`<${Plain} label=${label} onClick=${() => run(turn('start'), done)}/>`;
  if (thing.state === 'stopped') return start('Start', 'Started.');
  const isWarned = 'session_warning' in thing ? thing.session_warning : thing.warning;
  const again = isWarned ? start('Clear warning', 'Cleared.') : thing.state === 'retrying' && start('Retry now', '');
  return html`${again}<${Sure} quiet label="Stop" question="Stop this ${kind.noun}?" yes="Stop" onYes=${() => run(turn('stop'), 'Stopped. Messages remain queued.')}/>`;
};

/** @type {Kind} */
const LINK = {
  noun: 'link',
  schema: 'LinkSettings',
  path: '/links',
  first: ['address', 'to', 'direction', 'operators'],
};
const NEIGHBOUR_RIGHTS = ticks(['send', 'receive']);

/** The permissions in a request. Without any, an existing link keeps its own. @param {string} allow */
const granting = (allow) => (allow ? { allow: words(allow) } : {});

/**
 * The choice of the other broker's permissions.
 * @param {{at: string, allow: string, onChange: (allow: string) => void}} props
 */
function NeighbourRights({ at, allow, onChange }) {
  const effect = allow
    ? `The other broker may ${words(allow).join(' and ')} on every queue and topic of ${at}.`
    : 'A new link gets no permissions, and an existing one keeps its own. ACL entries can grant single queues and topics.';
  return html`<fieldset><legend>Permissions of the other broker on ${at}</legend>${NEIGHBOUR_RIGHTS(allow, onChange)}
    <p class="faint">${effect}</p></fieldset>`;
}

/** @param {{at: string, onClose: () => void}} props */
function Invite({ at, onClose }) {
  const [broker, setBroker] = useState('');
  const [address, setAddress] = useState('');
  const [allow, setAllow] = useState('');
  const [made, setMade] = useState(/** @type {Invited | undefined} */ (undefined));
  const action = useAction(setMade);
  const body = { broker, ...granting(allow), ...(address && { address: words(address) }) };
  return html`<${Sheet} title="Invite a broker to ${at}" onClose=${onClose} onSubmit=${() => action.run(() => post('/invitations', body, at), '')}>
    <div class="sheet settings">
      <${Field} label="Broker name"><input class="text" required value=${broker} onInput=${typing(setBroker)}/></${Field}>
      <${Field} label="Address for connecting to ${at}"><input class="text" placeholder="default: the AMQP listener's address" value=${address} onInput=${typing(setAddress)}/></${Field}>
      <${NeighbourRights} at=${at} allow=${allow} onChange=${setAllow}/></div>
    <div class="sheet lined">${action.said}
      ${
        made &&
        html`<p>Accept this invitation in the console of ${line(made.broker)} before ${clock(made.until)}. It works once: keep it secret until then. ${line(advice(made.may))}.</p>
          <${Command} text=${made.invitation}/><${Warnings} warnings=${made.warnings}/>`
      }
      <div class="buttons"><button class="btn main" disabled=${action.busy}>Create invitation</button></div></div>
  </${Sheet}>`;
}

/** @param {{at: string, onClose: () => void}} props */
function Accept({ at, onClose }) {
  const [invitation, setInvitation] = useState('');
  const [allow, setAllow] = useState('');
  const [made, setMade] = useState(/** @type {Link | undefined} */ (undefined));
  const action = useAction(setMade);
  const accept = () => post('/invitations/accept', { invitation: invitation.trim(), ...granting(allow) }, at);
  return html`<${Sheet} title="Accept an invitation at ${at}" onClose=${onClose} onSubmit=${() => action.run(accept, 'Link created.')}>
    <div class="sheet">
      <${Field} label="Invitation"><textarea rows="3" required placeholder="prl1.…" value=${invitation} onInput=${typing(setInvitation)}></textarea></${Field}>
      <${NeighbourRights} at=${at} allow=${allow} onChange=${setAllow}/></div>
    <div class="sheet lined">${action.said}<${Warnings} warnings=${made?.warnings}/>
      <div class="buttons"><button class="btn main" disabled=${action.busy}>Accept</button></div></div>
  </${Sheet}>`;
}

/** The measured rate of a link. Only a full line shows its limit. @param {Link} link @returns {string} */
function capacityOf({ transport: measured }) {
  if (!measured) return '–';
  const rate = `${bytes(measured.bytes_per_second)}/s`;
  return measured.is_full ? `full at ${rate}` : `at least ${rate}`;
}

/** The bytes of a link's current connection. @param {Link} link @returns {string} */
function trafficOf({ transport: measured }) {
  if (!measured) return '';
  const before = measured.is_compressing ? ` (compressed from ${bytes(measured.sent_uncompressed_bytes)})` : '';
  return `${bytes(measured.sent_bytes)} sent${before}, ${bytes(measured.received_bytes)} received`;
}

/** @param {Place} props */
export function Links({ at, brokers }) {
  const { manage } = useRights(at);
  const [Form, setForm] = useState(/** @type {unknown} */ (undefined));
  /** @type {Column<Link>[]} */
  const columns = [
    ['State', (link) => html`<${State} state=${link.state === 'running' ? 'info' : 'bad'}>${link.state}</${State}>`],
    column('Address', 'address'),
    ['Waiting', (link) => count(link.waiting), 'num'],
    ['Forwarded', (link) => count(link.forwarded_total), 'num'],
    ['Round trip', (link) => roundTrip(link.transport ?? { round_trip_ms: null }), 'num'],
    ['Capacity', capacityOf, 'num'],
    ['Window', (link) => (link.transport ? bytes(link.transport.window_bytes) : '–'), 'num'],
    ['Traffic', trafficOf],
    ['Reason', (link) => shown(advice(link.reason || link.warning)), 'wraps'],
  ];
  return html`<${Head} title="Links of ${at}" sub="To create a link and its credentials, create an invitation on one broker and accept it on the other.">
      <${BrokerChoice} page="links" at=${at} brokers=${brokers}/>
      ${
        manage &&
        html`<button type="button" class="btn" onClick=${() => setForm(() => Invite)}>Invite a broker</button>
          <button type="button" class="btn" onClick=${() => setForm(() => Accept)}>Accept an invitation</button>`
      }</${Head}>
    ${Form && html`<${Form} at=${at} onClose=${() => setForm(undefined)}/>`}
    <${Things} kind=${LINK} at=${at} title="Links" empty="None defined." columns=${columns} actions=${switches(LINK, at)}/>`;
}

/** @type {Kind} */
const USER = { noun: 'user', schema: 'UserSettings', path: '/users', first: ['groups'], hidden: ['invited_until'] };
const RIGHTS = ticks(['connect', 'send', 'receive', 'browse', 'view', 'manage', 'link']);
/** @type {Kind} */
const AUTHORITY = {
  noun: 'authority',
  schema: 'AuthoritySettings',
  path: '/authorities',
  first: ['who', 'queue', 'topic', 'allow', 'deny'],
  editors: { allow: RIGHTS, deny: RIGHTS },
};

/** @param {Place} props */
export function Users({ at, brokers }) {
  const [given, give] = useState(/** @type {Record<string, string> | undefined} */ (undefined));
  /** @param {{name: string}} user */
  const actions = ({ name }) =>
    html`<${Plain} label="Grant permissions" onClick=${() => give({ name: `${name}-${Date.now().toString(36)}`, who: `user:${name}` })}/>`;
  /** @param {Authority} entry */
  const subject = ({ queue, topic }) => line(queue ? `queue ${queue}` : topic ? `topic ${topic}` : 'the whole broker');
  const isOpen = at === session.broker && session.open;
  const sub = isOpen
    ? 'Authentication is disabled on this broker. Users and permissions apply once it is enabled.'
    : 'An ACL entry (authority) grants or denies permissions.';
  return html`<${Head} title="Users and permissions of ${at}" sub=${sub}><${BrokerChoice} page="users" at=${at} brokers=${brokers}/></${Head}>
    <div class="stack">
      <${Things} kind=${USER} at=${at} title="Users" empty="None defined." actions=${actions}
        columns=${[column('Groups', 'groups'), column('Allowed brokers', 'brokers')]}/>
      <${Things} key=${given?.name} kind=${AUTHORITY} at=${at} title="ACL entries" empty="None defined." given=${given}
        columns=${[column('User or group', 'who'), ['Resource', subject], column('Allows', 'allow'), column('Denies', 'deny')]}/></div>`;
}
