/** Loads the entry points that need an optional peer dependency, and the MongoDB driver as the hub loads it. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

for (const name of ['kysely', 'drizzle', 'react']) await import(`barista/${name}`);
const cli = join(dirname(createRequire(import.meta.url).resolve('barista/package.json')), 'dist/src/bin/main.cjs');
// The driver itself rejects this option, before it connects.
const words = ['hub', 'status', '--engine', 'mongodb://127.0.0.1/hub?noSuchOption=1'];
assert.match(spawnSync(process.execPath, [cli, ...words], { encoding: 'utf8' }).stderr, /driver rejects the URL/);
