// An operator's daily jobs, in Chromium. Keys are used only to fill in fields.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { createRequire } from 'node:module';
import { after, before, test } from 'node:test';
import rhea from 'rhea';
import { proves } from '../node/broker.js';
import { BINARY } from '../node/launcher.js';
import { findChromium, openPage } from './browser.js';
import { eventually, startAlone } from './network.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const chromium = findChromium();
const options = { skip: chromium ? false : 'this machine has no Chromium: install it, or name one in CHROMIUM' };
/** More than any list of the console holds. `cargo xtask ci --long` asks an optimised broker for 10,000. */
const MANY = Number(process.env.POSTROAD_QUEUES ?? 300);
const SECURED = '[[user]]\nname = "ops"\ngroups = ["admin"]\npassword = "secret"\n';

let browser, page, faults;

before(async () => {
  if (chromium) ({ browser, page, faults } = await openPage(chromium));
});
after(() => browser?.close());

const press = (name, within = page) => within.getByRole('button', { name, exact: true }).click();
const fill = (label, text) => page.getByLabel(label, { exact: true }).fill(text);
const tick = (label, within = page) => within.getByLabel(label, { exact: true }).first().check();
const see = (text) => page.getByText(text).first().waitFor();
const go = (name) => page.locator('.side').getByRole('link', { name }).first().click();
const confirm = () => page.locator('.sure .danger').click();
const choose = (name, label) => page.getByRole('combobox', { name, exact: true }).selectOption({ label });

async function logIn(site, user = 'ops', password = 'secret') {
  await page.goto(site.url);
  await fill('User', user);
  await fill('Password', password);
  await press('Log in');
  await see('Needs attention');
}

async function create(noun, name) {
  await go('Queues, channels');
  await press(`New ${noun}`);
  await fill('Name', name);
  await press(`Create ${noun}`);
  await see(`a ${noun} at`);
}

async function send(text, properties = '') {
  await press('Send a message');
  await page.getByLabel('Text').fill(text);
  await page.getByLabel('Properties').fill(properties);
  await press('Send');
  await see('Sent and stored.');
  await press('Close');
}

async function isAccessible() {
  await page.evaluate(AXE);
  const { violations } = await page.evaluate(() => globalThis.axe.run({ preload: false }));
  assert.deepEqual(
    violations.map((found) => `${found.help} (${found.nodes[0].target})`),
    [],
  );
}

