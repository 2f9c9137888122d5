import { isDeviceClient } from '../../../base/device-id.js';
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
  type Causality,
  type Draft,
  hasSameStamp,
  nameOperation,
  type StampOrder,
  stampOf,
  type Write,
} from '../write.js';
import { isOverrulable, isOverruled, madeOf, overrules } from './overruling.js';

/*
 * A key's history is its writes in the log, in stamp order. Its base is the result of its compacted writes, and its
 * value is the fold of the history over the base. So a late write costs time proportional to its key's history. A write
 * that arrives after later ones were compacted is applied to the base, unless the base includes it.
 */

/** The rules for evaluating the writes on a key. */
export interface KeyRules<Op, Value> {
  readonly machine: StateMachine<Op, Value>;
  readonly order: StampOrder;
  /** A retry takes no effect within this difference of accept times after the first copy. */
  readonly retryWindow: number;
  /** Set if operations may read other keys. Then nothing is pruned, since a late operation may read any value. */
  readonly readings?: { of(write: Write<Op>): readonly KeyReading<Value>[] };
  /** Absent: `CORE_LIMITS`. */
  readonly limits?: CoreLimits;
}

/** True if the write replaces the value of its key: it is blind, and its value was not dropped. */
export function setsValue<Op, Value>(write: Write<Op>, { machine }: Pick<KeyRules<Op, Value>, 'machine'>): boolean {
  return write.replaced !== true && machine.isBlind(write.operation);
}

/** The position of `stamp` in `history`, or its insertion point. */
export function positionOf<Op>(history: readonly Write<Op>[], stamp: AcceptStamp, order: StampOrder): number {
  return countBefore(history.length, (at) => order(history[at] as AcceptStamp, stamp) < 0);
}

/**
 * True if `later` takes no effect because of `earlier`, an effective write of the same client on the same key.
 *
 * A retry that two replicas accepted takes effect at the lower stamp. That copy may have been pruned by a later blind
 * write of the client, so a blind write also yields to such a write. A resubmitted write does not yield to the
 * original, but one that reads its key yields to an earlier resubmitted copy. These rules apply only within the retry
 * window, so replicas can forget older writes and still converge. A device may retry at any time (device-writes.ts).
 */
export function yieldsTo<Op, Value>(later: Write<Op>, earlier: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  if (isPastRetries(later, earlier, rules)) return false;
  const { isBlind } = rules.machine;
  if (earlier.clientTime !== later.clientTime) {
    return earlier.clientTime > later.clientTime && isBlind(later.operation) && isBlind(earlier.operation);
  }
  return later.resubmitted !== true || (earlier.resubmitted === true && !isBlind(later.operation));
}

function isPastRetries<Op>(later: Write<Op>, earlier: Write<Op>, rules: { readonly retryWindow: number }): boolean {
  return later.acceptTime - earlier.acceptTime >= rules.retryWindow && !isDeviceClient(later.client);
}

/**
 * Decides which writes on one key take effect. An original that was resubmitted within the retry window is missing on
 * some replicas. So no write yields to it, and it takes effect only if it sets a value, which sessions may need.
 */
export class Effects<Op, Value> {
  readonly #rules: KeyRules<Op, Value>;
  /** By the name of the operation, the resubmitted writes. */
  readonly #resubmitted = new Map<string, Write<Op>[]>();
  /** By client, its writes so far that others may yield to, and the highest of their client times. */
  readonly #clients = new Map<ClientId, { highest: number; readonly effective: Write<Op>[] }>();
  /** Of the puts and deletes so far that take effect, the one that was made last. */
  #newest: Write<Op> | null = null;

  /** `history` contains all writes that may affect the result, in order. */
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
    if (!this.takeName(write) || this.overrules(write)) return false;
    const isNewest = this.#newest === null || madeOf(write) >= madeOf(this.#newest);
    if (isNewest && this.#rules.machine.isBlind(write.operation)) this.#newest = write;
    return true;
  }

