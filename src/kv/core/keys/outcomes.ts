import { deviceOfClient } from '../../../base/device-id.js';
import type { ClientId } from '../../../base/ids.js';
import type { Folding } from '../../../base/state-machine.js';
import type { Fate, WriteName } from '../messages/history.js';
import type { KeyRules } from '../model/key-rules.js';
import { isVoid, withdrawerOf } from '../model/resubmitted.js';
import { listOf } from '../model/sequences.js';
import { dateOf, hasSameStamp, stampOf, type Write } from '../model/write.js';
import { overrulerIn } from './base-rivals.js';
import { Effects, yieldsTo } from './effects.js';
import { positionOf, readingsOf } from './key-history.js';
import { dateMadeOf, isPlacedOperation } from './overruling.js';
import { RecordLife } from './record-life.js';
import { anchored, isIncluded, join, latestOf, summaryOf } from './summary.js';
import { needsReplay, replayOf, unfold } from './trail.js';

const EFFECTIVE: Fate = { kind: 'stands' };
const EXPIRED: Fate = { kind: 'expired' };
const INAPPLICABLE: Fate = { kind: 'no-effect', rule: 'inapplicable', by: null };

/** The outcomes of the writes on one key. */
export interface KeyOutcomes {
  /** The outcome of the key's base; null if there is none. */
  readonly base: Fate | null;
  /** The outcome of each write of the history, in its order. */
  readonly writes: readonly Fate[];
  /** The positions of the overruled writes. They count as overwritten, although they never took effect. */
  readonly overruled: ReadonlySet<number>;
  /**
   * For each value that has expired, the first write that found it so. The writes from there on concern another value.
   */
  readonly restarting: ReadonlySet<Write<unknown>>;
}

interface OutcomeOptions {
  /** The time at which expiry is judged. */
  readonly asOf?: number;
  /** True if every write is known to take effect, so that retries need not be searched for. */
  readonly allEffective?: boolean;
}

/** Explains `foldHistory`: the outcome of each write on a key. */
export function outcomesOf<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
  { asOf = 0, allEffective = false }: OutcomeOptions = {},
): KeyOutcomes {
  if (!needsReplay(base, history[0], rules)) {
    return outcomesOver(base, history, rules, asOf, allEffective ? null : new Effects(history, rules));
  }
  const replay = replayOf(base, history, rules);
  const all = outcomesOver(replay.base, replay.history, rules, asOf, new Effects(replay.history, rules));
  const positions = history.map((write) => positionOf(replay.history, write, rules.order));
  const last = replay.history.findIndex((write) => base !== null && hasSameStamp(write, base));
  return {
    base: all.writes[last] ?? all.base,
    writes: positions.map((at) => all.writes[at] as Fate),
    restarting: all.restarting,
    overruled: new Set([...positions.keys()].filter((at) => all.overruled.has(positions[at] as number))),
  };
}

function outcomesOver<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
  asOf: number,
  effects: Effects<Op, Value> | null,
): KeyOutcomes {
  const replay = new OutcomeReplay(base, history, rules, effects);
  for (const write of history) replay.add(write);
  return replay.end(asOf);
}

/**
 * Applies the writes of a key in stamp order, and notes the outcome of each. The rule: a write that changes the value
 * is effective until a put or delete overwrites it, or the value expires.
 */
class OutcomeReplay<Op, Value> {
  readonly #base: Write<Op> | null;
  readonly #history: readonly Write<Op>[];
  readonly #rules: KeyRules<Op, Value>;
  /** Decides which writes take effect; null if all do. */
  readonly #effects: Effects<Op, Value> | null;
  readonly #folding: Folding<Op, Value>;
  readonly #life: RecordLife<Op>;
  readonly #outcomes: Fate[] = [];
  readonly #overruled = new Set<number>();
  readonly #restarting = new Set<Write<unknown>>();
  #ofBase: Fate | null;
  /** The positions of the writes that are effective so far. */
  #effectiveAt: number[] = [];
  /** The writes of each client that did not yield to another. */
  readonly #takenByClient = new Map<ClientId, Write<Op>[]>();
  /** The last write that changed the value. */
  #last: Write<Op> | null;
  /** The base, merged with the late puts and deletes so far. */
  #compacted: Write<Op> | null;
  /**
   * True after an expired floor or an overwritten put, whose value was dropped. Later operations have no known input.
   */
  #isValueDropped: boolean;
  /** True once a put or delete of the history has taken effect. */
  #isBaseOverwritten = false;
  /** True if the previous operation found the value expired, and began no other. */
  #wasFoundExpired = false;

