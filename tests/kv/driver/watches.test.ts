import { beforeEach, describe, expect, test, vi } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import type { Outcome } from '../../../src/base/outcome.js';
import type { WatchCursor, WatchReply, WatchRequest } from '../../../src/kv/core/messages/watch.js';
import { Watches } from '../../../src/kv/core/reads/watches.js';
import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { type Node, TERMS, World } from './world.js';

const HOUR = 3_600_000;
type Reply = WatchReply<Uint8Array>;

let world: World;
beforeEach(() => {
  world = new World();
});

function ask(node: Node, request: Partial<WatchRequest> = {}): Outcome<Reply>[] {
  const whole: WatchRequest = {
    prefix: '',
    from: { kind: 'now' },
    needs: null,
    changesMax: 10,
    budgetMs: 0,
    name: null,
    ...request,
  };
  const answers: Outcome<Reply>[] = [];
  node.line.watch(whole, 120_000, (outcome) => answers.push(outcome));
  return answers;
}

function begin(node: Node): WatchCursor {
  const answers = ask(node);
  world.sleep(20);
  const [outcome] = answers;
  if (outcome?.ok !== true || outcome.value.kind !== 'changes') throw new Error('it did not begin');
  return outcome.value.cursor;
}

/** A watch that waits for 20 seconds by default. */
function wait(node: Node, prefix: string, request: Partial<WatchRequest> = {}): Outcome<Reply>[] {
  const answers = ask(node, { prefix, from: { kind: 'cursor', cursor: begin(node) }, budgetMs: 20_000, ...request });
  world.sleep(20);
  return answers;
}

/** The delivered keys, or the other kind of reply. */
function toldTo(answers: readonly Outcome<Reply>[]): unknown {
  return answers.map((outcome) => {
    if (!outcome.ok) return outcome.error.code;
    return outcome.value.kind === 'changes' ? outcome.value.changes.map(({ key }) => key) : 'missing';
  });
}

describe('a watch that waits', () => {
  test('is answered when a key of its prefix changes, and not before', () => {
    const a = world.start('a');
    const answers = wait(a, 'k/');
    world.put(a, 'k');
    world.sleep(100);
    expect(answers).toEqual([]);
    world.put(a, 'k/1');
    world.sleep(20);
    expect(toldTo(answers)).toEqual([['k/1']]);
  });

  test('is answered when the change has arrived from a neighbour and is claimed', () => {
    const [a, b] = [world.start('a', { antiEntropyMs: HOUR }), world.start('b', { antiEntropyMs: HOUR })];
    world.link(a, b);
    const answers = wait(b, 'k');
    world.put(a, 'k');
    world.sleep(50);
    expect(toldTo(answers)).toEqual([['k']]);
  });

  test('is answered with the earlier writes of a transfer once they are claimed', () => {
    const [a, b] = [world.start('a'), world.start('b', { batchWritesMax: 1 })];
    world.link(a, b);
    world.put(a, 'k');
    for (let i = 0; i < 60; i++) world.put(a, `x${i}`);
    const cursor = begin(b);
    const request = { peers: [a.id], budgetMs: 10_000, compact: false };
    b.line.stabilize(request, 60_000, () => undefined);
    world.sleep(20);
    expect([world.status(b).writes > 0, world.status(b).seen.get(world.status(a).origin)]).toEqual([true, 0]);
    const answers = ask(b, { prefix: 'k', from: { kind: 'cursor', cursor }, budgetMs: 20_000 });
    world.sleep(500);
    expect(toldTo(answers)).toEqual([['k']]);
  });

  test("returns no changes at its timeout, with its cursor at the replica's position", () => {
    const a = world.start('a');
    const answers = wait(a, 'k');
    world.put(a, 'other');
    world.sleep(19_000);
    expect(answers).toEqual([]);
    world.sleep(2_000);
    expect(answers).toMatchObject([{ ok: true, value: { changes: [], more: false } }]);
    const [outcome] = answers;
    if (outcome?.ok !== true || outcome.value.kind !== 'changes') throw new Error();
    expect(outcome.value.cursor.told.equals(world.status(a).seen)).toBe(true);
  });

  test('waits no longer than a call may', () => {
    const a = world.start('a', { waitMsMax: 1_000 });
    const answers = wait(a, 'k', { budgetMs: HOUR });
    world.sleep(1_100);
    expect(answers).toMatchObject([{ ok: true }]);
  });

  test('is refused beyond the limit on waiters, until another one ends', () => {
    const a = world.start('a', { watchesMax: 2 });
    const waiting = ['x', 'y', 'z'].map((prefix) => wait(a, prefix));
    expect(waiting.map(toldTo)).toEqual([[], [], ['ERR_OVERLOADED']]);
    world.put(a, 'x');
    world.sleep(20);
    expect(toldTo(wait(a, 'z'))).toEqual([]);
  });

  test('is answered when the next request with its name arrives, so that a vanished client leaks nothing', () => {
    const a = world.start('a', { watchesMax: 1 });
    const name = 'w' as ClientId;
    const first = wait(a, 'k', { name });
    const second = wait(a, 'k', { name });
    expect([toldTo(first), toldTo(second)]).toEqual([[[]], []]);
    ask(a, { prefix: 'k', name });
    world.sleep(20);
    expect(toldTo(second)).toEqual([[]]);
  });

  test('ends with the replica', () => {
    const a = world.start('a');
    const answers = wait(a, 'k');
    a.host.end();
    world.sleep(200_000);
    expect(answers).toHaveLength(1);
  });

  test('costs nothing while other keys change, and shares one check with identical watches', () => {
    const a = world.start('a');
    const cursor = begin(a);
    const answers = Array.from({ length: 500 }, () => {
      return ask(a, { prefix: 'k/', from: { kind: 'cursor', cursor }, budgetMs: 20_000 });
    });
    world.sleep(20);
    const looks = vi.spyOn(Watches.prototype, 'next');
    for (let i = 0; i < 100; i++) world.put(a, `other/${i}`);
    expect(looks).toHaveBeenCalledTimes(0);
    world.put(a, 'k/1');
    world.sleep(20);
    expect(looks).toHaveBeenCalledTimes(1);
    looks.mockRestore();
    expect(answers.map(toldTo)).toEqual(Array.from({ length: 500 }, () => [['k/1']]));
  });
});

test('a repair fails the open watches of its key, also one between two requests, and no others', () => {
  const storage = new MemoryStorage(kvOperationCodec);
  const settings = { antiEntropyMs: 1_000, compactMs: 1_000, waitMsMax: HOUR };
  const [a, b] = [world.start('a', settings), world.start('b', settings, TERMS, null, storage)];
  world.link(a, b);
  world.put(a, 'price/tea');
  world.sleep(1_000);
  const from = { kind: 'cursor', cursor: begin(b) };
  const names = ['price/', 'stock/'];
  const waiting = names.map((prefix) => wait(b, prefix, { budgetMs: 110_000 }));
  for (const prefix of names) ask(b, { prefix, from, name: prefix });

  world.sleep(20);
  storage.remove('price/tea', 0);
  world.sleep(115_000);
  expect(world.has(b, 'price/tea')).toBe(true);
  const continued = names.map((prefix) => ask(b, { prefix, from, name: prefix }));
  world.sleep(20);
  for (const answers of [waiting, continued]) expect(answers.map(toldTo)).toEqual([['ERR_FOLDED'], [[]]]);
});
