import { assert } from '../../../base/outcome.js';
import type { Folding } from '../../../base/state-machine.js';
import { countEarlier, type History } from '../model/history.js';
import type { KeyReading, KeyRules } from '../model/key-rules.js';
import { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp, StampOrder, Write } from '../model/write.js';
import type { KeyEntry } from '../ports/storage.js';
import { Effects, isSuperseded, setsValue } from './effects.js';
import { RecordLife } from './record-life.js';
import { anchored, isIncluded, join, latestOf, stampsOf } from './summary.js';
import { droppedAt, needsReplay, replayOf } from './trail.js';

/*
 * Bayou's rule: to compute a key's value, apply its writes in stamp order (model/write.ts). A write that arrives late
 * is inserted at its stamp, and the writes after it are applied again. Each key is computed separately, so a late write
 * costs time proportional to its key's history.
 *
 * A key's *history* is its writes in the log, in stamp order. Compaction replaces the oldest with one write that has
 * their result, the *base*. To *fold* is to apply the history to the base. A put or delete is *blind*: it does not read
 * the value, so a fold can begin at the last one.
 *
 * The rule has three exceptions:
 *
 * - Some writes take no effect, such as the second copy of a retry (effects.ts).
 * - A saved form does not apply to a record that has replaced its own (record-life.ts).
 * - A write may arrive after later ones were compacted. A base can keep its last operations for that case, as its
 *   *trail*, and the write is replayed among them (trail.ts).
 */

/**
 * Computes the key's value, ignoring expiry, from the last effective blind write up to position `end`. Writes after
 * `end` still help to decide which of the others take effect.
 */
export function foldHistory<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
  end = history.length,
): ValueUnder<Op, Value> {
  // The usual case: no write belongs among the compacted ones.
  if (end === 0 || !needsReplay(base, history[0], rules)) return foldOver(base, history, rules, end);

  const replay = replayOf(base, history.slice(0, end), rules);
  const folded = foldOver(replay.base, [...replay.history, ...history.slice(end)], rules, replay.history.length);
  // Operations on a dropped value give nonsense, which a reader with a slow clock would not find expired.
  return folded?.kind === 'value' && folded.expires !== null && folded.expires === droppedAt(base) ? null : folded;
}

/** Applies the writes before position `end` to the base, in stamp order. */
function foldOver<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
  end: number,
): ValueUnder<Op, Value> {
  // Nothing before the last effective put or delete affects the value.
  let first = end - 1;
  for (; first >= 0; first--) {
    if (setsValue(history[first] as Write<Op>, rules) && !isSuperseded(history, first, rules)) break;
  }
  const start = startAt(base, history[first], rules);
  if (start !== null && first === end - 1 && start.summary === undefined) return foldAlone(start, rules);

  // `Effects` also sees the earlier writes, because a later one may be a retry of them.
  const compacted = start === history[first] ? base : start;
  const fold = new KeyFold(start === null ? null : startOf(start, rules), rules);
  if (first < end - 1) {
    const effects = new Effects(history, rules);
    for (let i = 0; i < end; i++) {
      const write = history[i] as Write<Op>;
      if (effects.take(write) && i > first && !isDropped(write, rules) && !isIncluded(compacted, write, rules)) {
        fold.take(write);
      }
    }
  }
  return fold.folded();
}

export interface Folded<Op, Value> {
  readonly kind: 'value';
  readonly value: Value;
  /** The last write that changed the value. */
  readonly last: Write<Op>;
  /** The key is absent from this time of day on; null if the value stays. */
  readonly expires: number | null;
  /** For each origin, the last write that the value depends on; null if that is only `last`. */
  readonly basis: VersionVector | null;
  /** See `RecordLife`. */
  readonly bornAt: number;
}

/** True if the value has expired by the time of day `asOf`. */
export function isExpired({ expires }: Pick<Folded<never, unknown>, 'expires'>, asOf: number): boolean {
  return expires !== null && expires <= asOf;
}

