// Forms that are made from the schemas of `openapi.json`: a new setting of the broker appears here by itself.
import { advice } from './advice.js';
import { ask, query, Refused, segment, useLive } from './api.js';
import { Sheet, typing, useRested } from './controls.js';
import { Fault, Field, line, Mark, useAction } from './parts.js';
import { html, useState } from './preact.js';

/**
 * @typedef {{type: string[], description: string, enum?: (string | null)[], items?: {type: string, properties?: Record<string, Setting>},
 *   properties?: Record<string, Setting>, 'x-kind'?: string, 'x-default': unknown, 'x-once'?: boolean, source?: string}} Setting
 * @typedef {(text: string, write: (text: string) => void, setting?: Setting) => unknown} Editor
 * @typedef {import('./openapi.js').Responses} Responses
 * @typedef {keyof {[Route in keyof Responses as Route extends `PATCH /${infer List}/{}` ? List extends `${string}/${string}`
 *   ? never : `/${List}` : never]: true}} ListPath The path of a list whose items have settings.
 * @typedef {import('./api.js').Answer<`${ListPath}/{}`>} Thing An item of such a list.
 * @typedef {object} Kind
 * @property {string} noun
 * @property {string} schema Its name in `openapi.json`.
 * @property {ListPath} path The list below `api/v1`.
 * @property {string[]} first The settings that most people need. All others are folded away.
 * @property {string[]} [hidden]
 * @property {Record<string, string>} [refused] For a setting, a word that the broker refuses for this kind.
 * @property {string} [narrowedBy] Another schema: besides `first`, only settings that it has too are offered.
 * @property {boolean} [inherits] Policies and `[defaults]` give its defaults.
 * @property {Record<string, Editor>} [editors]
 */

/** @typedef {Record<string, {properties: Record<string, Setting>}>} Schemas */

/** @type {Promise<Schemas> | undefined} */
let schemas;

function loadSchemas() {
  schemas ??= ask('/openapi.json').then(
    (document) => /** @type {{components: {schemas: Schemas}}} */ (document).components.schemas,
    (error) => {
      schemas = undefined;
      throw error;
    },
  );
  return schemas;
}

const EXAMPLES = /** @type {Record<string, string>} */ ({
  duration: 'Such as 30s, 5m or 7d.',
  size: 'Such as 64KiB.',
  selector: "Such as region = 'EU'.",
});

/** The groups of further settings. A setting is in the first one that matches its name, or else in 'Other'. */
const GROUPS = Object.entries({
  'Limits and storage':
    /^(type|capacity|honour_capacity|max_bytes|max_message_size|first_event_id|publish_keys|put)$|block/,
  'Redelivery and dead letters': /redelivery|^dead_|delivery_attempts|count_|retry_rejected|discard_/,
  Expiry: /ttl$|expiry/,
  'Consumers and order': /dispatch|prefetch|exclusive|priority|groups|order|^replay/,
  'Duplicate detection': /dedupe|origin/,
  Routing: /advertise|balance|divert|reroute|^can_|interest|relay|clude$|static|cost|xmitq|transmission/,
  'Connection and security': /^(auth|ca|dead|heartbeat|backoff|initiate|rights|bandwidth|compression)$|^tls/,
  'IBM MQ': /mqi|trigger|stream/,
});

/**
 * A few settings stay one list.
 * @param {string[]} keys @returns {[string, string[]][]}
 */
function grouped(keys) {
  /** @param {string} key */
  const groupOf = (key) => GROUPS.find(([, pattern]) => pattern.test(key))?.[0] ?? 'Other';
  if (keys.length <= 9) return [['More settings', keys]];
  const titles = [...GROUPS.map(([title]) => title), 'Other'];
  return titles.map((title) => [title, keys.filter((key) => groupOf(key) === title)]);
}

/** @param {Setting} setting */
const isWords = (setting) => setting.type[0] === 'array' && setting.items?.type === 'string';

/** @param {Setting} setting @param {unknown} value */
function written(setting, value) {
  if (value === null || value === undefined) return '';
  if (isWords(setting) && Array.isArray(value)) return value.join(', ');
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}

/** @param {string} text */
export const words = (text) => text.split(',').flatMap((word) => word.trim() || []);

/**
 * A table with the values of its typed texts; null if all are empty.
 * @param {Record<string, Setting>} settings @param {Record<string, unknown>} table
 */
function parsedTable(settings, table) {
  const values = Object.entries(table).map(([key, value]) => [
    key,
    typeof value === 'string' && settings[key] ? parsed(key, settings[key], value) : value,
  ]);
  return values.some(([, value]) => value !== null) ? Object.fromEntries(values) : null;
}

/**
 * The value of a typed text. Nothing means the default.
 * @param {string} name @param {Setting} setting @param {string} text @returns {unknown}
 */
