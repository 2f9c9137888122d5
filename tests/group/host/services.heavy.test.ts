import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { run } from '../../cli/running.js';
import { MISSING } from '../postgres/installed.js';
import { Servers } from './servers.js';

const SOON = { timeout: 120_000, interval: 200 };
const PATIENT = { timeoutMs: 60_000 };
const METRICS = ['--metrics-port', '0'];

/** Starts a group in which `a` lacks the option, and is elected. */
async function withLackingLeader(option) {
  const servers = new Servers('services', ['a', 'b', 'c'], METRICS);
  onTestFinished(() => servers.end());
  await servers.run('a');
  servers.words = [...METRICS, option];
  await servers.start(['b', 'c']);
  await servers.found();
  const group = (...words) => run(['group', ...words, '--at', servers.at]);
  await expect.poll(async () => (await group('status')).out, SOON).toContain(`notice  a was started without ${option}`);
  await expect.poll(() => servers.leader(), SOON).not.toBe('a');
  expect((await group('move-leader', 'a')).error).toContain('ERR_GROUP');
  const stateOfA = () => servers.ask(servers.connections[0], 'groupState');
  const { number, lastEpoch } = await stateOfA();
  await servers.askAny('handOver', number);
  await expect.poll(async () => (await stateOfA()).lastEpoch, SOON).toBeGreaterThan(lastEpoch);
  await expect.poll(() => servers.leader(), SOON).not.toBe('a');
  return [servers, group];
}

test('a member without --sql is named, does not stay leader, and catches up after a restart', async () => {
  const [servers, group] = await withLackingLeader('--sql');
  const client = await connect({ endpoints: servers.at.split(',') });
  onTestFinished(() => client.close());
  await client.group.sql('shop').exec("create table orders as select 'tea' as what", PATIENT);
  expect(await servers.statusOf('a', '/quorum')).toBe(503);

  servers.kill('a');
  await servers.restart('a');
  await expect.poll(() => servers.statusOf('a', '/quorum'), SOON).toBe(200);
  expect((await group('move-leader', 'a')).out).toContain('a leads');
  expect((await group('status')).out).not.toContain('--sql');
  expect(await client.group.sql('shop').all('select * from orders', [], { ...PATIENT, read: 'leader' })).toEqual([
    { what: 'tea' },
  ]);

  for (const id of ['b', 'c']) servers.kill(id);
  await expect.poll(() => servers.statusOf('a', '/quorum', 'OPTIONS'), SOON).toBe(503);
  expect(await servers.statusOf('a', '/ready', 'OPTIONS')).toBe(200);
});

test.runIf(MISSING === null)(
  'a member without --postgres does not keep the others from electing a primary',
  async () => {
    const [, group] = await withLackingLeader('--postgres');
    await expect.poll(async () => (await group('status')).out, SOON).toContain('PostgreSQL primary');
  },
);
