import type { ReplicaId } from '../../../base/ids.js';
import { CLOCK_ERROR_MS, LATEST_CLOCK_MS } from '../../../base/limits.js';

/*
 * The time of day decides which values have expired. It is what the neighbours' clocks agree on, so that one wrong clock
 * among three changes nothing. Only raw clocks vote: an estimate that voted would keep itself alive.
 * All times here are UTC in milliseconds, and `now` is the machine's clock.
 */

/** How long a reading of a peer's clock is used. Idle links pull twice as often. */
const READING_MS = 3_600_000;
/** A reply that took longer says too little about the clock that it reports. */
const ROUND_TRIP_MS_MAX = 30_000;
/** A wall clock that leaves the monotonic clock by more than this was set, or the machine was suspended. */
export const STEP_MS = 10_000;
/** The two clocks are compared at most this often. */
const CHECK_MS = 1_000;
/** How many times faster than uptime the point may advance up to which expired values are dropped. */
const DROP_RATE = 24;

/** A replica's clocks as it reports them in a pull, in milliseconds, plus the offset of its skip. */
export interface WallReport {
  /** Its machine's clock, or its estimate if that is not set. */
  readonly now: number;
  /** Equal to `now` if the clock is not set. Otherwise the time of its last start or step by that clock, or 0. */
  readonly since: number;
  /** The median of the clocks that it has read, if those are three or more. */
  readonly median?: number | undefined;
}

/** How far a peer's clocks were ahead of this machine's at a pull. */
interface Reading {
  /** Null if the peer's clock is not set. */
  readonly own: number | null;
  /** Null if the peer knows fewer than three clocks. */
  readonly median: number | null;
  /** True if the peer's clock has run for about as long as this machine's, or longer, without a start or a step. */
  readonly isSteadier: boolean;
  /** False for a restricted peer. */
  readonly votes: boolean;
  /** The uptime at the pull. */
  readonly at: number;
}

/** The summary of the readings, as offsets from this machine's clock. */
interface Tally {
  /** Of three or more clocks that this replica has read itself. */
  readonly median: number | null;
  readonly agreed: number | null;
  /** The agreed time, or else the one clock that stands in for it. */
  readonly best: number | null;
  readonly earliest: number | null;
  readonly latest: number | null;
}

export interface TimeOfDayState {
  /** The last known time of day; 0 if none was ever known. */
  readonly known: number;
  /** See `TimeOfDay.droppable`. */
  readonly swept: number;
}

export interface TimeOfDayParts {
  /** A monotonic clock. Without one, a step of the wall clock cannot be told from the passing of time. */
  readonly steady: (() => number) | null;
  readonly uptime: () => number;
  /** A clock before this time is not set. */
  readonly earliestMs: number;
  readonly isRestricted: () => boolean;
}

/** The clocks that a replica knows, for operators. A null time stands for a clock that is not set. */
export interface Clocks {
  readonly own: number | null;
  readonly agreed: number | null;
  readonly peers: readonly { readonly peer: ReplicaId; readonly time: number | null }[];
}

export class TimeOfDay {
  readonly #parts: TimeOfDayParts;
  readonly #readings = new Map<ReplicaId, Reading>();
  #tally: Tally = { median: null, agreed: null, best: null, earliest: null, latest: null };
  /** The machine's clock and the monotonic clock at the last check. */
  #checked: { readonly now: number; readonly steady: number } | null = null;
  /** The time of day at the last check, from which a replica without any set clock counts on. */
  #known: number;
  /** The highest time that the machine's clock has shown in this run, counted on to the last check. */
  #highest = 0;
  #swept: number;
  /** The uptime at which `#swept` last advanced. */
  #sweptAt: number;
  /** The uptime at the start, or at the last step of the machine's clock. */
  #steadyAt: number;
  /** The number of steps of the machine's clock in this run. A virtual machine that resumes from a snapshot takes one. */
  steps = 0;

  constructor(parts: TimeOfDayParts, stored: TimeOfDayState) {
    this.#parts = parts;
    this.#known = this.isSet(stored.known) ? stored.known : 0;
    this.#swept = this.isSet(stored.swept) ? stored.swept : 0;
    this.#sweptAt = parts.uptime();
    this.#steadyAt = parts.uptime();
  }

