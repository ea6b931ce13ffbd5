// One broker process of its own: free ports, a temporary folder, ended by its process id.

import { appendFileSync, writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { BrokerProcess, freePorts } from './launcher.js';

export { ROOT } from './launcher.js';
const PATIENCE_MS = 30_000;

/** Starts a broker with the given configuration; `[auto_create]` is on. */
export async function startBroker(config = '') {
  const broker = new Broker();
  [broker.port, broker.httpPort, broker.mqttPort] = await freePorts(3);
  writeFileSync(
    broker.config,
    `[broker]\nname = "A"\n[auto_create]\nenabled = true\n` +
      `[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:${broker.port}"\n` +
      `[[listener]]\nprotocol = "mqtt"\naddress = "127.0.0.1:${broker.mqttPort}"\n` +
      `[[listener]]\nprotocol = "http"\naddress = "127.0.0.1:${broker.httpPort}"\n${config}`,
  );
  await broker.start(broker.httpPort);
  return broker;
}

class Broker extends BrokerProcess {
  /** One REST call that has to succeed; path segments are encoded here. */
  async rest(method, segments, body) {
    const path = segments.map(encodeURIComponent).join('/');
    const answer = await fetch(`http://127.0.0.1:${this.httpPort}/api/v1/${path}`, {
      method,
      headers: { 'content-type': 'application/json' },
      body: body === undefined ? undefined : JSON.stringify(body),
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
    return text ? JSON.parse(text) : null;
  }

  /** How many messages a queue or events a channel holds. */
  async depth(kind, name) {
    return (await this.rest('GET', [kind, name])).depth;
  }
}

/** Waits until `look` returns `expected`. */
export async function eventually(look, expected) {
  const deadline = Date.now() + PATIENCE_MS;
  for (;;) {
    const seen = await look();
    if (seen === expected) return;
    if (Date.now() > deadline) throw new Error(`expected ${expected}, last saw ${seen}`);
    await pause(20);
  }
}

/** Records that the calling test has proved the ids; its last statement. */
export function proves(...ids) {
  for (const id of ids) {
    if (!/^([A-Z]{2,6}-[A-Z]?\d{1,4}|(joins|objects|addressing|network|topics):[A-Z]?\d{1,4}(\.\d{1,4})*)$/.test(id)) {
      throw new Error(`not the id of a requirement or acceptance row: ${id}`);
    }
  }
  const file = process.env.POSTROAD_SPEC_IDS;
  if (file) appendFileSync(file, ids.map((id) => `${id}\n`).join(''));
}
