import { VersionVector } from '../../../../src/kv/core/model/version-vector.js';
import { type AcceptStamp, nameStamp } from '../../../../src/kv/core/model/write.js';
import { type Accepted, effectiveStamp, type Ledger, lastEffective, order } from './ledger.js';
import type { Facts } from './live-replica.js';

/** Returns the error in a replica's state, given every write that was ever accepted; null if there is none. */
export function checkReplica(facts: Facts, ledger: Ledger, keys: readonly string[], yields: boolean): string | null {
  return checkClaims(facts, ledger) ?? checkStore(facts, ledger, keys, yields);
}

/**
 * Checks that the vector covers only stamps that were assigned, and all of the replica's own. Each write that it covers
 * is in the log or compacted, or a later write of the same client on the same key is in the log, ordered after it and
 * covered too. The log holds only writes that were accepted.
 */
function checkClaims({ origin: self, seen, log, base }: Facts, ledger: Ledger): string | null {
  const highest = new VersionVector();
  for (const { origin, acceptTime } of ledger) highest.raise(origin, acceptTime);
  for (const [origin, time] of seen.entries()) {
    if (time > highest.get(origin)) return `${self} claims ${time}@${origin}, which was never given`;
  }
  if (highest.get(self) > seen.get(self)) return `${self} lost its own ${highest.get(self)}@${self}`;
  for (const held of log) {
    if (!ledger.some((write) => isSame(write, held))) return `${self} holds ${nameStamp(held)}, which was never given`;
  }
  for (const write of ledger) {
    if (!seen.covers(write.origin, write.acceptTime)) continue;
    if (!seen.dominates(write.needs))
      return `${self} claims ${nameStamp(write)}, but not all of ${write.needs} before it`;
    if (write.acceptTime <= base) continue;
    const isHeld = log.some(
      (held) =>
        isSame(write, held) ||
        (held.client === write.client &&
          held.key === write.key &&
          held.clientTime > write.clientTime &&
          order(held, write) > 0 &&
          seen.covers(held.origin, held.acceptTime)),
    );
    if (!isHeld) return `${self} claims ${nameStamp(write)}, and holds neither it nor what replaced it`;
  }
  return null;
}

/**
 * Checks that each key shows the fold of all writes that the replica claims, as if no write had ever been
 * pruned or compacted.
 */
function checkStore(facts: Facts, ledger: Ledger, keys: readonly string[], yields: boolean): string | null {
  const writes = ledger.filter((write) => facts.seen.includes(write));
  for (const key of keys) {
    const expected = lastEffective(writes, key, yields);
    const wanted = expected === null || expected.isDelete ? 'nothing' : nameStamp(expected);
    const shown = facts.shown.get(key) ?? null;
    const got = shown === null ? 'nothing' : nameStamp(shown);
    if (got !== wanted) return `${facts.origin} shows ${got} of ${key}, and the fold of its writes is ${wanted}`;
  }
  return null;
}

/**
 * Checks a replica's answer to a client that had seen or written `last`. `shown` is the write whose value it returned,
 * null if none. The answer is right if the replica claims `last` and shows nothing older. An operation with several
 * stamps counts at its lowest.
 */
export function checkAnswer(
  facts: Facts,
  ledger: Ledger,
  key: string,
  last: AcceptStamp,
  shown: AcceptStamp | null,
  yields: boolean,
): string | null {
  const client = `${facts.origin} answered a client that had seen ${nameStamp(last)} of ${key}`;
  if (!facts.seen.covers(last.origin, last.acceptTime)) return `${client}, and does not claim it`;
  const oldest = effectiveStamp(ledger, last);
  if (shown !== null) return order(shown, oldest) < 0 ? `${client} with ${nameStamp(shown)}` : null;
  const claimed = ledger.filter((write) => facts.seen.includes(write));
  const winner = lastEffective(claimed, key, yields);
  return winner === null || !winner.isDelete || order(winner, oldest) < 0 ? `${client} that it is absent` : null;
}

/** Checks convergence after all replicas have synced: equal vectors that cover every write, and equal values. */
export function checkConverged(replicas: readonly Facts[], ledger: Ledger, yields: boolean): string | null {
  const [first] = replicas;
  if (first === undefined) return null;
  for (const other of replicas) {
    if (!other.seen.equals(first.seen))
      return `${first.origin} claims ${first.seen}, and ${other.origin} ${other.seen}`;
  }
  const lost = ledger.find(({ origin, acceptTime }) => !first.seen.covers(origin, acceptTime));
  if (lost !== undefined) return `no replica claims ${nameStamp(lost)}`;
  for (const key of first.shown.keys()) {
    const winner = lastEffective(ledger, key, yields);
    const wanted = winner === null || winner.isDelete ? 'nothing' : nameStamp(winner);
    for (const { origin, shown } of replicas) {
      const stamp = shown.get(key) ?? null;
      const got = stamp === null ? 'nothing' : nameStamp(stamp);
      if (got !== wanted) return `after all replicas have synced, ${origin} shows ${got} of ${key}, not ${wanted}`;
    }
  }
  return null;
}

function isSame(
  write: Accepted,
  held: AcceptStamp & { readonly client: string; readonly clientTime: number },
): boolean {
  return order(write, held) === 0 && write.client === held.client && write.clientTime === held.clientTime;
}
