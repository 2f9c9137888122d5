import { crc32 } from 'node:zlib';
import { beforeEach, describe, expect, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { type ClientId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { SILENT_LOG } from '../../../src/base/log.js';
import { fail, type Outcome, succeed } from '../../../src/base/outcome.js';
import type { WriteReply } from '../../../src/kv/core/messages/messages.js';
import type { WatchFrom, WatchReply } from '../../../src/kv/core/messages/watch.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import type { FlushedStorage } from '../../../src/kv/core/ports/storage.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import type { DriverConfig } from '../../../src/kv/driver/assembly.js';
import { Driver } from '../../../src/kv/driver/driver.js';
import { DEFAULT_SETTINGS } from '../../../src/kv/driver/settings.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { DurableStorage } from '../../../src/kv/storage/durable.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';
import { MemoryTable } from '../../../src/lab/sim/disk/memory-table.js';
import { SimProcess } from '../../../src/lab/sim/process.js';
import { Scheduler } from '../../../src/lab/sim/scheduler.js';
import { type Node, TERMS, World } from './world.js';

const A = originOf('a' as ReplicaId, 1);
const B = originOf('b' as ReplicaId, 1);
const SECTOR_BYTES = 64;

function storageOver(directory: FaultyDirectory, table: MemoryTable): DurableStorage<KvOperation> {
  const logOptions = { sectorBytes: SECTOR_BYTES };
  const checksum = (bytes: Uint8Array): number => crc32(bytes);
  return new DurableStorage({ directory, table, codec: kvOperationCodec, checksum, logOptions });
}

describe('a replica whose disk fails', () => {
  let world: World;
  let directory: FaultyDirectory;
  let table: MemoryTable;
  let a: Node;
  let clientTime: number;
  beforeEach(() => {
    world = new World();
    directory = new FaultyDirectory(1, { sectorBytes: SECTOR_BYTES });
    table = new MemoryTable();
    a = world.start('a', { batchWritesMax: 2 }, TERMS, null, openStorage());
    clientTime = 1_000;
  });

  const openStorage = (): DurableStorage<KvOperation> => storageOver(directory, table);

  /** `accepted`, or the code of the error. */
  function put(key: string): string {
    clientTime += 1;
    const operation = { kind: 'put', value: new Uint8Array(10) } as const;
    const request = { client: 'x' as ClientId, clientTime, key, operation, after: 0, needs: null };
    const outcome = world.answer<WriteReply>((done) => a.line.write(request, 1_000, done));
    return outcome.ok ? outcome.value.kind : outcome.error.code;
  }

  const untilTriedAgain = (): void => world.sleep(DEFAULT_SETTINGS.storageRetryMs + 10);

  for (const call of ['sync', 'append'] as const) {
    test(`refuses writes while ${call} fails, keeps serving reads, and loses nothing that it acknowledged`, () => {
      expect(put('before')).toBe('accepted');
      directory.failAt(call, 1, true);
      expect(put('refused')).toBe('ERR_STORAGE');
      // What a failed sync left whole is kept, though it was not acknowledged.
      expect([world.has(a, 'before'), world.has(a, 'refused')]).toEqual([true, call === 'sync']);
      untilTriedAgain();
      expect(put('refused too')).toBe('ERR_STORAGE');
      expect(world.has(a, 'refused too')).toBe(call === 'sync');
      directory.heal();
      untilTriedAgain();
      expect(put('after')).toBe('accepted');
      directory.crash();
      a.host.end();
      const again = openStorage();
      expect(['before', 'after'].map((key) => again.history(key).length)).toEqual([1, 1]);
    });
  }

  test('delivers no rolled-back write to watchers, and every write accepted afterwards', () => {
    const asked = (from: WatchFrom, budgetMs: number) => {
      const request = { prefix: '', from, needs: null, changesMax: 10, budgetMs, name: null };
      return world.answer<WatchReply<Uint8Array>>((done) => a.line.watch(request, 60_000, done));
    };
    const begun = asked({ kind: 'now' }, 0);
    if (!begun.ok || begun.value.kind !== 'changes') throw new Error('it did not begin');
    const from = { kind: 'cursor', cursor: begun.value.cursor } as const;
    const waiting: Outcome<WatchReply<Uint8Array>>[] = [];
    const request = { prefix: '', from, needs: null, changesMax: 10, budgetMs: 20_000, name: null };
    a.line.watch(request, 60_000, (outcome) => waiting.push(outcome));
    world.sleep(10);
    directory.failAt('append', 1);
    expect(put('refused')).toBe('ERR_STORAGE');
    world.sleep(10);
    // The next write has the stamp of the one that is gone.
    untilTriedAgain();
    expect(put('after')).toBe('accepted');
    world.sleep(10);
    const failed = waiting.filter(({ ok }) => !ok);
    const answer = failed.length > 0 ? asked(from, 0) : waiting[0];
    expect(answer).toMatchObject({ ok: true, value: { changes: [{ key: 'after', stamp: { acceptTime: 1 } }] } });
  });

  test('a full disk refuses what does not fit, and takes writes again when there is room', () => {
    expect(put('before')).toBe('accepted');
    directory.capacityBytes = 0;
    for (let i = 0; i < 20; i++) {
      expect(put(`refused ${i}`)).toBe('ERR_STORAGE');
      if (i % 5 === 0) untilTriedAgain();
    }
    expect(world.has(a, 'before')).toBe(true);
    directory.heal();
    untilTriedAgain();
    expect(put('after')).toBe('accepted');
    expect(world.status(a).writes).toBe(2);
  });

  describe.each(['by itself', 'with a refused write'])('a request whose flush fails %s', (how) => {
    beforeEach(() => {
      for (let i = 0; i < 7; i++) expect(put(`sale ${i}`)).toBe('accepted');
    });

    function fill(): void {
      directory.capacityBytes = 0;
      if (how === 'by itself') return;
      const request = { client: 'y' as ClientId, clientTime: 1, key: 'refused', after: 0, needs: null };
      const write = () => a.driver.write({ ...request, operation: { kind: 'delete' } }, () => undefined);
      for (let ms = 0; ms < 20; ms++) world.scheduler.after(ms, write);
    }

    test('gives a new peer every acknowledged write, and promises it nothing', () => {
      const b = world.start('b', { batchWritesMax: 2 });
      world.link(a, b);
      fill();
      const request = { peers: [a.id], budgetMs: 1_000, compact: true };
      expect(world.answer((done) => b.line.stabilize(request, 2_000, done))).toMatchObject({
        value: { outcomes: [{ done: true }] },
      });
      expect(world.status(b)).toMatchObject({ writes: 7, stable: 0, waitsFor: [A] });
      expect(world.status(a).writes).toBe(7);
    });

    test('exports every acknowledged write', () => {
      fill();
      const request = { since: new VersionVector(), resume: null, store: null, writesMax: 100, bytesMax: 10_000 };
      expect(world.answer((done) => a.line.exportBatch(request, 1_000, done))).toMatchObject({
        value: { batch: { more: false, writes: { length: 7 }, report: { attestations: [] } } },
      });
    });
  });

  test('pushes its writes from a full disk, which cannot take those of the peer', () => {
    const often = { antiEntropyMs: 1_000, heartbeatMs: 180_000, compactMs: 10_000 };
    const b = world.start('b', often);
    a.host.end();
    a = world.start('a', often, TERMS, null, openStorage());
    world.link(a, b);
    b.driver.link({ peer: a.id, address: { host: 'simulated', port: 60_000 }, incarnation: null }, () => undefined);
    world.network.cut(a.host, b.host);
    a.driver.startPushing(b.id);
    expect(put('sale')).toBe('accepted');
    world.put(b, 'price');
    directory.capacityBytes = 0;
    world.sleep(60_000);
    world.network.calm();
    world.sleep(60_000);
    expect([world.has(b, 'sale'), world.has(a, 'price')]).toEqual([true, false]);
  });

  test('reports a full disk once, although some writes fit, and once more on recovery', () => {
    for (let i = 0; i < 20; i++) {
      directory.capacityBytes = 0;
      expect(put(`refused ${i}`)).toBe('ERR_STORAGE');
      directory.heal();
      untilTriedAgain();
      expect(put(`small ${i}`)).toBe('accepted');
    }
    world.sleep(10_000);
    expect(put('after')).toBe('accepted');
    expect(world.said).toEqual([
      expect.stringMatching(/^a: writes are refused until the disk can be written again: /),
      'a: the disk can be written again',
    ]);
  });

  test('stamps a refused write again on retry, and has replicated none of it', () => {
    const b = world.start('b');
    world.link(a, b);
    expect(put('k1')).toBe('accepted');
    directory.failAt('append', 1);
    expect(put('k2')).toBe('ERR_STORAGE');
    expect(world.stabilize(b, [a]).outcomes).toMatchObject([{ done: true }]);
    expect([world.has(b, 'k1'), world.has(b, 'k2')]).toEqual([true, false]);
    expect(world.status(b).seen.get(A)).toBe(1);
    untilTriedAgain();
    expect(put('k3')).toBe('accepted');
    expect(world.status(a).seen.get(A)).toBe(2);
    world.stabilize(b, [a]);
    expect([world.has(b, 'k2'), world.has(b, 'k3')]).toEqual([false, true]);
  });

  test('claims nothing of a transfer that the failure interrupted, and completes it later', () => {
    const b = world.start('b');
    world.link(a, b);
    for (let i = 0; i < 9; i++) world.put(b, `k${i}`);
    for (let nth = 1; nth <= 3; nth++) {
      directory.failAt('append', nth);
      expect(world.stabilize(a, [b]).outcomes).toMatchObject([{ done: false, error: { code: 'ERR_STORAGE' } }]);
      expect(world.status(a).seen.get(B)).toBe(0);
      directory.heal();
      untilTriedAgain();
    }
    expect(world.stabilize(a, [b]).outcomes).toMatchObject([{ done: true }]);
    expect(world.status(a).seen.equals(world.status(b).seen)).toBe(true);
    expect(world.status(a).writes).toBe(9);
  });

  test('rejoins after retirement, although the disk fails while it records the end of its incarnation', () => {
    const b = world.start('b');
    world.link(a, b);
    expect(put('of both')).toBe('accepted');
    world.stabilize(b, [a]);
    expect(put('of a alone')).toBe('accepted');
    expect(world.answer<void>((done) => b.line.retire({ id: a.id }, 1_000, done))).toMatchObject({ ok: true });
    // What a failed sync left whole is kept: this time, that a#1 has ended.
    directory.failAt('sync', 1, true);
    expect(() => world.stabilize(a, [b])).toThrow('EIO');
    expect(put('refused')).toBe('ERR_STORAGE');
    directory.heal();
    untilTriedAgain();
    expect(world.status(a).origin).toBe('a#2');
    for (const [to, from] of [
      [a, b],
      [b, a],
    ] as const) {
      expect(world.stabilize(to, [from]).outcomes).toMatchObject([{ done: true }]);
    }
    expect(['of both', 'of a alone'].map((key) => world.has(b, key))).toEqual([true, true]);
    expect(put('after')).toBe('accepted');
  });

  test('learns of its retirement while it cannot roll back, and rejoins afterwards', () => {
    const b = world.start('b');
    world.link(a, b);
    expect(put('before')).toBe('accepted');
    world.stabilize(b, [a]);
    expect(world.answer<void>((done) => b.line.retire({ id: a.id }, 1_000, done))).toMatchObject({ ok: true });
    const pulls = world.calls('pull');
    a.line.stabilize({ peers: [b.id], budgetMs: 1_000 }, 2_000, () => undefined);
    while (world.calls('pull') === pulls) world.sleep(1);
    // The pull is on its way, and its reply will say that a#1 is retired.
    directory.failAt('append', 1);
    directory.failAt('list', 1, true);
    const request = { client: 'y' as ClientId, clientTime: 1, key: 'k', after: 0, needs: null };
    a.driver.write({ ...request, operation: { kind: 'delete' } }, () => undefined);
    untilTriedAgain();
    expect(put('refused')).toBe('ERR_STORAGE');
    directory.heal();
    world.sleep(3 * DEFAULT_SETTINGS.storageRetryMs);
    world.stabilize(a, [b]);
    expect([world.status(a).origin, world.has(a, 'before'), put('after')]).toEqual(['a#2', true, 'accepted']);
  });

  test('refuses a link to a new member while it cannot roll back', () => {
    const b = world.start('b');
    const request = { peer: b.id, address: b.host.address, incarnation: 1 };
    const link = () => world.answer<void>((done) => a.line.link(request, 1_000, done));
    directory.failAt('append', 1);
    directory.failAt('list', 1, true);
    expect(put('refused')).toBe('ERR_STORAGE');
    expect(link()).toMatchObject({ ok: false, error: { code: 'ERR_STORAGE' } });
    directory.heal();
    untilTriedAgain();
    expect(link()).toMatchObject({ ok: true });
  });

  test('leaves update notices to the periodic pull, instead of pulling and logging for each', () => {
    const b = world.start('b', { antiEntropyMs: 1_000 });
    a.host.end();
    a = world.start('a', { antiEntropyMs: 1_000 }, TERMS, null, openStorage());
    world.link(a, b);
    world.sleep(2_000);
    directory.capacityBytes = 0;
    const before = world.calls('pull');
    for (let i = 0; i < 200; i++) {
      world.put(b, `k${i}`);
      world.sleep(5);
    }
    expect(world.calls('pull') - before).toBeLessThan(10);
    directory.heal();
    world.sleep(5_000);
    expect(world.status(a).seen.equals(world.status(b).seen)).toBe(true);
  });
});

type Core = Replica<KvOperation, Uint8Array>;

/** A driver that is linked to nobody. */
function driverOver(
  scheduler: Scheduler,
  storage: FlushedStorage<KvOperation>,
  openReplica: () => Core,
  reincarnate: DriverConfig['reincarnate'] = () => expect.fail('its incarnation goes on'),
): Driver {
  const process = new SimProcess(scheduler);
  const dial = () => expect.fail('it is linked to nobody');
  const [log, settings, onShutdown] = [SILENT_LOG, DEFAULT_SETTINGS, () => undefined];
  const config = { dialer: { dial }, clock: process, timers: process, log, settings, onShutdown };
  return new Driver({ ...config, openReplica, storage, reincarnate });
}

test('reports a write that is in flight at close, and no longer touches its files', () => {
  const scheduler = new Scheduler();
  const directory = new FaultyDirectory(1, { sectorBytes: SECTOR_BYTES });
  const storage = storageOver(directory, new MemoryTable());
  const driver = driverOver(
    scheduler,
    storage,
    () => new Replica({ origin: A, terms: TERMS, machine: kvMachine, storage }),
  );
  const answers: Outcome<WriteReply>[] = [];
  const write = { client: 'x' as ClientId, clientTime: 1, key: 'k', after: 0, needs: null };
  driver.write({ ...write, operation: { kind: 'put', value: new Uint8Array(10) } }, (answer) => answers.push(answer));
  driver.close();
  storage.close(() => undefined);
  const calls = directory.calls;
  let steps = 0;
  while (steps < 100 && scheduler.step()) steps += 1;
  expect(answers).toMatchObject([{ ok: false, error: { code: 'ERR_CLOSED' } }]);
  expect(steps).toBeLessThan(100);
  storage.recover((outcome) => expect(outcome).toMatchObject({ ok: false, error: { code: 'ERR_CLOSED' } }));
  expect(directory.calls).toBe(calls);
});

test('a replica whose incarnation has ended takes the next one as soon as the storage gives it', () => {
  const scheduler = new Scheduler();
  const storage = new MemoryStorage<KvOperation>(kvOperationCodec);
  let incarnation = 1;
  const openReplica = (): Core =>
    new Replica({ origin: originOf('a' as ReplicaId, incarnation), terms: TERMS, machine: kvMachine, storage });
  openReplica().leave('b' as ReplicaId);
  let refusals = 3;
  const driver = driverOver(scheduler, storage, openReplica, (done) => {
    if (refusals-- > 0) return done(fail(new BaristaError('ERR_STORAGE', 'the disk is full')));
    incarnation += 1;
    done(succeed(undefined));
  });
  const origins: string[] = [];
  for (let i = 0; i < 6; i++) {
    driver.status((outcome) => outcome.ok && origins.push(outcome.value.origin));
    scheduler.runUntil(scheduler.now + DEFAULT_SETTINGS.storageRetryMs, 1_000);
  }
  driver.close();
  expect(origins).toEqual(['a#1', 'a#1', 'a#1', 'a#2', 'a#2', 'a#2']);
});
