// A bridge from its form to its deletion, in Chromium.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findChromium, openPage } from './browser.js';
import { eventually, startAlone } from './network.js';

const chromium = findChromium();
const options = { skip: chromium ? false : 'this machine has no Chromium: install it, or name one in CHROMIUM' };

test('an operator creates, changes, stops and deletes a bridge', options, async (t) => {
  const near = await startAlone(t, '[[channel]]\nname = "orders"\n', 'near');
  const far = await startAlone(t, '[[queue]]\nname = "one"\n[[queue]]\nname = "two"\n', 'far');
  const { browser, page, faults } = await openPage(chromium);
  t.after(() => browser.close());
  const press = (name) => page.getByRole('button', { name, exact: true }).click();
  const fill = (label, text) => page.getByLabel(label, { exact: true }).fill(text);
  const see = (text) => page.getByText(text).first().waitFor();
  const confirm = () => page.locator('.sure .danger').click();
  const publish = () => near.rest('POST', '/messages', { to: 'channel://orders', body: 'x' });
  async function arrives(queue) {
    await eventually(queue, async () => (await far.rest('GET', `/queues/${queue}`)).depth === 1);
    await eventually('its confirmation', async () => (await near.rest('GET', '/bridges/erp')).given === 0);
  }

  await page.goto(`${near.url}/#/bridges`);
  await press('New bridge');
  await fill('Name', 'erp');
  await fill('Address', far.url.replace('http', 'ws'));
  await press('Add a send rule');
  await fill('From', 'orders');
  await fill('To', 'one');
  await press('Create bridge');
  await see('erp was saved.');
  await publish();
  await arrives('one');

  await press('Settings');
  await fill('To', 'two');
  await press('Save');
  await eventually('the change', async () => (await near.rest('GET', '/bridges/erp')).send[0].to === 'two');
  await eventually('the new connection', async () => (await near.rest('GET', '/bridges/erp')).state === 'running');
  await publish();
  await arrives('two');

  await press('Stop');
  await confirm();
  await see('stopped by an operator');
  await publish();
  await press('Delete');
  await see('Delete erp and 1 waiting message?');
  await confirm();
  await see('None defined.');
  assert.deepEqual(faults, []);
});
