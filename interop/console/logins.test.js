// Tokens of a company's issuer in every protocol, and the console's login by OpenID Connect.

import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { createHmac, createPrivateKey, sign } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import mqtt from 'mqtt';
import rhea from 'rhea';
import { proves, startBroker } from '../node/broker.js';
import { findChromium, openPage } from './browser.js';
import { AUDIENCE, Issuer, newKey, SECRET } from './issuer.js';
import { eventually, startCluster } from './network.js';

const chromium = findChromium();
const options = { timeout: 60_000 };
const inBrowser = { ...options, skip: chromium ? false : 'this machine has no Chromium' };
const ROOT = `Basic ${btoa('root:local')}`;

const settings = (issuer, more = '') => `
[[user]]
name = "root"
groups = ["admin"]
password = "local"
[[queue]]
name = "orders"
[[authority]]
who = "group:shops"
queue = "orders"
allow = ["send", "view"]
[oauth]
issuer = "${issuer.url}"
audience = "${AUDIENCE}"
admin_groups = ["operators"]
client_id = "console"
client_secret = "${SECRET}"
scopes = ["groups"]
${more}
`;

async function start(t, more, tls) {
  const issuer = await new Issuer().start(t, tls);
  const broker = await startBroker(settings(issuer, more));
  t.after(() => broker.end());
  broker.url = `http://127.0.0.1:${broker.httpPort}`;
  return { issuer, broker };
}

async function ask(broker, authorization, path = '/session') {
  const answer = await fetch(`${broker.url}/api/v1${path}`, { headers: { authorization } });
  return { status: answer.status, ...(await answer.json()) };
}

const withToken = (broker, token, path) => ask(broker, `Bearer ${token}`, path);

function amqp(t, broker, password) {
  const connection = rhea
    .create_container()
    .connect({ host: '127.0.0.1', port: broker.port, username: 'root', password, reconnect: false });
  t.after(() => connection.close());
  return connection.on('disconnected', () => {});
}

