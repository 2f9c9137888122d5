import { expect, onTestFinished, test, vi } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { LongHistories } from '../../../src/kv/core/keys/long-histories.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import type { AcceptStamp } from '../../../src/kv/core/model/write.js';
import { KvFolding } from '../../../src/kv/machine/kv-folding.js';
import { Counted } from './counted.js';
import { EAGER, fold, introduce, pull, settle } from './replicas.js';
import { DELETE, HOUR, lasting, patch, put, Sites } from './sites.js';

const jobOf = (i: number): string => `job/${String(i).padStart(5, '0')}`;

test.each([
  ['in the log', false, false, 0],
  ['that are compacted', true, false, 0],
  ['from the end', false, true, 0],
  ['and a job that is stuck', false, false, 1],
])('the next job is cheap to find behind 1,000 deletes %s', (_, isCompacted, reverse, stuck) => {
  const site = new Counted('a', { core: EAGER, storage: { layerKeysMax: 256 } });
  const nth = (i: number): string => jobOf(reverse ? 2_000 - i : i);
  for (let i = 0; i < 1_100; i++) site.write(nth(i), put('v'));
  const take = (i: number): number =>
    site.workOf(() => {
      expect(site.scan({ reverse, entriesMax: 1 + stuck }).entries[stuck]?.key).toBe(nth(i));
      site.write(nth(i), DELETE);
    });
  const atFirst = take(stuck);
  for (let i = stuck + 1; i < 1_000; i++) site.write(nth(i), DELETE);
  if (isCompacted) fold(site.replica);
  take(1_000);
  const later = Array.from({ length: 50 }, (_, i) => take(1_001 + i)).sort((a, b) => a - b);
  // The median leaves out a checkpoint.
  expect(later[25]).toBeLessThan(3 * atFirst);
});

test('a scan that skips deleted keys finds every value, and depends on every delete that it has passed', () => {
  for (let seed = 0; seed < 20; seed++) {
    const random = seededRandom(seed);
    const options = { core: { absentKeysMax: 1, scanKeysMax: 3 + seed }, storage: { layerKeysMax: 16 } };
    const [a, b] = [new Counted('a', options), new Counted('b', options)];
    introduce([a.replica, b.replica]);
    /** By key, its delete; null while it has a value. */
    const model = new Map<string, AcceptStamp | null>();
    for (let step = 0; step < 300; step++) {
      const [key, isPut, writer] = [jobOf(random.below(30)), random.below(6) === 0, random.below(2) === 0 ? a : b];
      const stamp = writer.write(key, isPut ? put('v') : DELETE);
      model.set(key, isPut ? null : stamp);
      pull((writer === a ? b : a).replica, writer.replica);
      if (random.below(40) === 0) settle([a.replica, b.replica]);
      if (random.below(2) === 0) continue;

      const range = {
        from: random.below(2) === 0 ? 'job/' : jobOf(random.below(15)),
        before: jobOf(15 + random.below(20)),
      };
      const reverse = random.below(2) === 0;
      const page = a.scan({ range, reverse, entriesMax: 1 + random.below(4) });
      const { upTo } = page;
      const isPassed = (it: string): boolean =>
        it >= range.from && it < range.before && (upTo === null || (reverse ? it >= upTo : it <= upTo));
      const passed = [...model.keys()].filter(isPassed).sort();
      expect(page.entries.map((entry) => entry.key).sort()).toEqual(passed.filter((it) => model.get(it) === null));
      const isUncovered = (it: string): boolean => {
        const deleted = model.get(it);
        const needs = (page.unnamed ?? new VersionVector()).join(
          page.absent?.find((absent) => absent.key === it)?.basis,
        );
        return deleted != null && !needs.includes(deleted);
      };
      expect(passed.filter(isUncovered), `seed ${seed}, step ${step}`).toEqual([]);
    }
  }
});

test('a snapshot still shows the jobs that later scans skip as deleted', () => {
  const site = new Counted('a', { core: { absentKeysMax: 1 } });
  for (let i = 0; i < 10; i++) site.write(jobOf(i), put('v'));
  const { snapshot, upTo: after } = site.scan({ hold: true });
  for (let i = 0; i < 9; i++) site.write(jobOf(i), DELETE);
  expect(site.scan().entries[0]?.key).toBe(jobOf(9));
  expect(site.scan({ snapshot, after, entriesMax: 100 }).entries).toHaveLength(9);
});

test('polling an emptied queue is cheap, and finds a job that is put back', () => {
  const site = new Counted('a');
  for (const operation of [put('v'), DELETE]) for (let i = 0; i < 1_000; i++) site.write(jobOf(i), operation);
  const atFirst = site.workOf(() => site.scan());
  expect(site.workOf(() => expect(site.scan().entries).toEqual([]))).toBeLessThan(atFirst / 100);
  site.write(jobOf(500), put('again'));
  expect(site.scan().entries[0]?.key).toBe(jobOf(500));
});

test('a scan skips expired keys, and finds them again once a fast clock is corrected', () => {
  const [site] = Sites.today().cluster('a');
  for (let i = 0; i < 1_000; i++) site.batch({ [jobOf(i)]: lasting('call', HOUR) });
  const read = vi.spyOn(LongHistories.prototype, 'readEntry');
  onTestFinished(() => read.mockRestore());
  const scan = () => {
    read.mockClear();
    const request = { range: { from: 'job/', before: 'job0' }, reverse: false, after: null, entriesMax: 2_000 };
    const { entries } = site.replica.reader.scan({ ...request, hold: false, snapshot: null, needs: null }, site.now);
    return { found: entries.length, reads: read.mock.calls.length };
  };
  site.skewMs = 2 * HOUR;
  expect(scan().reads).toBeGreaterThanOrEqual(1_000);
  expect(scan()).toEqual({ found: 0, reads: expect.toSatisfy((reads) => reads < 10) });
  site.batch({ [jobOf(500)]: put('again') });
  expect(scan().found).toBe(1);
  site.skewMs = 0;
  expect(scan().found).toBe(1_000);
});

test.each([
  [1, 100_000],
  [2_000, 1_000],
])('%i patched records of %i bytes are patched at their first read only', (count, bytes) => {
  const [site] = Sites.today().cluster('a');
  const keys = Array.from({ length: count }, (_, i) => jobOf(i));
  for (const operation of [put(`{"note":"${'x'.repeat(bytes)}"}`), patch({ a: 1 }), patch({ b: 2 })])
    for (const key of keys) site.batch({ [key]: operation });
  const readAll = () => keys.map((key) => site.replica.read({ key, needs: null }, site.now).value.length);
  expect(new Set(readAll())).toEqual(new Set([bytes + '{"note":"","a":1,"b":2}'.length]));
  const apply = vi.spyOn(KvFolding.prototype, 'apply');
  onTestFinished(() => apply.mockRestore());
  readAll();
  expect(apply).toHaveBeenCalledTimes(0);
});