/** A value that this replica cannot compute, because it lacks the merge procedure `lacks`. */
interface Unknown {
  readonly kind: 'unknown';
  readonly lacks: string;
}

/** The error message for a value that cannot be computed. */
export function missingProcedureMessage(key: string, { lacks }: Unknown): string {
  return `the value of ${JSON.stringify(key)} needs the merge procedure ${lacks}, which this replica does not have`;
}

/** The value under a key; null if the key is absent. */
export type ValueUnder<Op, Value> = Folded<Op, Value> | Unknown | null;

/** True for a put whose value was dropped. An emptied put-if-absent of an expired value still takes effect. */
function isDropped<Op, Value>({ valueDropped, operation }: Write<Op>, { machine }: KeyRules<Op, Value>): boolean {
  return valueDropped === true && machine.isBlind(operation);
}

/**
 * The write that a fold starts with: the last blind write, if it follows all compacted writes. Otherwise some of those
 * may still apply after it, such as increments, so it is merged with the base (`join` in summary.ts).
 */
export function startAt<Op, Value>(
  base: Write<Op> | null,
  blind: Write<Op> | undefined,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  if (blind === undefined) return base;
  const write = anchored(blind, rules);
  return base === null || rules.order(write, latestOf(base, rules.order)) > 0 ? write : join(base, write, rules).base;
}

/** The fast path for a key with one effective write. */
export function foldAlone<Op, Value>(write: Write<Op>, { machine }: KeyRules<Op, Value>): ValueUnder<Op, Value> {
  const folding = machine.begin(undefined);
  folding.apply(write.operation, write.acceptTime);
  const { lacks, expires } = folding;
  if (lacks !== null) return { kind: 'unknown', lacks };
  const value = folding.value();
  if (value === undefined) return null;
  return { kind: 'value', value, last: write, expires, basis: null, bornAt: write.bornAt ?? 0 };
}

const NOTHING: readonly never[] = [];

/** Looks up what the operation finds under the other keys that it reads. Most operations read none. */
export function readingsOf<Op, Value>(
  write: Write<Op>,
  { machine, readings }: KeyRules<Op, Value>,
): readonly KeyReading<Value>[] {
  if (machine.reads(write.operation).length === 0) return NOTHING;
  assert(readings !== undefined, 'operations read other keys only if the whole history is kept');
  return readings.of(write);
}

/** The state of a fold between two writes of a history. */
export interface FoldPoint<Op, Value> {
  readonly value: Value | undefined;
  readonly expires: number | null;
  /** The last write that changed the value; null before the first. */
  readonly last: Write<Op> | null;
  /** For each origin, the last write that the value depends on. */
  readonly basis: VersionVector;
  /** True if the value depends on more than `last`. */
  readonly isMixed: boolean;
  /** See `RecordLife`. */
  readonly bornAt: number;
}

/** The state just after `write`, if nothing before it counts. */
export function startOf<Op, Value>(write: Write<Op>, { machine }: KeyRules<Op, Value>): FoldPoint<Op, Value> {
  const folding = machine.begin(undefined);
  folding.apply(write.operation, write.acceptTime);
  const basis = new VersionVector();
  for (const { origin, acceptTime } of stampsOf(write)) basis.raise(origin, acceptTime);
  const isMixed = basis.size > 1 || basis.get(write.origin) > write.acceptTime;
  return { value: folding.value(), expires: folding.expires, last: write, basis, isMixed, bornAt: write.bornAt ?? 0 };
}

/** Folds the writes on one key that take effect, from some state on. */
export class KeyFold<Op, Value> {
  readonly #rules: KeyRules<Op, Value>;
  readonly #folding: Folding<Op, Value>;
  readonly #life: RecordLife<Op>;
  readonly #basis: VersionVector;
  #last: Write<Op> | null;
  #isMixed: boolean;

