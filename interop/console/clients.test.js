// Pages in Chromium as clients: @stomp/stompjs, MQTT.js and rhea over WebSocket.

import assert from 'node:assert/strict';
import { fileURLToPath } from 'node:url';
import { after, before, test } from 'node:test';
import { proves, startBroker } from '../node/broker.js';
import { findChromium, openPage } from './browser.js';

const LIBRARIES = ['@stomp/stompjs/bundles/stomp.umd.js', 'mqtt/dist/mqtt.min.js', 'rhea/dist/rhea-umd.js'];
const chromium = findChromium();
const options = { timeout: 120_000, skip: chromium ? false : 'this machine has no Chromium' };

let broker, browser, page;

before(async () => {
  if (!chromium) return;
  broker = await startBroker();
  ({ browser, page } = await openPage(chromium, { bypassCSP: true }));
  // Without logins only pages of the broker's own origin may connect.
  await page.goto(`http://127.0.0.1:${broker.httpPort}/readyz`);
  for (const library of LIBRARIES) {
    await page.addScriptTag({ path: fileURLToPath(new URL(`node_modules/${library}`, import.meta.url)) });
  }
  await page.evaluate(() => {
    window.url = `ws://${location.host}/ws`;
    window.connect = (more) => new Promise((resolve, reject) => {
      const client = new StompJs.Client({
        brokerURL: url, reconnectDelay: 0, onConnect: () => resolve(client), onWebSocketClose: reject, ...more,
      });
      client.activate();
    });
    window.confirmed = (client, act) => new Promise((resolve) => {
      client.watchForReceipt('done', resolve);
      act({ receipt: 'done' });
    });
    /** Subscribes: a function that gives the next message. */
    window.subscribe = async (client, destination, headers) => {
      let inbox;
      const reader = new ReadableStream({ start: (controller) => { inbox = controller; } }).getReader();
      await confirmed(client, (receipt) => client.subscribe(destination, (got) => inbox.enqueue(got), { ...receipt, ...headers }));
      return async () => (await reader.read()).value;
    };
  });
});

after(async () => {
  await browser?.close();
  await broker?.end();
});

test('stompjs sends text and bytes in transactions, and acknowledges them', options, async () => {
  for (const version of ['1.1', '1.2']) {
    const got = await page.evaluate(async (version) => {
      const client = await connect({ stompVersions: new StompJs.Versions([version]), splitLargeFrames: true });
      const destination = '/queue/JOBS';
      const next = await subscribe(client, destination, { ack: 'client-individual' });
      for (const end of ['abort', 'commit']) {
        const transaction = client.begin();
        const headers = { transaction: transaction.id, end };
        client.publish({ destination, headers, body: 'ä'.repeat(300_000) });
        client.publish({ destination, headers, binaryBody: Uint8Array.of(0, 255, 0) });
        transaction[end]();
      }
      const [text, bytes] = [await next(), await next()];
      text.ack();
      bytes.nack();
      const again = await next();
      await confirmed(client, (receipt) => again.ack(receipt));
      await client.deactivate();
      return [text.headers.end, text.body === 'ä'.repeat(300_000), [...again.binaryBody], again.headers.redelivered];
    }, version);
    assert.deepEqual(got, ['commit', true, [0, 255, 0], 'true']);
    assert.equal(await broker.depth('queues', 'JOBS'), 0);
  }
  proves('STOMP-10');
});

test('each frame of a burst is a message of its own, and text stays text beside bytes', options, async () => {
  const got = await page.evaluate(async () => {
    const client = await connect({});
    const destination = '/queue/JOBS';
    for (const binaryBody of [Uint8Array.of(97), Uint8Array.of(255)]) client.publish({ destination, binaryBody });
    await confirmed(client, (headers) => client.publish({ destination, headers, body: 'c' }));
    const kinds = [];
    await new Promise((done) => {
      client.webSocket.addEventListener('message', ({ data }) => kinds.push(typeof data));
      client.subscribe(destination, ({ body }) => body === 'c' && setTimeout(done));
    });
    await client.deactivate();
    return kinds.slice(0, 3);
  });
  assert.deepEqual(got, ['string', 'object', 'string']);
});

test('a message goes from MQTT.js to a durable subscription of stompjs, on to rhea, and back', options, async () => {
  const got = await page.evaluate(async () => {
    const durable = { id: 'page', durable: 'true', 'auto-delete': 'false' };
    const first = await connect();
    await subscribe(first, '/topic/line/#', durable);
    await first.deactivate();
    const device = await mqtt.connectAsync(url, { protocolVersion: 5, reconnectPeriod: 0 });
    await device.subscribeAsync('back');
    const back = new Promise((resolve) => device.once('message', (_, payload) => resolve(String(payload))));
    await device.publishAsync('line/4', 'hot', { qos: 2 });
    const second = await connect();
    const kept = await (await subscribe(second, '/topic/line/#', durable))();
    second.publish({ destination: '/queue/ON', body: `${kept.headers.destination} ${kept.body}`, skipContentLengthHeader: true });
    const rhea = window.rheaUmd;
    const program = rhea.connect({ connection_details: rhea.websocket_connect(WebSocket)(url, ['amqp']), reconnect: false });
    const sender = program.open_sender('topic://back');
    program.open_receiver('queue://ON').on('message', ({ message }) => sender.send({ body: message.body }));
    return back;
  });
  assert.equal(got, '/topic/line/4 hot');
});

test('a page whose timers sleep stays connected, because its browser answers pings', options, async () => {
  const last = await page.evaluate(() => new Promise((resolve) => {
    const socket = new WebSocket(url, ['v12.stomp']);
    let beats = 0;
    socket.onopen = () => socket.send('CONNECT\naccept-version:1.2\nheart-beat:5000,1000\n\n\0');
    socket.onmessage = ({ data }) => data === '\n' && ++beats === 12 && resolve('still there');
    socket.onclose = () => resolve('closed');
  }));
  assert.equal(last, 'still there');
  proves('STOMP-11');
});
