import { expect, test } from 'vitest';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { AwaitedStates } from '../../../src/kv/driver/waits.js';
import { put, Sites } from './sites.js';

/** A client has seen a write of the till, whose disk then goes back to before it. */
function reverted({ isReplicated = false, writesAgain = true }) {
  const sites = new Sites();
  const [till, hub, van] = sites.cluster('till', 'hub', 'van');
  till.write('open', put('yes'));
  sites.run([till, hub, van]);
  const snapshot = till.snapshot();
  const order = till.write('order', put('tea'));
  if (isReplicated) van.pull(till);
  till.revert(snapshot);
  const other = writesAgain ? till.write('other', put('soup')) : null;
  const needs = new VersionVector([[order.origin, order.acceptTime]]);
  const from = { kind: 'cursor', cursor: { told: needs, target: needs, store: null } };
  const answers = ({ replica, now }) => {
    const read = replica.read({ key: 'order', needs }, now);
    const watch = replica.reader.watches.next({ prefix: '', from, changesMax: 100 }, now);
    return [read.lost ? 'lost' : read.kind, watch.code ?? watch.kind];
  };
  const stateOf = (stamp, { replica }) => {
    const holders = [till, hub, van].map((site) => [site.replica.origin, site.replica.seen()]);
    const state = replica.reader.stateOf(stamp, { holders, everywhere: null });
    return [state.holders.length, state.stable];
  };
  return { sites, till, hub, van, answers, order, other, stateOf };
}

test('a write that only a reverted disk had is lost once every member has reported', () => {
  const { sites, till, hub, van, answers } = reverted({});
  sites.run([till, hub]);
  expect(answers(till)).toEqual(['missing', 'missing']);
  sites.run([till, hub, van]);
  for (const site of [till, hub, van]) expect(answers(site)).toEqual(['lost', 'ERR_FOLDED']);
});

test('the reverted replica knows that without another write', () => {
  const { sites, till, hub, van, answers } = reverted({ writesAgain: false });
  sites.run([till, hub, van]);
  expect(answers(till)).toEqual(['lost', 'ERR_FOLDED']);
});

test.each([true, false])('it is not lost while an absent member has it (later writes: %s)', (writesAgain) => {
  const { sites, till, hub, van, answers } = reverted({ isReplicated: true, writesAgain });
  sites.run([till, hub]);
  for (const site of [till, hub]) expect(answers(site)).toEqual(['missing', 'missing']);
  for (let round = 0; round < 4; round++) {
    for (const to of [van, hub, till]) {
      for (const from of [till, hub, van].filter((site) => site !== to)) {
        sites.now += 10;
        to.pull(from);
        expect(answers(to)[0]).not.toBe('lost');
      }
    }
  }
  for (const site of [till, hub, van]) expect(answers(site)[0]).toBe('found');
});

test('a write that only a reverted disk had is neither replicated nor stable', () => {
  const { sites, till, hub, van, order, other, stateOf } = reverted({});
  sites.run([till, hub, van]);
  for (const site of [till, hub, van]) {
    expect(stateOf(order, site)).toEqual([0, false]);
    expect(stateOf(other, site)).toEqual([3, true]);
  }
});

test('the writes of both branches become stable under the IDs that their clients know', () => {
  const { sites, till, hub, van, order, other, stateOf } = reverted({ isReplicated: true });
  sites.run([till, hub, van]);
  for (const site of [till, hub, van])
    for (const stamp of [order, other]) expect(stateOf(stamp, site)).toEqual([3, true]);
});

test('a survey asks for a renamed write under its new origin, and its result counts', () => {
  const { sites, till, hub, van, order, other } = reverted({ isReplicated: true });
  sites.run([till, hub, van]);
  const { reader } = hub.replica;
  const seen = hub.replica.seen();
  const awaited = new AwaitedStates();
  for (const stamp of [order, other]) awaited.add({ stamp, holders: 3, stable: true }, () => ({ isEnough: false }));
  const { writes } = awaited.beyond(1, seen, (stamp) => reader.claimedFor(stamp));
  expect([...writes.entries()].map(([, time]) => time)).toEqual([order.acceptTime, other.acceptTime]);
  const members = new Set([till, hub, van].map(({ replica }) => replica.origin));
  const heard = { holders: [], everywhere: { time: other.acceptTime, seen: writes, members } };
  for (const stamp of [order, other]) expect(reader.stateOf(stamp, heard).stable).toBe(true);
});
