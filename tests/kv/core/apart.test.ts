import { expect, test } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import { Session } from '../../../src/kv/core/sessions/session.js';
import { type KvOperation, kvMachine } from '../../../src/kv/machine/kv.js';
import { EAGER, fold, get, type Home, homeOf, introduce, meetUp, put, remove, settle, store } from './replicas.js';

const TERMS = { clock: 'hybrid', retryWindowMs: 1_000 } as const;
const NOW = 1_000_000;
const MINUTE = 60_000;

/** Two groups that retired each other. What `b`'s group has deleted and compacted leaves no trace there. */
function apart(): { readonly all: Home[]; readonly groups: readonly (readonly Home[])[] } {
  const all = ['a', 'b', 'c', 'd'].map((id) => homeOf(id, TERMS));
  introduce(all.map(({ replica }) => replica));
  return { all, groups: [all.slice(0, 2), all.slice(2)] };
}

const replicas = (homes: readonly Home[]) => homes.map(({ replica }) => replica);

test.each([0, 1])(
  'groups that retired each other converge on a delete that one of them compacted: group %d',
  (deleting) => {
    for (const isFolded of [true, false]) {
      const { all, groups } = apart();
      const [group, other] = [groups[deleting], groups[1 - deleting]] as [Home[], Home[]];
      const [first] = group as [Home];
      first.replica.accept(put('x', 1, 'gone', 'v'), NOW);
      first.replica.accept(put('x', 2, 'kept', 'v'), NOW);
      settle(replicas(all), NOW);
      let now = NOW + MINUTE;
      if (isFolded) for (let i = 0; i < 2; i++, now += MINUTE) settle(replicas(all), now);
      for (const home of group) for (const { replica } of other) home.replica.retire(replica.id);
      for (const home of other) for (const { replica } of group) home.replica.retire(replica.id);
      first.replica.accept(remove('y', 1, 'gone'), now);
      other[0]?.replica.accept(put('z', 1, 'late', 'v'), now);
      for (let i = 0; i < 3; i++, now += MINUTE) {
        settle(replicas(group), now);
        settle(replicas(other), now);
      }
      for (const { replica } of group) fold(replica, now);
      expect(first.replica.status.logSize).toBe(0);
      meetUp(all, now);
      const stores = all.map(({ replica }) => store(replica));
      for (const it of stores) expect(it).toEqual(stores[0]);
      expect(new Set(all.map(({ replica }) => `${replica.seen()}`)).size).toBe(1);
      expect(stores[0]).toEqual(expect.arrayContaining(['kept=v', 'late=v']));
    }
  },
);

test('a session that wrote at an isolated replica is served by all once that replica has synced', () => {
  const homes = ['a', 'b', 'c'].map((id) => homeOf(id, TERMS, EAGER)) as [Home, Home, Home];
  const played = homes.map(({ replica }) => {
    const session = new Session<KvOperation>(`at ${replica.id}` as ClientId);
    const write = (key: string, operation: KvOperation, now: number): void => {
      const reply = replica.accept(session.write(key, operation), now);
      if (reply.kind !== 'accepted') throw new Error(reply.kind);
      session.recordWrite(key, reply.stamp, kvMachine.isBlind(operation));
    };
    const value = new TextEncoder().encode(replica.id);
    const own = `only ${replica.id}`;
    // The compacted sum says nothing of its individual operations.
    for (let i = 0; i < 2; i++) write(own, { kind: 'increment', by: 2 }, NOW);
    write('same', { kind: 'put', value }, NOW);
    fold(replica, NOW + MINUTE);
    write('later', { kind: 'put', value }, NOW + MINUTE);
    write(own, { kind: 'increment', by: 3 }, NOW + MINUTE);
    expect([replica.status.logSize, replica.status.base > 0]).toEqual([2, true]);
    return { session, own };
  });
  meetUp(homes, NOW + 2 * MINUTE);
  for (const { replica } of homes) {
    for (const { session, own } of played) {
      expect(get(replica, own, session.needsOf(own))).toBe('7');
      for (const key of ['same', 'later']) expect(get(replica, key, session.needsOf(key))).toMatch(/^[abc]$/);
    }
  }
});