  /** `from` is null to begin with an absent key. */
  constructor(from: FoldPoint<Op, Value> | null, rules: KeyRules<Op, Value>) {
    this.#rules = rules;
    this.#folding = rules.machine.begin(from?.value, from?.expires);
    this.#life = new RecordLife(rules.machine, from?.bornAt);
    this.#basis = from?.basis.clone() ?? new VersionVector();
    this.#last = from?.last ?? null;
    this.#isMixed = from?.isMixed ?? false;
  }

  /** Applies the next write that takes effect. True if it changed the value. */
  take(write: Write<Op>): boolean {
    const readings = readingsOf(write, this.#rules);
    const hasChanged = this.#life.apply(this.#folding, write, readings);
    for (const { basis } of readings) if (basis !== null) this.#basis.merge(basis);
    this.#isMixed ||= this.#basis.size > 0;
    this.#basis.raise(write.origin, write.acceptTime);
    if (hasChanged && (this.#last === null || this.#rules.order(write, this.#last) > 0)) this.#last = write;
    return hasChanged;
  }

  point(): FoldPoint<Op, Value> {
    const { expires } = this.#folding;
    return {
      value: this.#folding.value(),
      expires,
      last: this.#last,
      basis: this.#basis.clone(),
      isMixed: this.#isMixed,
      bornAt: this.#life.bornAt,
    };
  }

  /** The last write that changed the value; null before the first. */
  get last(): Write<Op> | null {
    return this.#last;
  }

  get expires(): number | null {
    return this.#folding.expires;
  }

  /** The missing merge procedure that blocks the fold; null if there is none. */
  get lacks(): string | null {
    return this.#folding.lacks;
  }

  folded(): ValueUnder<Op, Value> {
    const { lacks, expires } = this.#folding;
    if (lacks !== null) return { kind: 'unknown', lacks };
    const value = this.#folding.value();
    if (value === undefined || this.#last === null) return null;
    const basis = this.#isMixed ? this.#basis : null;
    return { kind: 'value', value, last: this.#last, expires, basis, bornAt: this.#life.bornAt };
  }
}

/** True if the operation reads other keys, and this replica prunes their history. */
export function needsWholeHistory<Op, Value>(operation: Op, { machine, readings }: KeyRules<Op, Value>): boolean {
  return readings === undefined && machine.reads(operation).length > 0;
}

/** The position of `stamp` in `history`, or its insertion point. */
export function positionOf<Op>(history: History<Op>, stamp: AcceptStamp, order: StampOrder): number {
  const { length } = history;
  // Most received writes follow all others.
  if (length === 0 || order(history.at(length - 1) as AcceptStamp, stamp) < 0) return length;
  let at = countEarlier(history, stamp.acceptTime);
  while (at < history.length && order(history.at(at) as AcceptStamp, stamp) < 0) at += 1;
  return at;
}

/** The history of an entry, for a caller that needs only some of its writes. */
export function viewOf<Op>(entry: KeyEntry<Op>): History<Op> {
  return entry.view ?? entry.history;
}

/** Returns the history with these writes inserted. Each position holds once the writes before it are inserted. */
export function withInserted<Op>(
  history: readonly Write<Op>[],
  writes: readonly Write<Op>[],
  positions: readonly number[],
): Write<Op>[] {
  const all: Write<Op>[] = [];
  let taken = 0;
  for (const [i, write] of writes.entries()) {
    while (all.length < (positions[i] as number)) all.push(history[taken++] as Write<Op>);
    all.push(write);
  }
  while (taken < history.length) all.push(history[taken++] as Write<Op>);
  return all;
}

/** True if nothing is stored for a key. */
export function isEmpty(entry: KeyEntry<unknown>): boolean {
  return entry.base === null && viewOf(entry).length === 0;
}

/** The write with this stamp in a key's history; undefined if there is none. */
export function writeAt<Op>(history: History<Op>, stamp: AcceptStamp, order: StampOrder): Write<Op> | undefined {
  const write = history.at(positionOf(history, stamp, order));
  return write !== undefined && order(write, stamp) === 0 ? write : undefined;
}
