import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { MISSING } from './installed.js';
import { Members } from './members.js';
import { powerOff, processesOf, signal } from './processes.js';
import { Storm } from './storm.js';

/* A second member loses power while the group recovers from the first. Clients write throughout, and no disk is lost. */

const members = new Members(['a', 'b', 'c']);
const LONG = { timeout: 600_000 };
let storm = null;
let primary = null;

beforeAll(async () => {
  if (MISSING === null) await members.begin();
});

afterAll(() => members.end());

beforeEach(async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  await members.query('a', 'drop table if exists storm');
  storm = new Storm(members, seededRandom(1));
  await storm.begin(2);
  primary = await members.primary();
  await untilCommits();
});

afterEach(({ task }) => {
  if (storm !== null) storm.isOver = true;
  if (task.result?.state === 'fail') process.stdout.write(`${members.said.join('\n')}\n`);
});

const pathOf = (id, name) => join(members.folder, id, 'postgres', name);
const others = (...ids) => members.ids.filter((id) => !ids.includes(id));
const walOf = (id) => readdirSync(pathOf(id, 'data/pg_wal'));
const until = (isDue) => vi.waitUntil(isDue, { timeout: 180_000, interval: 2 });

async function untilCommits() {
  const before = storm.acknowledged.size;
  await until(() => storm.acknowledged.size > before + 20);
}

async function expectNothingLost() {
  await members.untilAllServe();
  await untilCommits();
  await storm.stop();
  expect(await storm.faults()).toEqual({});
  await expect.poll(() => members.contents('storm'), { timeout: 60_000 }).toHaveLength(1);
}

/** Makes the primary lose power with WAL that no standby has, and return after the failover. */
async function returnWithDivergentWal() {
  const session = await members.connect(primary);
  signal(processesOf(members, primary, /walsender/), 'SIGSTOP');
  session.query('create table unreplicated (n int)').catch(() => undefined);
  await until(() => processesOf(members, primary, /CREATE TABLE waiting for/).length > 0);
  powerOff(members, primary);
  await untilCommits();
  const successor = await members.primary();
  await members.restart(primary);
  return successor;
}

test('the elected member loses power during its promotion', LONG, async () => {
  const known = new Set(others(primary).flatMap(walOf));
  powerOff(members, primary);
  const isPromoting = (id) => walOf(id).some((name) => name.endsWith('.history') && !known.has(name));
  const elected = await until(() => others(primary).find(isPromoting));
  powerOff(members, elected);
  await members.restart(primary);
  await untilCommits();
  await members.restart(elected);
  await expectNothingLost();
});

test('the primary loses power while a member that missed its epoch catches up', LONG, async () => {
  const [late] = others(primary);
  powerOff(members, late);
  members.running.get(primary).child.kill('SIGTERM');
  await members.restart(primary);
  await members.query(primary, "create table filler as select repeat('x', 1000) from generate_series(1, 60000)");
  await untilCommits();
  const second = await members.primary();
  const [third] = others(late, second);
  powerOff(members, second);
  const timelines = new Set(walOf(late).map((name) => name.slice(0, 8)));
  await members.restart(late);
  await until(() => walOf(late).some((name) => /^\w{24}$/.test(name) && !timelines.has(name.slice(0, 8))));
  powerOff(members, third);
  await members.restart(second);
  await untilCommits();
  await members.restart(third);
  await expectNothingLost();
});

test('a member and its primary lose power during a copy', LONG, async () => {
  const successor = await returnWithDivergentWal();
  await until(() => existsSync(pathOf(primary, 'data-new/base')));
  for (const id of [primary, successor]) powerOff(members, id);
  await members.restart(primary);
  await untilCommits();
  await members.restart(successor);
  await expectNothingLost();
});

test('a member and its primary lose power during a rewind', LONG, async () => {
  await members.query(primary, 'create table large (t text); alter table large alter t set storage external');
  await members.query(primary, "insert into large select repeat('x', 1000000) from generate_series(1, 220)");
  await members.query(primary, 'checkpoint');
  await members.untilAllServe();
  const successor = await returnWithDivergentWal();
  await until(() => existsSync(pathOf(primary, 'own-configuration')));
  for (const id of [primary, successor]) powerOff(members, id);
  await members.restart(primary);
  await untilCommits();
  await members.restart(successor);
  await expectNothingLost();
});
