import { WRONG_MS } from './clock.js';
import type { ClockSkip, WallReport } from './messages/messages.js';

const DAY_MS = 86_400_000;
/** A wall clock that moves ahead by more than this, between two runs or within one, may be wrong. */
const JUMP_MS = DAY_MS;
/** The most uptime that it takes to believe such a clock. A shorter jump takes its own length. */
const DOUBT_MS_MAX = 7 * DAY_MS;
/** A wall clock that leaves the monotonic clock by more than this was set, or the machine was suspended. */
const STEP_MS = 10_000;
/** The reading is stored at least this often. */
const STORED_MS = JUMP_MS / 4;
/** The two clocks are compared at most this often. */
const CHECK_MS = 1_000;

/** A jump of the wall clock that nothing has confirmed yet. All times are in milliseconds. */
interface Jump {
  readonly from: number;
  readonly to: number;
  /** The uptime at which the clock is believed. */
  readonly until: number;
}

interface Span {
  readonly from: number;
  readonly to: number;
}

export interface WallState {
  /** The first and the last reading of this storage's wall clock. */
  readonly since: number;
  readonly last: number;
  /** See `WallClock.created`. Absent: `since`. */
  readonly created?: number;
  readonly jump: Jump | null;
  /** How far an unset clock was behind, while the writes that it stamped are not corrected; else 0. */
  readonly setBy: number;
  /** The time from which the replica has counted on without a set clock; 0 if it has one. */
  readonly guessedFrom?: number;
  /** The times that `setBy` applies to, if they were counted on from a known time. */
  readonly guessed?: Span | null;
  readonly skip: ClockSkip | null;
}

export interface WallParts {
  /** A monotonic clock. Without one, jumps cannot be told from the passing of time. */
  readonly steady: (() => number) | null;
  readonly uptime: () => number;
  /** A wall clock before this time is not set. */
  readonly earliestMs: number;
}

/**
 * Judges the machine's wall clock. Nothing can tell a long shutdown from a clock that is years ahead, so a replica
 * stamps writes by that clock, but does nothing final until the jump is confirmed (invariant 11).
 */
export class WallClock {
  readonly #parts: WallParts;
  #since: number;
  #last: number;
  /** The monotonic clock and the machine's clock at `#last`; null before the first reading of this run. */
  #lastAt: number | null = null;
  #lastNow = Number.NEGATIVE_INFINITY;
  #offsetMs = 0;
  #skip: ClockSkip | null = null;
  jump: Jump | null;
  /** When this storage was created, at the earliest. It goes back with the clock, so it stays right if that was wrong. */
  created: number;
  setBy: number;
  #guessedFrom: number;
  #guessed: Span | null;
  /** True if a peer has reported its time in this run. */
  #hasHeard = false;
  /** The number of steps in this run. A virtual machine that resumes from a snapshot takes one. */
  steps = 0;

