import { describe, expect, test } from 'vitest';
import { promised } from '../../../src/base/outcome.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { ownPartOf } from '../../../src/kv/core/restricted/own-part.js';
import { DEFAULT_SETTINGS } from '../../../src/kv/driver/settings.js';
import { Stabilizer } from '../../../src/kv/driver/stabilizer.js';
import { planUndo } from '../../../src/kv/history/undo.js';
import { checkParts, excessOfChecks } from '../../../src/kv/machine/kv-batch.js';
import { DAY, World } from '../../device/world.js';
import { codeOf, openOffice } from '../history/office.js';

/* The limits of a replica, against a caller that asks for more. */

const MIB = 2 ** 20;
const HALF = 'x'.repeat(MIB / 2);
const UNLIMITED = 1_000_000;
const times = (length, make) => Array.from({ length }, (_, at) => make(at));

/** Two replicas. `ask` calls the first, which has `count` keys with `value`. */
async function holding(count, value, options = {}) {
  const world = new World(options);
  const [a, b] = await world.cluster('a', 'b');
  const keys = times(count, (at) => `k${at}`);
  for (const key of keys) a.put(key, value);
  const ask = (name, request) => world.until(promised((done) => a.driver[name]({ needs: null, ...request }, done)));
  return { world, a, b, keys, ask };
}

test('several keys are read together up to 8 MiB', async () => {
  const { ask, keys } = await holding(17, HALF);
  expect(await codeOf(ask('readMany', { keys: keys.slice(1) }))).toBe('ok');
  expect(await codeOf(ask('readMany', { keys }))).toBe('ERR_FRAME_TOO_LARGE');
});

describe('a page ends after 1 MiB', () => {
  test('of the store', async () => {
    const { ask } = await holding(4, HALF);
    const { entries, more } = await ask('store', { after: null, entriesMax: UNLIMITED });
    expect([entries.length, more]).toEqual([2, true]);
  });

  test('of a scan', async () => {
    const { ask } = await holding(4, HALF);
    const request = { range: { from: null, before: null }, reverse: false, after: null, hold: false, snapshot: null };
    expect((await ask('scan', { ...request, entriesMax: UNLIMITED })).entries.length).toBe(2);
  });

  test('of a watch', async () => {
    const { ask, a, keys } = await holding(4, 'x');
    const request = { prefix: 'k', changesMax: UNLIMITED, budgetMs: 0 };
    const { cursor } = await ask('watch', { ...request, from: { kind: 'now' } });
    for (const key of keys) a.put(key, HALF);
    expect((await ask('watch', { ...request, from: { kind: 'cursor', cursor } })).changes.length).toBe(2);
  });

  test('of conflicts', async () => {
    const { world, ask, a, b, keys } = await holding(4, HALF);
    for (const key of keys) b.put(key, `b${HALF}`);
    await world.exchange(a, b);
    const request = { prefix: '', conflictsMax: UNLIMITED };
    const { cursor } = await ask('conflicts', { ...request, from: { kind: 'start' } });
    const { conflicts, more } = await ask('conflicts', { ...request, from: { kind: 'cursor', cursor } });
    expect([conflicts.length, more]).toEqual([2, true]);
  });

  test('of kept history', async () => {
    const { docs, pass } = await openOffice();
    for (let at = 0; at < 4; at++) await docs().put('1', `${at}${HALF}`);
    await pass();
    const { writes, cursor } = await docs().history('1');
    // A write counts with the value that it has left.
    expect([writes.length, cursor]).toEqual([1, expect.anything()]);
  });
});

test.each([
  ['4,096 writes', 4_100, 'x', 4_096],
  ['1 MiB', 4, HALF, 2],
])("a page of a key's history ends after %s", async (_, count, value, max) => {
  const { ask, a } = await holding(0, '', { terms: { history: 'whole' } });
  for (let at = 0; at < count; at++) a.put('k', `${at}${value}`);
  const { writes, more } = await ask('history', { key: 'k', after: null, only: null, writesMax: UNLIMITED });
  expect([writes.length, more]).toEqual([max, true]);
});

