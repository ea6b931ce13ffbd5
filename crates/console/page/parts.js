// Parts of all pages. Every value is escaped by Preact: what a client sends never becomes markup.
import { html, useState } from './preact.js';
import { enc, session } from './api.js';

export { html };

export const count = n => n == null ? '–' : n >= 100 || Number.isInteger(n) ? (Math.round(n) || 0).toLocaleString('en') : n.toFixed(1);
export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

/** A duration in its largest unit, from milliseconds. */
export function age(ms) {
  const seconds = ms / 1000;
  if (seconds < 1) return 'now';
  const [unit, size] = [['d', 86400], ['h', 3600], ['min', 60], ['s', 1]].find(([, size]) => seconds >= size);
  return `${Math.floor(seconds / size)} ${unit}`;
}
export const ago = time => time ? age(Math.max(0, Date.now() - time)) : '–';
/** A time of today without its date. */
export function clock(time) {
  const date = new Date(time), today = date.toDateString() === new Date().toDateString();
  const hours = date.toLocaleTimeString('en-GB');
  return today ? hours : `${date.toLocaleDateString('en-GB', { day: 'numeric', month: 'short' })} ${hours.slice(0, 5)}`;
}
/** A time with its date and zone. */
export const dated = time => new Date(time).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'long' });
export function bytes(n) {
  const [unit, size] = [['GiB', 2 ** 30], ['MiB', 2 ** 20], ['KiB', 2 ** 10], ['B', 1]].find(([, size]) => n >= size) ?? ['B', 1];
  return `${n / size < 10 && size > 1 ? (n / size).toFixed(1) : Math.round(n / size)} ${unit}`;
}

/** Control characters as visible signs: no text of a message may move a cursor or hide what stands beside it. */
export const plain = text => String(text).replace(/[\u0000-\u0008\u000b-\u001f]/g, c => String.fromCharCode(0x2400 + c.charCodeAt(0)))
  .replace(/[\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2066-\u2069\ufeff]/g, '\ufffd');
/** The same on one line, for names. */
export const line = text => plain(text).replace(/[\n\t]/g, c => c === '\n' ? '␊' : '␉');

export const to = {
  broker: name => `#/broker/${enc(name)}`,
  client: (at, id) => `#/client/${enc(at)}/${enc(id)}`,
  message: id => `#/explain/message/${enc(id)}`,
  store: (at, kind, name) => `#/store/${enc(at)}/${kind}/${enc(name)}`,
};

const SHAPES = {
  bad: ['error', html`<rect x="1" y="1" width="10" height="10" rx="1.5" fill="var(--bad-mark)"/><path d="M4 4l4 4m0-4L4 8" stroke="#fff" stroke-width="1.4"/>`],
  warn: ['warning', html`<path d="M6 .8 11.6 11H.4z" fill="var(--warn-mark)"/>`],
  done: ['yes', html`<path d="M1.5 6.5 4.8 9.6 10.5 2.8" fill="none" stroke="var(--flow)" stroke-width="1.9"/>`],
  no: ['no', html`<path d="M2 6h8" stroke="var(--ink3)" stroke-width="1.9"/>`],
  unknown: ['unknown', html`<circle cx="6" cy="6" r="4" fill="none" stroke="var(--ink3)" stroke-width="1.5" stroke-dasharray="2 2"/>`],
  info: ['OK', html`<circle cx="6" cy="6" r="3" fill="var(--flow)"/>`],
};
/** What state a thing is in: by shape as well as by colour. */
export function Mark({ state, x, y }) {
  const [word, shape] = SHAPES[state] ?? SHAPES.info;
  return html`<svg x=${x} y=${y} width="12" height="12" viewBox="0 0 12 12" role="img" aria-label=${word}>${shape}</svg>`;
}
export const State = ({ state, children }) => html`<span class="state"><${Mark} state=${state}/><span>${children}</span></span>`;

