import { beforeEach, describe, expect, test } from 'vitest';
import { originOf, type ReplicaId } from '../../../src/base/ids.js';
import type { Outcome } from '../../../src/base/outcome.js';
import type { HoldsReply, WriteState } from '../../../src/kv/core/messages/read.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { type Node, World } from './world.js';

const HOUR = 3_600_000;
const origin = (id: string) => originOf(id as ReplicaId, 1);
/** A replica's first write, with logical clocks. */
const firstOf = (id: string) => ({ origin: origin(id), acceptTime: 1 });

let world: World;
beforeEach(() => {
  world = new World();
});

function holds(node: Node, needs: VersionVector, budgetMs: number): Outcome<HoldsReply> {
  return world.answer((done) => node.line.holds({ needs, budgetMs }, 60_000, done));
}

function stateOf(node: Node, id: string, asked: { holders?: number; stable?: boolean; budgetMs?: number } = {}) {
  const request = { stamp: firstOf(id), holders: 0, stable: false, budgetMs: 0, ...asked };
  const outcome = world.answer<WriteState>((done) => node.line.writeState(request, 60_000, done));
  if (!outcome.ok) throw outcome.error;
  return outcome.value;
}

describe('a caller that waits for writes', () => {
  const needs = new VersionVector([[origin('a'), 1]]);

  test('is answered when they arrive, long before its timeout', () => {
    const [a, b] = [world.start('a', { antiEntropyMs: HOUR }), world.start('b', { antiEntropyMs: HOUR })];
    world.link(a, b);
    const answers: Outcome<HoldsReply>[] = [];
    b.line.holds({ needs, budgetMs: 20_000 }, 60_000, (outcome) => answers.push(outcome));
    world.sleep(100);
    expect(answers).toEqual([]);
    world.put(a, 'k');
    world.sleep(20);
    expect(answers).toEqual([{ ok: true, value: { missing: null } }]);
  });

  test('learns what is missing at its timeout, immediately if that is zero', () => {
    const a = world.start('b');
    expect(holds(a, needs, 0)).toEqual({ ok: true, value: { missing: needs } });
    const before = world.scheduler.now;
    expect(holds(a, needs, 5_000)).toEqual({ ok: true, value: { missing: needs } });
    expect(world.scheduler.now - before).toBeGreaterThanOrEqual(5_000);
  });

  test('is subject to the limits on wait time and on the number of waiters', () => {
    const a = world.start('b', { waitsMax: 2, waitMsMax: 1_000 });
    const answers: Outcome<HoldsReply>[] = [];
    const wait = (): void => a.line.holds({ needs, budgetMs: HOUR }, HOUR, (outcome) => answers.push(outcome));
    for (let i = 0; i < 3; i++) wait();
    world.sleep(500);
    expect(answers).toMatchObject([{ ok: false, error: { code: 'ERR_OVERLOADED' } }]);
    world.sleep(1_000);
    expect(answers).toHaveLength(3);
    expect(holds(a, needs, 0)).toMatchObject({ ok: true });
  });
});

