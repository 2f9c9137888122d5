import { describeWrite, quoted } from './describe.js';
import { expiryOf } from './expiry.js';
import { effective, fold, isUnknown, mayShow, readsOf } from './fold.js';
import type { StampedWrite } from './operation.js';
import type { Recording } from './recording.js';
import type { Findings } from './report.js';
import { describeState, type State } from './state.js';

/**
 * Checks that the store is the fold of the log (invariant 6): each key with writes in the log shows the last of them
 * that takes effect. A write has no effect if a write of the same client, with the same or a later client time, is
 * ordered before it within the retry window. A late write in the log may lose to one that was compacted.
 */
export function checkStore(recording: Recording, findings: Findings): void {
  const { states, retryDistance, order } = recording;
  for (const state of states) {
    const shown = new Map(state.store.map((stamped) => [stamped.key, stamped]));
    const values = new Map(state.store.map(({ key }, at) => [key, state.values[at]]));
    for (const [key, writes] of byKey(state)) {
      if (writes.some(({ change }) => change !== null)) {
        findings.looked('store');
        checkFold(state, key, writes, values.get(key) ?? null, recording, findings);
        continue;
      }
      findings.looked('store');
      const stamped = shown.get(key) ?? null;
      const possible = lastEffective(writes, retryDistance);
      const isLost = (write: StampedWrite): boolean =>
        write.time <= state.base && (stamped === null || (stamped.time <= state.base && order(write, stamped) < 0));
      if (possible.some((write) => mayBeShown(write, stamped, state) || isLost(write))) continue;
      findings.violated('store', () => {
        const found = stamped === null ? `shows no ${key}` : `shows ${describeWrite(stamped)}`;
        return `${describeState(state)} ${found}, and its log has ${possible.map(describeWrite).join(', or ')}`;
      });
    }
  }
}

/** Checks a key with read-modify-write operations, if the log holds everything that its value depends on. */
function checkFold(
  state: State,
  key: string,
  writes: readonly StampedWrite[],
  shown: string | null,
  { retryDistance, merges }: Recording,
  findings: Findings,
): void {
  // A total has the id of only one of the writes that it replaces, so it is unknown which writes yield to which.
  // `checkChanges` covers keys whose merges read other keys.
  if (writes.some((write) => write.operation === null || readsOf(write).length > 0) || isUnknown(writes, merges))
    return;
  const taken = effective(writes, retryDistance);
  const isBlind = ({ change }: StampedWrite): boolean => change === null;
  if (state.base > 0 && (taken.findLast(isBlind)?.time ?? 0) <= state.base) return;
  const folded = fold(taken.slice(Math.max(0, taken.findLastIndex(isBlind))), merges);
  if (mayShow(folded, shown, state.asOf)) return;
  findings.violated('store', () => {
    const comesTo = folded.value === null ? 'nothing' : quoted(folded.value);
    const has = shown === null ? `shows no ${key}` : `shows ${key} = ${quoted(shown)}`;
    return `${describeState(state)} ${has}, but its log yields ${comesTo}: ${writes.map(describeWrite).join(', ')}`;
  });
}

/** True if a key may show `stamped`, or nothing if that is null, when its last effective write is `write`. */
function mayBeShown(write: StampedWrite, stamped: StampedWrite | null, { asOf }: State): boolean {
  if (stamped !== null) return stamped === write && write.value !== null;
  const expires = expiryOf(write);
  return write.value === null || (expires !== null && expires <= asOf[1]);
}

function byKey({ log }: State): Map<string, StampedWrite[]> {
  const keys = new Map<string, StampedWrite[]>();
  for (const stamped of log) {
    const writes = keys.get(stamped.key);
    if (writes === undefined) keys.set(stamped.key, [stamped]);
    else writes.push(stamped);
  }
  return keys;
}

/**
 * Returns the writes that may be the last to take effect, the last one first: the last write that yields to none, and
 * the writes after it that may or may not yield, since the write that they yield to may itself yield.
 */
function lastEffective(writes: readonly StampedWrite[], retryDistance: number): StampedWrite[] {
  const possible: StampedWrite[] = [];
  const yieldsTo = (at: number): number[] => {
    const later = writes[at] as StampedWrite;
    return Array.from(writes.slice(0, at).keys()).filter((i) =>
      mayYield(later, writes[i] as StampedWrite, retryDistance),
    );
  };
  for (let at = writes.length - 1; at >= 0; at--) {
    const ahead = yieldsTo(at);
    if (!ahead.some((i) => yieldsTo(i).length === 0)) possible.push(writes[at] as StampedWrite);
    if (ahead.length === 0) break;
  }
  return possible;
}

/** True if `later` has no effect, provided that `earlier` takes effect. */
function mayYield(later: StampedWrite, earlier: StampedWrite, retryDistance: number): boolean {
  const [a, b] = [earlier.operation, later.operation];
  if (a === null || b === null || a.client !== b.client) return false;
  if (later.time - earlier.time >= retryDistance) return false;
  return a === b || a.clientTime > b.clientTime;
}