  /** True if the write is overruled, by one of the earlier writes passed to `take` or by its own record. */
  overrules(write: Write<Op>): boolean {
    const { machine } = this.#rules;
    if (!isOverrulable(write, machine)) return false;
    return isOverruled(write, machine) || (this.#newest !== null && overrules(this.#newest, write));
  }

  /** Like `take`, but considers only the writes of the same client. */
  takeName(write: Write<Op>): boolean {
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

  /** True if the write yields to one of the earlier writes passed to `take`. */
  yields(write: Write<Op>): boolean {
    const client = this.#clients.get(write.client);
    // A write with a later client time than theirs yields to none of them.
    if (client === undefined || write.clientTime > client.highest) return false;
    for (let i = client.effective.length - 1; i >= 0; i--) {
      const earlier = client.effective[i] as Write<Op>;
      if (isPastRetries(write, earlier, this.#rules)) break;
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

/** True if the write at `position` takes no effect: it yields to an earlier write, is overruled, or was resubmitted. */
export function isSuperseded<Op, Value>(
  history: readonly Write<Op>[],
  position: number,
  rules: KeyRules<Op, Value>,
): boolean {
  const write = history[position] as Write<Op>;
  if (mayBeOverruled(history, position, rules)) {
    const effects = new Effects(history, rules);
    for (let at = 0; at < position; at++) effects.take(history[at] as Write<Op>);
    return !effects.take(write);
  }
  if (!history.some((other) => other !== write && other.client === write.client)) return false;
  const own = history.filter(({ client }) => client === write.client);
  const effects = new Effects(own, rules);
  for (const other of own) {
    const isEffective = effects.take(other);
    if (other === write) return !isEffective;
  }
  return false;
}

/** False if the write at `position` is certainly not overruled. */
export function mayBeOverruled<Op, Value>(
  history: readonly Write<Op>[],
  position: number,
  { machine }: KeyRules<Op, Value>,
): boolean {
  const write = history[position] as Write<Op>;
  if (!isOverrulable(write, machine)) return false;
  if (isOverruled(write, machine)) return true;
  const made = madeOf(write);
  for (let at = position - 1; at >= 0 && (history[at] as Write<Op>).acceptTime > made; at--) {
    const earlier = history[at] as Write<Op>;
    if (overrules(earlier, write) && machine.isBlind(earlier.operation)) return true;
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
  /** For each origin, the last write that the value depends on; null if that is only `last`. */
  readonly basis: VersionVector | null;
}

/** True if the value has expired by the accept time `asOf`. */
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

/** The write that a fold starts with: the last blind write if it follows the base, else the two merged. */
export function startAt<Op, Value>(
  base: Write<Op> | null,
  blind: Write<Op> | undefined,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  if (blind === undefined) return base;
  const write = anchored(blind, rules);
  return base === null || rules.order(write, base) > 0 ? write : join(base, write, rules).base;
}

/** The fast path for a key with one effective write. */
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
    return { kind: 'value', value, last: this.#last, expires, basis: this.#isMixed ? this.#basis : null };
  }
}

/*
 * Pruning. A blind write replaces its client's earlier blind writes on the key (and, if resubmitted, its original
 * copies), but not across an operation that reads the key. A `total` stays, so that retries can yield to it. `seen`
 * must cover the replacing write, so that a vector never covers a write that is absent along with its replacement. The
 * parts of a batch are pruned together, so that an interrupted transfer delivers all or none.
 */

/** True if the blind write `later` is a later operation of the same client, or a resubmitted copy. */
function replaces<Op>(later: Write<Op>, write: Write<Op>): boolean {
  return later.client === write.client && write.clientTime < reachOf(later);
}

/**
 * The client time below which a blind write replaces its client's earlier ones. A resubmitted write without a value
 * replaces none, because the write that overwrote it may precede it.
 */
function reachOf<Op>({ clientTime, resubmitted, replaced }: Write<Op>): number {
  if (resubmitted === true && replaced === true) return 0;
  return resubmitted === true ? clientTime + 1 : clientTime;
}

/**
 * Finds the writes, from the accept time `since` on, that are replaced by new writes at or after `from`. `positions` are
 * their positions, descending. `unclaimed` is the accept time of the first new write that `seen` does not cover. A
 * batch part that was replaced earlier is not returned again.
 */
export function replacedSince<Op, Value>(
  history: readonly Write<Op>[],
  from: number,
  seen: VersionVector,
  { machine, readings }: KeyRules<Op, Value>,
  since = 0,
): { readonly positions: readonly number[]; readonly unclaimed: number | null } {
  if (readings !== undefined) return { positions: [], unclaimed: null };
  const [only] = history;
  if (only === undefined || history.length === 1) {
    const isNew = only !== undefined && only.acceptTime >= from && !seen.includes(only);
    return { positions: [], unclaimed: isNew ? only.acceptTime : null };
  }
  const reaches = new Map<ClientId, { late: number; early: number }>();
  const positions: number[] = [];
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
      if (write.part !== true || write.clientTime >= reach.early) positions.push(at);
    }
    const own = reachOf(write);
    if (isLate) {
      if (own > (reach?.late ?? 0) && isClaimed()) reaches.set(write.client, { late: own, early: 0 });
    } else if (reach !== undefined && own > reach.early && isClaimed()) {
      reach.early = own;
    }
  }
  return { positions, unclaimed };
}

/** True if `write` is replaced by a write at or after the position `after` that `seen` covers. */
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

/** True if `write` need not be inserted. A batch part is always kept, since other parts may follow. */
export function isPrunedOnArrival<Op, Value>(
  history: readonly Write<Op>[],
  position: number,
  write: Write<Op>,
  seen: VersionVector,
  rules: KeyRules<Op, Value>,
): boolean {
  return write.part !== true && isReplaced(write, history, position, seen, rules);
}

/** The local parts of the batch with this stamp if each is replaced by a claimed write; else none. */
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
 * Dropping values. An overwritten write w keeps only its name, for retries to yield to, when two conditions hold:
 * - It can never become visible again. A later claimed blind write promises, in `after`, that it and every later
 *   operation of its client follow w wherever they are accepted. A replica receives that write before it claims w.
 * - A later blind write was made with knowledge of w. Otherwise w is a conflict, and must stay restorable.
 */

/** The search for values to drop ends after this many consecutive older writes without such a value. */
const LIGHT_MAX = 32;
/** The search also ends at an older write that is this far from the end of the history. */
const EXAMINED_MAX = 1_024;

/** A patch treats all writes further back than this as seen. */
const PATCH_LOOKBACK = 1_024;
/** The most overwritten writes that a write names for the earlier writes of its client. */
const INHERITED_MAX = 32;

/** Computes the causal metadata of a new blind write or patch, from the claimed writes that take effect. */
export function causalityOf<Op, Value>(
  { base, history }: KeyEntry<Op>,
  seen: { includes(write: Write<Op>): boolean },
  { client, operation }: Pick<Write<Op>, 'client' | 'operation'>,
  after: number,
  rules: KeyRules<Op, Value>,
  takesEffect: (position: number) => boolean,
): Causality {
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
    const isFar = isPatch && history.length - at > PATCH_LOOKBACK;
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
    const { anchor } = summaryOf(base, rules);
    over = anchor === null ? undefined : stampOf(anchor);
    for (const stamp of stampsOf(base)) if (over === undefined || order(stamp, over) > 0) last.raiseTo([stamp]);
  }
  const overToo: AcceptStamp[] = [];
  if (last.size > 0) for (const [origin, acceptTime] of last.entries()) overToo.push({ origin, acceptTime });
  for (const stamp of inherited) {
    const there = history[positionOf(history, stamp, order)];
    const isHere = (there !== undefined && hasSameStamp(there, stamp)) || stamp.acceptTime <= (base?.acceptTime ?? 0);
    const isNamed = (over?.acceptTime ?? 0) < stamp.acceptTime && last.includes(stamp);
    if (isHere && !isNamed && overToo.length < last.size + INHERITED_MAX) overToo.push(stamp);
  }
  // A patch always has `after`, which distinguishes it from one of an earlier edition.
  const known = isPatch ? Math.max(after, 1) : history.length === 0 ? 0 : after;
  const causality: Pick<Draft<Op>, keyof Causality> = {};
  if (known > 0) causality.after = known;
  if (over !== undefined) causality.over = over;
  if (overToo.length > 0) causality.overToo = overToo;
  return causality;
}

/** The writes that the client's last blind write before `end` was written over. That write is about to be pruned. */
function inheritedFrom<Op, Value>(
  history: readonly Write<Op>[],
  end: number,
  client: ClientId,
  { machine }: KeyRules<Op, Value>,
): readonly AcceptStamp[] {
  for (let at = end - 1; at >= Math.max(0, end - PATCH_LOOKBACK); at--) {
    const { client: writer, operation, over, overToo = [] } = history[at] as Write<Op>;
    if (!machine.isBlind(operation)) break;
    if (writer === client) return over === undefined ? overToo : [over, ...overToo];
  }
  return [];
}

/** True if only this write records that its predecessor was overwritten knowingly. It must then not be pruned. */
export function isOnlyWitness<Op>(history: readonly Write<Op>[], position: number): boolean {
  const { over, overToo = [] } = history[position] as Write<Op>;
  const names = (write: Write<Op>, stamp: AcceptStamp): boolean =>
    [write.over ?? write, ...(write.overToo ?? [])].some((named) => hasSameStamp(named, stamp));
  const isOpen = (stamp: AcceptStamp): boolean =>
    history.some((write) => hasSameStamp(write, stamp)) && !history.slice(position + 1).some((it) => names(it, stamp));
  return (over !== undefined && isOpen(over)) || overToo.some(isOpen);
}

/** True if the device or replica that made a blind write, or a patch, had the earlier write `other` or a put after it. */
export function knows<Op>({ origin, client, over, overToo = [] }: Write<Op>, other: AcceptStamp): boolean {
  if (origin === other.origin && !isDeviceClient(client)) return true;
  if (over !== undefined && hasSameStamp(over, other)) return true;
  if ((over?.acceptTime ?? 0) > other.acceptTime) return true;
  return overToo.some((stamp) => stamp.origin === other.origin && stamp.acceptTime >= other.acceptTime);
}

/** Scans a key's history backwards for the writes that a later one overwrote knowingly. */
export class SeenWrites {
  /** The later blind writes that may have overwritten writes not yet scanned. */
  #open: Write<never>[] = [];
  /** The writes that were overwritten by pruned ones. */
  readonly #inherited: AcceptStamp[] = [];

  /** Processes the next earlier write. True if a later blind write overwrote it knowingly. */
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
    // A device names all that it had.
    const hadNothing = write.over === undefined && write.overToo === undefined && isDeviceClient(write.client);
    if (isBlind && write.resubmitted !== true && !hadNothing) this.#open.push(write as Write<never>);
    return isSeen;
  }
}

/** The positions, descending, of the writes whose values can be dropped because of new writes at or after `from`. */
export function overwrittenSince<Op, Value>(
  history: readonly Write<Op>[],
  from: number,
  seen: VersionVector,
  rules: KeyRules<Op, Value>,
): readonly number[] {
  const { machine, limits = CORE_LIMITS } = rules;
  const { keptBytesMax } = limits;
  // Most histories are short, and have only small values.
  if (history.length <= LIGHT_MAX && !history.some(({ operation }) => machine.sizeOf(operation) > keptBytesMax))
    return NOTHING;
  const positions: number[] = [];
  const seenWrites = new SeenWrites();
  let behind = 0;
  let light = 0;
  const least = Math.max(0, history.length - EXAMINED_MAX);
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
    if (isSeen && isHeavy && acceptTime <= behind && !machine.isTotal(operation)) positions.push(at);
    // A resubmitted write without a value may follow the write that overwrote it, so it does not count.
    if (isBlind && !(write.replaced === true && write.resubmitted === true))
      behind = Math.max(behind, write.after ?? 0);
  }
  return positions;
}

/** True if the operation reads other keys, and this replica prunes their history. */
export function needsWholeHistory<Op, Value>(operation: Op, { machine, readings }: KeyRules<Op, Value>): boolean {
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
 * Operations may read other keys (Terry et al., SOSP 1995, section 4.2), and see the result of all earlier writes
 * there. So a late write may change the results of later writes on other keys. Only those are executed again.
 */

/** The value that an operation reads under another key, and the writes that it depends on. */
export interface KeyReading<Value> extends Reading<Value> {
  /** For each origin, the last write that the value depends on; null if the key is absent. */
  readonly basis: VersionVector | null;
}
