import { crc32 } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { DurableStorage } from '../../../src/kv/storage/durable.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';
import { MemoryTable } from '../../../src/lab/sim/disk/memory-table.js';
import { MINUTE, put, Site, Sites } from '../core/sites.js';
import { TERMS, World } from './world.js';

/* What a replica reports in its status and log while its writes cannot be replicated. */

const SETTINGS = { antiEntropyMs: 100, compactMs: 10_000 };

test('unreplicated writes are reported only while no peer is reachable', () => {
  const world = new World();
  const [hub, till] = ['hub', 'till'].map((id) => world.start(id, SETTINGS)) as [
    ReturnType<World['start']>,
    ReturnType<World['start']>,
  ];
  world.link(hub, till);
  world.put(till, 'delivered');
  world.sleep(11_000);
  expect(world.status(till).notices ?? []).toEqual([]);
  hub.host.process.pause();
  for (const key of ['a', 'b']) world.put(till, key);
  world.sleep(25_000);
  const text = '2 writes that were accepted here reached no other replica yet: replica hub is unreachable.';
  expect(world.status(till).notices).toEqual([expect.stringContaining(text)]);
  expect(world.said.filter((line) => line.startsWith(`till: ${text}`))).toHaveLength(1);
  hub.host.process.resume();
  // The pull during which it was paused took long. So the next one may be 8 seconds later, as on a slow link.
  world.sleep(10_000);
  expect([world.has(hub, 'b'), world.status(till).notices ?? []]).toEqual([true, []]);
});

test('a peer that was never reached may have another address', () => {
  const world = new World();
  const till = world.start('till', SETTINGS);
  const nobody = { peer: 'hub', address: { host: 'hub', port: 1 }, incarnation: null };
  expect(world.answer((done) => till.line.link(nobody, 1_000, done))).toMatchObject({ ok: true });
  world.put(till, 'k');
  world.sleep(25_000);
  expect(world.status(till).notices).toEqual([
    expect.stringMatching(/hub has never been reachable\. Check the address$/),
  ]);
});

test('a replica without peers does not warn of unreplicated writes', () => {
  const world = new World();
  const alone = world.start('alone', SETTINGS);
  world.put(alone, 'k');
  world.sleep(25_000);
  expect(world.status(alone).notices ?? []).toEqual([]);
});

test('writes that a peer pulls but never accepts are reported differently from writes that nobody pulls', () => {
  const world = new World();
  const terms = { ...TERMS, clock: 'hybrid' } as const;
  const [hub, till] = ['hub', 'till'].map((id) => world.start(id, SETTINGS, terms, 60_000)) as [
    ReturnType<World['start']>,
    ReturnType<World['start']>,
  ];
  till.host.skewMs = 10 * MINUTE;
  world.put(till, 'k');
  world.link(hub, till);
  world.sleep(30_000);
  expect(world.status(till).notices).toContainEqual(
    expect.stringContaining('replica hub requests them, but has accepted none'),
  );
  expect(world.status(hub).notices).toContainEqual(
    expect.stringMatching(
      /^nothing is taken from replica till, because a timestamp of till is 10 min ahead .* limit is 60 s/,
    ),
  );
  till.host.skewMs = 0;
  world.sleep(10 * MINUTE);
  expect([world.has(hub, 'k'), world.status(till).notices ?? []]).toEqual([true, []]);
});

test('a refused peer is logged once, however often it asks', () => {
  const world = new World();
  const hub = world.start('hub', SETTINGS);
  const till = world.start('till', SETTINGS, { ...TERMS, tieBreak: 'lower' });
  world.link(hub, till);
  world.sleep(25_000);
  expect(world.said.filter((line) => line.startsWith('hub: refused a pull of till#1'))).toHaveLength(1);
});

test('a peer that looks for a former id is logged once, although its other link works', () => {
  const world = new World();
  const hub = world.start('hub', SETTINGS);
  const till = world.start('till', SETTINGS);
  world.link(hub, till);
  const before = { peer: 'till-before', address: till.host.address, incarnation: null };
  expect(world.answer((done) => hub.line.link(before, 1_000, done))).toMatchObject({ ok: true });
  world.sleep(25_000);
  expect(world.said.filter((line) => line.startsWith('till: refused '))).toEqual([
    expect.stringContaining('this is replica till, not till-before'),
  ]);
});

