// The console says what the broker does: routes, unknown links, remedies, whole lists, and its own controls.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, test } from 'node:test';
import { findChromium, openPage } from './browser.js';
import { eventually, startAlone } from './network.js';

const chromium = findChromium();
const options = { skip: chromium ? false : 'this machine has no Chromium: install it, or name one in CHROMIUM' };

let browser, page;

before(async () => {
  if (chromium) ({ browser, page } = await openPage(chromium));
});
after(() => browser?.close());

const see = (text, within = page) => within.getByText(text).first().waitFor();
const press = (name) => page.getByRole('button', { name, exact: true }).first().click();
/** Saves the page in the folder that POSTROAD_SCREENSHOTS names. */
const shoot = (name, folder = process.env.POSTROAD_SCREENSHOTS) =>
  folder && page.screenshot({ path: `${folder}/${name}.png` });

/** A client that consumes these addresses, and ends with the test. */
async function consumer(t, site, id, addresses) {
  const connection = site.client(id);
  t.after(() => connection.close());
  await Promise.all(addresses.map((address) => once(connection.open_receiver(address), 'receiver_open')));
}

/** Brokers A, B and C in a row. */
async function startRow(t) {
  const [a, b, c] = await Promise.all(['A', 'B', 'C'].map((name) => startAlone(t, '', name)));
  for (const [from, to] of [
    [a, b],
    [b, c],
  ]) {
    await from.rest('PUT', `/links/${to.name}`, { to: to.name, address: [`amqp://127.0.0.1:${to.port}`] });
  }
  await eventually('the row', async () => (await a.rest('GET', '/network')).brokers.filter((it) => it.answers)[2]);
  return [a, b, c];
}

test('three brokers in a row: routes, receivers, and the loss of the middle one', options, async (t) => {
  const [a, b, c] = await startRow(t);
  await a.rest('PUT', '/queues/orders', {});
  await a.rest('PUT', '/channels/events', {});
  await a.rest('PUT', '/queues/audit', {});
  await a.rest('PUT', '/joins/keep', { source: 'events', destination: 'audit' });
  await a.rest('PUT', '/joins/work', { source: 'events', destination: 'orders', filter: "region = 'EU'" });
  await a.rest('PUT', '/remotes/PAYMENTS', { queue: 'orders', broker: 'C' });
  await consumer(t, c, 'far', ['queue://orders', 'topic://news/#']);

  for (const [address, title, links] of [
    ['orders', 'queue orders at C, via B', 2],
    ['PAYMENTS', 'queue orders at C, via B', 2],
    ['topic://news/eu', 'topic news/eu at C, via B', 2],
    ['events', 'queue audit at A; and to queue orders at C, via B', 2],
    ['audit', 'queue audit at A, and wait there', 0],
  ]) {
    const path = `/explain?trace=true&address=${encodeURIComponent(address)}`;
    await eventually(title, async () => (await a.rest('GET', path)).summary.includes(title));
    await page.goto(`${a.url}/#/explain/address/${encodeURIComponent(address)}`);
    await see(title, page.locator('h1'));
    await eventually('the marked route', async () => (await page.locator('.small-map .taken').count()) === links);
    assert.doesNotMatch(await page.locator('.route').innerText(), /no broker was specified|no object named/);
    await shoot(`explain-${address.replace(/\W/g, '')}`);
  }

  await page.goto(`${a.url}/#/links`);
  for (const name of ['Round trip', 'Capacity', 'Window']) await page.getByRole('columnheader', { name }).waitFor();
  await shoot('links');
  await page.goto(`${a.url}/#/network`);
  await see(/round trip/, page.locator('.map'));
  await shoot('map');

  await b.broker.kill();
  await a.rest('POST', '/messages', { to: 'orders@B', body: 'x' });
  const network = await eventually('both alarms', async () => {
    const network = await a.rest('GET', '/network');
    return network.alarms.some((alarm) => alarm.code === 'LINK_CUT' && alarm.count) && network;
  });
  assert.deepEqual(
    network.links.map((link) => link.state),
    ['cut', 'unknown'],
  );
  const silent = network.alarms.filter((alarm) => alarm.code === 'BROKER_SILENT');
  assert.deepEqual(
    silent.map((alarm) => alarm.object),
    ['B'],
  );
  await see('unknown', page.getByRole('row', { name: 'B – C' }));
  await see('unknown, behind B');
  await see(/Check that B is running.*B \(1\)/);
  await shoot('map-cut');
});

