// The console in Chromium, over the six brokers of `postroad demo mesh`.

import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { readFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { proves } from '../node/broker.js';
import { findChromium, openPage, PAGES } from './browser.js';
import { eventually, startAlone, startNetwork } from './network.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const chromium = findChromium();
const options = { skip: chromium ? false : 'this machine has no Chromium: install it, or name one in CHROMIUM' };

let network, browser, page, faults;

before(async () => {
  if (!chromium) return;
  network = await startNetwork();
  ({ browser, page, faults } = await openPage(chromium));
});

after(async () => {
  await browser?.close();
  await network?.stop();
});

/** Opens a page of the console and waits until it shows an answer. */
async function open(name, site = network.sites.hamburg) {
  await page.goto(`${site.url}/#/${name}`);
  await page.locator('main h1').waitFor();
  await page.waitForFunction(() => !/Loading/.test(document.querySelector('main .head p')?.textContent ?? ''));
}

/** A promise that must be kept in time. */
function soon(what, promise) {
  let timer;
  const late = new Promise((_, reject) => { timer = setTimeout(() => reject(new Error(`waited in vain for ${what}`)), 15_000); });
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

/** Messages that a client takes from a queue, by their ids, until it has so many. */
function take(site, address, count) {
  const connection = site.client(`taker-${address}`);
  connection.open_receiver({ source: address, credit_window: 10 });
  return soon(`${count} messages of ${address}`, new Promise((resolve) => {
    const ids = [];
    connection.on('message', ({ message }) => {
      ids.push(message.message_id);
      if (ids.length === count) { connection.close(); resolve([...ids]); }
    });
  }));
}

test('every page in both themes has no fault and no finding of axe-core', options, async () => {
  await network.sites.munich.rest('POST', '/messages', { to: 'ledger@milan', body: '{"a": 1}', message_id: 'm-1' });
  for (const name of PAGES) {
    await open(name);
    await page.evaluate(AXE);
    for (const theme of ['light', 'dark']) {
      // The other theme has other colours, and nothing else.
      const rules = theme === 'dark' ? { runOnly: ['color-contrast'] } : {};
      const { violations } = await page.evaluate((rules) => globalThis.axe.run({ preload: false, ...rules }), rules);
      assert.deepEqual(violations.map((found) => `${name}, ${theme}: ${found.help} (${found.nodes[0].target})`), []);
      const tooWide = await page.evaluate(() => { const main = document.querySelector('main'); return main.scrollWidth > main.clientWidth; });
      assert.equal(tooWide, false, `${name} is wider than the window`);
      await page.getByRole('button', { name: theme === 'light' ? 'Dark' : 'Light', exact: true }).click();
    }
  }
  assert.deepEqual(faults, []);
});

test('a link is cut, and the headline says so', options, async () => {
  await open('network');
  network.cutOrMend();
  await page.getByRole('heading', { name: 'One link is down; queues use another route. One join is blocked.' }).waitFor();
  await page.getByText('Link milan – munich is down').first().waitFor();
  network.cutOrMend();
  await page.getByRole('heading', { name: /link is down/ }).waitFor({ state: 'hidden' });
  await page.getByText('Link to milan is running again').first().waitFor();
  proves('CON-1');
});

test('a join is drawn, and messages flow over it', options, async () => {
  await open('joins');
  const box = (selector) => page.locator(selector).boundingBox();
  const port = await box(`[data-port='["hamburg","channel","orders"]']`);
  const store = await box(`[data-store='["munich","queue","invoices.print"]']`);
  await page.mouse.move(port.x + port.width / 2, port.y + port.height / 2);
  await page.mouse.down();
  await page.mouse.move(store.x + 30, store.y + 20, { steps: 5 });
  await page.mouse.up();
  await page.getByText('Events in orders at hamburg are copied to invoices.print at munich.').waitFor();
  await page.getByLabel('Event filter').fill("region = 'IT'");
  await page.getByText(/of the last .* match/).waitFor();
  await page.getByText('Events are forwarded exactly once to invoices.print on broker munich.').waitFor();
  await page.getByRole('button', { name: 'Create join' }).click();
  const ids = await take(network.sites.munich, 'invoices.print', 3);
  assert.equal(new Set(ids).size, 3);
});

test('a join is changed and deleted', options, async () => {
  const filters = async () => (await network.sites.munich.rest('GET', '/joins')).items.map((join) => join.filter);
  await open('joins');
  await page.getByRole('button', { name: 'prices at munich' }).click();
  await page.getByRole('heading', { name: 'Join prices' }).waitFor();
  await page.getByLabel('Event filter').fill('total > 5');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByText('Saved.').waitFor();
  assert.deepEqual(await filters(), ['total > 5']);
  await page.getByRole('button', { name: 'Delete' }).click();
  await page.locator('.sure .danger').click();
  await eventually('its end', async () => !(await filters()).length);
});

test('an archive join to another broker is created with its options', options, async () => {
  const archive = async () => (await network.sites.hamburg.rest('GET', '/joins')).items.find((join) => join.max_hops === 3);
  await network.sites.munich.rest('PUT', '/queues/audit', {});
  await open('joins');
  await page.locator(`[data-port='["hamburg","channel","orders"]']`).dragTo(page.locator(`[data-store='["munich","queue","audit"]']`));
  await page.getByLabel('Hop limit').fill('3');
  await page.getByRole('checkbox', { name: 'Archive' }).check();
  await page.getByRole('button', { name: 'Create join' }).click();
  const join = await eventually('the join', archive);
  assert.equal(join.archive, true);
  await take(network.sites.munich, 'audit', 1);
  await network.sites.hamburg.rest('DELETE', `/joins/${encodeURIComponent(join.name)}?discard=true`);
  proves('JOIN-12');
});

test('a message is sent, moved and deleted, and one that was not counted stays', options, async () => {
  const { lyon } = network.sites;
  for (const name of ['first', 'second']) await lyon.rest('PUT', `/queues/${name}`, {});
  const counted = (name, depth) => eventually('the count', async () => {
    const store = await lyon.rest('GET', `/stores/queue/${name}`);
    return store.depth === depth && store;
  });
  await counted('first', 0);
  await open('store/lyon/queue/first');
  await page.getByRole('button', { name: 'Send a message' }).click();
  await page.getByLabel('Text').fill('{"id":9007199254740993}');
  await page.getByRole('button', { name: 'Send', exact: true }).click();
  await page.getByText('"id": 9007199254740993').waitFor();
  await page.getByLabel('Destination queue or channel').fill('second');
  await page.getByRole('button', { name: 'Move 1' }).click();
  await page.locator('.sure .danger').click();
  const json = await counted('second', 1);
  await page.route('**/stores/queue/second', (route) => route.fulfill({ json }));
  await lyon.rest('POST', '/messages', { to: 'second', message_id: 'later', body: 'x' });
  await open('store/lyon/queue/second');
  await page.getByText('postroad queue browse second --at lyon').waitFor();
  await page.getByRole('button', { name: 'Delete 1' }).click();
  await page.locator('.sure .danger').click();
  await page.getByText('1 message deleted.').waitFor();
  assert.deepEqual(await take(lyon, 'second', 1), ['later']);
  proves('CON-5');
});

test('a dead letter is retried, and a client gets it', options, async () => {
  const { warsaw } = network.sites;
  await warsaw.rest('PUT', '/queues/parts', { dead_letter_per_source: true });
  await warsaw.rest('POST', '/messages', { to: 'parts', message_id: 'part-1', body: 'a part' });
  const clerk = warsaw.client('clerk');
  clerk.open_receiver({ source: 'parts', credit_window: 1, autoaccept: false });
  await soon('the part', new Promise((resolve) => clerk.on('message', ({ delivery }) => {
    delivery.reject({ condition: 'app:unknown', description: 'unknown part' });
    resolve();
  })));
  clerk.close();
  await open('dead');
  await page.getByRole('button', { name: /unknown part/ }).click();
  await page.getByRole('button', { name: 'Try one' }).click();
  await page.getByText('1 dead letter resent to parts.').waitFor();
  assert.deepEqual(await take(warsaw, 'parts', 1), ['part-1']);
  proves('CON-3');
});

test('what a client sends never becomes markup, and names may hold anything', options, async () => {
  const { hamburg } = network.sites;
  const name = 'a/b%c';
  const id = '<script>alert(1)</script>\u001b[2J';
  await hamburg.rest('PUT', `/queues/${encodeURIComponent(name)}`, {});
  await hamburg.rest('POST', '/messages', { to: name, message_id: id, body: '<b>\u001b]0;owned\u0007</b>', properties: { '<i>': '\n' } });
  await open(`store/hamburg/queue/${encodeURIComponent(name)}`);
  await page.getByText('<script>alert(1)</script>␛[2J').first().waitFor();
  assert.equal(await page.locator('main img, main script, main b b').count(), 0);
  assert.deepEqual(faults, []);
  proves('CON-4');
});

test('the configuration of another broker can be chosen', options, async () => {
  await network.sites.lyon.rest('PUT', '/queues/only-at-lyon', {});
  await open('config');
  await page.getByRole('combobox', { name: 'Broker' }).selectOption({ label: 'lyon' });
  await page.getByText('queue only-at-lyon').waitFor();
});

test('a message is explained', options, async () => {
  await network.sites.hamburg.rest('POST', '/messages', { to: 'orders', message_id: 'lost-1', body: 'x', properties: { region: 'eu' } });
  await open('explain');
  await page.getByLabel('Message id').fill('lost-1');
  await page.keyboard.press('Enter');
  await page.getByText("not forwarded, because its filter requires region = 'EU'").locator('mark').waitFor();
  const { munich } = network.sites;
  await munich.rest('POST', '/messages', { to: 'orders.eu', message_id: 'gone-1', body: 'x' });
  await eventually('its consumer', async () => !(await munich.rest('GET', '/explain/message?id=gone-1')).found.length);
  await open('explain/message/gone-1');
  await page.getByRole('heading', { name: /At munich, client 'billing-.' received the message from 'orders.eu' and accepted it/ }).waitFor();
});

test('the console asks for a login, and a page of another origin can not use it', options, async (t) => {
  const own = await browser.newPage();
  t.after(() => own.close());
  const site = await startAlone(t, '[[user]]\nname = "ops"\ngroups = ["admin"]\npassword = "secret"\n');
  await own.goto(site.url);
  for (const [password, answer] of [['wrong', /wrong password/], ['secret', 'Needs attention']]) {
    await own.getByLabel('User').fill('ops');
    await own.getByLabel('Password').fill(password);
    await own.getByRole('button', { name: 'Log in' }).click();
    await own.getByText(answer).waitFor();
  }
  assert.equal(await own.evaluate(() => document.cookie), '');
  // Another port is the same site, so the browser sends the cookie along.
  await own.goto(`${network.sites.lyon.url}/healthz`);
  await own.evaluate((url) => fetch(url, { method: 'POST', mode: 'no-cors', credentials: 'include' }).then(String, String), `${site.url}/api/v1/config/reload`);
  await eventually('the refusal', () => readFileSync(site.log, 'utf8').includes('cross-site request'));
  await own.goto(site.url);
  await own.getByTitle('Log out').click();
  await own.getByRole('button', { name: 'Log in' }).waitFor();
});

test('a phone shows what needs attention first', options, async () => {
  await page.setViewportSize({ width: 390, height: 844 });
  await open('network');
  const [alarms, map] = await Promise.all(['.panel:has-text("Needs attention")', '.map'].map((s) => page.locator(s).first().boundingBox()));
  assert.ok(alarms.y < map.y, 'the alarms stand above the map');
  for (const name of ['clients', 'users', 'store/munich/queue/orders.eu']) {
    await open(name);
    await page.locator('main .panel:visible').first().waitFor();
    assert.ok(await page.evaluate(() => document.querySelector('main').scrollWidth <= 390), `${name} is wider than the phone`);
  }
  await page.setViewportSize({ width: 1440, height: 900 });
});

/** A page of this many brokers and stores is drawn from made-up answers. */
test('a hundred brokers and ten thousand stores stay usable', options, async () => {
  const names = Array.from({ length: 100 }, (_, i) => `site-${String(i).padStart(3, '0')}`);
  const brokers = names.map((name) => ({
    name, answers: true, hops: 1, state: 'info', in_rate: 10, out_rate: 10, waits: 0, oldest_ms: 0, clients: 5, queues: 90, channels: 10, joins: 3, dead_letters: 0, stored: [1, 2], reason: '',
  }));
  const links = names.slice(1).map((b, i) => ({ a: names[Math.floor(i / 3)], b, state: 'running', there: 1, back: 1, waits: 0, since: 1, samples: [1] }));
  const answer = { name: names[0], headline: 'No problems found.', brokers, links, alarms: [], changes: [] };
  // The page of the previous test would ask the made-up brokers at its next refresh.
  await page.goto('about:blank');
  await page.route('**/api/v1/network', (route) => route.fulfill({ json: answer }));
  // The page's own processor time: other programs on this machine must not count.
  const tools = await page.context().newCDPSession(page);
  await tools.send('Performance.enable', { timeDomain: 'threadTicks' });
  await open('network');
  await page.getByText('100 brokers, 99 links, 10,000 stores, 500 clients').waitFor();
  const { value } = (await tools.send('Performance.getMetrics')).metrics.find(({ name }) => name === 'TaskDuration');
  assert.ok(value > 0 && value < 5, `it took ${value} s`);
  const [real] = (await network.sites.hamburg.rest('GET', '/stores')).items;
  const items = Array.from({ length: 100 }, (_, i) => ({ ...real, name: `store-${i}`, waits: i }));
  await page.route('**/api/v1/at/*/stores?*', (route) => route.fulfill({ json: { items, total: items.length } }));
  await open('stores');
  await page.getByText('100 of 10,000').waitFor({ timeout: 120_000 });
  assert.equal(await page.locator('main tbody tr').count(), 100);
  await page.goto('about:blank');
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  assert.deepEqual(faults, []);
});
