import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { refused } from '../../src/base/outcome.js';
import { connect } from '../../src/client/library.js';
import { Replica } from '../../src/kv/core/replica/replica.js';
import { openReplica } from '../../src/server/library.js';
import { freshFolder } from '../net/tls/certificates.js';
import { run } from './running.js';

/* `status` and `verify` report the writes that a replica does not pass on. `backup` reports those that it also shows. */

const KEYS = ['a', 'b', 'c', 'd'];
const INTERRUPTED =
  /^a sync was interrupted, so this replica (hides \d+|shows) writes of till that it does not pass on/;

async function open(id, options = {}) {
  const replica = await openReplica({ id, listen: 0, antiEntropyMs: 50, retryWindowMs: 1, ...options });
  onTestFinished(() => replica.close());
  return { replica, at: `127.0.0.1:${replica.address.port}`, session: replica.session({ guarantees: [] }) };
}

/** Lets the till serve only the first batch of a transfer, with two writes or keys, until the result is called. */
function interruptTill() {
  const serve = Replica.prototype.serve;
  const spy = vi.spyOn(Replica.prototype, 'serve').mockImplementation(function (request, now) {
    if (this.id !== 'till') return serve.call(this, request, now);
    if (request.resume !== null || request.store !== null) return refused('ERR_OVERLOADED', 'the till is busy');
    return serve.call(this, { ...request, writesMax: 2 }, now);
  });
  onTestFinished(() => spy.mockRestore());
  return () => spy.mockRestore();
}

/** The office has got the first batch from the till. The depot syncs only with the office. */
async function shop(sell = async ({ session }) => Promise.all(KEYS.map((key) => session.put(key, 'sold')))) {
  const [till, office, depot] = [await open('till'), await open('office'), await open('depot')];
  await run(['link', `depot=${depot.at}`, '--at', office.at]);
  await office.session.put('own', 'write').then((write) => write.replicated(2));
  await sell(till);
  const resume = interruptTill();
  await run(['link', `till=${till.at}`, '--at', office.at]);
  await expect.poll(() => noticesOf(office)).toContainEqual(expect.stringContaining('hides 2 writes'));
  expect(await office.session.get('a')).toEqual({ kind: 'absent' });
  return { till, office, depot, resume };
}

const noticesOf = async ({ replica }) => (await replica.status()).notices ?? [];
const backUp = ({ at }) => run(['backup', join(freshFolder(), 'backup'), '--timeout', '500ms', '--at', at]);
const verify = ({ at }) => run(['verify', '--replication-timeout', '50ms', '--at', at]);

