import { seededRandom } from '../../../src/base/random.js';
import type { PullBatch, PullRequest } from '../../../src/kv/core/messages/messages.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import {
  clusterOf,
  exchange,
  fold,
  type Home,
  homeOf,
  type KvReplica,
  NO_WINDOW,
  openOver,
  put,
  remove,
  renew,
  store,
  tryPull,
} from '../../kv/core/replicas.js';

/*
 * Random histories of one new replica that pulls from several members at once, each compacted to a different point.
 * Replies from all of them are in flight, interrupted, lost or late; snapshots arrive page by page; restarts happen
 * midway.
 */

interface UnderWay {
  readonly request: PullRequest;
  readonly batch: PullBatch<KvOperation>;
}

const MEMBERS = ['a', 'b', 'c'];
const MINUTE = 60_000;

/** Plays one history; what is wrong at its end, null if nothing is. */
export function playNewcomer(seed: number): string | null {
  const random = seededRandom(seed);
  const members = clusterOf(MEMBERS);
  const { storage } = homeOf('late', NO_WINDOW);
  const late: Home = { storage, replica: openOver(storage, 'late', NO_WINDOW, { peers: MEMBERS }) };
  const { origin } = late.replica;
  const underWay = new Map<KvReplica, UnderWay>();
  const keys = 1 + random.below(12);
  let now = 0;
  let lives = 0;
  let clientTime = 0;
  const anyMember = (): KvReplica => members[random.below(members.length)] as KvReplica;
  const write = (): void => {
    clientTime += 1;
    const key = `k${random.below(keys)}`;
    const client = `c${random.below(3)}`;
    const request =
      random.below(4) === 0 ? remove(client, clientTime, key) : put(client, clientTime, key, `v${clientTime}`);
    anyMember().accept(request, now);
  };
  const ask = (peer: KvReplica): void => {
    if (underWay.has(peer)) return;
    const limits = {
      writesMax: random.below(2) === 0 ? 100 : 1 + random.below(4),
      bytesMax: 1_000_000,
      report: random.below(2) === 0,
    };
    const request = late.replica.nextPull(peer.id, limits);
    const batch = peer.serve(request, now);
    if ('kind' in batch) late.replica.interrupted(peer.id);
    else underWay.set(peer, { request, batch });
  };
  const deliver = (peer: KvReplica): void => {
    const answer = underWay.get(peer);
    if (answer === undefined) return;
    underWay.delete(peer);
    const outcome = late.replica.integrate(peer.id, answer.request, answer.batch, now);
    if (outcome.kind !== 'integrated') late.replica.interrupted(peer.id);
  };
  const cut = (peer: KvReplica): void => {
    if (underWay.delete(peer)) late.replica.interrupted(peer.id);
  };
  const reopen = (): void => {
    underWay.clear();
    lives += 1;
    late.replica = openOver(late.storage, 'late', NO_WINDOW, { life: lives, peers: MEMBERS });
  };
  const live = (): void => {
    const action = random.below(20);
    if (action < 8) write();
    else if (action < 14) tryPull(anyMember(), anyMember(), now);
    else if (action < 16) exchange(members, now);
    else {
      // Sometimes so much later that no snapshot is still held for a receiver.
      now += random.below(3) * MINUTE;
      fold(anyMember(), now);
    }
  };
  // Before it joins, some members have compacted, each to a different point.
  for (let i = 40 + random.below(40); i > 0; i--) live();
  for (let step = 0; step < 60; step++) {
    const action = random.below(100);
    if (action < 38) ask(anyMember());
    else if (action < 76) deliver(anyMember());
    else if (action < 86) cut(anyMember());
    else if (action < 88) reopen();
    else live();
  }
  for (const member of members) cut(member);
  const left = members.filter(() => random.below(3) === 0);
  // The next call to each of the others fails.
  for (const { id } of members) late.replica.interrupted(id);
  const isWhole = getsWhole(late, left.length > 0 ? left : [homeOf('fresh', NO_WINDOW).replica], now);
  if (!isWhole)
    return `${late.replica.origin} waits for ever beside ${left.map(({ id }) => id).join(' and ') || 'an empty one'}`;
  // It settles with them what it gave up while the others were away, as a group of its own does: see membership.ts.
  return left.length > 0 && late.replica.origin === origin ? judge(members, late, now) : null;
}

/** True if the newcomer needs nobody but these `peers`, though others have begun to give it what they have. */
function getsWhole(late: Home, peers: readonly KvReplica[], now: number): boolean {
  for (let round = 0; round < 60; round++) {
    for (const peer of peers) {
      const outcome = tryPull(late.replica, peer, now);
      if (outcome.kind === 'renew') renew(late, now);
      else tryPull(peer, late.replica, now);
    }
  }
  return !late.replica.status.isBehind;
}

/** All replicas sync with each other; then all must show the same. */
function judge(members: readonly KvReplica[], late: Home, now: number): string | null {
  for (let round = 0; round < 20; round++) {
    for (const to of [...members, late.replica]) {
      for (const from of [...members, late.replica]) {
        if (to === from) continue;
        const outcome = tryPull(to, from, now);
        if (outcome.kind === 'renew') return outcome.message;
      }
    }
  }
  const [first] = members as [KvReplica];
  const expected = store(first).join(' ');
  for (const each of [...members, late.replica]) {
    if (!each.seen().dominates(first.seen())) return `${each.origin} claims ${each.seen()}, not ${first.seen()}`;
    const shown = store(each).join(' ');
    if (shown !== expected) return `${each.origin} shows ${shown}, and ${first.origin} ${expected}`;
    fold(each, now + 10 * MINUTE);
    const compacted = store(each).join(' ');
    if (compacted !== expected) return `${each.origin} shows ${compacted} after compaction, not ${expected}`;
  }
  return null;
}