test('lists of clients and of their subscriptions are whole, or say what they omit', options, async (t) => {
  const site = await startAlone(t, '');
  const queues = Array.from({ length: 25 }, (_, number) => `queue://q${number}`);
  await consumer(t, site, 'many', queues);
  // Every address begins with 127, and so contains the last name.
  for (const id of [...Array.from({ length: 58 }, (_, number) => `c${number}`), '12']) {
    await consumer(t, site, id, ['queue://q0']);
  }
  await eventually('all clients', async () => (await site.rest('GET', '/clients')).total === 60);
  const rows = page.locator('main tbody tr');
  await page.goto(`${site.url}/#/clients`);
  await eventually('the first page', async () => (await rows.count()) === 50);
  await press('Next');
  await eventually('the second page', async () => (await rows.count()) === 10);
  await page.getByLabel('Name, user or address').fill('12');
  await eventually('the exact name', async () => (await rows.first().locator('b').innerText()) === '12');
  await shoot('clients');
  await page.goto(`${site.url}/#/client/alone/many`);
  await see('16 of 25');
  await shoot('client');
});

test('a policy lists its queues, and a refusal names the control of its form', options, async (t) => {
  const site = await startAlone(t, '');
  await site.rest('PUT', '/policies/pay', { queue: 'pay.>', capacity: 100, max_delivery_attempts: 3 });
  await site.rest('PUT', '/policies/slow', { queue: 'pay.slow', max_delivery_attempts: 9 });
  for (const [name, settings] of Object.entries({ 'pay.in': {}, 'pay.own': { capacity: 5 }, 'pay.slow': {}, x: {} })) {
    await site.rest('PUT', `/queues/${name}`, settings);
  }
  assert.deepEqual((await site.rest('GET', '/policies/pay/destinations')).items, [
    { name: 'pay.in', applied: ['capacity', 'max_delivery_attempts'], overridden: {} },
    { name: 'pay.own', applied: ['max_delivery_attempts'], overridden: { capacity: 'own' } },
    { name: 'pay.slow', applied: ['capacity'], overridden: { max_delivery_attempts: 'policy slow' } },
  ]);
  await site.rest('PUT', '/policies/readers', { topic: 'news', max_delivery_attempts: 2 });
  await site.rest('PUT', '/channels/news', {});
  await site.rest('PUT', '/channels/news/named-objects/desk', {});
  const { items } = await site.rest('GET', '/policies/readers/destinations');
  assert.deepEqual(
    items.map((it) => it.applied),
    [['max_delivery_attempts']],
  );
  await page.goto(`${site.url}/#/policies`);
  await press('Destinations');
  await see('capacity (its own)');
  await shoot('policy');

  await site.rest('POST', '/messages', { to: 'x', body: 'old' });
  await page.goto(`${site.url}/#/store/alone/queue/x`);
  await press('Settings');
  await page.getByLabel('Time to live', { exact: true }).fill('1ms');
  await press('Save');
  await page.getByLabel(/Discard these messages/).waitFor();
  assert.doesNotMatch(await page.getByRole('alert').innerText(), /--discard|discard=true/);
  await shoot('refusal');
});

test('a move into a queue without room says how many messages stayed', options, async (t) => {
  const site = await startAlone(t, '');
  await site.rest('PUT', '/queues/from', {});
  await site.rest('PUT', '/queues/small', { capacity: 5 });
  for (let number = 0; number < 20; number++) await site.rest('POST', '/messages', { to: 'from', body: 'x' });
  await page.goto(`${site.url}/#/store/alone/queue/from`);
  await page.getByLabel('Destination queue or channel').fill('small');
  await page.getByRole('button', { name: /^Move (all )?20/ }).click();
  await page.locator('.sure .danger').click();
  await see('5 messages sent. 15 did not move:');
});

test('a logout that fails says so', options, async (t) => {
  const site = await startAlone(t, '[[user]]\nname = "ops"\ngroups = ["admin"]\npassword = "secret"\n');
  await page.goto(site.url);
  await page.getByLabel('User').fill('ops');
  await page.getByLabel('Password').fill('secret');
  await press('Log in');
  await see('Needs attention');
  await page.route('**/api/v1/session', (route) => route.abort(), { times: 1 });
  await page.getByTitle('Log out').click();
  await see('You are still logged in');
  await shoot('logout');
  await page.getByTitle('Log out').click();
  await page.getByRole('button', { name: 'Log in' }).waitFor();
});
