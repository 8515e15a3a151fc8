// Generates src/api/schema.d.ts from the fragments of the node's OpenAPI document.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import openapiTS, { astToString } from 'openapi-typescript';
import { parse } from 'yaml';

const fragments = new URL('../../server/openapi/', import.meta.url);

/**
 * @param {Record<string, unknown>} target
 * @param {Record<string, unknown>} source
 * @returns {void}
 */
function merge(target, source) {
  for (const [key, value] of Object.entries(source)) {
    if (typeof target[key] === 'object' && typeof value === 'object') merge(Object(target[key]), Object(value));
    else target[key] = value;
  }
}

const document = { openapi: '3.1.0', info: { title: 'Muster', version: '0' } };
for (const name of readdirSync(fragments).filter((name) => name.endsWith('.yaml'))) {
  merge(document, parse(readFileSync(new URL(name, fragments), 'utf8')));
}
const types = await openapiTS(JSON.stringify(document), { defaultNonNullable: false });
writeFileSync(new URL('../src/api/schema.d.ts', import.meta.url), astToString(types));