function parsed(name, setting, text) {
  if (!text.trim()) return null;
  if (setting.properties) return parsedTable(setting.properties, JSON.parse(text));
  const ofRows = setting.items?.properties;
  if (ofRows)
    return JSON.parse(text).flatMap((/** @type {Record<string, unknown>} */ row) => parsedTable(ofRows, row) ?? []);
  if (setting.type[0] === 'string') return text.trim();
  if (isWords(setting)) return words(text);
  try {
    return JSON.parse(text);
  } catch {
    throw new Error(
      `${labelled(name)}: '${text}' is not a valid ${/integer|number/.test(setting.type[0]) ? 'number' : 'JSON'}.`,
    );
  }
}

/** @param {string} name */
const labelled = (name) =>
  name === 'ttl' ? 'Time to live' : name[0].toUpperCase() + name.slice(1).replaceAll('_', ' ');

/** @param {{name: string, setting: Setting, text: string, write: (text: string) => void, editor?: Editor}} props */
function Input({ name, setting, text, write, editor }) {
  const usual = written(setting, setting['x-default']);
  const help = html`<small>${setting.description} ${EXAMPLES[setting['x-kind'] ?? '']}${setting.source && html` <b>Source: ${line(setting.source)}.</b>`}</small>`;
  const own = editor ?? editorOf(setting);
  if (own) return html`<fieldset><legend>${labelled(name)}</legend>${own(text, write, setting)}${help}</fieldset>`;
  const choices = setting.type[0] === 'boolean' ? [null, 'true', 'false'] : setting.enum;
  /** @param {string?} word */
  const option = (word) =>
    html`<option value=${word ?? ''} selected=${(word ?? '') === text}>${word ?? `default${usual && `: ${usual}`}`}</option>`;
  const control = choices
    ? html`<select onChange=${typing(write)}>${[null, ...choices.filter(Boolean)].map(option)}</select>`
    : html`<input class="text" spellcheck=${false} value=${text} placeholder=${usual} onInput=${typing(write)}/>`;
  return html`<div><${Field} label=${labelled(name)}>${control}</${Field}>${help}</div>`;
}

/**
 * An editor for a list of known words.
 * @param {string[]} known @returns {Editor}
 */
export const ticks = (known) => (text, write) => {
  const chosen = words(text);
  /** @param {string} word */
  const turn = (word) =>
    write((chosen.includes(word) ? chosen.filter((w) => w !== word) : [...chosen, word]).join(', '));
  return html`<div class="buttons">${known.map(
    (word) => html`<label class="check">
      <input type="checkbox" checked=${chosen.includes(word)} onChange=${() => turn(word)}/>${word}</label>`,
  )}</div>`;
};

/**
 * The fields of a table. Their texts are kept as typed, and read when the form is saved.
 * @param {Record<string, Setting>} settings @param {string[]} keys @param {Record<string, unknown>} table
 * @param {(table: Record<string, unknown>) => void} keep
 */
const fields = (settings, keys, table, keep) =>
  keys.map(
    (key) => html`<${Input} key=${key} name=${key} setting=${settings[key]} text=${written(settings[key], table[key])}
      write=${(/** @type {string} */ typed) => keep({ ...table, [key]: typed })}/>`,
  );

/**
 * An editor for a setting that is a table or a list of tables, so that nobody has to write JSON.
 * @param {Setting} setting @returns {Editor | undefined}
 */
function editorOf({ properties, items }) {
  if (items?.properties) return rows('row', Object.keys(items.properties));
  if (!properties) return undefined;
  return (text, write) => html`<div class="sheet settings">
    ${fields(properties, Object.keys(properties), JSON.parse(text || '{}'), (table) => write(JSON.stringify(table)))}</div>`;
}

/**
 * An editor for a list of tables, with a field for each of these settings.
 * @param {string} noun @param {string[]} keys @returns {Editor}
 */
export const rows = (noun, keys) => (text, write, setting) => {
  /** @type {Record<string, unknown>[]} */
  const all = JSON.parse(text || '[]');
  const settings = setting?.items?.properties ?? {};
  const known = keys.filter((key) => key in settings);
  /** @param {Record<string, unknown>[]} next */
  const keep = (next) => write(JSON.stringify(next));
  /** @param {number} at */
  const inputs = (at) =>
    fields(settings, known, all[at], (table) => keep(all.map((row, i) => (i === at ? table : row))));
  return html`${all.map(
    (_, at) => html`<div class="sheet settings lined" role="group" aria-label="${noun} ${at + 1}">${inputs(at)}
      <div><button type="button" class="btn" onClick=${() => keep(all.filter((_, i) => i !== at))}>Remove</button></div></div>`,
  )}<div class="buttons"><button type="button" class="btn" onClick=${() => keep([...all, {}])}>Add a ${noun}</button></div>`;
};

/** @param {{warnings?: string[]}} props */
export const Warnings = ({ warnings = [] }) =>
  warnings.map((text) => html`<p class="what"><${Mark} state="warn"/><span>${line(advice(text))}</span></p>`);

/**
 * PUT would replace a thing of that name, with all its settings.
 * @param {Kind} kind @param {string} name @param {string} at
 */