async function expectReported({ office, depot, resume }) {
  await expect.poll(() => noticesOf(office)).toContainEqual(expect.stringMatching(INTERRUPTED));
  expect(await depot.session.get('a')).toEqual({ kind: 'absent' });
  expect(await backUp(office)).toMatchObject({ status: 0, error: '' });
  const { status, out, error } = await verify(depot);
  expect([status, error]).toEqual([2, expect.stringContaining('may hold different writes')]);
  expect(out).toMatch(/^unclaimed office#\d+ till#\d+$/m);
  expect(out).not.toContain('equal');

  resume();
  await expect.poll(async () => (await depot.session.get('d')).kind, { timeout: 20_000 }).toBe('found');
  expect(await noticesOf(office)).not.toContainEqual(expect.stringMatching(INTERRUPTED));
  expect(await office.replica.status()).not.toHaveProperty('unclaimed');
  expect(await backUp(office)).toMatchObject({ status: 0, error: '' });
  expect(await verify(depot)).toMatchObject({ status: 0, error: '' });
}

test('status counts the writes that no peer has, and retire refuses to give them up', async () => {
  const { till, office } = await shop();
  expect((await run(['status', '--at', till.at])).out).toMatch(/^unsent 4$/m);
  expect(JSON.parse((await run(['status', '--json', '--at', till.at])).out).unsent).toBe(4);
  await till.replica.close();
  const missing = expect.stringContaining('till has about 2 writes that office has not received');
  expect(await run(['retire', 'till', '--at', office.at])).toMatchObject({ status: 1, error: missing });
  expect((await office.replica.status()).retired).toEqual([]);
  expect(await run(['retire', 'till', '--force', '--at', office.at])).toMatchObject({ status: 0, error: missing });
  expect((await run(['retire', 'depot', '--at', office.at])).error).not.toContain('has not received');
});

test('the writes of an interrupted transfer are reported until it is complete', async () => {
  const stores = await shop();
  const { stamp } = await stores.till.session.get('b');
  const { unclaimed } = JSON.parse((await run(['status', '--json', '--at', stores.office.at])).out);
  expect(unclaimed).toEqual([{ id: 'till', incarnation: expect.any(Number), time: stamp.acceptTime }]);
  await expectReported(stores);
});

test('so are batches, which a comparison of the replicas does not see yet', async () => {
  await expectReported(
    await shop(async ({ session }) => {
      for (const key of KEYS) await session.batch([key, `${key}2`].map((key) => ({ kind: 'put', key, value: 'sold' })));
    }),
  );
});

/** A replica compacts only once it has met another. */
async function sellAndCompact(till) {
  const gone = await open('gone');
  await run(['link', `gone=${gone.at}`, '--at', till.at]);
  for (const key of KEYS) await till.session.put(key, 'sold').then((write) => write.stable());
  await gone.replica.close();
  for (const command of ['retire', 'unlink']) await run([command, 'gone', '--at', till.at]);
  const compact = () => run(['compact', '--at', till.at]).then(() => till.replica.status());
  await expect.poll(compact, { timeout: 20_000 }).toMatchObject({ writes: 0 });
}

test('the keys of an interrupted snapshot are reported, also once its sender is retired', async () => {
  const [till, office] = [await open('till'), await open('office')];
  await sellAndCompact(till);
  interruptTill();
  await run(['link', `till=${till.at}`, '--at', office.at]);
  await expect.poll(() => noticesOf(office)).toContainEqual(expect.stringContaining('(2) are stored, but hidden'));
  await till.replica.close();
  expect(await backUp(office)).toMatchObject({ status: 3 });

  for (const command of [['retire', '--force'], ['unlink']]) await run([...command, 'till', '--at', office.at]);
  await expect.poll(() => noticesOf(office), { timeout: 20_000 }).toContainEqual(expect.stringMatching(INTERRUPTED));
  expect(await backUp(office)).toMatchObject({
    status: 3,
    out: expect.stringContaining('stale the store, because the replica has writes of till from an unfinished sync'),
  });

  await office.session.put('own', 'write');
  const compact = () => run(['compact', '--at', office.at]).then(() => office.replica.status());
  await expect.poll(compact, { timeout: 20_000 }).toMatchObject({ writes: 0 });
  expect(await noticesOf(office)).toEqual([]);
  const [file, dataDir] = ['backup', 'data'].map((name) => join(freshFolder(), name));
  expect(await run(['backup', file, '--at', office.at])).toMatchObject({ status: 0 });
  await run(['restore', file, '--data-dir', dataDir]);
  expect(await (await open('office', { dataDir })).session.get('a')).toMatchObject({ value: 'sold' });
});

test('a transfer that is running causes no notice, and does not make a backup partial', async () => {
  const till = await open('till');
  const office = await open('office');
  await run(['link', `till=${till.at}`, '--at', office.at]);
  await (await office.session.put('own', 'write')).replicated(2);
  await run(['unlink', 'till', '--at', office.at]);
  for (let i = 0; i < 200; i++) await till.session.put(`k${i}`, 'sold');
  const serve = Replica.prototype.serve;
  const spy = vi.spyOn(Replica.prototype, 'serve').mockImplementation(function (request, now) {
    return serve.call(this, this.id === 'till' ? { ...request, writesMax: 1 } : request, now);
  });
  onTestFinished(() => spy.mockRestore());
  await office.replica.link('till', till.at);
  let status = await office.replica.status();
  while (status.unclaimed === undefined) status = await new Promise(setImmediate).then(() => office.replica.status());
  expect(status.notices).toEqual([]);
  const backup = await run(['backup', join(freshFolder(), 'backup'), '--at', office.at]);
  expect(backup).toMatchObject({ status: 0, error: '' });
});

test('a snapshot waits for room on the disk, with a notice, while the replica serves its clients', async () => {
  const [till, office] = [await open('till'), await open('office', { dataDir: join(freshFolder(), 'office') })];
  await sellAndCompact(till);
  const { statfsSync } = fs;
  const disk = vi.spyOn(fs, 'statfsSync').mockImplementation((path) => {
    const real = statfsSync(path);
    return { ...real, blocks: 2 ** 34 / real.bsize, bavail: (40 * 2 ** 20) / real.bsize };
  });
  const free = () => {
    disk.mockRestore();
    syncBuiltinESMExports();
  };
  onTestFinished(free);
  syncBuiltinESMExports();

  await run(['link', `till=${till.at}`, '--at', office.at]);
  await expect.poll(() => noticesOf(office)).toContainEqual(expect.stringMatching(/no room for its snapshot: 40 MiB/));
  await office.session.put('own', 'write');
  free();
  await expect.poll(async () => (await office.session.get('d')).kind, { timeout: 60_000 }).toBe('found');
});

test('commands and clients prefer a whole replica, and read everything at a partial one only when told to', async () => {
  const till = await open('till');
  await sellAndCompact(till);
  interruptTill();
  const half = await open('half', { firstSync: 'serve', peers: [`till=${till.at}`] });
  await expect.poll(async () => (await half.replica.status()).noticeCodes).toContain('catching-up');

  expect(await run(['get', 'd', '--at', half.at, '--at', till.at])).toMatchObject({ status: 0 });
  expect((await run(['dump', '--at', half.at, '--at', till.at])).out.trim().split('\n')).toHaveLength(KEYS.length);
  await using client = await connect({ endpoints: [half.at, till.at] });
  for (const key of KEYS) expect(await client.session().get(key)).toMatchObject({ value: 'sold' });
  for (const command of ['dump', 'keys', 'store']) {
    expect(await run([command, '--at', half.at])).toMatchObject({
      status: 1,
      error: expect.stringContaining('ERR_PARTIAL'),
    });
    expect(await run([command, '--partial', '--at', half.at])).toMatchObject({ status: 0 });
  }

  await till.replica.close();
  await half.session.put('own', 'sale');
  expect(await client.session().get('own')).toMatchObject({ value: 'sale' });
  expect(await run(['get', 'own', '--at', till.at, '--at', half.at])).toMatchObject({ status: 0 });
  const [folder, dataDir] = [freshFolder(), join(freshFolder(), 'data')];
  expect(await run(['backup', folder, '--at', half.at])).toMatchObject({
    status: 3,
    out: expect.stringContaining('.partial.backup'),
  });
  await run(['restore', folder, '--data-dir', dataDir]);
  expect(await (await open('half', { dataDir })).session.get('own')).toMatchObject({ value: 'sale' });
});
