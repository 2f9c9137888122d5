import { checkTogether, groupsOf } from './across.js';
import { ChangedReads } from './changed-reads.js';
import { quoted } from './describe.js';
import type { Excuses } from './excuses.js';
import { effective, type Fold, fold, isUnknown, mayShow, membersOf, readsOf } from './fold.js';
import type { Merges } from './merge.js';
import { covers, mayBeWritten, type Operation, type ReadStep, type StampedWrite } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import { PresumedExcuses } from './presumed-excuses.js';
import type { KeyRecord, Recording } from './recording.js';
import type { Excuse, Findings } from './report.js';
import { describeState, type State } from './state.js';
import { KeyReplay } from './timeline.js';

/**
 * Checks that each read-modify-write operation is applied once, at its position (invariants 6 and 7): a state or read shows for
 * each key the result of all writes that it holds. If every stamp is known, as in a complete history, exactly one value
 * is correct. Otherwise a counter or a grow-only set still has bounds.
 */
export function checkChanges(recording: Recording, stamps: PossibleStamps, excuses: Excuses, findings: Findings): void {
  const checks = new Map<string, KeyCheck>();
  for (const [key, record] of recording.keys) {
    if (record.isChanged) checks.set(key, new KeyCheck(key, record, recording, stamps, excuses, findings));
  }
  if (checks.size === 0) return;
  const groups = groupsOf(recording, (key) => knownWrites(recording.keys.get(key), recording, stamps));
  for (const state of recording.states) {
    const values = new Map(state.store.map(({ key }, i) => [key, state.values[i] ?? null]));
    // A pruned write counts only if the vector covers it: its replacement is then covered too.
    const log = new Set(state.log.filter((stamped) => !state.names.has(stamped)));
    for (const [key, check] of checks) check.checkState(state, values.get(key) ?? null, log);
    for (const group of groups) checkTogether(group, recording, state, values, excuses, findings);
  }
  const reads = new Map<string, ReadStep[]>([...checks.keys()].map((key) => [key, []]));
  for (const { steps } of recording.clients.values()) {
    for (const step of steps) if (step.kind === 'read') reads.get(step.key)?.push(step);
  }
  for (const [key, ofKey] of reads) {
    if (ofKey.length === 0) continue;
    const writes = checks.get(key)?.writes ?? groups.find(({ keys }) => keys.has(key))?.stampedWrites;
    const timeline = writes === undefined || hasUnknownExpiry(writes) ? null : new KeyReplay(writes, recording);
    new ChangedReads(key, timeline, recording, excuses, findings).check(ofKey);
  }
}

/** A time to live counts from the date of its write, which only a log shows. */
function hasUnknownExpiry(writes: readonly StampedWrite[]): boolean {
  return writes.some(({ operation }) => operation?.ttl != null) && writes.some(({ date }) => date === null);
}

interface Bounds {
  readonly least: number;
  readonly most: number;
}

class KeyCheck {
  readonly #key: string;
  readonly #record: KeyRecord;
  readonly #retryDistance: number;
  readonly #merges: Merges;
  readonly #stamps: PossibleStamps;
  readonly #excuses: Excuses;
  readonly #findings: Findings;
  /** The writes on the key, in total order; null if some operation's position is unknown. */
  readonly writes: readonly StampedWrite[] | null;
  readonly #isAlone: boolean;
  /** True if all operations on the key are increments above 0. */
  readonly #isCounter: boolean;

  constructor(
    key: string,
    record: KeyRecord,
    recording: Recording,
    stamps: PossibleStamps,
    excuses: Excuses,
    findings: Findings,
  ) {
    this.#key = key;
    this.#record = record;
    this.#retryDistance = recording.retryDistance;
    this.#merges = recording.merges;
    this.#stamps = stamps;
    this.#excuses = excuses;
    this.#findings = findings;
    const { operations, stampedWrites } = record;
    // A key whose merges read other keys is checked together with these.
    this.#isAlone = stampedWrites.every((stamped) => readsOf(stamped).length === 0);
    this.writes = this.#isAlone ? knownWrites(record, recording, stamps) : null;
    this.#isCounter =
      stampedWrites.every(({ change }) => change !== 'total') &&
      operations.every(({ change, value }) => change === 'increment' && Number(value) > 0);
  }