async function device(t, broker, password) {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${broker.mqttPort}`, {
    username: 'any',
    password,
    protocolVersion: 5,
    reconnectPeriod: 0,
  });
  t.after(() => client.end(true));
  return client;
}

/** Sends a message by STOMP: the command of the last answer. */
async function stomp(broker, passcode) {
  const [, port] = /serving STOMP.*127\.0\.0\.1:(\d+)/.exec(readFileSync(broker.log, 'utf8'));
  const socket = connect(port, '127.0.0.1').setEncoding('utf8');
  socket.write(
    `CONNECT\naccept-version:1.2\nhost:x\nlogin:any\npasscode:${passcode}\n\n\0SEND\ndestination:/queue/orders\nreceipt:1\n\nx\0`,
  );
  let heard = '';
  for await (const piece of socket) {
    heard += piece;
    if (heard.includes('RECEIPT')) break;
  }
  return heard;
}

const now = Math.floor(Date.now() / 1000);
const encode = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');
const signedBy = (jwk) => (text) =>
  sign('sha256', Buffer.from(text), createPrivateKey({ key: jwk, format: 'jwk' })).toString('base64url');

/** A token that the issuer would not make: a good one with these changes. */
function signedToken({ url, keys: [key] }, claims, alg = 'RS256', signature = signedBy(key)) {
  const text = `${encode({ alg, kid: key.kid })}.${encode({ iss: url, aud: AUDIENCE, sub: 'shop', exp: now + 6000, ...claims })}`;
  return `${text}.${signature(text)}`;
}

test('a token is the password in every protocol, and its groups give rights', options, async (t) => {
  const { issuer, broker } = await start(
    t,
    '[log]\nlevel = "trace"\n[[listener]]\nprotocol = "stomp"\naddress = "127.0.0.1:0"',
  );
  const [shop, olga, root] = await Promise.all(['shop', 'olga', 'root'].map((client) => issuer.token(client)));
  const sender = amqp(t, broker, shop).open_sender('orders');
  await once(sender, 'sendable');
  sender.send({ body: 'x' });
  await once(sender, 'accepted');
  await (await device(t, broker, shop)).publishAsync('$queue/orders', 'x', { qos: 1 });
  assert.match(await stomp(broker, shop), /RECEIPT/);
  const senders = [];
  amqp(t, broker, olga)
    .open_receiver('orders')
    .on('message', ({ message }) => senders.push(message.message_annotations['x-opt-postroad-sender']));
  await eventually('three messages', () => senders.length === 3);
  assert.deepEqual(senders, Array(3).fill('oauth:shop'));
  assert.equal((await withToken(broker, shop, '/queues/orders')).status, 200);
  // The last one has the name of a local administrator, and a group `admin`.
  const statuses = await Promise.all(
    [shop, olga, root].map(async (token) => (await withToken(broker, token, '/users')).status),
  );
  assert.deepEqual(statuses, [403, 200, 403]);
  const shown = readFileSync(broker.log, 'utf8');
  for (const secret of [shop.split('.')[2], SECRET]) assert.ok(!shown.includes(secret));
  proves('LGN-2', 'LGN-3');
});

test('a bad token is refused with its reason', options, async (t) => {
  const { issuer, broker } = await start(t, '[[listener]]\nprotocol = "stomp"\naddress = "127.0.0.1:0"');
  const [key] = issuer.keys;
  const made = (...changes) => signedToken(issuer, ...changes);
  assert.equal((await withToken(broker, made({ iat: now }))).user, 'oauth:shop');
  for (const [token, reason] of [
    [await issuer.token('shop', 'urn:other'), /another audience/],
    [made({ iss: 'https://other.example' }), /another issuer/],
    [made({ exp: now - 5 }), /expired/],
    [made({ nbf: now + 3000 }), /not valid yet/],
    [made({ exp: undefined }), /lacks one of the claims/],
    [made({ aud: undefined }), /lacks one of the claims/],
    [made({ sub: undefined }), /contains the user name/],
    [made({ sub: 'a\0root' }), /control characters/],
    [made({ _claim_names: { groups: 'elsewhere' } }), /an external source for its groups/],
    [made({ at_hash: 'x' }), /not an access token/],
    [made({}, 'none', () => ''), /signed with a public key/],
    [
      made({}, 'HS256', (text) => createHmac('sha256', key.n).update(text).digest('base64url')),
      /signed with a public key/,
    ],
    [made({}, 'RS256', signedBy(newKey())), /no key of the issuer/],
    ['opaque', /not a JWT/],
  ]) {
    const { status, message } = await withToken(broker, token);
    assert.equal(status, 401, `${reason}`);
    assert.match(message, reason);
  }
  assert.match(await stomp(broker, made({ exp: now - 5 })), /^ERROR.*the token has expired/s);
  proves('LGN-2');
});

test('keys come over HTTPS only from a server that the named authority vouches for', options, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'postroad-issuer-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const made = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes';
  const server = '-CA ca.pem -CAkey ca.key -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE';
  execSync(
    `${made} -subj /CN=ca -keyout ca.key -out ca.pem && ${made} -subj /CN=issuer -keyout key -out cert ${server}`,
    { cwd: folder, stdio: 'ignore' },
  );
  const tls = { key: readFileSync(join(folder, 'key')), cert: readFileSync(join(folder, 'cert')) };
  for (const [more, status] of [
    [`ca = "${join(folder, 'ca.pem')}"`, 200],
    ['', 503],
  ]) {
    const { issuer, broker } = await start(t, more, tls);
    assert.equal((await withToken(broker, signedToken(issuer, {}))).status, status);
  }
});

test('a connection ends when its token expires, unless the setting keeps it', options, async (t) => {
  const [kept, ended] = await Promise.all([start(t, 'disconnect_at_expiry = false'), start(t)]);
  const shortToken = async ({ issuer, broker }) => {
    await withToken(broker, await issuer.token('shop'));
    issuer.life = 3;
    return issuer.token('shop');
  };
  const stays = await device(t, kept.broker, await shortToken(kept));
  const [{ connection }] = await once(amqp(t, ended.broker, await shortToken(ended)), 'connection_error');
  assert.match(connection.error.description, /'oauth:shop' has a token that has expired/);
  await stays.publishAsync('$queue/orders', 'x', { qos: 1 });
  proves('LGN-2');
});

test(
  'a new key counts at once, a withdrawn one after the next fetch, and strangers cause few fetches',
  options,
  async (t) => {
    const { issuer, broker } = await start(t, 'refresh_keys = "1s"');
    const old = await issuer.token('shop');
    assert.equal((await withToken(broker, old)).status, 200);
    issuer.use([newKey(), ...issuer.keys]);
    const next = await issuer.token('shop');
    assert.deepEqual([(await withToken(broker, next)).status, (await withToken(broker, old)).status], [200, 200]);
    issuer.use(issuer.keys.slice(0, 1));
    await eventually('the old key to end', async () => (await withToken(broker, old)).status === 401);
    issuer.asked.length = 0;
    await Promise.all(Array.from({ length: 20 }, () => withToken(broker, old)));
    assert.ok(issuer.asked.filter((path) => path === '/jwks').length <= 3, `${issuer.asked}`);
    proves('LGN-2');
  },
);

test('while the issuer is away, known keys and local users go on', options, async (t) => {
  const { issuer, broker } = await start(t, 'timeout = "1s"\nrefresh_keys = "1s"');
  const known = await issuer.token('shop');
  issuer.hangs = true;
  const began = Date.now();
  const [first, local] = await Promise.all([withToken(broker, known), ask(broker, ROOT)]);
  assert.deepEqual(
    [first.status, first.message, local.status],
    [503, 'login refused: the token issuer is not available: try again later', 200],
  );
  assert.ok(Date.now() - began < 5000);
  issuer.hangs = false;
  assert.equal((await withToken(broker, known)).status, 200);
  issuer.use([newKey()]);
  const unknown = await issuer.token('shop');
  issuer.stop();
  assert.deepEqual([(await withToken(broker, unknown)).status, (await withToken(broker, known)).status], [503, 200]);
  proves('LGN-5');
});

/** Goes from a console's login to the issuer, and signs in there. */
async function signIn(page, url, user) {
  await page.goto(url);
  await page.getByRole('button', { name: 'Use your company account' }).click();
  await page.waitForURL(/\/interaction\//);
  await page.locator('input').fill(user);
  await page.getByRole('button', { name: 'Sign in' }).click();
}

test('the console logs in at the issuer, through a follower too', inBrowser, async (t) => {
  const issuer = await new Issuer().start(t);
  Object.assign(process.env, { POSTROAD_USER: 'root', POSTROAD_PASSWORD: 'local' });
  const members = await startCluster(t, settings(issuer));
  const follower = await eventually('a follower', async () => {
    const { items } = await ask(members[0], ROOT, '/members');
    return members.find(({ url }) => items.some((item) => item.address === url && item.role === 'voter'));
  });
  issuer.consoles = [follower.url];
  issuer.use(issuer.keys);
  assert.equal((await withToken(follower, await issuer.token('shop'), '/queues/orders')).status, 200);
  const { browser, page } = await openPage(chromium);
  t.after(() => browser.close());
  const session = () => page.evaluate(async () => (await fetch('/api/v1/users')).status);

  await signIn(page, follower.url, '');
  await page.getByText('Single sign-on failed').waitFor();
  const callback = page.waitForRequest(/\/openid\/callback\?code=/);
  await signIn(page, follower.url, 'olga');
  await page.getByRole('button', { name: 'oauth:olga' }).waitFor();
  assert.equal(await session(), 200);
  const sent = new URL(
    issuer.asked.findLast((path) => path.startsWith('/auth?')),
    issuer.url,
  ).searchParams;
  assert.ok(sent.get('state') && sent.get('nonce') && sent.get('code_challenge_method') === 'S256');

  // A fresh answer of the issuer logs in only the browser that asked, and only with the nonce that it sent.
  const used = (await callback).url();
  await page.getByRole('button', { name: 'oauth:olga' }).click();
  await page.getByRole('button', { name: 'Use your company account' }).waitFor();
  for (const wrong of [null, 'state', 'nonce']) {
    const request = new URL(
      await page.evaluate(async () => (await (await fetch('/api/v1/session/openid', { method: 'POST' })).json()).url),
    );
    if (wrong) request.searchParams.set(wrong, 'of-somebody-else');
    await page.goto(wrong ? request.href : used);
    await page.getByText('Single sign-on failed').waitFor();
    assert.equal(await session(), 401);
  }
  proves('LGN-4', 'LGN-6');
});