/** The console of a broker below `/postroad/` of another port. */
async function belowPrefix(t, site) {
  const proxy = createServer((asked, answer) => {
    if (!asked.url.startsWith('/postroad/')) return answer.writeHead(404).end();
    const { method, headers } = asked;
    const passed = request(site.url + asked.url.slice('/postroad'.length), { method, headers }, (got) =>
      got.pipe(answer.writeHead(got.statusCode, got.headers)),
    );
    asked.pipe(passed.on('error', () => answer.destroy()));
  });
  await new Promise((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  t.after(() => proxy.close().closeAllConnections());
  return { url: `http://127.0.0.1:${proxy.address().port}/postroad/` };
}

test(
  'empty secured brokers get a queue, a user with rights, a link and a join, and a message flows',
  options,
  async (t) => {
    const [east, west] = await Promise.all(['east', 'west'].map((name) => startAlone(t, SECURED, name)));
    await logIn(await belowPrefix(t, west));
    await create('queue', 'orders');
    await go('Users, permissions');
    await press('New user');
    await fill('Name', 'shop');
    await press('Create user');
    const password = await page.locator('.cmd code').innerText();
    await press('Grant permissions', page.locator('tr', { hasText: 'shop' }));
    await fill('Queue', 'orders');
    await tick('receive');
    await isAccessible();
    await press('Create authority');
    await see('queue orders');
    await go('Links');
    await press('Invite a broker');
    await fill('Broker name', 'east');
    await see('A new link gets no permissions');
    await tick('send');
    await tick('receive');
    await press('Create invitation');
    const invitation = await page.locator('.cmd code').innerText();

    await logIn(east);
    await go('Links');
    await press('Accept an invitation');
    await page.getByRole('textbox', { name: 'Invitation' }).fill(invitation);
    await see('A new link gets no permissions');
    await tick('send');
    await tick('receive');
    await see('may send and receive on every queue');
    await press('Accept');
    await see('running');
    await create('channel', 'sales');
    await go('Joins');
    await choose('From the channel', 'sales at east');
    await choose('To', 'orders at west');
    await press('Create join');
    await see('orders@west');
    await go('Queues, channels');
    await page.getByRole('link', { name: 'sales' }).click();
    await send('order 1', 'zip = 01234\ntotal = 12.5');

    const shop = west.client('shop', { username: 'shop', password });
    t.after(() => shop.close());
    let got;
    shop.open_receiver('orders').on('message', ({ message }) => {
      got = message;
    });
    await eventually('the order', () => got);
    assert.deepEqual([got.body, got.application_properties], ['order 1', { zip: '01234', total: 12.5 }]);
    proves('CON-12');
  },
);

test('a user who may only look is offered no change', options, async (t) => {
  const viewer = '[[user]]\nname = "eve"\npassword = "look"\ngroups = []\n';
  const right = '[[authority]]\nname = "look"\nwho = "user:eve"\nallow = ["view"]\n';
  await logIn(await startAlone(t, `${SECURED}${viewer}${right}[[queue]]\nname = "orders"\n`), 'eve', 'look');
  const rights = () => page.waitForResponse(/rights/).then((answer) => answer.finished());
  await Promise.all([rights(), go('Queues, channels')]);
  await page.getByRole('link', { name: 'orders' }).waitFor();
  assert.equal(await page.getByRole('button', { name: /^New/ }).count(), 0);
  await Promise.all([rights(), page.getByRole('link', { name: 'orders' }).click()]);
  await see('The last 24 hours');
  assert.deepEqual(await page.locator('main button').allInnerTexts(), []);
  proves('CON-11');
});

test('a team member sees only its own queues, and retries a dead letter', options, async (t) => {
  const member = '[[user]]\nname = "pat"\npassword = "team"\ngroups = []\n';
  const entry = '[[authority]]\nwho = "user:pat"\nqueue = "pay.>"\nallow = ["send", "browse", "manage", "view"]\n';
  const queues = ['hr.salaries', 'pay.dead', 'pay.in'].map((name) => `[[queue]]\nname = "${name}"\n`).join('');
  const site = await startAlone(t, `${SECURED}${member}${entry}${queues}dead_letter_queue = "pay.dead"\n`);
  await logIn(site, 'pat', 'team');
  await go('Queues, channels');
  await see('pay.dead');
  await page.getByRole('link', { name: 'Users, permissions' }).waitFor({ state: 'detached' });
  assert.doesNotMatch(await page.locator('body').innerText(), /hr\.salaries|DLQ|lacks the permission/);
  await page.getByRole('link', { name: 'pay.in' }).click();
  await send('invoice');
  const login = { host: '127.0.0.1', port: site.port, username: 'ops', password: 'secret', reconnect: false };
  const client = rhea.create_container().connect(login);
  t.after(() => client.close());
  const receiver = client.on('disconnected', () => {}).open_receiver({ source: 'pay.in', autoaccept: false });
  const [{ delivery }] = await once(receiver, 'message');
  delivery.reject();
  await go('Dead letters');
  const [[{ message, delivery: retried }]] = await Promise.all([once(receiver, 'message'), press('Retry 1')]);
  assert.equal(message.body, 'invoice');
  retried.reject();
  await press('Edit and resend');
  await page.getByLabel('Text').fill('corrected');
  const [[copy]] = await Promise.all([once(receiver, 'message'), press('Send')]);
  assert.equal(copy.message.body, 'corrected');
  assert.deepEqual(Object.keys(copy.message.application_properties ?? {}), []);
  await see('There are no dead letters.');
  await see('Sent and stored.');
  proves('AU-23');
});

test(
  'a queue is changed, paused and deleted; its messages are read, saved and moved; markup stays text',
  options,
  async (t) => {
    const site = await startAlone(t, '[[queue]]\nname = ".."\n');
    const markup = `<img src=x>"'$(id)\`\\=1+1`;
    await page.goto(site.url);
    faults.length = 0;
    await create('queue', 'a/b%c');
    const client = site.client('sender');
    t.after(() => client.close());
    const sender = client.open_sender('a/b%c');
    await once(sender, 'sendable');
    const bytes = Buffer.alloc(300_000, '<script>\xff', 'latin1');
    const binary = client.container.message.data_section(bytes);
    sender.send({ body: binary, correlation_id: markup, application_properties: { note: markup } });
    sender.send({ body: { [markup]: markup } });
    sender.send({ body: markup, message_annotations: { 'x-opt-delivery-delay': 3_600_000 } });
    await see('3c 73 63 72 69 70 74 3e');
    await see('correlation_id');
    await see('1 scheduled message');
    const [file] = await Promise.all([page.waitForEvent('download'), press('Download')]);
    assert.ok(readFileSync(await file.path()).equals(bytes));
    await press('2');
    await see('Body (map)');

    const filter = `note = '${markup.replaceAll("'", "''")}'`;
    await fill('Filter', filter);
    await page.keyboard.press('Enter');
    await see('1 of 2 match');
    const command = await page.locator('.cmd code').innerText();
    const words = execFileSync('sh', ['-c', `postroad() { printf '%s\\n' "$@"; }; ${command}`], { encoding: 'utf8' });
    assert.deepEqual(words.trimEnd().split('\n'), ['queue', 'browse', 'a/b%c', '--filter', filter]);
    assert.equal(await page.locator('main img, main script').count(), 0);

    await tick('Select event 1');
    await press('..');
    await press('Move 1 selected');
    await confirm();
    await see('1 message moved to ...');
    await press('Pause');
    await see('It is paused.');
    await press('Settings');
    await fill('Capacity', '7');
    await press('Save');
    await see('Saved.');
    const { capacity, paused, depth } = await site.rest('GET', '/queues/a%2Fb%25c');
    assert.deepEqual([capacity, paused, depth], [7, true, 1]);
    assert.deepEqual(faults, []);
    client.close();
    await press('Delete …');
    await page.getByLabel(/^Delete its \d/).check();
    await press('Delete this queue');
    await see('Restore');
    await page.getByRole('link', { name: '..', exact: true }).click();
    await see('correlation_id');
    // The page looks at its queue every other second, and a look may cross the deletion.
    assert.deepEqual(
      faults.filter((fault) => !/status of 404 .*\/a%2Fb%25c\b/.test(fault)),
      [],
    );
  },
);

test('a refresh moves no element, so the field in use keeps the focus', options, async (t) => {
  const site = await startAlone(t, '[[queue]]\nname = "jobs"\n');
  await page.goto(site.url);
  await go('Queues, channels');
  await page.getByRole('link', { name: 'jobs', exact: true }).click();
  await see('The last 24 hours');
  await page.evaluate(() => {
    globalThis.moved = [];
    const note = ({ removedNodes }) => globalThis.moved.push(...[...removedNodes].filter((node) => node.isConnected));
    const observer = new MutationObserver((changes) => changes.forEach(note));
    observer.observe(document.querySelector('main'), { childList: true, subtree: true });
  });
  await press('Pause');
  await press('Settings');
  await fill('Capacity', '7');
  await site.rest('POST', '/messages', { to: 'jobs', body: 'job' });
  await see('1 message waiting');
  await page.keyboard.type('5');
  await press('Save');
  await see('Saved.');
  assert.equal((await site.rest('GET', '/queues/jobs')).capacity, 75);
  assert.deepEqual(await page.evaluate(() => globalThis.moved.map((node) => node.nodeName)), []);
});

test('the last of many queues is found, opened and joined', options, async (t) => {
  const queues = Array.from({ length: MANY }, (_, i) => `[[queue]]\nname = "q${String(i).padStart(4, '0')}"\n`);
  const last = `q${String(MANY - 1).padStart(4, '0')}`;
  const channel = '[[channel]]\nname = "news"\n[[channel.named_object]]\nname = "archive"\n';
  const site = await startAlone(t, queues.join('') + channel);
  await page.goto(`${site.url}/#/stores`);
  await press('Name');
  await see('100 of');
  await press('Next');
  await page.getByRole('link', { name: 'q0150' }).waitFor();
  await page.getByLabel('Name, or a pattern').fill(last.slice(1));
  await page.getByRole('link', { name: last }).click();
  await see('a queue at');
  await go('Joins');
  await choose('From the channel', 'news at alone');
  await fill('Search: To', last.slice(1));
  await choose('To', `${last} at alone`);
  await press('Create join');
  await page.getByRole('button', { name: 'news at alone' }).waitFor();
  await site.rest('POST', '/messages', { to: 'channel://news', body: 'x' });
  await eventually('the copy', async () => (await site.rest('GET', `/queues/${last}`)).depth === 1);
  await go('Subscribers');
  await press('Purge', page.locator('tr', { hasText: 'archive' }));
  await see('1 event');
  await confirm();
  await see('archive was purged.');
  assert.equal((await site.rest('GET', '/channels/news/named-objects/archive')).backlog, 0);
});

test('each form of subscription is listed under its topic, and is browsed and deleted', options, async (t) => {
  const site = await startAlone(t, '[[queue]]\nname = "jobs"\n[[channel]]\nname = "news/eu"\n');
  await site.rest('PUT', '/channels/news%2Feu/named-objects/archive', {});
  const connection = site.client('desk');
  for (const [name, address] of [
    ['exact', 'topic://news/eu'],
    ['wild', 'topic://news/#'],
  ]) {
    const source = { address, durable: 2, expiry_policy: 'never' };
    await once(connection.open_receiver({ name, source, credit_window: 0 }), 'receiver_open');
  }
  connection.close();
  await once(connection, 'connection_close');
  await page.goto(site.url);
  await go('Subscribers');
  await press('New subscription');
  await fill('Name', 'binding');
  await fill('Topic', 'news/+');
  await fill('To', 'jobs');
  await press('Create subscription');
  await page.locator('tr', { hasText: 'binding' }).waitFor();
  await site.rest('POST', '/messages', { to: 'topic://news/eu', body: 'headline' });
  const names = ['archive', 'exact', 'wild', 'binding'];
  await go('Topics');
  await press('Subscribers', page.locator('tr', { hasText: 'news/eu' }));
  for (const name of names) await page.locator('tr', { hasText: name }).first().waitFor();
  await isAccessible();
  await go('Subscribers');
  for (const name of names) {
    const row = page.locator('tr', { hasText: name });
    if (name !== 'binding') {
      await press('Browse', row);
      await see('headline');
      await press('Close');
    }
    await press('Delete', row);
    await confirm();
    await see(`${name} was deleted.`);
  }
  assert.deepEqual((await site.rest('GET', '/named-objects')).items, []);
});

test('a policy is created, and the form of a queue shows what it inherits', options, async (t) => {
  const site = await startAlone(t, `${SECURED}[defaults.queue]\nttl = "1h"\n`);
  await logIn(site);
  await go('Policies');
  await press('New policy');
  await fill('Name', 'pay');
  await fill('Queue', 'PAY.>');
  await fill('Capacity', '7');
  await press('Create policy');
  await see('capacity = 7');
  await isAccessible();
  await go('Queues, channels');
  await press('New queue');
  await fill('Name', 'PAY.in');
  await see('policy pay');
  assert.equal(await page.locator('[placeholder="1h"]').count(), 1);
});

test('bodies are searched, only ticked results can be deleted, and the message stays in view', options, async (t) => {
  const site = await startAlone(t, '');
  await page.goto(site.url);
  await create('queue', 'orders');
  await press('Send a message');
  await page.getByLabel('Text').fill('a needle');
  await fill('Correlation id', 'c-17');
  await press('Send');
  await see('c-17');
  await press('Close');
  for (let number = 2; number <= 50; number++)
    await site.rest('POST', '/messages', { to: 'orders', body: `hay ${number}` });
  await press('50');
  const { y, height } = await page.getByText('hay 50').boundingBox();
  assert.ok(y >= 0 && y + height <= page.viewportSize().height, `${y}`);
  await fill('Search bodies', 'needle');
  await page.getByLabel('Search bodies').press('Enter');
  await see('a needle');
  assert.equal(await page.getByLabel(/^Select event/).count(), 1);
  assert.equal(
    await page
      .locator('.messages')
      .getByRole('button', { name: /^(Delete|Move) \d/ })
      .count(),
    0,
  );
  await isAccessible();
});

test('a named object is created, browsed, repositioned and purged', options, async (t) => {
  const site = await startAlone(t, '');
  await page.goto(site.url);
  await create('channel', 'rates');
  for (const body of ['rate one', 'rate two', 'rate three'])
    await site.rest('POST', '/messages', { to: 'rates', body });
  const shown = () => site.rest('GET', '/channels/rates/named-objects/billing');
  const hasBacklog = (events) => eventually(`a backlog of ${events}`, async () => (await shown()).backlog === events);
  await press('New named object');
  await fill('Name', 'billing');
  await fill('First event', '2');
  await isAccessible();
  await press('Create named object');
  const row = page.locator('tr', { hasText: 'billing' });
  await press('Browse', row);
  const backlog = page.getByRole('form', { name: 'Backlog of billing' });
  await backlog.getByText('rate three').waitFor();
  assert.deepEqual(await backlog.locator('td.does').allInnerTexts(), ['rate two', 'rate three']);
  await press('Reposition', row);
  await fill('Next event id', '3');
  await isAccessible();
  await press('Set position');
  await confirm();
  await hasBacklog(1);
  await page.getByRole('form', { name: 'Position of billing' }).waitFor({ state: 'detached' });
  await press('Reposition', row);
  await press('Time');
  await fill('Local time', '2001-01-01T00:00');
  await press('Set position');
  await confirm();
  await hasBacklog(3);
  await press('Purge', row);
  await confirm();
  await hasBacklog(0);
});

/** With POSTROAD_PICTURES, saves the page there to be looked at. */
const picture = (name) =>
  process.env.POSTROAD_PICTURES && page.screenshot({ path: `${process.env.POSTROAD_PICTURES}/${name}.png` });
const MARKUP = '<img src=x>';

test('a team member publishes, tails and clears its own topics, and no others', options, async (t) => {
  const member = '[[user]]\nname = "pat"\npassword = "team"\ngroups = []\n[[topic]]\nname = "pay"\n';
  const entry = '[[authority]]\nwho = "user:pat"\ntopic = "pay"\nallow = ["send", "browse", "manage", "view"]\n';
  await logIn(await startAlone(t, SECURED + member + entry), 'pat', 'team');
  await go('Topics');
  await press('Live tail');
  await page.getByRole('alert').waitFor();
  await Promise.all([page.waitForResponse(/pay%2F%23/), page.getByLabel('Topic, or a filter').fill('pay/#')]);
  await press('Live tail');
  await see('Waiting for publications');
  await press('Publish a message');
  await fill('Topic', 'hr/salaries');
  await page.getByLabel('Text').fill(`${MARKUP} paid`);
  await tick('Retain');
  await press('Send');
  await page.getByRole('alert').waitFor();
  await fill('Topic', `pay/${MARKUP}`);
  await press('Send');
  await page.locator('.tail').getByText(`${MARKUP} paid`).waitFor();
  await picture('publish');
  await isAccessible();
  await press('Retained');
  assert.equal(await page.getByLabel('Body').innerText(), `${MARKUP} paid`);
  assert.equal(await page.locator('main img').count(), 0);
  await picture('retained');
  await press('Busiest');
  await page.locator('tbody tr:first-child', { hasText: 'Subscribers' }).getByText(`pay/${MARKUP}`).waitFor();
  await press('Clear');
  await confirm();
  await page.getByRole('button', { name: 'Retained' }).waitFor({ state: 'detached' });
});

test(
  'a single broker shows its listeners, consumers and connections; a message is edited and resent',
  options,
  async (t) => {
    const site = await startAlone(t, '[[queue]]\nname = "jobs"\n');
    const client = site.client(MARKUP);
    t.after(() => client.close());
    const selector = `note = '${MARKUP}'`;
    const source = { address: 'jobs', filter: rhea.filter.selector(selector) };
    await once(client.open_receiver({ source, credit_window: 17 }), 'receiver_open');
    const durable = { address: 'topic://news/#', durable: 2, expiry_policy: 'never' };
    await once(client.open_receiver({ source: durable, credit_window: 0 }), 'receiver_open');
    for (const to of ['jobs', 'jobs', 'topic://news/eu'])
      await site.rest('POST', '/messages', { to, body: `{"note": "${MARKUP}"}`, properties: { n: 1 } });
    await page.goto(site.url);
    await see(`127.0.0.1:${site.port}`);
    await page.locator('.figures > div', { hasText: /^Backlog3/ }).waitFor();
    await picture('broker');
    await page.getByRole('link', { name: 'jobs' }).first().click();
    const consumer = page.locator('tr', { hasText: selector });
    await consumer.getByText('17', { exact: true }).waitFor();
    await page.locator('.messages td', { hasText: MARKUP }).waitFor();
    await choose('Chart range', 'Last 2 minutes');
    await see('The last 2 minutes');
    await picture('queue');
    await press('Edit and resend');
    await page.getByLabel('Text').fill('corrected');
    await page.getByLabel('Time to live').fill('1h');
    await page.getByLabel('Priority').fill('9');
    await press('Send');
    await see('Sent and stored.');
    await picture('resend');
    const copy = (await site.rest('GET', '/queues/jobs/browse')).items.find((it) => it.body === 'corrected');
    assert.deepEqual([copy.priority, copy.expires - copy.arrived, copy.properties], [9, 3_600_000, { n: '1' }]);
    assert.equal(await page.locator('main img').count(), 0);
    await consumer.getByRole('link').click();
    await see('news/#');
    assert.equal(await page.locator('h1').innerText(), MARKUP);
    await picture('client');
    await isAccessible();
    client.close();
    await go('Clients');
    await press('Recent disconnects');
    await page.locator('tr', { hasText: 'client: ' }).getByText(MARKUP).waitFor();
    await picture('disconnects');
    await go('Subscribers');
    await see('news/#');
    await picture('subscribers');
    await go('Configuration');
    const [file] = await Promise.all([page.waitForEvent('download'), press('Export definitions')]);
    assert.match(readFileSync(await file.path(), 'utf8'), /name = "jobs"/);
  },
);

test('a team member sees only its own part of a connection, and no disconnects', options, async (t) => {
  const member = '[[user]]\nname = "pat"\npassword = "team"\ngroups = []\n';
  const entry = '[[authority]]\nwho = "user:pat"\nqueue = "pay"\nallow = ["view"]\n';
  const site = await startAlone(t, `${SECURED}${member}${entry}[[queue]]\nname = "pay"\n[[queue]]\nname = "wages"\n`);
  const client = site.client(MARKUP, { username: 'ops', password: 'secret' });
  t.after(() => client.close());
  for (const name of ['wages', 'pay']) await once(client.open_receiver(name), 'receiver_open');
  await logIn(site, 'pat', 'team');
  await go('Clients');
  await see(MARKUP);
  await page.getByRole('button', { name: 'Recent disconnects' }).waitFor({ state: 'detached' });
  await page.getByRole('link', { name: MARKUP }).click();
  await page.getByRole('link', { name: 'pay', exact: true }).waitFor();
  assert.doesNotMatch(await page.locator('main').innerText(), /wages|Close connection/);
});

test('lists keep their filter and order, and several queues are changed at once', options, async (t) => {
  const site = await startAlone(t, '');
  await page.goto(site.url);
  await see('You have no queues or channels yet.');
  await picture('empty');
  for (const name of ['pay.a', 'pay.b', 'other']) await site.rest('PUT', `/queues/${name}`, {});
  await site.rest('POST', '/messages', { to: 'pay.a', body: 'x' });
  const names = () => page.locator('.stores tbody a').allInnerTexts();
  const lists = (wanted) => eventually(wanted, async () => (await names()).join() === wanted);
  await go('Queues, channels');
  await page.getByLabel('Name, or a pattern').fill('pay');
  await press('Name');
  await press('Name');
  await page.getByRole('link', { name: 'pay.a' }).click();
  await page.goBack();
  await page.reload();
  await lists('pay.b,pay.a');
  await tick('Select all on this page');
  await picture('selected');
  await isAccessible();
  await press('Pause');
  await see('2 of 2 paused.');
  const queues = async () => (await site.rest('GET', '/queues')).items.filter((queue) => queue.name !== 'DLQ');
  assert.deepEqual(
    (await queues()).map((queue) => Boolean(queue.paused)),
    [false, true, true],
  );
  await tick('Select all on this page');
  await press('Delete');
  await confirm();
  await see('1 of 2 deleted. pay.a:');
  await lists('pay.a');
  await press('Purge');
  await confirm();
  await see('1 of 1 purged.');
  assert.deepEqual(
    (await queues()).map((queue) => `${queue.name} ${queue.depth}`),
    ['other 0', 'pay.a 0'],
  );
});

test('at 900 px and by keyboard, messages are edited and exported, and settings changed', options, async (t) => {
  const site = await startAlone(t, '[[queue]]\nname = "jobs"\n[[queue]]\nname = "copy"\n');
  const size = page.viewportSize();
  await page.setViewportSize({ width: 900, height: 800 });
  t.after(() => page.setViewportSize(size));
  const properties = { zip: '10115', n: 1 };
  for (let number = 1; number <= 30; number++) {
    const body = number === 3 ? 'large'.repeat(40_000) : `one\r\ntwo\nnumber ${number}`;
    await site.rest('POST', '/messages', { to: 'jobs', body, properties, priority: 7 });
  }
  await page.goto(`${site.url}/#/store/${site.name}/queue/jobs`);
  await page.getByRole('button', { name: '1', exact: true }).press('ArrowDown');
  await page.getByLabel('Body').getByText('number 2').waitFor();
  const [list, detail] = await Promise.all(['.rows', '.message'].map((part) => page.locator(part).boundingBox()));
  assert.ok(list.y + list.height <= detail.y && detail.y < 800, JSON.stringify([list, detail]));
  await picture('narrow');
  for (const key of ['Tab', 'Tab', 'Enter']) await page.keyboard.press(key);
  await page.getByLabel('Text').fill('one\ntwo\nnumber 99');
  await fill('Property zip', '20095');
  await tick('Remove n');
  await isAccessible();
  await picture('narrow-edit');
  await press('Send');
  await see('Sent and stored.');
  await page.keyboard.press('Escape');
  const [edited] = (await site.rest('GET', '/queues/jobs/browse?from=31')).items;
  assert.deepEqual([edited.body, edited.properties], ['one\r\ntwo\nnumber 99', { zip: '20095' }]);

  await see('31 messages');
  const [file] = await Promise.all([page.waitForEvent('download'), press('Export')]);
  const env = { ...process.env, POSTROAD_URL: site.url };
  execFileSync(BINARY, ['queue', 'import', 'copy', await file.path()], { env });
  const contents = async (queue) => {
    const { items } = await site.rest('GET', `/queues/${queue}/browse`);
    return items.map((it) => [it.body, it.size, it.properties, it.priority, it.durable]);
  };
  assert.deepEqual(await contents('copy'), await contents('jobs'));

  await press('Settings');
  await page.getByText('Duplicate detection', { exact: true }).press('Enter');
  await fill('Min ids', '77');
  await picture('narrow-settings');
  await isAccessible();
  await page.keyboard.press('Enter');
  await see('Saved.');
  assert.equal((await site.rest('GET', '/queues/jobs')).dedupe.min_ids, 77);
  await page.keyboard.press('Escape');
  await page.getByRole('form', { name: 'Settings of jobs' }).waitFor({ state: 'detached' });
  assert.equal(await page.locator(':focus').innerText(), 'Settings');
});

test('a property that is shown only in part can be removed, but not edited', options, async (t) => {
  const site = await startAlone(t, '[[queue]]\nname = "jobs"\n');
  const client = rhea.create_container().connect({ host: '127.0.0.1', port: site.port, reconnect: false });
  t.after(() => client.close());
  const sender = client.on('disconnected', () => {}).open_sender('jobs');
  await once(sender, 'sendable');
  const properties = { long: '€'.repeat(2000), raw: Buffer.from([0, 255]), zip: '10115' };
  sender.send({ body: 'x', application_properties: properties });
  await once(sender, 'accepted');
  await page.goto(`${site.url}/#/store/${site.name}/queue/jobs`);
  await press('1');
  await press('Edit and resend');
  const isEditable = (name) => page.getByLabel(`Property ${name}`).isEditable();
  assert.deepEqual(await Promise.all(Object.keys(properties).map(isEditable)), [false, false, true]);
  await tick('Remove long');
  await press('Send');
  await see('Sent and stored.');
  const [copy] = (await site.rest('GET', '/queues/jobs/browse?from=2')).items;
  assert.deepEqual(copy.properties, { raw: '2 bytes', zip: '10115' });
});
