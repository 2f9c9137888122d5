import { assert } from '../../../base/outcome.js';
import { Effects } from '../keys/effects.js';
import { foldHistory } from '../keys/key-history.js';
import { unfold } from '../keys/trail.js';
import type { WriteLog } from '../log/write-log.js';
import type { Membership } from '../membership/membership.js';
import type { KeyRules } from '../model/key-rules.js';
import type { Start } from '../model/starts.js';
import type { AcceptStamp, StampOrder, Write } from '../model/write.js';
import type { KeyEntry } from '../ports/storage.js';
import type { AcceptClock } from '../time/clock.js';

/*
 * The invariants of docs/internals/protocol/README.md that take a pass over all keys. The others are asserted in the steps
 * that could break them. An audit changes nothing, not even a cache.
 */

export function audit<Op, Value>(log: WriteLog<Op, Value>, members: Membership, clock: AcceptClock): void {
  assert(log.storage.loadSeen().equals(log.seen), 'invariant 2: each claim is stored');
  assert(clock.latest >= log.seen.highestTime(), 'invariant 4: the clock has passed each claimed write');
  assert(clock.latest >= members.attested, 'invariant 5: the clock has passed what the replica has attested');
  for (const origin of log.timelines.origins) auditStarts(log.timelines.startsOf(origin));
  for (const key of log.archive.keys()) {
    const base = log.storage.base(key);
    const history = log.storage.history(key);
    assert(isAscending(history, log.order), 'invariant 6: a history is in stamp order');
    if (base !== null) auditTrail(base, log.rules);
    auditCache(log, key, { base, history });
  }
}

function auditStarts(starts: readonly Start[]): void {
  let previous = 0;
  for (const { after, first } of starts) {
    assert(previous <= after && after < first, 'invariant 9: the runs of an origin follow one another');
    previous = first;
  }
}

function auditTrail<Op, Value>(base: Write<Op>, rules: KeyRules<Op, Value>): void {
  const { writes } = unfold(base, rules);
  assert(isAscending(writes, rules.order), 'invariant 6: a trail is in stamp order');
  const effects = new Effects(writes, rules);
  assert(
    writes.every((write) => effects.takeAmongOwn(write)),
    'invariant 7: a trail has one copy of each operation',
  );
}

/** The caches were filled in the order in which the writes arrived. The value must not depend on that. */
function auditCache<Op, Value>(log: WriteLog<Op, Value>, key: string, { base, history }: KeyEntry<Op>): void {
  const cached = log.histories.cachedValueOf(key);
  if (cached === undefined) return;
  const replayed = foldHistory(
    base,
    history,
    log.rulesUnder(() => true),
  );
  const { digest } = log.rules.machine;
  const isSame =
    replayed?.kind === 'value' &&
    digest(replayed.value) === digest(cached.value) &&
    replayed.expires === cached.expires;
  assert(isSame, 'invariant 3: a cached value is the replay of the stored writes');
}

function isAscending(stamps: readonly AcceptStamp[], order: StampOrder): boolean {
  return stamps.every((stamp, at) => at === 0 || order(stamps[at - 1] as AcceptStamp, stamp) < 0);
}
