// The way to the broker: `api/v1`, and nothing else. Other brokers are asked through this one.
import { advice } from './advice.js';
import { useEffect, useRef, useState } from './preact.js';

/** @import { Problem, Responses, Rights } from './openapi.js' */

/**
 * The response to a request, from the OpenAPI description. It is `unknown` for a path that is no literal, or no route.
 * @template {string} Path
 * @template {string} [Method='GET']
 * @typedef {Path extends `${infer Route}?${string}` ? Answer<Route, Method>
 *   : `${Method} ${Path}` extends keyof Responses ? Responses[`${Method} ${Path}`] : unknown} Answer
 */

/** The time between two looks at what changes, in milliseconds. */
const PERIOD = 2000;

/** The broker that serves this page; known once somebody is logged in. */
export const session = { broker: '', user: '', open: false };

/** A refusal: `message` is for people, `code` for programs. */
export class Refused extends Error {
  /** @param {Pick<Problem, 'message' | 'code'>} answer @param {number} status */
  constructor({ message, code }, status) {
    super(advice(message ?? ''));
    this.code = code;
    this.status = status;
  }
}

/** @param {Error} [error] */
export const isForbidden = (error) => error instanceof Refused && error.status === 403;

export const enc = encodeURIComponent;

/**
 * A name as a part of a path. Browsers drop `.` and `..`, so these have an `@` before them.
 * Its type is the placeholder of a path parameter, so that a path with it has the type of its route.
 * @param {string | number} name
 */
export const segment = (name) => /** @type {'{}'} */ (name === '.' || name === '..' ? `@${name}` : enc(name));

/**
 * Relative to the page, which a proxy may serve below a prefix.
 * @param {string} path @param {string} [at]
 */
const url = (path, at) => (!at || at === session.broker ? `api/v1${path}` : `api/v1/at/${enc(at)}${path}`);

/**
 * Asks a broker. If it wants a login, the page shows one.
 * @template {string} Path
 * @template {string} [Method='GET']
 * @param {Path} path @param {{at?: string, method?: Method, body?: object}} [how]
 * @returns {Promise<Answer<Path, NoInfer<Method>>>}
 */
export async function ask(path, { at, method, body } = {}) {
  const content = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
  const response = await fetch(url(path, at), { method: method ?? 'GET', ...content }).catch(() => {
    throw new Refused({ message: 'The broker is not responding.', code: 'UNREACHABLE' }, 0);
  });
  const noJson = { message: `The broker responded with status ${response.status}.`, code: 'INTERNAL' };
  const answer = await response.json().catch(() => noJson);
  if (response.ok) return answer;
  if (response.status === 401) dispatchEvent(new Event('login'));
  throw new Refused(answer, response.status);
}

/** @template {string} Path @param {Path} path @param {object} [body] @param {string} [at] */
export const post = (path, body, at) => ask(path, { at, body: body ?? {}, method: 'POST' });

/**
 * The path with those parameters that say something.
 * @template {string} Path
 * @param {Path} path @param {Record<string, string | number | boolean | null | undefined>} parameters
 * @returns {Path | `${Path}?${string}`}
 */
export function query(path, parameters) {
  const said = Object.entries(parameters).filter(([, value]) => value || value === 0);
  return said.length ? `${path}?${said.map(([name, value]) => `${name}=${enc(String(value))}`).join('&')}` : path;
}

/**
 * The answer of `look`, and again every other second while the page can be seen. `data` stays while an answer is late,
 * so that nothing flickers; `error` says why there is no newer one.
 * @template Data
 * @param {() => Promise<Data>} look @param {string} key Another key is another question.
 * @returns {{data?: Data, error?: Error, again: () => void}}
 */
export function useLive(look, key, period = PERIOD) {
  const [state, set] = useState(/** @type {{key?: string, data?: Data, error?: Error}} */ ({}));
  const latest = useRef(look);
  latest.current = look;
  const again = useRef(() => {});
  useEffect(() => {
    let timer = 0;
    let turn = 0;
    const round = async () => {
      clearTimeout(timer);
      const mine = ++turn;
      if (!document.hidden) {
        const next = await latest.current().then(
          (data) => ({ data }),
          (error) => ({ error }),
        );
        if (mine !== turn) return;
        set((old) => ({ data: old.key === key ? old.data : undefined, ...next, key }));
      }
      if (period) timer = setTimeout(round, period);
    };
    again.current = round;
    const seen = () => document.hidden || round();
    document.addEventListener('visibilitychange', seen);
    round();
    return () => {
      turn++;
      again.current = () => {};
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', seen);
    };
  }, [key, period]);
  const current = state.key === key ? state : {};
  return { data: current.data, error: current.error, again: () => again.current() };
}

/**
 * The same for a path of one broker.
 * @template {string} Path
 * @param {Path} path @param {string} [at] @param {number} [period]
 */
export const usePath = (path, at, period) => useLive(() => ask(path, { at }), `${at} ${path}`, period);

/**
 * The answers of these brokers; one that gives none is left out, with its reason in `missing`.
 * @template {string} Path
 * @param {string[]} brokers @param {Path | ((at: string) => Path)} path
 */
export async function askAll(brokers, path) {
  const answers = await Promise.allSettled(
    brokers.map(async (at) => Object.assign({ at }, await ask(typeof path === 'string' ? path : path(at), { at }))),
  );
  const found = answers.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  const missing = answers.flatMap((one, i) => (one.status === 'rejected' ? [{ at: brokers[i], why: one.reason }] : []));
  if (!found.length && missing.length) throw missing[0].why;
  return { found, missing };
}

/**
 * The user's rights at a broker, or for one of its stores. A broker that can't say is left to refuse for itself.
 * @param {string} [at] @param {string} [kind] @param {string} [name]
 * @returns {Partial<Rights>} Empty until the broker has answered.
 */
export function useRights(at, kind, name) {
  const { data, error } = usePath(query('/rights', { [kind === 'queue' ? 'queue' : 'topic']: name }), at, 30_000);
  return data ?? (error && !isForbidden(error) ? { manage: true, browse: true } : {});
}