describe('the state of a write', () => {
  const exchange = { antiEntropyMs: HOUR };

  test('lists who holds it and who does not, as reported by neighbours', () => {
    const [a, b] = [world.start('a'), world.start('b')];
    world.link(a, b);
    world.stabilize(b, [a]);
    world.put(a, 'k');
    world.stabilize(a, [b]);
    expect(stateOf(a, 'a')).toEqual({ holders: [origin('a')], waitsFor: [origin('b')], stable: false });
    world.stabilize(b, [a]);
    world.stabilize(a, [b]);
    expect(stateOf(a, 'a')).toMatchObject({ holders: [origin('a'), origin('b')], waitsFor: [] });
    expect(stateOf(b, 'a')).toMatchObject({ holders: [origin('a'), origin('b')] });
  });

  test('is waited for: neighbours are asked, and answer long before the period', () => {
    const [a, b, c] = ['a', 'b', 'c'].map((id) => world.start(id, exchange)) as [Node, Node, Node];
    for (const peer of [b, c]) world.link(a, peer);
    world.sleep(100);
    world.put(a, 'k');
    const before = world.scheduler.now;
    const { holders } = stateOf(a, 'a', { holders: 3, budgetMs: 20_000 });
    expect(holders).toEqual([origin('a'), origin('b'), origin('c')]);
    expect(world.scheduler.now - before).toBeLessThan(1_000);
  });

  test('soon includes unlinked holders and becomes stable, since surveys are forwarded', () => {
    const nodes = ['a', 'b', 'c', 'd', 'e'].map((id) => world.start(id, exchange));
    const [a, b, c, d, e] = nodes as [Node, Node, Node, Node, Node];
    for (const [one, other] of [
      [a, b],
      [b, c],
      [c, d],
      [d, e],
    ] as const)
      world.link(one, other);
    world.sleep(1_000);
    for (const asked of [{ holders: 5 }, { stable: true }]) {
      world.put(a, 'k');
      const before = world.scheduler.now;
      expect(stateOf(a, 'a', { ...asked, budgetMs: 20_000 }).holders).toHaveLength(5);
      expect(world.scheduler.now - before).toBeLessThan(2_000);
    }
  });

  test('becomes stable once all members attest that they hold it', () => {
    const [a, b, c] = ['a', 'b', 'c'].map((id) => world.start(id, { antiEntropyMs: 500, compactMs: 1_000 })) as [
      Node,
      Node,
      Node,
    ];
    world.link(a, b);
    world.link(b, c);
    world.sleep(5_000);
    world.put(a, 'k');
    expect(stateOf(a, 'a', { stable: true, budgetMs: 25_000 })).toEqual({
      holders: [origin('a'), origin('b'), origin('c')],
      waitsFor: [],
      stable: true,
    });
  });

  test('does not become stable while a member is absent, and names that member', () => {
    const [a, b, c] = ['a', 'b', 'c'].map((id) => world.start(id, { antiEntropyMs: 500, compactMs: 1_000 })) as [
      Node,
      Node,
      Node,
    ];
    world.link(a, b);
    world.link(a, c);
    world.sleep(5_000);
    c.host.end();
    world.put(a, 'k');
    expect(stateOf(a, 'a', { stable: true, budgetMs: 25_000 })).toEqual({
      holders: [origin('a'), origin('b')],
      waitsFor: [origin('c')],
      stable: false,
    });
  });

  test('lists no holder for a write that exists nowhere', () => {
    const a = world.start('a');
    expect(stateOf(a, 'z', { holders: 1, budgetMs: 10 })).toEqual({
      holders: [],
      waitsFor: [origin('a')],
      stable: false,
    });
  });
});

describe('writes that were lost with their replica', () => {
  const needs = new VersionVector([[origin('till'), 1]]);
  const read = (node: Node): unknown => world.answer((done) => node.line.read({ key: 'k', needs }, 1_000, done));
  const waitedMs = (node: Node): number => {
    const before = world.scheduler.now;
    holds(node, needs, 5_000);
    return world.scheduler.now - before;
  };

  /** A chain of an office, a shop and a till. The till writes, and is retired at the office. */
  function retiredTill(isReplicated: boolean): [office: Node, shop: Node] {
    const [office, shop] = [
      world.start('office', { antiEntropyMs: HOUR }),
      world.start('shop', { antiEntropyMs: HOUR }),
    ];
    const till = world.start('till');
    world.link(office, shop);
    world.link(shop, till);
    for (const node of [till, shop, office, shop]) world.stabilize(node, null);
    world.answer((done) => office.line.unlink({ peer: shop.id }, 1_000, done));
    world.put(till, 'k');
    if (isReplicated) world.stabilize(shop, [till]);
    till.host.process.pause();
    expect(world.answer((done) => office.line.retire({ id: till.id }, 1_000, done))).toMatchObject({ ok: true });
    return [office, shop];
  }

  test('are reported as lost once every member has reported, which ends the wait', () => {
    const [office, shop] = retiredTill(false);
    expect(waitedMs(office)).toBeGreaterThanOrEqual(5_000);
    expect(read(office)).toEqual({ ok: true, value: { kind: 'missing', missing: needs } });
    world.link(office, shop);
    expect(waitedMs(office)).toBeLessThan(1_000);
    expect(read(office)).toEqual({ ok: true, value: { kind: 'missing', missing: needs, lost: true } });
    // A client that does not know the flag must not be sent into a busy loop.
    expect(waitedMs(office)).toBeGreaterThanOrEqual(5_000);
  });

  test('are not reported as lost while a member that has them is away', () => {
    const [office, shop] = retiredTill(true);
    expect(read(office)).toEqual({ ok: true, value: { kind: 'missing', missing: needs } });
    world.link(office, shop);
    expect(holds(office, needs, 5_000)).toEqual({ ok: true, value: { missing: null } });
  });

  test('are not confused with those of a replica that is yet to be linked', () => {
    expect(read(world.start('office'))).toEqual({ ok: true, value: { kind: 'missing', missing: needs } });
  });
});