  constructor(parts: WallParts, stored: WallState | undefined) {
    this.#parts = parts;
    ({ since: this.#since = 0, last: this.#last = 0, jump: this.jump = null, setBy: this.setBy = 0 } = stored ?? {});
    [this.#skip, this.#offsetMs] = [stored?.skip ?? null, stored?.skip?.offsetMs ?? 0];
    [this.#guessedFrom, this.#guessed] = [stored?.guessedFrom ?? 0, stored?.guessed ?? null];
    this.created = stored?.created ?? this.#since;
  }

  get state(): WallState {
    const readings = { since: this.#since, last: this.#last, created: this.created };
    const guess = { guessedFrom: this.#guessedFrom, guessed: this.#guessed };
    return { jump: this.jump, setBy: this.setBy, skip: this.#skip, ...readings, ...guess };
  }

  /** The times of the stamps that are behind by `setBy`. */
  get unsetTimes(): Span {
    return this.#guessed ?? { from: 0, to: this.earliestMs };
  }

  get skip(): ClockSkip | null {
    return this.#skip;
  }

  get earliestMs(): number {
    return this.#parts.earliestMs;
  }

  /** True if the machine's clock has lost its time, as one without a battery does. */
  isUnset(now: number): boolean {
    return now < this.#parts.earliestMs;
  }

  /** True if neither the machine nor a peer has ever provided the time. */
  isUnknown(now: number): boolean {
    return this.at(now) < this.#parts.earliestMs;
  }

  /** The cluster's time in milliseconds. If the machine's clock is unset, it continues from the last known time. */
  at(now: number): number {
    return Math.floor(now >= this.#parts.earliestMs ? now + this.#offsetMs : Math.max(now, this.#expected));
  }

  /** Records that a write was made at this time, which the last stored reading may precede. */
  wrote(ms: number): void {
    if (this.#last > 0) this.#last = Math.max(this.#last, ms);
  }

  /** Reads the machine's clock. True if the state must be stored. */
  observe(now: number): boolean {
    if (this.#parts.steady === null || Math.abs(now - this.#lastNow) < CHECK_MS) return false;
    this.#lastNow = now;
    const [before, guessedFrom] = [this.#last, this.#guessedFrom];
    // After a restart, all the time since the stored reading counts as a jump.
    const isChanged = this.#reach(this.at(now));
    if (!this.isUnset(now) || this.isUnknown(now)) this.#guessedFrom = 0;
    // The last write before may have the stored time.
    else if (guessedFrom === 0) this.#guessedFrom = ++this.#last;
    return (
      isChanged ||
      guessedFrom !== this.#guessedFrom ||
      Math.floor(before / STORED_MS) !== Math.floor(this.#last / STORED_MS)
    );
  }

  /** Takes the time from a peer if the machine has none. True if the state must be stored. */
  learn(ms: number, now: number): boolean {
    if (!this.isUnset(now) || ms < this.#parts.earliestMs || ms <= this.at(now) + CHECK_MS) return false;
    const { jump } = this;
    this.#reach(ms);
    // The peer has lived through the time that this replica has missed.
    this.jump = jump;
    // The report may be from an old bundle, or be counted on itself.
    this.#guessedFrom = ms;
    return true;
  }

  /** True if the clock has come back from a jump, which was therefore an error. */
  hasReturned(now: number): boolean {
    const { jump } = this;
    // A clock that falls to before the jump is wrong in another way.
    return jump !== null && this.at(now) >= jump.from - JUMP_MS && this.at(now) < (jump.from + jump.to) / 2;
  }

  /** Forgets a jump that has come back, once no stamp from it is left. What remains of it may be an error too. */
  corrected(now: number): void {
    const { jump } = this;
    this.jump = null;
    if (jump !== null) this.#jumped(jump.from, this.at(now));
  }

  /** The time up to which compaction is safe; infinite if the clock is not in doubt. */
  believed(now: number): number {
    const uptime = this.#parts.uptime();
    if (this.jump !== null && uptime >= this.jump.until && !this.hasReturned(now)) this.jump = null;
    if (this.setBy > 0 || (this.isUnknown(now) && uptime < DOUBT_MS_MAX)) return 0;
    // The machine may have been off for long. Its writes then move ahead once the clock is set.
    const isGuessing = this.#guessedFrom > 0 && !this.#hasHeard && uptime < DOUBT_MS_MAX;
    return this.jump?.from ?? (isGuessing ? this.#guessedFrom : Number.POSITIVE_INFINITY);
  }

  report(now: number): WallReport | undefined {
    if (this.#parts.steady === null) return undefined;
    const time = Math.max(this.at(now), 0);
    // Without a clock of its own, a replica would only confirm a peer's jump with the time that it took from that peer.
    const report = { now: time, since: this.isUnset(now) ? time : this.#since };
    if (this.jump === null) return report;
    const { from, to, until } = this.jump;
    return { ...report, jump: { from, to, leftMs: Math.max(until - this.#parts.uptime(), 0) } };
  }

  /** Compares with the clock of a trusted peer. True if the state must be stored. */
  compare({ now: theirs, since, jump }: WallReport, now: number): boolean {
    const before = this.jump;
    this.#hasHeard = true;
    const isAlike = Math.abs(theirs - this.at(now)) < JUMP_MS;
    // The peer has seen the time pass that this replica has skipped.
    if (before !== null && isAlike && jump === undefined && since < before.to - JUMP_MS && !this.hasReturned(now))
      this.jump = null;
    // A replica that was created after a peer's jump may have the same wrong clock.
    // So has one that takes its time from that peer.
    const isAdopted = this.isUnset(now) && theirs > this.at(now) + JUMP_MS;
    const isShared = jump !== undefined && (isAdopted || (isAlike && this.#since >= jump.to - JUMP_MS));
    if (before === null && isShared && jump.leftMs > 0) {
      this.jump = { from: jump.from, to: jump.to, until: this.#parts.uptime() + Math.min(jump.leftMs, DOUBT_MS_MAX) };
    }
    return this.learn(theirs, now) || this.jump !== before;
  }

  /** Makes the cluster's time run further ahead of the machine's clock. */
  adopt(skip: ClockSkip): void {
    if (this.#last > 0) this.#last += skip.offsetMs - this.#offsetMs;
    [this.#skip, this.#offsetMs, this.jump] = [skip, skip.offsetMs, null];
  }

  get #expected(): number {
    return this.#last + (this.#lastAt === null ? 0 : (this.#parts.steady?.() ?? 0) - this.#lastAt);
  }

  #reach(ms: number): boolean {
    const { earliestMs, steady } = this.#parts;
    const [expected, isFirst] = [Math.floor(this.#expected), this.#last === 0];
    if (this.#lastAt !== null && Math.abs(ms - expected) > STEP_MS) this.steps += 1;
    [this.#last, this.#lastAt] = [Math.max(ms, 1), steady?.() ?? null];
    if (isFirst || this.#since > this.#last) this.#since = this.#last;
    if (isFirst) this.created = this.#last;
    else if (expected - ms > STEP_MS) this.created -= expected - ms;
    if (isFirst) return true;
    const isLate = this.#guessedFrom > 0 && this.setBy === 0 && ms - expected > WRONG_MS;
    if (isLate) [this.setBy, this.#guessed] = [ms - expected, { from: this.#guessedFrom, to: expected + WRONG_MS }];
    if (expected >= earliestMs || ms < earliestMs) return this.#jumped(expected, ms) || isLate;
    [this.setBy, this.#guessed, this.#since, this.jump] = [ms - expected, null, ms, null];
    return true;
  }

  #jumped(from: number, to: number): boolean {
    if (to - from <= JUMP_MS) return false;
    const until = this.#parts.uptime() + Math.min(to - from, DOUBT_MS_MAX);
    this.jump = { from: this.jump?.from ?? from, to, until: Math.max(until, this.jump?.until ?? 0) };
    return true;
  }
}
