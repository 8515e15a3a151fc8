// Generates src/api/schema.d.ts from the OpenAPI document of host/api.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import openapiTS, { astToString } from 'openapi-typescript';

const document = execFileSync('cargo', ['run', '--quiet', '--locked', '--package=muster-api', '--example=openapi'], {
  encoding: 'utf8',
  maxBuffer: 64 << 20,
  stdio: ['ignore', 'pipe', 'inherit'],
});
const types = await openapiTS(document, { defaultNonNullable: false });
writeFileSync(new URL('../src/api/schema.d.ts', import.meta.url), astToString(types));
