// Generates the console's TypeScript declarations from the broker's OpenAPI description.
// `node types.js` rewrites the file; `openapi.test.js` fails when it is stale.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startAlone } from './network.js';

export const DECLARATIONS = join(import.meta.dirname, '../../crates/console/page/openapi.d.ts');

const PRIMITIVES = { string: 'string', integer: 'number', number: 'number', boolean: 'boolean', null: 'null' };

const grouped = (types, sign) => (types.length === 1 ? types[0] : `(${types.join(` ${sign} `)})`);
const keyOf = (name) => (/^[a-z_]\w*$/i.test(name) ? name : JSON.stringify(name));

function objectType({ properties = {}, required = [], additionalProperties }) {
  const members = Object.entries(properties).map(
    ([name, schema]) => `${keyOf(name)}${required.includes(name) ? '' : '?'}: ${typeOf(schema)}`,
  );
  if (!members.length) return `Record<string, ${typeOf(additionalProperties ?? true)}>`;
  return `{ ${members.join('; ')} }`;
}

function typeNamed(name, schema) {
  if (name === 'object') return objectType(schema);
  if (name === 'array')
    return schema.prefixItems ? `[${schema.prefixItems.map(typeOf).join(', ')}]` : `${typeOf(schema.items ?? true)}[]`;
  if (!PRIMITIVES[name]) throw new Error(`unknown type in the OpenAPI description: ${name}`);
  return PRIMITIVES[name];
}

/** The TypeScript type of a JSON schema. */
function typeOf(schema) {
  if (typeof schema === 'boolean') return schema ? 'unknown' : 'never';
  const values = 'const' in schema ? [schema.const] : schema.enum;
  const alternatives = [
    schema.$ref && [schema.$ref.split('/').at(-1)],
    values?.map((value) => JSON.stringify(value)) ?? [schema.type ?? []].flat().map((name) => typeNamed(name, schema)),
    schema.anyOf?.map(typeOf),
    schema.oneOf?.map(typeOf),
  ];
  const parts = alternatives.filter((types) => types?.length).map((types) => grouped(types, '|'));
  parts.push(...(schema.allOf?.map(typeOf) ?? []));
  return parts.length ? grouped(parts, '&') : 'unknown';
}

/** The text of `openapi.d.ts`: one line for each schema, and one for each route that responds with JSON. */
export function declarations(document) {
  const schemas = Object.entries(document.components.schemas).map(
    ([name, schema]) => `export type ${name} = ${typeOf(schema)};`,
  );
  const routes = Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).flatMap(([method, { responses }]) => {
      const schema = responses['2XX'].content['application/json']?.schema;
      const route = `${method.toUpperCase()} ${path.replace('/api/v1', '').replace(/{\w+}/g, '{}')}`;
      return schema ? `  '${route}': ${typeOf(schema)};` : [];
    }),
  );
  return [
    '// Generated from /api/v1/openapi.json. To update it, build the broker and run `node interop/console/types.js`.',
    '',
    ...schemas.sort(),
    '',
    '/** The response of each route below `/api/v1`. `{}` is a path parameter. */',
    'export interface Responses {',
    ...routes.sort(),
    '}',
    '',
  ].join('\n');
}

if (import.meta.main) {
  const cleanups = [];
  try {
    const site = await startAlone({ after: (cleanup) => cleanups.push(cleanup) }, '');
    writeFileSync(DECLARATIONS, declarations(await site.rest('GET', '/openapi.json')));
  } finally {
    for (const cleanup of cleanups) await cleanup();
  }
}
