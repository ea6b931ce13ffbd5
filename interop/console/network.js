// Six linked brokers with clients at work. One link runs through a line that can be cut.

import { spawn } from 'node:child_process';
import { appendFileSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import rhea from 'rhea';

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..', '..');
const BINARY = process.env.POSTROAD_BIN ?? join(ROOT, 'target', 'debug', 'postroad');
const PATIENCE_MS = 30_000;

/** Who calls whom. */
const LINKS = [
  ['hamburg', 'munich'],
  ['rotterdam', 'hamburg'],
  ['rotterdam', 'lyon'],
  ['lyon', 'milan'],
  ['hamburg', 'warsaw'],
  ['munich', 'warsaw'],
  ['munich', 'milan'],
];

/** What each broker has besides its links. */
const DEFINITIONS = {
  hamburg: `
[[channel]]
name = "orders"
[[channel]]
name = "rates"
[[queue]]
name = "orders.archive"
[[join]]
name = "to-munich"
source = "orders"
destination = "orders.eu@munich"
filter = "region = 'EU'"
[[join]]
name = "archive"
source = "orders"
destination = "orders.archive"
archive = true
`,
  munich: `
[[queue]]
name = "orders.eu"
max_delivery_attempts = 3
[[channel]]
name = "prices"
[[queue]]
name = "invoices.print"
[[join]]
name = "prices"
source = "prices"
destination = "prices@milan"
`,
  milan: `
[[channel]]
name = "prices"
[[queue]]
name = "orders.it"
[[queue]]
name = "ledger"
`,
  warsaw: '\n[[queue]]\nname = "stock.sync"\n',
  lyon: '\n[[queue]]\nname = "labels.print"\n',
  rotterdam: '\n[[channel]]\nname = "tracking.events"\n',
};

/** A TCP line to a port, which can be cut and mended. */
class Line {
  sockets = new Set();
  cut = false;

  static async to(port) {
    const line = new Line();
    line.server = createServer((socket) => {
      if (line.cut) return socket.destroy();
      const other = connect(port, '127.0.0.1');
      for (const [one, two] of [[socket, other], [other, socket]]) {
        line.sockets.add(one);
        one.pipe(two);
        one.on('error', () => two.destroy()).on('close', () => { line.sockets.delete(one); two.destroy(); });
      }
    });
    await new Promise((resolve) => line.server.listen(0, '127.0.0.1', resolve));
    line.port = line.server.address().port;
    return line;
  }

  set(cut) {
    this.cut = cut;
    if (cut) this.sockets.forEach((socket) => socket.destroy());
  }
}

class Site {
  folder = mkdtempSync(join(tmpdir(), 'postroad-console-'));
  config = join(this.folder, 'broker.toml');
  log = join(this.folder, 'broker.log');

  constructor(name, [port, http]) {
    Object.assign(this, { name, port, http, url: `http://127.0.0.1:${http}` });
    writeFileSync(this.config, `[broker]
name = "${name}"
[auto_create]
enabled = true
[[listener]]
protocol = "amqp"
address = "127.0.0.1:${port}"
[[listener]]
protocol = "http"
address = "127.0.0.1:${http}"
${DEFINITIONS[name] ?? ''}`);
  }

  define(text) {
    appendFileSync(this.config, text);
  }

  async start() {
    const log = openSync(this.log, 'a');
    const data = join(this.folder, 'data');
    this.process = spawn(BINARY, ['serve', '--config', this.config, '--data-dir', data], { stdio: ['ignore', log, log] });
    this.ended = new Promise((resolve) => this.process.once('exit', resolve));
    await eventually(`${this.name} to start`, async () => {
      if (this.process.exitCode !== null) throw new Error(readFileSync(this.log, 'utf8'));
      return (await fetch(`${this.url}/readyz`)).ok;
    });
  }

  async rest(method, path, body) {
    const answer = await fetch(`${this.url}/api/v1${path}`, { method, body: body && JSON.stringify(body) });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
    return JSON.parse(text);
  }

  /** A client with this id. */
  client(id) {
    const connection = rhea.create_container({ id }).connect({ host: '127.0.0.1', port: this.port, reconnect: false });
    connection.on('connection_error', () => {}).on('disconnected', () => {}).on('error', () => {});
    return connection;
  }
}

/** Waits until something is so. A fault on the way counts as "not yet" until the time is over. */
export async function eventually(what, look) {
  const deadline = Date.now() + PATIENCE_MS;
  for (let last = ''; ; await pause(50)) {
    try {
      const found = await look();
      if (found) return found;
      last = '';
    } catch (error) {
      last = `: ${error.message}`;
    }
    if (Date.now() > deadline) throw new Error(`waited in vain for ${what}${last}`);
  }
}

async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer());
  await Promise.all(servers.map((server) => new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}

/** Sends orders and prices at a steady pace. */
function work(sites, timers) {
  const sending = (site, id, address, pace, message) => {
    const connection = sites[site].client(id);
    let number = 0;
    const sender = connection.open_sender(address);
    timers.push(setInterval(() => sender.sendable() && sender.send(message(++number)), pace));
    return connection;
  };
  const order = (region) => (n) => ({
    message_id: `ord-${4180000 + n}`,
    durable: true,
    application_properties: { region, customer: `C-${20418 + n * 137 % 9000}`, total: 12 + n * 37.5 % 900 },
    body: JSON.stringify({ order: `ord-${4180000 + n}`, lines: [{ article: '74-201', pieces: n % 5 + 1 }] }),
  });
  const taking = (site, id, address) => {
    const connection = sites[site].client(id);
    connection.open_receiver({ source: address, credit_window: 50 });
    return connection;
  };
  return [
    sending('hamburg', 'shop-7', 'orders', 40, order('EU')),
    sending('hamburg', 'shop-2', 'orders', 90, order('IT')),
    sending('munich', 'rates-feed', 'prices', 30, (n) => ({ application_properties: { CCY: 'EUR' }, body: `${100 + n % 7}` })),
    sending('warsaw', 'erp', 'stock.sync', 120, (n) => ({ message_id: `s-${n}`, body: 'stock' })),
    taking('munich', 'billing-1', 'orders.eu'),
    taking('munich', 'billing-3', 'orders.eu'),
    taking('warsaw', 'erp-sync', 'stock.sync'),
    taking('milan', 'rates-board', 'prices'),
  ];
}

/** A client that takes what it asked for and answers nothing. */
export function standStill(site, id, address, credit) {
  const connection = site.client(id);
  const receiver = connection.open_receiver({ source: address, credit_window: 0, autoaccept: false });
  receiver.once('receiver_open', () => receiver.add_credit(credit));
  return connection;
}

/** A broker of its own with these definitions, which ends with the test. */
export async function startAlone(test, definitions) {
  const site = new Site('alone', await freePorts(2));
  test.after(async () => {
    site.process?.kill('SIGKILL');
    await site.ended;
    rmSync(site.folder, { recursive: true, force: true });
  });
  site.define(definitions);
  await site.start();
  return site;
}

/** Starts everything, and waits until all links run. */
export async function startNetwork() {
  const names = Object.keys(DEFINITIONS);
  const ports = await freePorts(names.length * 2);
  const sites = Object.fromEntries(names.map((name, i) => [name, new Site(name, ports.slice(2 * i, 2 * i + 2))]));
  const line = await Line.to(sites.milan.port);
  for (const [from, to] of LINKS) {
    const port = from === 'munich' && to === 'milan' ? line.port : sites[to].port;
    const backoff = 'backoff = { first = "200ms", max = "2s" }';
    sites[from].define(`\n[[link]]\nname = "${to}"\naddress = ["amqp://127.0.0.1:${port}"]\noperators = "manage"\n${backoff}\n`);
    sites[to].define(`\n[[link]]\nname = "${from}"\ninitiate = "never"\noperators = "manage"\n`);
  }
  const timers = [];
  let clients = [];
  const stop = async () => {
    timers.forEach(clearInterval);
    clients.forEach((client) => client.close());
    Object.values(sites).forEach((site) => site.process?.kill('SIGKILL'));
    await Promise.all(Object.values(sites).map((site) => site.ended));
    line.set(true);
    line.server.close();
    Object.values(sites).forEach((site) => rmSync(site.folder, { recursive: true, force: true }));
  };
  try {
    await Promise.all(Object.values(sites).map((site) => site.start()));
    await eventually('all links', async () => {
      const { links, brokers } = await sites.hamburg.rest('GET', '/network');
      return links.length === LINKS.length && links.every((link) => link.state === 'running') && brokers.every((b) => b.answers);
    });
    clients = work(sites, timers);
  } catch (error) {
    await stop();
    throw error;
  }
  return { sites, line, stop };
}

/** Starts the three members of one broker. They end with the test. */
export async function startCluster(test) {
  const members = [];
  test.after(async () => {
    members.forEach((member) => member.process?.kill('SIGKILL'));
    await Promise.all(members.map((member) => member.ended));
    members.forEach((member) => rmSync(member.folder, { recursive: true, force: true }));
  });
  while (members.length < 3) {
    const member = new Site('lyon', await freePorts(2));
    if (members.length) member.define(`[cluster]\njoin = ["${members[0].url}"]\n`);
    members.push(member);
    await member.start();
  }
  return members;
}