  get state(): TimeOfDayState {
    return { known: this.#known, swept: this.#swept };
  }

  /** False for a clock that has lost its time, as one without a battery does. */
  isSet(time: number): boolean {
    return time >= this.#parts.earliestMs && time < LATEST_CLOCK_MS;
  }

  /** The time of day; null if this replica has never known it. */
  at(now: number): number | null {
    return this.shown(now) ?? this.counted;
  }

  /** The last known time of day, counted on by the monotonic clock; null if there is none. */
  get counted(): number | null {
    return this.#known === 0 ? null : this.#known + Math.floor(this.#sinceCheck);
  }

  /**
   * The time from which the next downtime counts. The machine's clock may start with any error that it has had in this
   * run, or be set right meanwhile, and neither must pass for downtime.
   */
  get stoppedAt(): number {
    return Math.max(this.counted ?? 0, this.#highest === 0 ? 0 : Math.floor(this.#highest + this.#sinceCheck));
  }

  /** The downtime that the machine's clock vouches for. A restricted replica counts none, since its lead is limited. */
  downtime(stoppedAt: number, now: number): number {
    return this.isSet(now) && this.isSet(stoppedAt) && !this.#parts.isRestricted() ? Math.max(now - stoppedAt, 0) : 0;
  }

  /** The time of day if some clock shows it, and it is not counted on; else null. */
  shown(now: number): number | null {
    this.check(now);
    return plus(now, this.#tally.best);
  }

  /** The time that three or more clocks agree on; null if there is none. */
  agreed(now: number): number | null {
    this.check(now);
    return plus(now, this.#tally.agreed);
  }

  /** True if the known clocks differ, and are too few to vote. The time of day may then jump when one is corrected. */
  isDisputed(now: number): boolean {
    this.check(now);
    const { agreed, earliest, latest } = this.#tally;
    return agreed === null && (latest ?? 0) - (earliest ?? 0) > CLOCK_ERROR_MS;
  }

  /** The time from which a new time to live counts, so that a slow clock does not shorten it; null if none is known. */
  startOfLife(now: number): number | null {
    return this.agreed(now) ?? plus(now, this.#tally.latest) ?? this.at(now);
  }

  /**
   * The time up to which expired values may be dropped. Hiding a value is reversible, and dropping it is not. So this
   * waits for the slowest clock, and follows a jump only gradually, which gives an operator time to notice a wrong one.
   */
  droppable(now: number): number {
    this.check(now);
    const earliest = plus(now, this.#tally.earliest) ?? this.at(now) ?? 0;
    const uptime = this.#parts.uptime();
    const most = this.#swept === 0 ? earliest : this.#swept + DROP_RATE * (uptime - this.#sweptAt);
    // A point that a fast clock has left in the future would not slow down the next error.
    this.#swept = Math.min(
      Math.max(this.#swept, Math.min(earliest, most)),
      this.agreed(now) ?? Number.POSITIVE_INFINITY,
    );
    this.#sweptAt = uptime;
    return Math.min(this.#swept, earliest);
  }

  /** Describes this replica's clocks to a peer. `skipMs` is how far the cluster's time runs ahead of UTC. */
  report(now: number, skipMs: number): WallReport {
    this.check(now);
    if (!this.isSet(now)) {
      const time = (this.at(now) ?? 0) + skipMs;
      return { now: time, since: time, median: plus(now + skipMs, this.#tally.median) ?? undefined };
    }
    const since = Math.max(Math.floor(now - this.#steadyMs) + skipMs - 1, 0);
    return { now: Math.floor(now) + skipMs, since, median: plus(now + skipMs, this.#tally.median) ?? undefined };
  }

  /** Takes a reading from a peer's reply to a request that left at `askedAt`. */
  hear(
    peer: ReplicaId,
    report: WallReport,
    { askedAt, now, skipMs, votes }: { askedAt: number; now: number; skipMs: number; votes: boolean },
  ): void {
    this.check(now);
    if (now < askedAt || now - askedAt > ROUND_TRIP_MS_MAX) return;
    // The peer read its clock between request and reply. The smallest offset that fits keeps right clocks at exactly 0.
    const offsetOf = (time: number): number | null =>
      this.isSet(time) ? time - Math.min(Math.max(time, Math.floor(askedAt)), Math.floor(now)) : null;
    const own = report.since === report.now ? null : offsetOf(report.now - skipMs);
    const median = report.median === undefined ? null : offsetOf(report.median - skipMs);
    const before = this.#readings.get(peer);
    const isSteadier = report.since > 0 && report.now - report.since > this.#steadyMs - CLOCK_ERROR_MS;
    this.#readings.set(peer, { own, median, votes, isSteadier, at: this.#parts.uptime() });
    const isSame = before?.own === own && before.median === median && before.votes === votes;
    if (!isSame || before.isSteadier !== isSteadier) this.#count(now);
  }

  clocks(now: number): Clocks {
    const agreed = this.agreed(now);
    const peers = Array.from(this.#readings, ([peer, { own }]) => ({ peer, time: plus(now, own) }));
    return { own: this.isSet(now) ? Math.floor(now) : null, agreed, peers };
  }

  /** Notices a step of the machine's clock, and drops the readings that no longer hold. */
  check(now: number): void {
    const last = this.#checked;
    if (last !== null && Math.abs(now - last.now) < CHECK_MS) return;
    const passed = this.#sinceCheck;
    const step = last === null || this.#parts.steady === null ? 0 : Math.round(now - last.now - passed);
    if (Math.abs(step) > STEP_MS) this.#stepped(step);
    const uptime = this.#parts.uptime();
    for (const [peer, { at }] of this.#readings) if (uptime - at >= READING_MS) this.#readings.delete(peer);
    if (this.#known > 0) this.#known += Math.floor(passed);
    if (this.#highest > 0) this.#highest += passed;
    this.#highest = Math.max(this.#highest, this.isSet(now) ? now : 0);
    this.#checked = { now, steady: this.#parts.steady?.() ?? 0 };
    this.#count(now);
  }

  get #steadyMs(): number {
    return this.#parts.uptime() - this.#steadyAt;
  }

  get #sinceCheck(): number {
    return this.#checked === null ? 0 : (this.#parts.steady?.() ?? 0) - this.#checked.steady;
  }

  /** After a step ahead, the machine may have been suspended, and its clock be right. Nothing but setting it goes back. */
  #stepped(step: number): void {
    this.steps += 1;
    this.#steadyAt = this.#parts.uptime();
    if (step > 0) return this.#readings.clear();
    for (const [peer, reading] of this.#readings) {
      this.#readings.set(peer, { ...reading, own: plus(-step, reading.own), median: plus(-step, reading.median) });
    }
  }

  #count(now: number): void {
    const voters = [...this.#readings.values()].filter(({ votes }) => votes);
    const own = this.isSet(now) ? [0] : [];
    const peers = sorted(voters.flatMap((it) => it.own ?? []));
    const isRestricted = this.#parts.isRestricted();
    const all = sorted([...own, ...peers]);
    const votes = isRestricted ? peers : all;
    const median = votes.length >= 3 ? middleOf(votes) : null;
    const relayed = middleOf(sorted(voters.flatMap((it) => it.median ?? [])));
    const agreed = median ?? relayed;
    // Two clocks cannot vote. The one that was started or set last is in doubt, as both are after a power cut.
    // It must not expire what the other still shows, since that could restart a counter for good.
    const older = voters.find((it) => it.isSteadier && (it.own ?? 0) < -CLOCK_ERROR_MS)?.own;
    const best = agreed ?? (isRestricted ? middleOf(peers) : null) ?? older ?? own[0] ?? middleOf(peers);
    this.#tally = { median, agreed, best, earliest: all[0] ?? agreed, latest: votes.at(-1) ?? best };
    if (best !== null) this.#known = Math.floor(now - this.#sinceCheck) + best;
  }
}

/** The peers whose clocks differ from `time` by more than the error that is tolerated, or are not set. */
export function differingFrom(time: number, { peers }: Clocks): Clocks['peers'] {
  return peers.filter((it) => it.time === null || Math.abs(it.time - time) > CLOCK_ERROR_MS);
}

function plus(time: number, offset: number | null): number | null {
  return offset === null ? null : Math.floor(time) + offset;
}

function sorted(offsets: number[]): readonly number[] {
  return offsets.sort((a, b) => a - b);
}

/** The later of the middle two, if their number is even. */
function middleOf(offsets: readonly number[]): number | null {
  return offsets[offsets.length >> 1] ?? null;
}