test('one call of a watch examines at most 4,096 keys, even if it has nothing to report', async () => {
  const { world, a, b, ask } = await holding(0, '');
  for (let at = 0; at < 5_000; at++) a.put(`k${at}`, 'x', { ttlMs: DAY });
  a.put('kept', 'x');
  await world.compact([a, b]);
  world.jump(DAY);
  const cursor = { told: new VersionVector(), target: new VersionVector(), store: null };
  const request = { prefix: 'k', from: { kind: 'cursor', cursor }, changesMax: UNLIMITED, budgetMs: 0 };
  expect(await ask('watch', request)).toMatchObject({ changes: [], more: true });
});

test('a digest has at most 1,024 ranges', async () => {
  const { ask } = await holding(1_100, 'x');
  expect((await ask('digest', { after: null, upTo: null, ends: [], keysMax: 1, asOf: 0 })).ranges).toHaveLength(1_024);
});

test.each([
  ['at most 64 calls wait for pulls', [...times(64, () => 1), 1]],
  ['a call pulls from at most 4,096 neighbours', [4_096, 4_097]],
])('%s', (_, counts) => {
  const stabilizer = new Stabilizer({ settings: DEFAULT_SETTINGS, timers: { after() {} }, pullFrom() {} });
  const refused = [];
  for (const [at, count] of counts.entries())
    stabilizer.stabilize({ peers: times(count, String), budgetMs: 1 }, ({ error }) => refused.push([at, error.code]));
  expect(refused).toEqual([[counts.length - 1, 'ERR_OVERLOADED']]);
});

test('history is kept for at most 256 prefixes, of limited length', async () => {
  const { a } = await openOffice({ keepMs: 0 });
  expect(await codeOf(a.keepHistory('p'.repeat(4_000), DAY))).toBe('ERR_OPTION');
  for (let at = 0; at < 256; at++) await a.keepHistory(`${at}/`, DAY);
  expect(await codeOf(a.keepHistory('more/', DAY))).toBe('ERR_OPTION');
});

test('an undo plans at most 50,000 connected revisions, where 8 KiB count as one', async () => {
  const { core } = (await holding(0, '')).a;
  const stored = { core, subjects: () => ['k'], revisionsOf: () => ({ revisions: [], bytes: 50_000 * 8_192 }) };
  expect(() => planUndo(stored, { prefix: 'k' })).toThrow('more than 50000 revisions');
});

const part = (bytes) => (at) => ({ key: `k${at}`, operation: { kind: 'put', value: new Uint8Array(bytes) } });
const check = (bytes) => (at) => ({ key: `k${at}`, expected: new Uint8Array(bytes) });

test.each([
  ['128 writes', checkParts, 128, part(1)],
  ['1 MiB of writes', checkParts, 10, part(100_000)],
  ['128 checks', excessOfChecks, 128, check(1)],
  ['2 MiB of checks', excessOfChecks, 20, check(100_000)],
])('a batch has at most %s', (_, errorOf, max, make) => {
  expect([errorOf(times(max, make)), errorOf(times(max + 1, make))?.code]).toEqual([null, 'ERR_BATCH']);
});

test("a restricted replica's snapshot brings no forged record, and only its own conflicts on its own keys", () => {
  const restrictions = {
    mayWrite: (key) => key.startsWith('till/'),
    isTrustedFor: (origin) => origin === 'till#1',
    isForged: (key) => key === 'till/forged',
  };
  const entries = ['till/sale', 'till/forged'].map((key) => ({ key, origin: 'till#1', acceptTime: 1 }));
  const lost = [
    ['till/sale', 'till#1'],
    ['till/sale', 'depot#1'],
    ['menu/tea', 'till#1'],
  ].map(([key, origin]) => ({ key, lost: { stamp: { origin, acceptTime: 1 } } }));
  const { page } = ownPartOf(
    { seen: new VersionVector() },
    { entries, lost, vector: new VersionVector() },
    restrictions,
  );
  expect([page.entries, page.lost]).toEqual([[entries[0]], [lost[0]]]);
});
