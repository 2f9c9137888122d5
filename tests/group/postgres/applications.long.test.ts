import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { npmEnvironment } from '../../support/npm-environment.js';
import { MISSING } from './installed.js';
import { Members } from './members.js';

/*
 * Applications made for PostgreSQL, at a member that does not lead. They must say the same as at a PostgreSQL without
 * Barista: PGPORT=5432 node features.mjs, and PGPORT=5432 npx mocha loopback.cjs.
 */

const FOLDER = fileURLToPath(new URL('applications/', import.meta.url));
const MOCHA = join(FOLDER, 'node_modules/mocha/bin/mocha.js');
const LIMIT_MS = 1_800_000;

const members = new Members(['a', 'b', 'c']);
let env = {};

beforeAll(async () => {
  if (MISSING !== null) return;
  // The package manager writes this file last.
  if (!existsSync(join(FOLDER, 'node_modules/.package-lock.json'))) {
    await execa('npm', ['ci', '--no-audit', '--no-fund', '--ignore-scripts'], { cwd: FOLDER, env: npmEnvironment });
  }
  await members.begin();
  const primary = await members.primary();
  const follower = members.ids.find((id) => id !== primary);
  env = { PGPORT: `${members.running.get(follower).postgresPort}` };
}, LIMIT_MS);

afterAll(() => members.end());

beforeEach(({ skip }) => {
  if (MISSING !== null) skip(MISSING);
});

test('knex, Sequelize, pg-boss and Graphile Worker behave as with plain PostgreSQL', async () => {
  const { stdout } = await execa(process.execPath, ['features.mjs'], { cwd: FOLDER, env });
  expect(`${stdout}\n`).toBe(readFileSync(join(FOLDER, 'features.out'), 'utf8'));
});

test('LoopBack passes the same of its own tests as with PostgreSQL', { timeout: LIMIT_MS }, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-loopback-'));
  const report = join(folder, 'report.json');
  try {
    const words = ['--reporter', 'json', '--reporter-option', `output=${report}`, '--timeout', '60000', '--exit'];
    await execa(process.execPath, [MOCHA, ...words, 'loopback.cjs'], { cwd: FOLDER, env, reject: false });
    const { stats, failures } = JSON.parse(readFileSync(report, 'utf8'));
    // The connector lacks some features that the tests need.
    const expected = JSON.parse(readFileSync(join(FOLDER, 'loopback.failing.json'), 'utf8'));
    expect(failures.map(({ fullTitle }) => fullTitle)).toEqual(expected);
    expect(stats.passes).toBeGreaterThan(700);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