/** Two minutes as a small curve. */
export function Spark({ samples = [], width = 64, height = 18, tone = 'var(--flow)', x, y }) {
  const values = samples.length > 1 ? samples : [0, 0], top = Math.max(...values, 1e-9);
  // A series that has just begun fills the right end.
  const step = width / 59, left = width - (Math.min(values.length, 60) - 1) * step;
  const at = (v, i) => `${(left + i * step).toFixed(1)} ${(height - 1 - v / top * (height - 3)).toFixed(1)}`;
  const drawn = values.slice(-60).map(at).join('L');
  return html`<svg class="spark" x=${x} y=${y} width=${width} height=${height} viewBox="0 0 ${width} ${height}" aria-hidden="true">
    <path d="M${left.toFixed(1)} ${height}L${drawn}L${width} ${height}z" fill=${tone} opacity=".14"/><path d="M${drawn}" fill="none" stroke=${tone} stroke-width="1.2"/></svg>`;
}
export const tone = state => state === 'bad' ? 'var(--bad-mark)' : state === 'warn' ? 'var(--warn-mark)' : 'var(--flow)';

export const Head = ({ title, sub, children }) => html`<div class="head"><div><h1>${title}</h1><p>${sub}</p></div><span class="grow"></span>${children}</div>`;
export const Panel = ({ title, tools, children, class: more = '' }) => html`<section class="panel ${more}">
  ${title && html`<header><h2>${title}</h2>${tools}</header>`}${children}</section>`;
export const Nothing = ({ children }) => html`<p class="nothing">${children}</p>`;
/** Says why a page has nothing newer to show. */
export const Fault = ({ error }) => error && html`<p class="fault" role="alert"><${Mark} state="bad"/><span>${plain(error.message)}</span></p>`;
export const Field = ({ label, children }) => html`<label class="field"><span>${label}</span>${children}</label>`;

/** The command that does the same. */
export function Command({ text: command, at }) {
  const text = at && at !== session.broker ? `${command} --at ${word(at)}` : command;
  const [copied, set] = useState(false);
  // A page without TLS has no clipboard: there the text is selected, for the keys.
  const copy = event => navigator.clipboard ? navigator.clipboard.writeText(text).then(() => { set(true); setTimeout(() => set(false), 1500) })
    : getSelection().selectAllChildren(event.target.previousSibling);
  return html`<div class="cmd"><code>${text}</code><button type="button" onClick=${copy}>${copied ? 'Copied' : navigator.clipboard ? 'Copy' : 'Select'}</button></div>`;
}
/** A word for the command line, quoted if a shell would take it apart. */
export const word = text => /^[\w@%+=:,./-]+$/.test(text) ? text : /'/.test(text) && !/["$`\\!]/.test(text) ? `"${text}"` : `'${String(text).replace(/'/g, `'\\''`)}'`;

/** What came of an action: `run` does it, `said` shows the answer or the refusal. */
export function useAction(after = _answer => {}) {
  const [state, set] = useState({});
  const run = async (work, done) => {
    set({ busy: true });
    try {
      const answer = await work();
      set({ done: typeof done === 'function' ? done(answer) : done });
      after(answer);
    } catch (error) { set({ error }) }
  };
  const said = html`<div role="status">${state.done && html`<p class="what"><${Mark} state="done"/><span>${state.done}</span></p>`}<${Fault} error=${state.error}/></div>`;
  return { run, said, busy: !!state.busy, clear: () => set({}) };
}

/** Asks before something is deleted. */
export function Sure({ label, question, yes, onYes, disabled, quiet }) {
  const [open, set] = useState(null);
  // The focused button is replaced when the question opens or closes, so the focus moves to its successor.
  const [focus] = useState(() => button => button && queueMicrotask(() => button.focus()));
  const cancel = event => { if (event.key === 'Escape') { event.stopPropagation(); set(false) } };
  if (!open) return html`<button ref=${open === false ? focus : null} class=${quiet ? 'plain' : 'btn'} type="button" disabled=${disabled} onClick=${() => set(true)}>${label}</button>`;
  return html`<span class="sure" role="group" aria-label=${question} onKeyDown=${cancel}><span>${question}</span>
    <button class="btn danger" type="button" onClick=${() => { set(false); onYes() }}>${yes}</button><button class="btn" type="button" ref=${focus} onClick=${() => set(false)}>No</button></span>`;
}
