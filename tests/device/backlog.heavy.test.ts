import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { Outbox } from '../../src/device/core/outbox.js';
import { View } from '../../src/device/core/view.js';
import { KvFolding } from '../../src/kv/machine/kv-folding.js';
import { memoryStorage } from './memory-storage.js';
import { World } from './world.js';

/* The work of an operation, counted beside a small and a large backlog. `npm run bench -- grow` has the times. */

const OFFLINE = { net: { up: false } };

/** Counts the records that a storage loads, and the characters that it commits. */
function metered(storage = memoryStorage()) {
  const { load, commit } = storage;
  const counts = { loaded: 0, committed: 0 };
  storage.load = async (...args) => {
    const records = await load(...args);
    counts.loaded += records.outbox.length;
    return records;
  };
  storage.commit = (change) => {
    counts.committed += change.pages.reduce((sum, [, text]) => sum + text.length, change.entry.length);
    return commit(change);
  };
  return Object.assign(storage, { counts });
}

const many = (count, call) => Promise.all(Array.from({ length: count }, (_, i) => call(i)));

describe('concurrent writes load each record at most a few times', () => {
  test('on a new device', async () => {
    const device = await new World().device([], { storage: metered() });
    await many(3_000, (i) => device.collection('row/').put(`${i}`, 'x'));
    expect(device.status.pending).toBe(3_000);
    expect(device.storage.counts.loaded).toBeLessThan(10);
  });

  test('while another tab writes too', async () => {
    const world = new World();
    const first = await world.device([], { storage: metered() });
    const second = await world.device([], { storage: memoryStorage(first.storage.data) });
    await many(2_000, (i) => [first, second][i % 2].counters('n/').increment('sold'));
    await new Promise((resolve) => first.core.refresh(resolve));
    expect(await first.counters('n/').get('sold', { partial: true })).toBe(2_000);
    expect(first.storage.counts.loaded).toBeLessThan(10_000);
  });
});

test('a read applies only the patches since the last read, also while a server accepts the earlier ones', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  a.put('form/1', '{}');
  const device = await world.device([a]);
  await device.sync();
  await device.offline();
  const forms = device.collection('form/', json());
  await many(3_000, (i) => forms.merge('1', { [`field${i % 50}`]: i }));
  await forms.get('1');
  const apply = vi.spyOn(KvFolding.prototype, 'apply');
  await forms.merge('1', { last: true });
  expect(await forms.get('1')).toMatchObject({ field49: 2_999, last: true });
  expect(apply).toHaveBeenCalledTimes(1);
  let applied = 0;
  device.core.subscribe(({ kind }) => {
    apply.mockClear();
    if (kind === 'data')
      device.core.read(
        (view) => view.getMany(['form/1']),
        () => undefined,
      );
    applied += apply.mock.calls.length;
  });
  await device.sync();
  apply.mockRestore();
  expect(applied).toBeLessThan(6_000);
  expect(await forms.get('1')).toEqual(JSON.parse(a.get('form/1')));
});

test('a short scan reads only its own keys beside many pending ones', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  const device = await world.device([a]);
  await device.sync();
  await device.offline();
  const rows = device.collection('row/');
  await many(20_000, (i) => rows.put(`${100_000 + i}`, 'x'));
  const apply = vi.spyOn(KvFolding.prototype, 'apply');
  const keysOf = async (options) => (await rows.scan({ limit: 2, ...options }).toArray()).map(({ key }) => key);
  expect([await keysOf({ from: '110000' }), await keysOf({ before: '110000', reverse: true })]).toEqual([
    ['110000', '110001'],
    ['109999', '109998'],
  ]);
  expect(apply).toHaveBeenCalledTimes(4);
  apply.mockRestore();
});

test('a backlog that the server refuses is sent without pauses, and not many times over', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  a.grant.write = [];
  const device = await world.device([a], OFFLINE);
  await many(2_000, (i) => device.collection('row/').put(`${i}`, 'x'));
  const begun = Date.now();
  await device.sync();
  expect(device.problems).toHaveLength(2_000);
  // The clock is simulated, and a round trip takes 2 ms.
  expect(Date.now() - begun).toBeLessThan(1_000);
  expect(device.net.sent.flatMap(({ writes = [] }) => writes).length).toBeLessThan(5_000);
});