  /** `shown` is the value of the key in the state. `log` holds the writes in its log. */
  checkState(state: State, shown: string | null, log: ReadonlySet<StampedWrite>): void {
    const holds = (stamped: StampedWrite): boolean =>
      covers(state.seen, stamped) || log.has(stamped) || (state.final && this.#stamps.areMovedKept(stamped.origin));
    const describe = (): string => describeState(state);
    if (this.writes !== null) {
      this.#findings.looked('changes');
      const folded = fold(effective(this.writes.filter(holds), this.#retryDistance), this.#merges);
      const { value } = folded;
      const matches = (it: Fold): boolean => mayShow(it, shown, state.asOf);
      if (matches(folded)) return;
      const excuse = this.#excuses.ofValue({ key: this.#key, value: shown, matches }, holds, state.at);
      this.#report(describe, shown, value === null ? 'nothing' : quoted(value), excuse);
    } else if (this.#isCounter) {
      this.#checkBounds(shown, this.#bounds(holds), describe);
    } else if (this.#record.operations.every(({ change }) => change === 'setAdd')) {
      this.#checkMembers(shown, holds, describe);
    } else if (this.#isAlone) {
      this.#findings.excused('changes', 'presumed');
    }
  }

  #checkBounds(shown: string | null, { least, most }: Bounds, describe: () => string): void {
    this.#findings.looked('changes');
    const number = Number(shown ?? 0);
    if (number < least || number > most) this.#report(describe, shown, `${least} to ${most}`);
  }

  #bounds(holds: (stamped: StampedWrite) => boolean): Bounds {
    let [least, most] = [0, 0];
    for (const operation of this.#record.operations) {
      const { stampedWrites, value, repeated } = operation;
      const by = Number(value);
      if (stampedWrites.some(holds)) {
        least += by;
        most += by * (this.#isOnce(operation) ? 1 : stampedWrites.length + Number(repeated));
      } else if (mayBeWritten(operation.outcome) && !isSure(operation, this.#stamps)) {
        // A replica may have accepted it under a stamp that the history does not show.
        most += by * (this.#mayBeCompactedTwice(operation) ? 2 : 1);
      }
    }
    return { least, most };
  }

  #checkMembers(shown: string | null, holds: (stamped: StampedWrite) => boolean, describe: () => string): void {
    const sent = this.#record.operations.filter(({ outcome }) => mayBeWritten(outcome));
    const held = sent.filter(({ stampedWrites }) => stampedWrites.some(holds));
    const possible = new Set([...held, ...sent.filter((it) => !isSure(it, this.#stamps))].map(({ value }) => value));
    const members = new Set<string | null>(shown === null ? [] : membersOf(shown));
    this.#findings.looked('changes');
    const missing = held.find(({ value }) => !members.has(value));
    const unexpected = [...members].find((member) => !possible.has(member));
    if (missing !== undefined) this.#report(describe, shown, `a set with ${quoted(missing.value)}`);
    else if (unexpected !== undefined) this.#report(describe, shown, `a set without ${quoted(unexpected)}`);
  }

  /**
   * False if some of its stamps may be at least a retry window apart, so that replicas treat them as separate
   * operations. A retried one may have a stamp that was compacted early, at a replica whose clock was behind.
   */
  #isOnce(operation: Operation): boolean {
    const { stampedWrites, repeated, after } = operation;
    if (!repeated && stampedWrites.some((stamped) => this.#stamps.mayBeMoved(stamped.origin))) return true;
    if (this.#mayBeCompactedTwice(operation)) return false;
    const times = stampedWrites.map(({ time }) => time);
    const earliest = repeated ? Math.min(...times, after?.time ?? 0) : Math.min(...times);
    return Math.max(...times) - earliest < this.#retryDistance;
  }

  /** True if two replicas may each have compacted a retry, under stamps that the history need not show. */
  #mayBeCompactedTwice(operation: Operation): boolean {
    return operation.repeated && this.#excuses instanceof PresumedExcuses && this.#excuses.mayBeLate(operation);
  }

  #report(describe: () => string, shown: string | null, expected: string, excuse: Excuse | null = null): void {
    this.#findings.judge('changes', excuse, () => {
      const has = shown === null ? `no ${this.#key}` : `${this.#key} = ${quoted(shown)}`;
      return `${describe()} shows ${has}, but its writes yield ${expected}`;
    });
  }
}

/** Returns the writes on a key in total order; null if the stamp or the effect of some operation on it is not known. */
function knownWrites(
  record: KeyRecord | undefined,
  { merges, order, isComplete }: Recording,
  stamps: PossibleStamps,
): readonly StampedWrite[] | null {
  if (record === undefined) return [];
  const { operations, stampedWrites } = record;
  if (stampedWrites.some(({ operation }) => operation === null) || isUnknown(operations, merges)) return null;
  const sent = operations.filter(({ outcome }) => mayBeWritten(outcome));
  return isComplete || sent.every((operation) => isSure(operation, stamps)) ? [...stampedWrites].sort(order) : null;
}

/** True if it was accepted under exactly one stamp, and will never have another. */
function isSure({ outcome, repeated, stampedWrites }: Operation, stamps: PossibleStamps): boolean {
  const [stamped] = stampedWrites;
  if (outcome !== 'accepted' || repeated || stamped === undefined || stampedWrites.length > 1) return false;
  return !stamps.mayBeMoved(stamped.origin);
}
