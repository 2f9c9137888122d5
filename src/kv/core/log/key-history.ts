import type { ClientId } from '../../../base/ids.js';
import { countBefore } from '../../../base/maps.js';
import { assert } from '../../../base/outcome.js';
import type { Folding, Reading, StateMachine } from '../../../base/state-machine.js';
import { anchored, isIncluded, join, stampsOf, summaryOf } from '../compaction/summary.js';
import { CORE_LIMITS, type CoreLimits } from '../limits.js';
import type { KeyEntry, ReplicaStorage } from '../ports.js';
import { VersionVector } from '../version-vector.js';
import {
  type AcceptStamp,
  hasSameStamp,
  type Knowledge,
  nameOperation,
  type StampOrder,
  stampOf,
  type Write,
} from '../write.js';

/*
 * A key's history is its live writes in the log, ascending in the total order. Before them stands the key's base: the
 * result of the writes that were folded and left the log. The store is the fold of each key's base and history. So all
 * that a late write can change is found here, and its cost is in proportion to the live writes on its key.
 *
 * A write may also arrive after later ones were folded. It is then applied to the base, unless the base includes it.
 */

/** The rules by which the writes on a key are folded. */
export interface KeyRules<Op, Value> {
  readonly machine: StateMachine<Op, Value>;
  readonly order: StampOrder;
  /** A retry takes no effect if it stands less than this after the first copy, as a difference of accept times. */
  readonly retryWindow: number;
  /**
   * Looks up what operations find under other keys. Set if operations may read other keys. Then no write is dropped
   * before it is folded, since an operation that reads what stood there may still come.
   */
  readonly readings?: { of(write: Write<Op>): readonly KeyReading<Value>[] };
  /** Absent: `CORE_LIMITS`. */
  readonly limits?: CoreLimits;
}

/** True if the write sets the value of its key, whatever that was: it is blind, and its value was not dropped. */
export function setsValue<Op, Value>(write: Write<Op>, { machine }: Pick<KeyRules<Op, Value>, 'machine'>): boolean {
  return write.replaced !== true && machine.isBlind(write.operation);
}

/** The position where `stamp` stands, or would stand, in `history`. */
export function positionOf<Op>(history: readonly Write<Op>[], stamp: AcceptStamp, order: StampOrder): number {
  return countBefore(history.length, (at) => order(history[at] as AcceptStamp, stamp) < 0);
}

/**
 * True if `later` takes no effect because of `earlier`, an effective write of the same client on the same key before
 * it.
 *
 * A retry that two replicas accepted has one (client, clientTime) under two stamps, and takes effect at the lower one.
 * That first copy may have been pruned, but only behind a later blind write of the same client on the same key. So a
 * blind write also yields to such a later write. Then a replica that has seen the first copy agrees with one that never
 * will.
 *
 * A resubmitted write does not yield to the original copy. If it is blind, applying it twice is harmless. If it reads
 * its key it must apply once, so it yields to an earlier resubmitted copy.
 *
 * All this holds only within the retry window. So replicas may forget older writes, and still agree.
 */
export function yieldsTo<Op, Value>(later: Write<Op>, earlier: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  if (later.acceptTime - earlier.acceptTime >= rules.retryWindow) return false;
  const { isBlind } = rules.machine;
  if (earlier.clientTime !== later.clientTime) {
    return earlier.clientTime > later.clientTime && isBlind(later.operation) && isBlind(earlier.operation);
  }
  return later.resubmitted !== true || (earlier.resubmitted === true && !isBlind(later.operation));
}

/**
 * Decides which of some writes on one key take effect.
 *
 * An operation may have been resubmitted within the retry window after its original copy. Some replicas have the
 * original, some only its name, and others never will. So no write yields to it, and it takes effect only if it sets a
 * value, which sessions may need until the writes that overwrite it are here.
 */
export class Effects<Op, Value> {
  readonly #rules: KeyRules<Op, Value>;
  /** By the name of the operation, the resubmitted writes. */
  readonly #resubmitted = new Map<string, Write<Op>[]>();
  /** By client, its writes so far that others may yield to, and the highest of their client times. */
  readonly #clients = new Map<ClientId, { highest: number; readonly effective: Write<Op>[] }>();

