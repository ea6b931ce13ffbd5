// `openapi.json` against a real broker, through a client that is generated from it.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import Ajv from 'ajv/dist/2020.js';
import { OpenAPIClientAxios } from 'openapi-client-axios';
import { eventually, startAlone } from './network.js';
import { DECLARATIONS, declarations } from './types.js';

/** The name that each list has a thing of. */
const THINGS = {
  queues: ['jobs', { capacity: 10 }],
  channels: ['orders', {}],
  joins: ['all', { source: 'orders', destination: 'jobs' }],
  topics: ['news', { topic_string: 'news' }],
  users: ['shop', { groups: ['shops'] }],
  authorities: ['shops', { who: 'group:shops', queue: 'jobs', allow: ['send'] }],
  links: ['far', { enabled: false, address: ['amqp://127.0.0.1:1'] }],
  bridges: ['erp', { enabled: false, address: ['amqp://127.0.0.1:1'], fetch: [{ from: 'jobs' }] }],
  policies: ['small', { queue: 'jobs', max_delivery_attempts: 3 }],
  subscriptions: ['daily', { topic: 'news', to: 'jobs' }],
};

test('a generated client works, and each answer has the shape that the document gives it', async (t) => {
  const site = await startAlone(t, '');
  const document = await site.rest('GET', '/openapi.json');
  const ajv = new Ajv({ strict: false, validateFormats: false, allErrors: true }).addSchema(document, 'api');
  const generator = new OpenAPIClientAxios({
    definition: structuredClone(document),
    withServer: { url: site.url },
    axiosConfigDefaults: { proxy: false, validateStatus: null },
  });
  const client = await generator.init();
  const checked = new Set();

  async function call(method, path, parameters, body) {
    const operation = document.paths[`/api/v1${path}`][method];
    const answer = await client[operation.operationId](parameters, body);
    const done = `paths/${encodeURIComponent(`/api/v1${path}`.replaceAll('/', '~1'))}/${method}/responses/2XX`;
    const response = answer.status < 300 ? done : 'components/responses/Refusal';
    const fits = ajv.getSchema(`api#/${response}/content/application~1json/schema`);
    assert.ok(fits(answer.data), `${method} ${path}: ${ajv.errorsText(fits.errors)}: ${JSON.stringify(answer.data)}`);
    if (answer.status < 300) checked.add(`${method} ${path}`);
    return answer;
  }
  async function must(...words) {
    const { status, data } = await call(...words);
    assert.ok(status < 300, `${words[0]} ${words[1]}: ${JSON.stringify(data)}`);
    return data;
  }

  for (const [list, [name, settings]] of Object.entries(THINGS))
    await must('put', `/${list}/{name}`, { name }, settings);
  await must('put', '/channels/{channel}/named-objects/{name}', { channel: 'orders', name: 'billing' }, {});
  await must('post', '/messages', null, { to: 'channel://orders', body: 'x', message_id: 'm', properties: { n: 1 } });
  await eventually('the count', async () => (await site.rest('GET', '/stores/queue/jobs')).depth === 1);
  assert.equal((await must('get', '/queues/{name}/browse', { name: 'jobs', filter: 'n = 1' })).items[0].body, 'x');
  assert.equal((await call('get', '/queues/{name}', { name: 'none' })).status, 404);

  for (const [whole, { get }] of Object.entries(document.paths)) {
    const path = whole.replace('/api/v1', '');
    if (!get || /watch|backups/.test(path)) continue;
    const name = path.includes('named-objects/') ? 'billing' : (THINGS[path.split('/')[1]]?.[0] ?? 'jobs');
    const known = {
      name,
      channel: 'orders',
      kind: 'queue',
      queue: 'jobs',
      topic: 'news',
      id: 1,
      number: 1,
      owner: 'native',
    };
    const inPath = [...path.matchAll(/{(\w+)}/g)].map(([, key]) => [key, known[key]]);
    await call('get', path, Object.fromEntries(inPath));
  }
  await must('post', '/queues/{name}/purge', { name: 'jobs' }, {});
  for (const [list, [name]] of Object.entries(THINGS).reverse()) {
    await must('patch', `/${list}/{name}`, { name }, {});
    await must('delete', `/${list}/{name}`, list === 'channels' ? { name, discard: true } : { name });
  }
  assert.ok(checked.size > 70, `only ${checked.size} routes have answered`);
});

test('the types of the console are those of the document', async (t) => {
  const site = await startAlone(t, '');
  const expected = declarations(await site.rest('GET', '/openapi.json')).split('\n');
  const stale = 'openapi.d.ts is stale: run `node interop/console/types.js`';
  assert.deepEqual(readFileSync(DECLARATIONS, 'utf8').split('\n'), expected, stale);
});
