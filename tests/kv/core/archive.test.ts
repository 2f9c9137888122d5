import { describe, expect, test } from 'vitest';
import { ARCHIVE_KEYS } from '../../../src/base/limits.js';
import { KeyArchive } from '../../../src/kv/core/bases/archive.js';
import type { CoreLimits } from '../../../src/kv/core/model/limits.js';
import { nameStamp } from '../../../src/kv/core/model/write.js';
import { kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { dismissal } from '../../../src/kv/machine/kv-conflicts.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { store } from './replicas.js';
import { DAY, DELETE, patch, put, Site, Sites } from './sites.js';

describe('a conflict', () => {
  /** Makes a conflict on each key. `a` loses all of them. */
  function conflicting(keys = ['k'], limits: Partial<CoreLimits> = {}, value = 'lost') {
    const sites = new Sites(limits);
    const [a, b] = sites.cluster('a', 'b');
    const losers = keys.map((key) => a.write(key, put(value)));
    for (const key of keys) b.write(key, put('won'));
    return { sites, a, b, losers };
  }

  test('survives compaction and a restart, and reaches a new member', () => {
    const { sites, a, b } = conflicting();
    sites.run([a, b]);
    a.restart();
    const added = new Site(sites, 'added');
    added.pull(a);
    for (const site of [a, b, added]) {
      expect([site.replica.status.logSize, site.conflicts, store(site.replica)]).toEqual([
        0,
        ['k overwritten lost'],
        ['k=won'],
      ]);
    }
  });

  test('is kept for 30 days after the partition ends, however long that lasted', () => {
    const { sites, a, b } = conflicting();
    for (const site of [a, b]) site.replica.setHorizon(null, site.now);
    for (const site of [a, b]) sites.run([site], 100 * DAY);
    sites.run([a, b]);
    sites.run([a, b], 29 * DAY);
    expect([a.conflicts, b.conflicts]).toEqual([['k overwritten lost'], ['k overwritten lost']]);
    sites.run([a, b], 2 * DAY);
    expect([a.conflicts, b.conflicts, a.replica.status.counts]).toMatchObject([[], [], { keys: 1, conflicts: 0 }]);
  });

  test.each(['before', 'after'])('that is dismissed %s compaction is gone on every replica', (when) => {
    const { sites, a, b, losers } = conflicting(['k', 'l']);
    if (when === 'after') sites.run([a, b]);
    else sites.exchange(a, b);
    a.write('k', dismissal(nameStamp(losers[0] ?? expect.fail('no loser'))));
    sites.exchange(a, b);
    expect([a.conflicts, b.conflicts]).toEqual([['l overwritten lost'], ['l overwritten lost']]);
    sites.run([a, b]);
    b.restart();
    for (const site of [a, b]) expect([site.get('k'), site.conflicts]).toEqual(['won', ['l overwritten lost']]);
  });

  test.each([
    ['number', { conflictsMax: 2 }],
    ['size', { conflictBytesMax: 25_000 }],
  ])('is evicted, oldest first, beyond the limit on their %s', (_, limits) => {
    const { sites, a, b } = conflicting(['k1', 'k2', 'k3', 'k4'], limits, 'x'.repeat(10_000));
    sites.run([a, b]);
    expect(a.conflicts.map((line) => line.slice(0, 2))).toEqual(['k3', 'k4']);
    expect(a.replica.status.counts).toEqual({ keys: 4, tombstones: 0, conflicts: 2, evicted: 2 });
  });

  test.each([
    ['one field to different values', { price: 2 }, ['k overwritten {"price":1}']],
    ['one field to the same value', { price: 1, stock: 2 }, []],
    ['different fields', { stock: 2 }, []],
  ])('between concurrent patches that set %s', (_, fields, expected) => {
    const sites = new Sites();
    const [a, b] = sites.cluster('a', 'b');
    a.write('k', patch({ price: 1 }));
    b.write('k', patch(fields));
    sites.exchange(a, b);
    expect([a.conflicts, b.conflicts]).toEqual([expected, expected]);
    sites.run([a, b]);
    for (const site of [a, b]) {
      expect([JSON.parse(site.get('k')), site.conflicts]).toEqual([{ price: 1, ...fields }, expected]);
    }
  });

  test('does not arise from a patch that had seen the earlier one', () => {
    const sites = new Sites();
    const [a, b] = sites.cluster('a', 'b');
    a.write('k', patch({ price: 1 }));
    b.pull(a);
    b.write('k', patch({ price: 2 }));
    sites.run([a, b]);
    expect([a.conflicts, b.conflicts]).toEqual([[], []]);
  });
});

describe('tombstones', () => {
  const KEYS = Array.from({ length: 20 }, (_, i) => `k${i}`);

  /** The hub deletes all of `KEYS` while the till is retired, and may keep 8 tombstones. */
  function deleted(meanwhile: (till: Site) => void = () => undefined) {
    const sites = new Sites({ tombstonesMax: 8 });
    const [hub, till] = sites.cluster('hub', 'till');
    for (const key of [...KEYS, 'kept']) hub.write(key, put('v'));
    sites.run([hub, till]);
    meanwhile(till);
    hub.retire(till);
    for (const key of KEYS) {
      hub.write(key, DELETE);
      sites.run([hub]);
    }
    return { sites, hub, till };
  }

  test('stay within their limit, also after a restart', () => {
    const { hub } = deleted();
    hub.restart();
    const { tombstones } = hub.replica.status.counts;
    expect(tombstones).toBeGreaterThanOrEqual(4);
    expect(tombstones).toBeLessThanOrEqual(8);
    // The other entries are one key, and the starts of one origin.
    expect(hub.storage.keyCount).toBe(tombstones + 2);
  });

  test('are dropped oldest first, and a returning replica does not restore the keys of dropped ones', () => {
    const { sites, hub, till } = deleted((away) => {
      away.write('k19', put('older than the last delete'));
      away.write('own', put('v'));
    });
    sites.run([hub, till]);
    for (const { replica } of [hub, till]) expect(store(replica)).toEqual(['kept=v', 'own=v']);
  });

  test('are under keys that no client can write', () => {
    const { hub } = deleted();
    expect(() => hub.write(`${ARCHIVE_KEYS}tk19`, put('v'))).toThrow('ERR_INVALID_KEY');
  });
});

test('a dropped tombstone counts as forgotten with the later operations that it stands for', () => {
  const archive = new KeyArchive(new MemoryStorage(kvOperationCodec), kvMachine);
  const deleted = { origin: 'a#1', acceptTime: 5, client: 'c', clientTime: 1 };
  const summary = { anchor: deleted, shares: [{ origin: 'b#1', acceptTime: 9 }], opaqueUpTo: 0 };
  archive.bury('k', { ...deleted, key: 'k', operation: DELETE, summary });
  while (archive.sweep(0, 10, 20));
  expect([archive.tombstones, `${archive.forgotten}`]).toEqual([0, 'a#1:5 b#1:9']);
});