  /** `history` has all the writes that may bear on the result, in order. */
  constructor(history: readonly Write<Op>[], rules: KeyRules<Op, Value>) {
    this.#rules = rules;
    for (const write of history) {
      if (write.resubmitted !== true) continue;
      const copies = this.#resubmitted.get(nameOperation(write));
      if (copies === undefined) this.#resubmitted.set(nameOperation(write), [write]);
      else copies.push(write);
    }
  }

  /** True if the write takes effect. The caller asks for each write in order, from the first. */
  take(write: Write<Op>): boolean {
    if (this.yields(write)) return false;
    if (this.#isResubmitted(write)) return setsValue(write, this.#rules);
    const client = this.#clients.get(write.client);
    if (client === undefined) this.#clients.set(write.client, { highest: write.clientTime, effective: [write] });
    else {
      client.highest = Math.max(client.highest, write.clientTime);
      client.effective.push(write);
    }
    return true;
  }

  /** True if the write yields to one of those that were taken, which stand before it. */
  yields(write: Write<Op>): boolean {
    const client = this.#clients.get(write.client);
    // A write with a later client time than theirs yields to none of them.
    if (client === undefined || write.clientTime > client.highest) return false;
    for (let i = client.effective.length - 1; i >= 0; i--) {
      const earlier = client.effective[i] as Write<Op>;
      if (write.acceptTime - earlier.acceptTime >= this.#rules.retryWindow) break;
      if (yieldsTo(write, earlier, this.#rules)) return true;
    }
    return false;
  }

  #isResubmitted(write: Write<Op>): boolean {
    if (this.#resubmitted.size === 0 || write.resubmitted === true) return false;
    const isSoonAfter = ({ acceptTime }: Write<Op>): boolean =>
      acceptTime > write.acceptTime && acceptTime - write.acceptTime < this.#rules.retryWindow;
    return this.#resubmitted.get(nameOperation(write))?.some(isSoonAfter) === true;
  }
}

/** True if the write at `position` takes no effect: it yields to an earlier write, or was resubmitted after it. */
export function isSuperseded<Op, Value>(
  history: readonly Write<Op>[],
  position: number,
  rules: KeyRules<Op, Value>,
): boolean {
  const write = history[position] as Write<Op>;
  if (!history.some((other) => other !== write && other.client === write.client)) return false;
  const own = history.filter(({ client }) => client === write.client);
  const effects = new Effects(own, rules);
  for (const other of own) {
    const isEffective = effects.take(other);
    if (other === write) return !isEffective;
  }
  return false;
}

export interface Folded<Op, Value> {
  readonly kind: 'value';
  readonly value: Value;
  /** The last write that changed the value. */
  readonly last: Write<Op>;
  /** The key is absent from this accept time on; null if the value stays. */
  readonly expires: number | null;
  /** For each origin, the last write that the value rests on; null if that is `last` alone. */
  readonly basis: VersionVector | null;
}

/** True if the value has expired by the accept time `asOf`. */
export function isOver({ expires }: Pick<Folded<never, unknown>, 'expires'>, asOf: number): boolean {
  return expires !== null && expires <= asOf;
}

/** A value that this replica cannot tell, since it lacks the merge procedure that `lacks` names. */
interface Unknown {
  readonly kind: 'unknown';
  readonly lacks: string;
}

/** Says in an error message why the value under a key cannot be told. */
export function lackingIs(key: string, { lacks }: Unknown): string {
  return `what is under ${JSON.stringify(key)} rests on the merge procedure ${lacks}, which this replica has not`;
}

/** The value under a key; null if the key is absent. */
export type ValueUnder<Op, Value> = Folded<Op, Value> | Unknown | null;

/**
 * Returns the key's value, until it expires; null if the key is absent. The fold starts at the last blind write that
 * takes effect. With `end` the result is the value before the write at that position. The writes after `end` still help
 * to decide which of the others take effect.
 */
export function foldHistory<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
  end = history.length,
): ValueUnder<Op, Value> {
  let first = end - 1;
  for (; first >= 0; first--) {
    if (setsValue(history[first] as Write<Op>, rules) && !isSuperseded(history, first, rules)) break;
  }
  const start = startAt(base, history[first], rules);
  if (start !== null && first === end - 1 && start.summary === undefined) return foldAlone(start, rules);
  const compacted = start === history[first] ? base : start;
  const fold = new KeyFold(start === null ? null : startOf(start, rules), rules);
  if (first < end - 1) {
    const effects = new Effects(history, rules);
    for (let i = 0; i < end; i++) {
      const write = history[i] as Write<Op>;
      if (effects.take(write) && i > first && write.replaced !== true && !isIncluded(compacted, write, rules)) {
        fold.take(write);
      }
    }
  }
  return fold.folded();
}

/** The write that a fold starts with: the last blind write if that stands after the base, else the two joined. */
export function startAt<Op, Value>(
  base: Write<Op> | null,
  blind: Write<Op> | undefined,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  if (blind === undefined) return base;
  const write = anchored(blind, rules);
  return base === null || rules.order(write, base) > 0 ? write : join(base, write, rules).base;
}

/** Returns the value of the one write on a key that counts: most keys have one. */
function foldAlone<Op, Value>(write: Write<Op>, { machine }: KeyRules<Op, Value>): ValueUnder<Op, Value> {
  const folding = machine.begin(undefined);
  folding.apply(write.operation, write.acceptTime);
  const { lacks, expires } = folding;
  if (lacks !== null) return { kind: 'unknown', lacks };
  const value = folding.value();
  return value === undefined ? null : { kind: 'value', value, last: write, expires, basis: null };
}

const NOTHING: readonly never[] = [];

/** Looks up what the operation finds under the other keys that it reads. Most operations read none. */
export function readingsOf<Op, Value>(
  write: Write<Op>,
  { machine, readings }: KeyRules<Op, Value>,
): readonly KeyReading<Value>[] {
  if (machine.reads(write.operation).length === 0) return NOTHING;
  assert(readings !== undefined, 'operations read other keys only where what stood there is kept');
  return readings.of(write);
}

/** The state of a fold between two writes of a history. */
export interface FoldPoint<Op, Value> {
  readonly value: Value | undefined;
  readonly expires: number | null;
  /** The last write that changed the value; null before the first. */
  readonly last: Write<Op> | null;
  /** For each origin, the last write that the value rests on. */
  readonly basis: VersionVector;
  /** True if the value rests on more than `last`. */
  readonly isMixed: boolean;
}

/** The state just after `write`, if nothing before it counts. */
export function startOf<Op, Value>(write: Write<Op>, { machine }: KeyRules<Op, Value>): FoldPoint<Op, Value> {
  const folding = machine.begin(undefined);
  folding.apply(write.operation, write.acceptTime);
  const basis = new VersionVector();
  for (const { origin, acceptTime } of stampsOf(write)) basis.raise(origin, acceptTime);
  const isMixed = basis.size > 1 || basis.get(write.origin) > write.acceptTime;
  return { value: folding.value(), expires: folding.expires, last: write, basis, isMixed };
}

/** Folds the writes on one key that take effect, from some state on. */
export class KeyFold<Op, Value> {
  readonly #rules: KeyRules<Op, Value>;
  readonly #folding: Folding<Op, Value>;
  readonly #basis: VersionVector;
  #last: Write<Op> | null;
  #isMixed: boolean;

  /** `from` is null to begin with an absent key. */
  constructor(from: FoldPoint<Op, Value> | null, rules: KeyRules<Op, Value>) {
    this.#rules = rules;
    this.#folding = rules.machine.begin(from?.value, from?.expires);
    this.#basis = from?.basis.clone() ?? new VersionVector();
    this.#last = from?.last ?? null;
    this.#isMixed = from?.isMixed ?? false;
  }

  /** Applies the next write that takes effect. True if it changed the value. */
  take(write: Write<Op>): boolean {
    const readings = readingsOf(write, this.#rules);
    const hasChanged = this.#folding.apply(write.operation, write.acceptTime, readings);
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
    };
  }

  get expires(): number | null {
    return this.#folding.expires;
  }

  /** The merge procedure that the fold would need to go on; null if it can. */
  get lacks(): string | null {
    return this.#folding.lacks;
  }

  folded(): ValueUnder<Op, Value> {
    const { lacks, expires } = this.#folding;
    if (lacks !== null) return { kind: 'unknown', lacks };
    const value = this.#folding.value();
    if (value === undefined || this.#last === null) return null;
    return { kind: 'value', value, last: this.#last, expires, basis: this.#isMixed ? this.#basis : null };
  }
}

/*
 * A blind write replaces the blind writes of its client before it on its key that have earlier client times. If it was
 * resubmitted, it also replaces its original copies. It replaces nothing across an operation that reads the key. A
 * `total` stays: copies of the operation that it is named after, which is not blind, must find it to yield to it.
 * `seen` must cover the write that replaces: a vector must never cover a write that is absent while the one that
 * replaced it is absent too.
 *
 * The parts of a batch leave together, when each of them is replaced. Until then a replaced part stays beside the
 * others. So a transfer that is cut brings all parts of a batch, or none.
 *
 * Where operations may read other keys (`KeyRules.readings`), nothing is replaced before it is folded: an operation
 * that reads what stood there may still come.
 */

/**
 * True if the blind write `later`, which stands after `write`, is a later operation of its client, or the same one
 * resubmitted.
 */
function replaces<Op>(later: Write<Op>, write: Write<Op>): boolean {
  return later.client === write.client && write.clientTime < reachOf(later);
}

/**
 * The client time below which a blind write replaces the earlier blind writes of its client. A name that was
 * resubmitted replaces none: the write that overwrote it may stand before it, and the key would lose the value that
 * others show.
 */
function reachOf<Op>({ clientTime, resubmitted, replaced }: Write<Op>): number {
  if (resubmitted === true && replaced === true) return 0;
  return resubmitted === true ? clientTime + 1 : clientTime;
}

/**
 * Finds the writes on a key that are replaced since writes came that stand at or after the accept time `from`. `places`
 * has their positions, descending. `unclaimed` is the accept time of the first new write that `seen` does not cover;
 * null if it covers them all. A part that was replaced before is not found again: it waits for the others of its batch.
 * Nothing before the accept time `since` is looked at.
 */
export function replacedSince<Op, Value>(
  history: readonly Write<Op>[],
  from: number,
  seen: VersionVector,
  { machine, readings }: KeyRules<Op, Value>,
  since = 0,
): { readonly places: readonly number[]; readonly unclaimed: number | null } {
  if (readings !== undefined) return { places: [], unclaimed: null };
  const [only] = history;
  if (only === undefined || history.length === 1) {
    const isNew = only !== undefined && only.acceptTime >= from && !seen.includes(only);
    return { places: [], unclaimed: isNew ? only.acceptTime : null };
  }
  const reaches = new Map<ClientId, { late: number; early: number }>();
  const places: number[] = [];
  let unclaimed: number | null = null;
  for (let at = history.length - 1; at >= 0; at--) {
    const write = history[at] as Write<Op>;
    const isLate = write.acceptTime >= from;
    const isClaimed = (): boolean => seen.includes(write);
    if (isLate && !isClaimed()) unclaimed = write.acceptTime;
    if ((!isLate && reaches.size === 0) || write.acceptTime < since) break;
    if (!machine.isBlind(write.operation)) {
      if (!isLate) break;
      reaches.clear();
      continue;
    }
    const reach = reaches.get(write.client);
    if (reach !== undefined && write.clientTime < reach.late && !machine.isTotal(write.operation)) {
      if (write.part !== true || write.clientTime >= reach.early) places.push(at);
    }
    const own = reachOf(write);
    if (isLate) {
      if (own > (reach?.late ?? 0) && isClaimed()) reaches.set(write.client, { late: own, early: 0 });
    } else if (reach !== undefined && own > reach.early && isClaimed()) {
      reach.early = own;
    }
  }
  return { places, unclaimed };
}

/**
 * True if `write`, which stands before the position `after`, is replaced by a write from there on that `seen` covers.
 */
function isReplaced<Op, Value>(
  write: Write<Op>,
  history: readonly Write<Op>[],
  after: number,
  seen: VersionVector,
  { machine, readings }: KeyRules<Op, Value>,
): boolean {
  if (readings !== undefined || !machine.isBlind(write.operation) || machine.isTotal(write.operation)) return false;
  for (let at = after; at < history.length; at++) {
    const later = history[at] as Write<Op>;
    if (!machine.isBlind(later.operation)) return false;
    if (replaces(later, write) && seen.includes(later)) return true;
  }
  return false;
}

/**
 * True if `write`, which would stand at `position`, need not be kept. A part of a batch is kept, since other parts are
 * still to come.
 */
export function isPrunedOnArrival<Op, Value>(
  history: readonly Write<Op>[],
  position: number,
  write: Write<Op>,
  seen: VersionVector,
  rules: KeyRules<Op, Value>,
): boolean {
  return write.part !== true && isReplaced(write, history, position, seen, rules);
}

/**
 * The parts that are here of the batch with this stamp, if writes that `seen` covers replace each of them; else none.
 */
export function replacedBatch<Op, Value>(
  { origin, acceptTime }: AcceptStamp,
  storage: Pick<ReplicaStorage<Op>, 'run' | 'history'>,
  seen: VersionVector,
  order: StampOrder,
  rules: KeyRules<Op, Value>,
): readonly Write<Op>[] {
  const parts: Write<Op>[] = [];
  const run = storage.run(origin, acceptTime - 1, acceptTime);
  for (let next = run.next(); next.done !== true; next = run.next()) {
    const part = next.value;
    const history = storage.history(part.key);
    if (!isReplaced(part, history, positionOf(history, part, order) + 1, seen, rules)) {
      run.return?.();
      return [];
    }
    parts.push(part);
  }
  return parts;
}

/*
 * A blind write takes the values from the writes that it overwrites, whoever wrote them, if its replica had them. Only
 * their names stay, so that retries of them still yield. Two things must hold of an overwritten write w:
 *
 * - It never shows again, whatever comes late. A later blind write w' says in `after` that it stands behind w wherever
 *   it is accepted, as does every later operation of its client. So if w' yields to another copy, or to a later
 *   operation of its client, that one stands behind w as well. `seen` covers w', so a replica that is sent the name of
 *   w is sent w' before it claims w.
 * - A blind write behind it was written over it. If the replica that overwrote w had not seen it, there is a conflict,
 *   and w keeps its value to be put back.
 */

/**
 * The search for values to drop also passes writes that are older than the new ones. It ends after this many in a row
 * that have no such value.
 */
const LIGHT_MAX = 32;
/** The search also ends at an older write that is this far from the end of the history. */
const LOOKED_AT_MAX = 1_024;

/** A patch takes all writes for seen that stand further back than this. */
const PATCH_LOOKS_BACK = 1_024;
/** The most overwritten writes that a write names for the earlier writes of its client. */
const INHERITED_MAX = 32;

/**
 * Returns the fields in which a new blind write, or patch, speaks of others on its key. `seen` covers the writes that
 * its replica claims, and `takesEffect` tells which of them take effect. `after` is that of the request.
 */
export function knowledgeOf<Op, Value>(
  { base, history }: KeyEntry<Op>,
  seen: VersionVector,
  { client, operation }: Pick<Write<Op>, 'client' | 'operation'>,
  after: number,
  rules: KeyRules<Op, Value>,
  takesEffect: (position: number) => boolean,
): Knowledge {
  const { machine, order } = rules;
  const isPatch = machine.isPatch(operation);
  if (history.length === 0 && base === null && !isPatch) return {};
  const last = new VersionVector();
  let over: AcceptStamp | undefined;
  let inherited: readonly AcceptStamp[] = [];
  let at = history.length - 1;
  for (; at >= 0; at--) {
    const write = history[at] as Write<Op>;
    if (write.replaced === true || !seen.includes(write)) continue;
    const isBlind = machine.isBlind(write.operation);
    const isFar = isPatch && history.length - at > PATCH_LOOKS_BACK;
    if (!isBlind) last.raise(write.origin, write.acceptTime);
    if (!isFar && (!isBlind || !takesEffect(at) || (base !== null && order(write, base) <= 0))) continue;
    // The client's earlier write leaves the log because of this one, which takes over its `over` and `overToo`.
    const isOwn = write.client === client && !isPatch;
    if (isOwn) inherited = write.overToo ?? [];
    else if (!isPatch) inherited = inheritedFrom(history, at, client, rules);
    over = isOwn ? write.over : stampOf(write);
    break;
  }
  if (at < 0 && base !== null) {
    // Other replicas may still have these writes in their logs.
    over = summaryOf(base, rules).anchor ?? undefined;
    for (const stamp of stampsOf(base)) if (over === undefined || order(stamp, over) > 0) last.raiseTo([stamp]);
  }
  const overToo = Array.from(last.entries(), ([origin, acceptTime]) => ({ origin, acceptTime }));
  for (const stamp of inherited) {
    const there = history[positionOf(history, stamp, order)];
    const isHere = (there !== undefined && hasSameStamp(there, stamp)) || stamp.acceptTime <= (base?.acceptTime ?? 0);
    const isNamed = (over?.acceptTime ?? 0) < stamp.acceptTime && last.includes(stamp);
    if (isHere && !isNamed && overToo.length < last.size + INHERITED_MAX) overToo.push(stamp);
  }
  // A patch always has `after`, which tells it from one of an earlier edition.
  const known = isPatch ? Math.max(after, 1) : history.length === 0 ? 0 : after;
  return {
    ...(known > 0 ? { after: known } : {}),
    ...(over === undefined ? {} : { over }),
    ...(overToo.length === 0 ? {} : { overToo }),
  };
}

/** The writes that the client's last blind write before `end` was written over. That write is about to be pruned. */
function inheritedFrom<Op, Value>(
  history: readonly Write<Op>[],
  end: number,
  client: ClientId,
  { machine }: KeyRules<Op, Value>,
): readonly AcceptStamp[] {
  for (let at = end - 1; at >= Math.max(0, end - PATCH_LOOKS_BACK); at--) {
    const { client: writer, operation, over, overToo = [] } = history[at] as Write<Op>;
    if (!machine.isBlind(operation)) break;
    if (writer === client) return over === undefined ? overToo : [over, ...overToo];
  }
  return [];
}

/**
 * True if nothing else says that the write before this position was overwritten knowingly. The replica that accepted the
 * client's next write may have compacted this one, and then passes nothing on.
 */
export function isOnlyWitness<Op>(history: readonly Write<Op>[], position: number): boolean {
  const { over, overToo = [] } = history[position] as Write<Op>;
  const names = (write: Write<Op>, stamp: AcceptStamp): boolean =>
    [write.over ?? write, ...(write.overToo ?? [])].some((named) => hasSameStamp(named, stamp));
  const isOpen = (stamp: AcceptStamp): boolean =>
    history.some((write) => hasSameStamp(write, stamp)) && !history.slice(position + 1).some((it) => names(it, stamp));
  return (over !== undefined && isOpen(over)) || overToo.some(isOpen);
}

/** True if the replica that accepted a blind write, or a patch, had the earlier write `other` or a put after it. */
export function knows<Op>({ origin, over, overToo = [] }: Write<Op>, other: AcceptStamp): boolean {
  if (origin === other.origin || (over !== undefined && hasSameStamp(over, other))) return true;
  if ((over?.acceptTime ?? 0) > other.acceptTime) return true;
  return overToo.some((stamp) => stamp.origin === other.origin && stamp.acceptTime >= other.acceptTime);
}

/**
 * Finds the writes of a key's history that a later one overwrote with knowledge of them. It looks at them from the last
 * to the first.
 */
export class SeenWrites {
  /** The later blind writes that may have been written over writes still to come. */
  #open: Write<never>[] = [];
  /** The writes that were overwritten by pruned ones. */
  readonly #inherited: AcceptStamp[] = [];

  /** Takes the next write towards the start of the history. True if a blind write behind it was written over it. */
  take<Op>(write: Write<Op>, isBlind: boolean): boolean {
    const { acceptTime } = write;
    let isSeen = this.#inherited.some(
      (it) => it.origin === write.origin && (isBlind ? it.acceptTime === acceptTime : it.acceptTime >= acceptTime),
    );
    for (const stamp of (isBlind && write.overToo) || []) {
      if (stamp.acceptTime <= (write.over?.acceptTime ?? 0)) this.#inherited.push(stamp);
    }
    if (this.#open.length > 0) {
      this.#open = this.#open.filter(({ origin, over, overToo }) => {
        if (over === undefined && overToo === undefined) {
          // A replica of an earlier edition does not say what it overwrote, but it had all that it had accepted itself.
          const isOwn = origin === write.origin;
          isSeen ||= isOwn;
          return !(isOwn && isBlind);
        }
        if (over !== undefined && hasSameStamp(over, write)) {
          isSeen = true;
          return false;
        }
        if (over !== undefined && write.acceptTime < over.acceptTime) return false;
        isSeen ||=
          !isBlind && overToo?.some((it) => it.origin === write.origin && it.acceptTime >= write.acceptTime) === true;
        return true;
      });
    }
    if (isBlind && write.resubmitted !== true) this.#open.push(write as Write<never>);
    return isSeen;
  }
}

/**
 * The positions of the writes in a key's history whose values can be dropped, since writes came that stand at or after
 * the accept time `from`; descending.
 */
export function overwrittenSince<Op, Value>(
  history: readonly Write<Op>[],
  from: number,
  seen: VersionVector,
  rules: KeyRules<Op, Value>,
): readonly number[] {
  const { machine, limits = CORE_LIMITS } = rules;
  const { keptBytesMax } = limits;
  const places: number[] = [];
  const seenWrites = new SeenWrites();
  let behind = 0;
  let light = 0;
  const least = Math.max(0, history.length - LOOKED_AT_MAX);
  for (let at = history.length - 1; at >= 0; at--) {
    const write = history[at] as Write<Op>;
    const { origin, acceptTime, operation, part } = write;
    const isOld = acceptTime < from;
    if (isOld && (write.replaced === true || light > LIGHT_MAX || at < least || behind === 0)) break;
    if (!seen.covers(origin, acceptTime)) continue;
    const isBlind = machine.isBlind(operation);
    const isHeavy = part !== true && setsValue(write, rules) && machine.sizeOf(operation) > keptBytesMax;
    light = isHeavy ? 0 : light + Number(isOld);
    const isSeen = seenWrites.take(write, isBlind);
    if (isSeen && isHeavy && acceptTime <= behind && !machine.isTotal(operation)) places.push(at);
    // A resubmitted name may stand behind the write that overwrote it, so it does not count.
    if (isBlind && !(write.replaced === true && write.resubmitted === true))
      behind = Math.max(behind, write.after ?? 0);
  }
  return places;
}

/** True if the operation reads other keys, and this replica does not keep what stood under them. */
export function isOutOfReach<Op, Value>(operation: Op, { machine, readings }: KeyRules<Op, Value>): boolean {
  return readings === undefined && machine.reads(operation).length > 0;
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
export function isEmpty({ base, history }: KeyEntry<unknown>): boolean {
  return base === null && history.length === 0;
}

/*
 * Operations may read other keys than the one that they change (Terry et al., SOSP 1995, section 4.2: a dependency
 * check is a query). An operation finds there the result of the writes that stand before it. So a late write changes
 * not only the value of its own key. It may also change the results of later writes that read that key, and of writes
 * that read those. These are found here, and no others are run again.
 */

/** The value that an operation finds under another key, and the writes that it rests on. */
export interface KeyReading<Value> extends Reading<Value> {
  /** For each origin, the last write that the value rests on; null if the key is absent. */
  readonly basis: VersionVector | null;
}