async function refuseIfThere(kind, name, at) {
  for (let after = '', isFirst = true; isFirst || after; isFirst = false) {
    const isStore = kind.noun === 'queue' || kind.noun === 'channel';
    const filter = `kind = '${kind.noun}' AND name = '${name.replaceAll("'", "''")}'`;
    const page = await ask(isStore ? query('/stores', { filter }) : query(kind.path, { limit: 10000, after }), { at });
    if (page.items.some((item) => item.name === name)) {
      throw new Error(`The ${kind.noun} '${name}' already exists.`);
    }
    after = page.next ?? '';
  }
}

/**
 * The settings of a form. Their defaults are the values that a thing of this name inherits.
 * @param {Kind} kind @param {string} at @param {string} name @param {Thing & {sources?: Record<string, string>}} [thing]
 */
function useSettings(kind, at, name, thing) {
  const { data, error } = useLive(loadSchemas, 'schemas', 0);
  // Without a name only the policies for all names match.
  const matched = useRested(name) || '_';
  const look = async () => kind.inherits && ask(`/inherited/${segment(kind.noun)}/${segment(matched)}`, { at });
  const inherited = useLive(look, `${at} ${kind.noun} ${matched}`, 0).data || { settings: {}, sources: {} };
  /** @type {Record<string, Setting>} */
  const settings = {};
  for (const [key, setting] of Object.entries(data?.[kind.schema].properties ?? {})) {
    if (kind.narrowedBy && !kind.first.includes(key) && !data?.[kind.narrowedBy].properties[key]) continue;
    settings[key] = {
      ...setting,
      enum: setting.enum?.filter((word) => word !== kind.refused?.[key]),
      'x-default': key in inherited.settings ? inherited.settings[key] : setting['x-default'],
      source: (thing ?? inherited).sources?.[key],
    };
  }
  return { settings, isLoaded: Boolean(data), error };
}

/** Repeats a change with `discard` once the operator has read how many messages it costs, and has ticked the box. */
export function useDiscard() {
  const [state, set] = useState('unasked');
  /** @param {(query: string) => Promise<unknown>} change */
  const attempt = async (change) => {
    try {
      const answer = await change(state === 'confirmed' ? '?discard=true' : '');
      set('unasked');
      return answer;
    } catch (error) {
      if (error instanceof Refused && error.code === 'WOULD_DISCARD') set('asked');
      throw error;
    }
  };
  const box =
    state !== 'unasked' &&
    html`<label class="check"><input type="checkbox" checked=${state === 'confirmed'}
      onChange=${() => set(state === 'confirmed' ? 'asked' : 'confirmed')}/>Discard these messages on the next save</label>`;
  return { attempt, box };
}

/**
 * Makes a thing, or changes `thing`. Only settings that were touched are sent.
 * @param {{kind: Kind, at: string, thing?: Thing & Record<string, unknown>, given?: Record<string, string>,
 *   onDone: (answer: Thing) => void, onClose: () => void, children?: unknown}} props
 */
export function SettingsForm({ kind, at, thing, given = {}, onDone, onClose, children }) {
  const [{ name = '', ...texts }, set] = useState(given);
  const { settings, isLoaded, error } = useSettings(kind, at, thing?.name ?? name, thing);
  const action = useAction(onDone);
  const discard = useDiscard();
  /** @param {string} key */
  const writer = (key) => (/** @type {string} */ text) => set((old) => ({ ...old, [key]: text }));
  const save = async () => {
    const body = Object.fromEntries(
      Object.entries(texts).map(([key, text]) => [key, parsed(key, settings[key], text)]),
    );
    if (!thing) await refuseIfThere(kind, name, at);
    const path = `${kind.path}/${segment(thing?.name ?? name)}`;
    return discard.attempt((query) => ask(path + query, { at, method: thing ? 'PATCH' : 'PUT', body }));
  };
  const offered = Object.keys(settings).filter(
    (key) => !kind.hidden?.includes(key) && !(thing && settings[key]['x-once']),
  );
  /** @param {string} key */
  const input = (key) =>
    html`<${Input} key=${key} name=${key} setting=${settings[key]} editor=${kind.editors?.[key]}
      text=${texts[key] ?? written(settings[key], thing?.[key])} write=${writer(key)}/>`;
  const others = offered.filter((key) => !kind.first.includes(key));
  /** @param {[string, string[]]} entry */
  const group = ([title, keys]) =>
    keys.length > 0 &&
    html`<details key=${title} class="lined"><summary>${title}</summary><div class="sheet settings">${keys.map(input)}</div></details>`;
  const title = thing ? `Settings of ${line(thing.name)}` : `New ${kind.noun} at ${at}`;
  return html`<${Sheet} title=${title} onClose=${onClose} onSubmit=${() => action.run(save, 'Saved.')}>
    <${Fault} error=${error}/>
    <div class="sheet settings">${children}
      ${!thing && html`<div><${Field} label="Name"><input class="text" required value=${name} onInput=${typing(writer('name'))}/></${Field}></div>`}
      ${kind.first.filter((key) => offered.includes(key)).map(input)}</div>
    ${grouped(others).map(group)}
    <div class="sheet lined">${action.said}${discard.box}<div class="buttons">
      <button class="btn main" disabled=${!isLoaded || action.busy}>${thing ? 'Save' : `Create ${kind.noun}`}</button></div></div>
  </${Sheet}>`;
}