  constructor(
    base: Write<Op> | null,
    history: readonly Write<Op>[],
    rules: KeyRules<Op, Value>,
    effects: Effects<Op, Value> | null,
  ) {
    this.#base = this.#compacted = this.#last = base;
    this.#history = history;
    this.#rules = rules;
    this.#effects = effects;
    this.#ofBase = base === null ? null : EFFECTIVE;
    this.#isValueDropped = base?.valueDropped === true && !rules.machine.isDelete(base.operation);
    this.#life = new RecordLife(rules.machine, base?.bornAt);
    this.#folding = rules.machine.begin(undefined);
    if (base !== null) this.#folding.apply(base.operation, base.acceptTime);
  }

  /** Takes the next write of the history. Each of the three exceptions returns null if it does not apply. */
  add(write: Write<Op>): void {
    const outcome =
      this.#ifYieldedOrOverruled(write) ?? this.#ifVoid(write) ?? this.#ifDecidedByBase(write) ?? this.#apply(write);
    if (outcome === EFFECTIVE) this.#effectiveAt.push(this.#outcomes.length);
    this.#outcomes.push(outcome);
  }

  end(asOf: number): KeyOutcomes {
    this.#expireBy(asOf);
    return { base: this.#ofBase, writes: this.#outcomes, overruled: this.#overruled, restarting: this.#restarting };
  }

  /** The plain rule. */
  #apply(write: Write<Op>): Fate {
    const isBlind = this.#rules.machine.isBlind(write.operation);
    const date = dateOf(write);
    const { expires } = this.#folding;
    if (this.#isValueDropped || isBlind) this.#expireBy(date);
    if (isBlind) {
      this.#endValue({ kind: 'overwritten', by: nameOf(write) });
      this.#isValueDropped = write.valueDropped === true;
      this.#isBaseOverwritten = true;
    }
    if (this.#life.excludes(write)) return { kind: 'no-effect', rule: 'inapplicable', by: this.#lastName };
    if (this.#isValueDropped) return this.#applyWithoutValue(write);
    const hasChanged = this.#life.apply(this.#folding, write, readingsOf(write, this.#rules));
    this.#noteExpiry(write, { isExpired: expires !== null && expires <= date, hasChanged });
    const { lacks } = this.#folding;
    if (lacks !== null) return { kind: 'unknown', lacks };
    if (hasChanged) {
      this.#last = write;
      return EFFECTIVE;
    }
    const rule = this.#folding.isMet(write.operation, date) ? 'met' : 'inapplicable';
    return { kind: 'no-effect', rule, by: this.#lastName };
  }

  /** Without the value, nothing shows whether a write applied. It counts as effective. */
  #applyWithoutValue(write: Write<Op>): Fate {
    // A put without its value still has its expiry, and ends that of the value before it.
    if (this.#rules.machine.isBlind(write.operation)) this.#life.apply(this.#folding, write);
    this.#last = write;
    return EFFECTIVE;
  }

  /** An operation that finds the value expired ends it only if it begins another. */
  #noteExpiry(
    write: Write<Op>,
    { isExpired, hasChanged }: { readonly isExpired: boolean; readonly hasChanged: boolean },
  ): void {
    if (isExpired && !this.#wasFoundExpired) this.#restarting.add(write);
    if (isExpired && hasChanged) this.#endValue(EXPIRED);
    this.#wasFoundExpired = isExpired && !hasChanged;
  }

  /**
   * A retry yields to its first copy or to a later write of its client. A device's put loses to one that was made
   * later.
   */
  #ifYieldedOrOverruled(write: Write<Op>): Fate | null {
    const effects = this.#effects;
    if (effects === null) return null;
    const own = this.#takenByClient.get(write.client) ?? [];
    const isOverruled = effects.overrules(write) && !effects.yields(write);
    if (!effects.take(write) && !isOverruled) return whyYielded(write, own, this.#history, this.#rules);
    own.push(write);
    this.#takenByClient.set(write.client, own);
    if (!isOverruled) return null;
    this.#overruled.add(this.#outcomes.length);
    // A write that records its loss no longer says when it was made. The last put may be one that its device had, and
    // as the winner that would make each of its drafts a conflict. So the winner is the last change by anyone else.
    const winner = isPlacedOperation(write, this.#rules.machine)
      ? (effects.overrulerOf(write) ?? overrulerIn(this.#base, write, this.#rules) ?? this.#last)
      : ((write.overruled && this.#lastChangeByOthers(write)) ?? effects.overrulerOf(write) ?? this.#last);
    return winner === null ? INAPPLICABLE : { kind: 'overwritten', by: nameOf(winner) };
  }

  #lastChangeByOthers(write: Write<Op>): Write<Op> | undefined {
    const isOfOther = ({ client }: Write<Op>): boolean => deviceOfClient(client) !== deviceOfClient(write.client);
    const at = this.#effectiveAt.findLast((position) => isOfOther(this.#history[position] as Write<Op>));
    if (at !== undefined) return this.#history[at];
    return this.#isBaseOverwritten ? undefined : changesIn(this.#base, this.#rules).findLast(isOfOther);
  }

  /** A void copy has no effect: the write that overwrote it precedes it. */
  #ifVoid(write: Write<Op>): Fate | null {
    return isVoid(write) ? { kind: 'no-effect', rule: 'outdated', by: this.#lastName } : null;
  }

  /**
   * A write that arrived after later ones were compacted is joined with the base, since it cannot be applied in order.
   */
  #ifDecidedByBase(write: Write<Op>): Fate | null {
    const rules = this.#rules;
    if (this.#compacted === null || !isDecidedByBase(this.#compacted, write, rules)) return null;
    let isLost = false;
    if (write.valueDropped !== true && !isIncluded(this.#compacted, write, rules)) {
      const joined = join(this.#compacted, anchored(write, rules), rules);
      for (const at of this.#effectiveAt.splice(0)) this.#outcomes[at] = { kind: 'overwritten', by: nameOf(write) };
      this.#compacted = joined.base;
      isLost = joined.isInexact;
      this.#life.apply(this.#folding, joined.base);
    }
    const { anchor } = summaryOf(this.#compacted, rules);
    isLost ||= anchor !== null && rules.order(write, anchor) < 0;
    return isLost ? { kind: 'overwritten', by: nameOf(this.#compacted) } : EFFECTIVE;
  }

  #expireBy(date: number): void {
    const { expires } = this.#folding;
    if (expires === null || expires > date) return;
    this.#endValue(EXPIRED);
    this.#isValueDropped &&= this.#isBaseOverwritten;
  }

  /** Gives this outcome to every write that contributed to the value. */
  #endValue(outcome: Fate): void {
    for (const at of this.#effectiveAt) this.#outcomes[at] = outcome;
    if (this.#ofBase === EFFECTIVE) this.#ofBase = outcome;
    this.#effectiveAt = [];
  }

  get #lastName(): WriteName | null {
    return this.#last === null ? null : nameOf(this.#last);
  }
}

/** The writes that a base still has, up to the last one that changed its value. */
function changesIn<Op, Value>(base: Write<Op> | null, rules: KeyRules<Op, Value>): readonly Write<Op>[] {
  if (base === null) return [];
  const { floor, writes } = unfold(base, rules);
  return [...listOf(floor), ...writes.filter((write) => rules.order(write, base) <= 0)];
}

/** True if the base decides the outcome of the write: it includes it, or the write is a put or delete before it. */
export function isDecidedByBase<Op, Value>(base: Write<Op>, write: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  return rules.machine.isBlind(write.operation)
    ? rules.order(write, latestOf(base, rules.order)) <= 0
    : isIncluded(base, write, rules);
}

/** Explains why a write takes no effect. `own` are the earlier effective writes of its client. */
function whyYielded<Op, Value>(
  write: Write<Op>,
  own: readonly Write<Op>[],
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): Fate {
  const earlier = own.findLast((other) => yieldsTo(write, other, rules));
  if (earlier !== undefined) {
    const rule = earlier.clientTime === write.clientTime ? 'repeat' : 'outdated';
    return { kind: 'no-effect', rule, by: nameOf(earlier) };
  }
  const withdrawer = withdrawerOf(write, history);
  return { kind: 'no-effect', rule: 'anew', by: withdrawer === undefined ? null : nameOf(withdrawer) };
}

export function nameOf(write: Write<unknown>): WriteName {
  const { client } = write;
  const stamp = stampOf(write);
  const date = Math.max(Math.floor(dateMadeOf(write)), 1);
  return date === stamp.acceptTime ? { stamp, client } : { stamp, client, date };
}
