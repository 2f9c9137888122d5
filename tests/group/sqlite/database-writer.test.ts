import { expect, test } from 'vitest';
import { DatabaseWriter } from '../../../src/group/sqlite/database-writer.js';

/* The commands that a member sends to its database process, which the test fakes. */

const ANSWER = Uint8Array.of(1);

function world() {
  const started = [];
  const timers = [];
  const told = [];
  const system = {
    clock: { now: () => 0 },
    timers: { after: (_ms, work) => timers.push(work) },
    start: (_path, _part, events) => {
      const orders = [];
      started.push({
        orders,
        open: (note = { flushed: 0, pages: 0, reached: 0 }) =>
          events.onReport({ done: [{ id: 0, answer: Buffer.from(JSON.stringify(note)) }], changes: [], commits: 0 }),
        answer: (state = {}, answer = ANSWER) => {
          const done = orders.splice(0).map(({ id }) => ({ id, answer }));
          events.onReport({ done, changes: [], commits: 0, ...state });
        },
        end: () => events.onEnd('SIGKILL'),
      });
      return { send: (order) => orders.push(order), kill: () => undefined };
    },
  };
  const writer = new DatabaseWriter('/nowhere', 0, system, {
    onReport: () => undefined,
    onAnswered: () => undefined,
    onEnd: () => told.push('end'),
    onLacking: (why) => told.push(why),
  });
  const passTime = () => {
    for (const work of timers.splice(0)) work();
  };
  const apply = (index, isFirst = true, isLast = true) => {
    const commit = { database: 'shop', isFirst, isLast, outcomes: [], changes: Uint8Array.of(index) };
    writer.apply({ index, epoch: 1, commit }, false);
  };
  return { writer, started, told, passTime, apply };
}

test('entries that come before the process has opened its file do not hide that earlier ones are missing', () => {
  const { writer, started, told, apply } = world();
  writer.expect(3);
  for (const index of [5, 6]) apply(index);
  started[0].open();
  expect(told).toEqual(['its file has only the entries up to 0']);
  const other = world();
  for (const index of [2, 3, 5]) other.apply(index);
  other.writer.expect(3);
  other.started[0].open();
  expect(other.told).toEqual([]);
  expect(other.writer.isComplete).toBe(true);
});

test('a statement that is aborted while the file is replaced does not block the next process', () => {
  const { writer, started, told } = world();
  started[0].open();
  writer.pause(() => told.push('paused'));
  started[0].end();
  const answers = [];
  writer.execute({ kind: 'digest' }, (answer) => answers.push(answer));
  writer.restart();
  expect(answers).toEqual([null]);
  expect(told).toEqual(['end', 'paused', 'end']);
  writer.resume();
  started[1].open();
  writer.execute({ kind: 'digest' }, (answer) => answers.push(answer));
  started[1].answer();
  expect(answers).toEqual([null, ANSWER]);
});

test('a checkpoint that ends with its process keeps no reader waiting', () => {
  const { writer, started, apply } = world();
  started[0].open();
  apply(1);
  writer.flush(1, 1, () => undefined);
  writer.checkpoint(0);
  expect(started[0].orders.at(-1)).toMatchObject({ kind: 'checkpoint', index: 1 });
  started[0].end();
  expect(writer.isStarved(100_000)).toBe(false);
});

test('replicated changes are applied in batches, before any command, and immediately if a caller waits', () => {
  const { writer, started, passTime, apply } = world();
  const [{ orders, open, answer }] = started;
  open();
  for (const index of [1, 2, 3]) apply(index);
  expect(orders).toEqual([]);
  passTime();
  expect(orders.map(({ changes }) => changes[0])).toEqual([1, 2, 3]);
  answer();
  apply(4);
  writer.execute({ kind: 'digest' }, () => undefined);
  expect(orders.map(({ kind }) => kind)).toEqual(['put', 'digest']);
  answer();
  apply(5);
  let isThere = false;
  writer.whenAt(6, () => {
    isThere = true;
  });
  apply(6);
  expect(orders.map(({ changes }) => changes[0])).toEqual([5, 6]);
  answer();
  expect(isThere).toBe(true);
  apply(7);
  started[0].end();
  passTime();
  started[1].open();
  expect(started[1].orders.map(({ changes }) => changes[0])).toEqual([1, 2, 3, 4, 5, 6, 7]);
});

test('a long SQLite WAL triggers a checkpoint that blocks no reader', () => {
  const { writer, started, apply } = world();
  const [{ orders, open, answer }] = started;
  open();
  apply(1);
  writer.execute({ kind: 'digest' }, () => undefined);
  expect(writer.isCheckpointDue).toBe(false);
  answer({ isLogLong: true });
  writer.checkpoint(0);
  expect(orders).toMatchObject([{ kind: 'checkpoint', index: 1 }]);
  answer({ isLogLong: true }, Uint8Array.of(0));
  expect(writer.mayCheckpoint(100_000)).toBe(true);
  expect(writer.isStarved(100_000)).toBe(false);
});

test('a digest matches its log index, even if it is requested before the process has opened its file', () => {
  const { writer, started, apply } = world();
  const digests = [];
  const digest = (index) => writer.digest(index, (answer) => digests.push([index, answer]));
  apply(1);
  digest(2);
  apply(3);
  digest(4);
  apply(5);
  digest(6);
  // A checkpoint has written entry 3 to the file.
  started[0].open({ flushed: 1, pages: 1, reached: 3 });
  expect(digests).toEqual([[2, null]]);
  expect(started[0].orders.map(({ kind, changes }) => changes?.[0] ?? kind)).toEqual([3, 'digest', 5, 'digest']);
  started[0].answer();
  expect(digests.slice(1)).toEqual([4, 6].map((index) => [index, ANSWER]));
});

test('a file is torn until the entries of an interrupted checkpoint are replayed', () => {
  const { writer, started, apply } = world();
  started[0].open({ flushed: 1, pages: 1, reached: 3 });
  apply(2);
  expect(writer.isTorn).toBe(true);
  apply(3);
  expect(writer.isTorn).toBe(false);
});

test('the rest of a commit after a snapshot is never applied: the file has all of it, or needs a copy', () => {
  const behind = world();
  behind.started[0].open();
  behind.apply(1, true, false);
  behind.writer.skip();
  behind.apply(3, false, false);
  behind.apply(4, false, true);
  behind.passTime();
  expect(behind.started[0].orders.map(({ changes }) => changes[0])).toEqual([1]);
  expect(behind.told).toEqual(['it lacks entries up to 4']);
  for (const [flushed, told] of [
    [0, ['its file has only the entries up to 0']],
    [4, []],
  ]) {
    const restarted = world();
    restarted.apply(4, false, true);
    restarted.started[0].open({ flushed, pages: 1, reached: flushed });
    expect(restarted.told).toEqual(told);
    expect(restarted.started[0].orders).toEqual([]);
  }
});
