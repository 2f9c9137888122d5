import { expect, test } from 'vitest';
import { baseIdOf, nextSuffixedId, quarantineIdOf, type ReplicaId } from '../../../src/base/ids.js';
import {
  copyOf,
  fold,
  get,
  homeOf,
  introduce,
  LIMITS,
  openOver,
  pull,
  put,
  serve,
  store,
  tryPull,
} from './replicas.js';

/* How a replica detects copies of its data, and how it continues alongside them. */

const TERMS = { clock: 'hybrid' } as const;
const NOW = 1_000_000;

test('a replica sends the writes that a copy of it has hidden from its peer, and none twice', () => {
  const [hub, till] = [homeOf('hub', TERMS), homeOf('till', TERMS)];
  introduce([hub.replica, till.replica]);
  const count = (client: string, now: number): void => {
    const operation = { kind: 'increment', by: 1 } as const;
    till.replica.accept({ ...put(client, 1, 'sum', ''), operation }, now);
  };
  count('a', NOW);
  pull(hub.replica, till.replica, LIMITS, NOW);
  tryPull(till.replica, hub.replica, NOW);
  const copied = copyOf(till.storage);
  // The hub lacks this write, and has one that a copy accepted after it.
  count('b', NOW + 10);
  till.replica.accept(put('c', 1, 'own', 'v'), NOW + 11);
  const copy = openOver(copied, 'till', TERMS, { life: 1 });
  copy.accept(put('d', 1, 'of the copy', 'w'), NOW + 20);
  pull(hub.replica, copy, LIMITS, NOW + 20);
  expect(tryPull(till.replica, hub.replica, NOW + 30)).toMatchObject({ kind: 'refused', code: 'ERR_FORGED_STAMPS' });
  expect(till.replica.incarnation.copied).not.toBeNull();
  till.replica.leave(NOW + 30);
  till.replica = openOver(till.storage, 'till', TERMS, { incarnation: 2, life: 2 });
  // The hub holds the later branch, which it renames when it hears of the fork.
  tryPull(till.replica, hub.replica, NOW + 40);
  pull(hub.replica, till.replica, LIMITS, NOW + 40);
  pull(till.replica, hub.replica, LIMITS, NOW + 40);
  for (const { replica } of [hub, till]) expect(store(replica)).toEqual(['of the copy=w', 'own=v', 'sum=2']);
  expect(get(hub.replica, 'own')).toBe('v');
});

test('a peer that claims part of an interrupted transfer does not make its source look like a copy', () => {
  const [hub, till] = [homeOf('hub'), homeOf('till')];
  introduce([hub.replica, till.replica]);
  for (const [i, key] of ['k', 'l', 'm'].entries()) till.replica.accept(put(key, 1, key, 'v', 3 * i), 0);
  // The hub does not keep the put of `l`, since its client has replaced it there.
  hub.replica.accept(put('l', 2, 'l', 'w', 10), 0);
  const request = hub.replica.nextPull(till.replica.id, { ...LIMITS, writesMax: 2 });
  hub.replica.integrate(till.replica.id, request, serve(till.replica, request), 0);
  hub.replica.interrupted(till.replica.id);
  hub.replica.retire(till.replica.id);
  fold(hub.replica);
  expect(hub.replica.seen().get(till.replica.origin)).toBe(1);
  pull(hub.replica, till.replica);
  expect([till.replica.incarnation.copied, store(hub.replica)]).toEqual([null, ['k=v', 'l=w', 'm=v']]);
});

test('names for machines that share an id differ from it, and are valid ids', () => {
  const till = 'till' as ReplicaId;
  const names = [till, nextSuffixedId(till), nextSuffixedId(nextSuffixedId(till)), quarantineIdOf(till)];
  expect(names).toEqual(['till', 'till~2', 'till~3', 'till~0']);
  expect(names.map(baseIdOf)).toEqual(names.map(() => 'till'));
  expect(Buffer.byteLength(nextSuffixedId('\u{1F6A2}'.repeat(64) as ReplicaId))).toBeLessThanOrEqual(256);
});
