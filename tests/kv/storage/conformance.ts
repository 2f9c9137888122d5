import { beforeEach, describe, expect, test } from 'vitest';
import { type ClientId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { promised } from '../../../src/base/outcome.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import type { Write } from '../../../src/kv/core/model/write.js';
import type { ReplicaState } from '../../../src/kv/core/ports/state.js';
import type { FlushedStorage } from '../../../src/kv/core/ports/storage.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import '../../rpc/equality.js';
import { EDGE_KEYS } from './edge-keys.js';

const A = originOf('a' as ReplicaId, 1);
const B = originOf('b' as ReplicaId, 1);
const C = originOf('c' as ReplicaId, 1);

function write(origin: typeof A, acceptTime: number, key: string): Write<KvOperation> {
  const operation = { kind: 'put', value: new TextEncoder().encode(`${acceptTime}@${origin}`) } as const;
  return { origin, acceptTime, client: 'c' as ClientId, clientTime: acceptTime, key, operation };
}

function times(run: Iterator<Write<KvOperation>>): number[] {
  const found: number[] = [];
  for (let next = run.next(); next.done !== true; next = run.next()) found.push(next.value.acceptTime);
  return found;
}

function all<T>(items: Iterator<T>): T[] {
  const found: T[] = [];
  for (let next = items.next(); next.done !== true; next = items.next()) found.push(next.value);
  return found;
}

function walked(storage: FlushedStorage<KvOperation>, after: string | null, reverse: boolean): string[] {
  const keys: string[] = [];
  storage.walk(after, reverse, (key) => keys.push(key) > 0);
  return keys;
}

type Storage = FlushedStorage<KvOperation>;

/**
 * The contract of every storage adapter. `make` returns an empty one. `settle` is called between changes and the check
 * of their result; it may make the storage persist everything, and return another one over the same data.
 */
export function runStorageConformance(
  name: string,
  make: () => Storage,
  settle: (storage: Storage) => Promise<Storage> = async (storage) => storage,
): void {
  describe(`${name} keeps the storage contract`, () => {
    let storage: Storage;
    beforeEach(() => {
      storage = make();
    });
    const settled = async (): Promise<void> => {
      storage = await settle(storage);
    };

    test('an empty storage has no data', async () => {
      expect(storage.size).toBe(0);
      expect(storage.history('k')).toEqual([]);
      expect(storage.base('k')).toBeNull();
      expect(storage.keyCount).toBe(0);
      expect(storage.count(A, 0, 100)).toBe(0);
      expect(storage.loadState()).toBeNull();
      expect(all(storage.keys())).toEqual([]);
      expect([...storage.origins()]).toEqual([]);
      expect(times(storage.run(A, 0, 100))).toEqual([]);
      expect(storage.loadSeen().size).toBe(0);
    });

    test('a history keeps its writes where they were put', async () => {
      storage.insert(write(A, 2, 'k'), 0);
      storage.insert(write(B, 5, 'k'), 1);
      storage.insert(write(B, 1, 'k'), 0);
      storage.insert(write(A, 4, 'k'), 2);
      await settled();
      expect(storage.history('k').map((w) => w.acceptTime)).toEqual([1, 2, 4, 5]);
      expect(storage.size).toBe(4);
    });

    test('keys are distinct, whatever their names', async () => {
      for (const key of ['__proto__', 'constructor', 'a b', '\u0000', 'é', '😀']) {
        storage.insert(write(A, storage.size + 1, key), 0);
        expect(storage.history(key)).toHaveLength(1);
      }
      await settled();
      expect(storage.history('toString')).toEqual([]);
    });

    test('every valid key is listed in order, in both directions, with its data', async () => {
      // Neither in order nor at random.
      const shuffled = EDGE_KEYS.map((_, i) => EDGE_KEYS[(i * 67) % EDGE_KEYS.length] as string);
      expect(new Set(shuffled).size).toBe(EDGE_KEYS.length);
      for (const [i, key] of shuffled.entries()) storage.insert(write(A, i + 1, key), 0);
      for (const key of shuffled.slice(0, 9)) storage.settle(key, true);
      await settled();
      expect(all(storage.keys())).toEqual(EDGE_KEYS);
      for (const reverse of [false, true]) {
        expect(walked(storage, null, reverse)).toEqual(reverse ? EDGE_KEYS.toReversed() : EDGE_KEYS);
      }
      expect(all(storage.run(A, 0, 1_000)).map(({ key }) => key)).toEqual(shuffled.slice(9));
      for (const [i, key] of shuffled.entries()) {
        expect(storage.base(key) ?? storage.history(key)[0]).toEqual(write(A, i + 1, key));
        expect(storage.keys(key).next().value).toBe(EDGE_KEYS[EDGE_KEYS.indexOf(key) + 1]);
      }
    });

    test('values of any length are what was written', async () => {
      const edges = [0, 1_900, 2_000, 4_000, 4_072, 5_300, 8_100, 8_168, 65_536, 1_048_000];
      const lengths = edges.flatMap((length) => [-50, -1, 0, 1].map((by) => Math.max(0, length + by)));
      const filledWith = (time: number, length: number): Uint8Array => new Uint8Array(length).fill(time);
      const put = (time: number, length: number): void => {
        storage.insert(
          { ...write(A, time, `k${time}`), operation: { kind: 'put', value: filledWith(time, length) } },
          0,
        );
      };
      /** Compared as buffers: of long arrays that takes seconds. */
      const isThere = (history: readonly Write<KvOperation>[], time: number, length: number): boolean => {
        const operation = history[0]?.operation;
        return operation?.kind === 'put' && Buffer.from(filledWith(time, length)).equals(operation.value);
      };
      for (const [i, length] of lengths.entries()) put(i + 1, length);
      await settled();
      for (const [i, length] of lengths.entries()) {
        expect(isThere(storage.history(`k${i + 1}`), i + 1, length)).toBe(true);
        storage.remove(`k${i + 1}`, 0);
        put(i + 1, lengths.at(i - 1) as number);
      }
      await settled();
      const found: boolean[] = [];
      storage.walk(null, false, (key, { history }) => {
        const time = Number(key.slice(1));
        return found.push(isThere(history, time, lengths.at(time - 2) as number)) > 0;
      });
      expect(found).toEqual(lengths.map(() => true));
    });

    test('keys are in code point order, from any start', async () => {
      const keys = ['b', 'a', '\uffff', '😀', 'ab', 'z'];
      for (const [i, key] of keys.entries()) storage.insert(write(A, i + 1, key), 0);
      const sorted = ['a', 'ab', 'b', 'z', '\uffff', '😀'];
      await settled();
      expect(all(storage.keys())).toEqual(sorted);
      expect(all(storage.keys('ab'))).toEqual(['b', 'z', '\uffff', '😀']);
      expect(all(storage.keys('aa'))).toEqual(sorted.slice(1));
      expect(all(storage.keys('😀'))).toEqual([]);
      expect(walked(storage, null, false)).toEqual(sorted);
      expect(walked(storage, 'aa', false)).toEqual(sorted.slice(1));
      expect(walked(storage, '😀', false)).toEqual([]);
      expect(walked(storage, null, true)).toEqual(sorted.toReversed());
      expect(walked(storage, 'z', true)).toEqual(['b', 'ab', 'a']);
      expect(walked(storage, 'y', true)).toEqual(['b', 'ab', 'a']);
      expect(walked(storage, 'a', true)).toEqual([]);
    });

    test('a walk yields the data of each key until it is stopped', async () => {
      for (const time of [1, 2, 3]) storage.insert(write(A, time, 'b'), time - 1);
      storage.settle('b', true);
      storage.setBase('c', write(B, 4, 'c'));
      storage.insert(write(B, 5, 'a'), 0);
      storage.insert(write(B, 6, 'd'), 0);
      storage.remove('d', 0);
      await settled();
      const found: unknown[] = [];
      storage.walk(null, false, (key, { base, history }) => found.push([key, base, history.slice()]) < 2);
      expect(found).toEqual([
        ['a', null, [write(B, 5, 'a')]],
        ['b', write(A, 1, 'b'), [write(A, 2, 'b'), write(A, 3, 'b')]],
      ]);
      found.length = 0;
      storage.walk('d', true, (key, { base, history }) => found.push([key, base, history.length]) < 2);
      expect(found).toEqual([
        ['c', write(B, 4, 'c'), 0],
        ['b', write(A, 1, 'b'), 2],
      ]);
    });

    test('a walk may read other keys on its way', async () => {
      for (const [i, key] of ['a', 'b', 'c'].entries()) storage.insert(write(A, i + 1, key), 0);
      await settled();
      const found: unknown[] = [];
      storage.walk(null, false, (key, { history }) => {
        for (const other of ['c', 'a', 'none']) storage.history(other);
        return found.push([key, ...history]) > 0;
      });
      await settled();
      expect(found).toEqual(['a', 'b', 'c'].map((key, i) => [key, write(A, i + 1, key)]));
    });

    test('a run holds one origin, between two times', async () => {
      for (const time of [1, 3, 4, 7]) storage.insert(write(A, time, `k${time}`), 0);
      storage.insert(write(B, 2, 'other'), 0);
      await settled();
      expect(times(storage.run(A, 0, 100))).toEqual([1, 3, 4, 7]);
      expect(times(storage.run(A, 1, 4))).toEqual([3, 4]);
      expect(times(storage.run(A, 2, 2))).toEqual([]);
      expect(times(storage.run(A, 7, Number.POSITIVE_INFINITY))).toEqual([]);
      expect(times(storage.run(B, 0, 100))).toEqual([2]);
      expect([...storage.origins()].sort()).toEqual([A, B]);
    });

    test('a late write finds its place in its run', async () => {
      for (const time of [1, 9, 4, 6]) storage.insert(write(A, time, `k${time}`), 0);
      await settled();
      expect(times(storage.run(A, 0, 100))).toEqual([1, 4, 6, 9]);
    });

    test('a removed write is gone from its history and its run, and may come again', async () => {
      storage.insert(write(A, 1, 'k'), 0);
      storage.insert(write(A, 2, 'k'), 1);
      storage.remove('k', 0);
      await settled();
      expect(storage.history('k').map((w) => w.acceptTime)).toEqual([2]);
      expect(times(storage.run(A, 0, 100))).toEqual([2]);
      expect(storage.size).toBe(1);
      storage.insert(write(A, 1, 'k'), 0);
      await settled();
      expect(times(storage.run(A, 0, 100))).toEqual([1, 2]);
      storage.remove('k', 1);
      storage.remove('k', 0);
      await settled();
      expect(all(storage.keys())).toEqual([]);
      expect(storage.size).toBe(0);
    });

    test('inserting several writes at once orders them as if inserted one by one', async () => {
      for (const [i, time] of [2, 4, 6].entries()) storage.insert(write(A, time, 'k'), i);
      const late = [1, 5, 7, 8].map((time) => write(B, time, 'k'));
      storage.insertAll('k', late, [0, 3, 5, 6]);
      await settled();
      expect(storage.history('k').map((w) => w.acceptTime)).toEqual([1, 2, 4, 5, 6, 7, 8]);
      expect([times(storage.run(A, 0, 100)), times(storage.run(B, 0, 100))]).toEqual([
        [2, 4, 6],
        [1, 5, 7, 8],
      ]);
      expect([storage.size, storage.highestTime]).toEqual([7, 8]);
    });

    test('several writes of a history leave it at once', async () => {
      for (let time = 1; time <= 9; time++) storage.insert(write(time % 2 === 0 ? A : B, time, 'k'), time - 1);
      storage.remove('k', 5, 3);
      storage.remove('k', 0, 4);
      await settled();
      expect(storage.history('k').map((w) => w.acceptTime)).toEqual([5, 9]);
      expect([times(storage.run(A, 0, 100)), times(storage.run(B, 0, 100))]).toEqual([[], [5, 9]]);
      expect(storage.size).toBe(2);
      storage.remove('k', 0, 2);
      await settled();
      expect([storage.size, all(storage.keys())]).toEqual([0, []]);
    });

    test('a run stays valid while writes come and go', async () => {
      for (let time = 1; time <= 1_000; time++) storage.insert(write(A, time, `k${time}`), 0);
      const run = storage.run(A, 0, 1_000);
      const seen: number[] = [];
      for (let next = run.next(); next.done !== true; next = run.next()) {
        const { acceptTime } = next.value;
        seen.push(acceptTime);
        storage.remove(`k${acceptTime}`, 0);
        if (acceptTime < 1_000 && acceptTime % 3 === 0) storage.remove(`k${acceptTime + 1}`, 0);
      }
      const expected: number[] = [];
      for (let time = 1; time <= 1_000; time++) {
        expected.push(time);
        if (time % 3 === 0) time++;
      }
      await settled();
      expect(seen).toEqual(expected);
      expect(storage.size).toBe(0);
    });

    test('the parts of a batch share a stamp, are ordered by key in their run, and are added and removed individually', async () => {
      const keys = Array.from({ length: 128 }, (_, i) => `k${i}`);
      const sorted = [...keys].sort();
      for (const key of keys) storage.insert({ ...write(A, 5, key), part: true }, 0);
      storage.insert(write(A, 4, 'k7'), 0);
      storage.insert(write(A, 6, 'a'), 0);
      await settled();
      const parts = all(storage.run(A, 4, 5));
      expect(parts.map(({ key }) => key)).toEqual(sorted);
      expect(parts.every(({ acceptTime, part }) => acceptTime === 5 && part === true)).toBe(true);
      expect(all(storage.run(A, 0, 100)).map(({ key }) => key)).toEqual(['k7', ...sorted, 'a']);
      expect([storage.size, storage.count(A, 4, 5), storage.count(A, 5, 9)]).toEqual([130, 128, 1]);
      storage.remove('k7', 1);
      storage.settle('k8', true);
      await settled();
      expect(storage.base('k8')).toEqual({ ...write(A, 5, 'k8'), part: true });
      expect(all(storage.run(A, 4, 5)).map(({ key }) => key)).toEqual(
        sorted.filter((key) => key !== 'k7' && key !== 'k8'),
      );
      storage.insert({ ...write(A, 5, 'k7'), part: true }, 1);
      const run = storage.run(A, 4, 5);
      const seen: string[] = [];
      for (let next = run.next(); next.done !== true; next = run.next()) {
        const { key } = next.value;
        seen.push(key);
        storage.remove(key, key === 'k7' ? 1 : 0);
        // An entry inserted before its position is skipped.
        if (key === 'k50') storage.insert({ ...write(A, 5, 'k0'), part: true }, 0);
      }
      await settled();
      expect(seen).toEqual(sorted.filter((key) => key !== 'k8'));
      expect(all(storage.run(A, 0, 100)).map(({ key }) => key)).toEqual(['k7', 'k0', 'a']);
    });

    test('the vector is what was saved last, and never goes back', async () => {
      storage.saveSeen(A, 0);
      storage.saveSeen(B, 5);
      storage.saveSeen(B, 9);
      storage.lowerSeen(B, 7);
      storage.lowerSeen(B, 8);
      await settled();
      expect(storage.loadSeen().sorted()).toEqual([
        [A, 0],
        [B, 7],
      ]);
    });

    test('a settled write leaves the log for the base of its key', async () => {
      storage.insert(write(A, 1, 'k'), 0);
      storage.insert(write(B, 2, 'k'), 1);
      storage.settle('k', true);
      await settled();
      expect(storage.base('k')).toEqual(write(A, 1, 'k'));
      expect(storage.history('k').map((w) => w.acceptTime)).toEqual([2]);
      expect(times(storage.run(A, 0, 100))).toEqual([]);
      expect(times(storage.run(B, 0, 100))).toEqual([2]);
      expect([storage.size, storage.keyCount]).toEqual([1, 1]);
      storage.settle('k', true);
      await settled();
      expect(storage.base('k')).toEqual(write(B, 2, 'k'));
      expect([storage.history('k').length, storage.size, storage.keyCount]).toEqual([0, 0, 1]);
      expect(all(storage.keys())).toEqual(['k']);
      expect([...storage.origins()].sort()).toEqual([A, B]);
      expect(storage.highestTime).toBe(2);
    });

    test('a settled write that leaves its key absent takes the base with it', async () => {
      for (const time of [1, 2, 3]) storage.insert(write(A, time, 'k'), time - 1);
      storage.settle('k', true);
      storage.settle('k', false);
      await settled();
      expect(storage.base('k')).toBeNull();
      expect(storage.history('k').map((w) => w.acceptTime)).toEqual([3]);
      expect(all(storage.keys())).toEqual(['k']);
      storage.settle('k', false);
      await settled();
      expect([storage.size, storage.keyCount, all(storage.keys())]).toEqual([0, 0, []]);
      storage.insert(write(A, 4, 'k'), 0);
      await settled();
      expect([storage.base('k'), storage.history('k').length, storage.keyCount]).toEqual([null, 1, 1]);
    });

    test('a base is added and removed independently of the history', async () => {
      storage.setBase('k', write(A, 1, 'k'));
      storage.setBase('l', write(A, 2, 'l'));
      storage.insert(write(B, 3, 'k'), 0);
      await settled();
      expect(all(storage.keys())).toEqual(['k', 'l']);
      expect([storage.size, storage.keyCount]).toEqual([1, 2]);
      expect(times(storage.run(A, 0, 100))).toEqual([]);
      expect([storage.base('k'), storage.base('l')]).toEqual([write(A, 1, 'k'), write(A, 2, 'l')]);
      storage.setBase('k', write(B, 2, 'k'));
      await settled();
      expect(storage.base('k')).toEqual(write(B, 2, 'k'));
      storage.remove('k', 0);
      await settled();
      expect(all(storage.keys())).toEqual(['k', 'l']);
      storage.setBase('k', null);
      storage.setBase('m', null);
      await settled();
      expect(all(storage.keys())).toEqual(['l']);
      expect([storage.size, storage.keyCount]).toEqual([0, 1]);
    });

    test('finds expiring bases, earliest first', async () => {
      const lasting = (origin: typeof A, acceptTime: number, key: string, expires: number): Write<KvOperation> => {
        const value = new TextEncoder().encode(key);
        return { ...write(origin, acceptTime, key), operation: { kind: 'put', value, ttlMs: 5, expires } };
      };
      const keysThat = (upTo: number): string[] => all(storage.expiring(upTo)).map(({ key }) => key);
      await settled();
      expect(keysThat(1_000)).toEqual([]);
      storage.setBase('k', lasting(A, 1, 'k', 30));
      storage.setBase('l', lasting(B, 2, 'l', 20));
      storage.setBase('m', write(A, 3, 'm'));
      for (const [i, key] of ['n', 'o'].entries()) {
        storage.insert(lasting(A, 4 + i, key, 20), 0);
        // In the log it may yet be overwritten.
        expect(keysThat(1_000)).not.toContain(key);
        storage.settle(key, true);
      }
      await settled();
      expect([keysThat(19), keysThat(20), keysThat(30)]).toEqual([[], ['l', 'n', 'o'], ['l', 'n', 'o', 'k']]);
      expect(all(storage.expiring(20))[0]).toEqual(lasting(B, 2, 'l', 20));
      storage.setBase('l', lasting(B, 6, 'l', 40));
      storage.setBase('n', null);
      storage.setBase('o', write(A, 7, 'o'));
      await settled();
      expect(keysThat(1_000)).toEqual(['k', 'l']);
      storage.insert(lasting(A, 8, 'k', 50), 0);
      storage.settle('k', false);
      storage.setBase('m', lasting(A, 9, 'm', 40));
      await settled();
      expect([keysThat(39), keysThat(1_000)]).toEqual([[], ['l', 'm']]);
      expect([...storage.origins()]).toEqual([A]);
    });

    test('estimates the number of writes in a run between two times', async () => {
      for (const time of [1, 3, 4, 7]) storage.insert(write(A, time, `k${time}`), 0);
      await settled();
      expect([storage.count(A, 0, Number.POSITIVE_INFINITY), storage.count(B, 0, 100)]).toEqual([4, 0]);
      expect([storage.count(A, 1, 4), storage.count(A, 4, 4), storage.count(A, 7, 100)]).toEqual([2, 0, 0]);
      for (let time = 101; time <= 1_000; time++) storage.insert(write(A, time, `k${time}`), 0);
      for (let time = 101; time <= 900; time++) storage.remove(`k${time}`, 0);
      await settled();
      expect(storage.count(A, 0, 1_000)).toBeGreaterThanOrEqual(100);
      expect(storage.count(A, 0, 1_000)).toBeLessThanOrEqual(250);
    });

    test('a base keeps its summary, which may name origins that have no write here', async () => {
      const summary = {
        anchor: { origin: B, acceptTime: 1 },
        shares: [{ origin: C, first: 2, acceptTime: 3, sum: -4 }],
        repeats: [{ origin: originOf('d' as ReplicaId, 1), acceptTime: 9 }],
        kind: 'sum',
        isSeeded: false,
        isInexact: true,
        opaqueUpTo: 0,
      } as const;
      const base = { ...write(A, 5, 'k'), summary };
      storage.setBase('k', base);
      await settled();
      expect(storage.base('k')).toEqual(base);
    });

    test('the state is what was saved last, as it was then', async () => {
      const vector = new VersionVector([[A, 5]]);
      const first: ReplicaState = {
        baseTime: 4,
        baseVector: vector,
        formerStamps: new VersionVector([[B, 3]]),
        retired: [B],
        clock: 9,
        delivered: 2,
        compaction: {
          retention: { horizon: { ms: null, setAt: 1 }, uptime: 8, recent: [{ until: 3, time: 2 }], waiting: [] },
          tombstones: 2,
          forgotten: new VersionVector([[B, 1]]),
          pages: { time: 7, after: 'é', vector: new VersionVector([[A, 1]]), target: new VersionVector([[A, 2]]) },
          awaited: { from: B, vector: new VersionVector([[A, 3]]), isBehind: true },
          snapshot: new VersionVector([[A, 4]]),
          corrections: [{ origin: B, after: 5, upTo: 6 }],
          gaps: [{ origin: A, after: 1, upTo: 4 }],
          isMixed: true,
        },
      };
      storage.saveState(first);
      vector.raise(A, 6);
      const kept = new VersionVector([[A, 5]]);
      await settled();
      expect(storage.loadState()).toEqual({ ...first, baseVector: kept });
      const second = {
        baseTime: 0,
        baseVector: new VersionVector(),
        formerStamps: new VersionVector(),
        retired: [],
        clock: 0,
        delivered: 0,
        compaction: { tombstones: 0 },
      };
      storage.saveState(second);
      await settled();
      expect(storage.loadState()).toEqual(second);
    });

    test('after a flush nothing is left to flush', async () => {
      storage.insert(write(A, 1, 'k'), 0);
      await promised<void>((done) => storage.flush(done));
      await settled();
      expect(storage.dirty).toBe(false);
    });
  });
}