test('a retired peer is not reported as absent until it has returned', () => {
  const world = new World();
  const hub = world.start('hub', SETTINGS);
  const till = world.start('till', SETTINGS);
  world.link(hub, till);
  world.sleep(1_000);
  const missed = () => hub.driver.observe().peers.map(({ peer, error }) => `${peer} ${error}`);
  till.host.process.pause();
  world.sleep(10_000);
  expect(missed()).toEqual(['till ERR_TIMEOUT']);
  expect(world.answer((done) => hub.line.retire({ id: till.id }, 1_000, done))).toMatchObject({ ok: true });
  expect(missed()).toEqual([]);
  world.put(hub, 'k');
  world.sleep(25_000);
  expect(world.status(hub).notices).toEqual([]);
  till.host.process.resume();
  world.sleep(10_000);
  expect(missed()).toEqual(['till null']);
});

test('a replica with a part of a snapshot names the source, until that is retired', () => {
  const sites = new Sites();
  const [a, b] = sites.cluster('a', 'b');
  for (const key of ['k', 'l', 'm']) a.write(key, put('v'));
  sites.run([a, b]);
  const joiner = new Site(sites, 'n');
  joiner.pullSome(a, 1);
  const world = new World();
  const n = world.start('n', { compactMs: 10_000 }, joiner.replica.terms, null, joiner.storage);
  expect(world.status(n)).toMatchObject({
    noticeCodes: ['catching-up', 'snapshot'],
    notices: [expect.stringContaining('`barista retire a`'), expect.stringContaining('snapshot from replica a.')],
  });
  expect(world.answer((done) => n.line.retire({ id: a.replica.id }, 1_000, done))).toMatchObject({ ok: true });
  world.sleep(60_000);
  expect(world.status(n).notices).toEqual([expect.stringContaining('shows writes of a that it does not pass on')]);
});

describe('a peer that requests writes', () => {
  const warnings = (world: World): string[] => world.said.filter((line) => line.includes('reached no other replica'));
  const SMALL_BATCHES = { ...SETTINGS, batchWritesMax: 2 };

  test('is not blamed while a long transfer advances', () => {
    const world = new World(1, [800, 900]);
    const till = world.start('till', SMALL_BATCHES);
    for (let i = 0; i < 2_400; i++) world.put(till, `k${i}`);
    const hub = world.start('hub', SMALL_BATCHES);
    world.link(hub, till);

    world.sleep(35_000);
    expect(world.has(hub, 'k2399')).toBe(false);
    world.sleep(200_000);
    expect([world.has(hub, 'k2399'), warnings(world)]).toEqual([true, [expect.stringContaining('being uploaded')]]);
    expect(world.status(till).notices).toEqual([]);
  });

  test('is not reported for writes in flight, however often the status or a compaction is requested', () => {
    const world = new World(1, [20, 30]);
    const [hub, till] = ['hub', 'till'].map((id) => world.start(id, SETTINGS));
    world.link(hub, till);
    for (let i = 0; i < 300; i++) {
      world.put(till, `k${i}`);
      till.driver.stabilize({ peers: [], budgetMs: 1_000, compact: true }, () => undefined);
      expect(world.status(till).notices ?? []).toEqual([]);
    }
    expect(warnings(world)).toEqual([]);
  });

  test('is reported while its disk is full, although new writes keep coming', () => {
    const world = new World();
    const directory = new FaultyDirectory(1);
    const storage = new DurableStorage({
      directory,
      table: new MemoryTable(),
      codec: kvOperationCodec,
      checksum: crc32,
    });
    const hub = world.start('hub', SMALL_BATCHES, TERMS, null, storage);
    const till = world.start('till', SMALL_BATCHES);
    world.link(hub, till);
    world.sleep(1_000);

    directory.capacityBytes = 0;
    for (let i = 0; i < 300; i++) {
      world.put(till, `k${i}`);
      world.sleep(100);
    }
    expect(warnings(world)).toContainEqual(expect.stringMatching(/^till: .*replica hub.*disk/));

    directory.capacityBytes = Number.POSITIVE_INFINITY;
    world.sleep(30_000);
    expect([world.has(hub, 'k299'), world.status(till).notices ?? []]).toEqual([true, []]);
  });
});
