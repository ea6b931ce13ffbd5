// The members of a cluster in the console.

import { test } from 'node:test';
import { findChromium, openPage } from './browser.js';
import { eventually, startCluster } from './network.js';

const chromium = findChromium();
const options = { skip: chromium ? false : 'this machine has no Chromium: install it, or name one in CHROMIUM' };

test('the members are shown, a click hands over, and a silent one is an alarm', options, async (t) => {
  const { browser, page } = await openPage(chromium);
  t.after(() => browser.close());
  const members = await startCluster(t);
  const row = (member) => page.locator('section:has(h2:text("Members")) tr', { hasText: member.url });
  const shows = (part, text) => eventually(text, async () => (await part.innerText()).includes(text));
  await page.goto(`${members[2].url}/#/broker/lyon`);
  await shows(page.locator('main'), 'tolerates 1 member failure');
  const next = (await row(members[1]).innerText()).includes('(leader)') ? members[0] : members[1];
  await row(next).getByRole('button', { name: 'Make leader' }).click();
  await row(next).getByRole('button', { name: 'Hand over' }).click();
  await shows(row(next), '(leader)');
  await page.getByText('is becoming the leader').waitFor({ state: 'detached' });
  await next.broker.kill();
  await shows(row(next), 'unreachable');
  await shows(page.locator('main h1'), 'One member does not respond');
});

test('the sites are shown, and a click switches to the standby', options, async (t) => {
  const { browser, page } = await openPage(chromium);
  t.after(() => browser.close());
  const [east] = await startCluster(t, '', ['east', 'west']);
  const row = (site) => page.locator('section:has(h2:text("Sites")) tr', { hasText: site });
  const shows = (site, text) => eventually(text, async () => (await row(site).innerText()).includes(text));
  await page.goto(`${east.url}/#/broker/lyon`);
  await shows('west', 'asynchronous');
  await row('west').getByRole('button', { name: 'Make active' }).click();
  await row('west').getByRole('button', { name: 'Switch' }).click();
  await shows('east', 'standby');
});