describe('beside many problems', () => {
  async function withProblems(count) {
    const world = new World();
    const [a] = await world.cluster('a');
    const device = await world.device([a], { storage: metered(), ...OFFLINE });
    const problems = Array.from({ length: count }, (_, i) => {
      const parts = [[`row/${i}`, { kind: 'put', value: 'x'.repeat(100) }]];
      return { id: `${i}`, kind: 'refused', parts, code: 'ERR_DENIED', message: 'no', at: 0 };
    });
    await new Promise((resolve) => device.core.changeProblems(problems, [], resolve));
    return { world, device };
  }

  test('dismissing one writes as much as beside few', async () => {
    const written = [];
    for (const count of [600, 30_000]) {
      const { device } = await withProblems(count);
      for (let i = 0; i < 70; i++) await device.problems[0].dismiss();
      device.storage.counts.committed = 0;
      for (let i = 0; i < 200; i++) await device.problems[0].dismiss();
      expect(device.problems).toHaveLength(count - 270);
      written.push(device.storage.counts.committed);
    }
    expect(written[1]).toBeLessThan(1.5 * written[0]);
  });

  test('all can be dismissed at once, or concurrently, and none stays in the storage', async () => {
    const { world, device } = await withProblems(2_000);
    await Promise.all(device.problems.slice(0, 500).map((problem) => problem.dismiss()));
    const other = await world.device([], { storage: memoryStorage(device.storage.data) });
    expect(other.problems.map(({ id }) => id)).toEqual(Array.from({ length: 1_500 }, (_, i) => `${500 + i}`));
    await other.dismiss(other.problems);
    await device.dismiss(device.problems);
    expect([device.problems, other.problems]).toEqual([[], []]);
    await world.pass(0);
    expect(JSON.stringify([...device.storage.data.pages, ...device.storage.data.journal])).not.toContain('row/');
    await expect(device.dismiss()).rejects.toMatchObject({ code: 'ERR_OPTION' });
  });

  test('tabs agree on them, however long one has not looked', async () => {
    const step = fc.tuple(fc.nat(2), fc.constantFrom('add', 'dismiss', 'idle'), fc.integer({ min: 1, max: 300 }));
    const world = new World();
    const agree = async (steps) => {
      const first = await world.device([]);
      const open = () => world.device([], { storage: memoryStorage(first.storage.data) });
      const tabs = [first, await open(), await open()];
      let [expected, count] = [[], 0];
      for (const [tab, what, size] of steps) {
        const change = (add, remove) => new Promise((done) => tabs[tab].core.changeProblems(add, remove, done));
        const problemOf = () => ({ id: `${count++}`, kind: 'lost', parts: [], code: 'ERR_GONE', message: '', at: 0 });
        const added = what === 'add' ? Array.from({ length: size }, problemOf) : [];
        const removed = what === 'dismiss' ? expected.filter((_, i) => i % size === 0) : [];
        await change(added, removed);
        expected = [...expected.filter((id) => !removed.includes(id)), ...added.map(({ id }) => id)];
        for (let i = 0; what === 'idle' && i < size / 2; i++)
          await tabs[tab].follow(`${count++}/`).then(() => tabs[tab].followOnly([]));
      }
      for (const tab of [...tabs, await open()]) {
        await new Promise((done) => tab.core.refresh(done));
        expect(tab.problems.map(({ id }) => id)).toEqual(expected);
      }
    };
    await fc.assert(fc.property(fc.array(step, { maxLength: 12 }), agree), { numRuns: 30 });
  });
});

describe('a write', () => {
  test('shows before it is stored, and disappears if it cannot be', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    const device = await world.device([a]);
    await device.sync();
    const { append } = device.storage;
    const flushes = [];
    device.storage.append = (record) => new Promise((resolve, reject) => flushes.push({ record, resolve, reject }));
    const sold = device.counters('n/');
    const writes = Promise.allSettled([sold.increment('sold', 1), sold.increment('sold', 10)]);
    expect([await sold.get('sold'), device.status.pending]).toEqual([11, 0]);
    flushes[0].reject(new Error('the disk is full'));
    await world.pass(0);
    expect(await sold.get('sold')).toBe(10);
    const number = await append(flushes[1].record);
    // Another tab's notice loads the record, and a server accepts it, before the storage answers.
    device.core.refresh(() => undefined);
    await world.pass(100);
    expect([await sold.get('sold'), a.get('n/sold')]).toEqual([10, '10']);
    flushes[1].resolve(number);
    expect((await writes).map(({ status }) => status)).toEqual(['rejected', 'fulfilled']);
    expect(await sold.get('sold')).toBe(10);
  });

  test('is previewed as a replay of all pending writes would show it', async () => {
    const operation = fc.oneof(
      fc.record({ kind: fc.constant('append'), value: fc.constantFrom('a', 'b', 'c') }),
      fc.record({ kind: fc.constantFrom('put', 'putIfAbsent'), value: fc.constantFrom('x', 'y') }),
      fc.constant({ kind: 'delete' }),
    );
    const kind = fc.constantFrom('show', 'show', 'store', 'store', 'fail', 'other tab', 'accept', 'foreign', 'rewind');
    const applied = (value, { kind, value: given }) =>
      ({ append: (value ?? '') + given, put: given, putIfAbsent: value ?? given, delete: undefined })[kind];
    const agrees = (steps) => {
      const outbox = new Outbox();
      const meta = { mark: 0, first: 1, trimmed: 0, refusals: [], loaded: [''], follow: [''] };
      const [stored, unstored] = [[], []];
      let [entry, tag] = [undefined, 0];
      const store = { meta, outbox, pages: { need: () => undefined, get: () => entry } };
      const add = (write, it) =>
        outbox.add({ ...write, number: stored.push(it), length: 1, parts: [['k', it, 0]] }, new Set());
      const setState = (value, mark) => {
        [entry, meta.mark] = [value === undefined ? undefined : ['k', value, 1], mark];
        outbox.settle(meta, new Set());
      };
      for (const [what, it, reads] of steps) {
        if (what === 'show') unstored.push([outbox.show([['k', it]], 0, () => ++tag), it]);
        if (what === 'store' && unstored.length > 0) add(...unstored.shift());
        if (what === 'fail' && unstored.length > 0) outbox.withdraw(unstored.shift()[0], new Set());
        if (what === 'other tab') add({ tag: ++tag, at: 0 }, it);
        if (what === 'accept' && meta.mark < stored.length)
          setState(applied(entry?.[1], stored[meta.mark]), meta.mark + 1);
        if (what === 'foreign') setState(applied(entry?.[1], it), meta.mark);
        if (what === 'rewind') setState(undefined, 0);
        if (!reads) continue;
        const [shown] = new View(store, null, 0, 0).getMany(['k']);
        const pending = [...stored.slice(meta.mark), ...unstored.map(([, each]) => each)];
        expect(shown && new TextDecoder().decode(shown.value)).toBe(pending.reduce(applied, entry?.[1]));
      }
    };
    await fc.assert(fc.property(fc.array(fc.tuple(kind, operation, fc.boolean()), { size: 'large' }), agrees), {
      numRuns: 300,
    });
  });
});
