import type { Cancel } from '../../../base/time.js';
import type { PullBatch, PullRequest } from '../../core/messages/messages.js';
import { VersionVector } from '../../core/model/version-vector.js';
import type { DriverContext } from '../context.js';
import type { Pace } from '../loop/pace.js';

/*
 * Peers often have the same backlog, and may share one uplink. The rule: a pull that only repeats what another has
 * delivered runs until its rate stops growing. It then waits, for as long as the others deliver at that rate.
 */

/** The batches at a steady rate after which a pull may wait. It doubles whenever the others turn out to be slower. */
const STEADY_BATCHES = 3;
/** A wait lasts at most this multiple of the run before it, since the link may have become faster. */
const WAIT_FACTOR = 30;
/** The shortest period over which the others are judged, in milliseconds. */
const PERIOD_MS_MIN = 1_000;
/** A waiting pull asks for one write this often, in milliseconds, so that both ends know that the link works. */
const PROBE_MS = 40_000;

/** Why a wait has ended: the others are slower, a probe is due, or the others have ended or had their time. */
export type Resumption = 'faster' | 'probe' | 'over';

/** The pulls of a replica that have several batches. Restricted peers take no part, since they may send anything. */
export class Race {
  /** The pulls that deliver, each with the writes that it has come past. */
  readonly running = new Map<Runner, VersionVector>();
  readonly waiting = new Set<Runner>();
}

interface Wait {
  /** The rate that the others must keep, in bytes per millisecond, and the period in which they are judged. */
  readonly perMs: number;
  readonly periodMs: number;
  leftMs: number;
}

/** One pull's part in the race. */
export class Runner {
  readonly #race: Race;
  readonly #context: DriverContext;
  readonly #pace: Pace;
  #offered = new VersionVector();
  #runAt: number;
  #steady = 0;
  #steadyMin = STEADY_BATCHES;
  /** Stays set during a probe. */
  #wait: Wait | null = null;
  /** The bytes of this peer's backlog that the others have delivered in the current period. */
  #othersBytes = 0;
  #cancel: Cancel = () => undefined;
  #resume: (why: Resumption) => void = () => undefined;

  constructor(race: Race, context: DriverContext, pace: Pace) {
    this.#race = race;
    this.#context = context;
    this.#pace = pace;
    this.#runAt = context.clock.now();
  }

  get isWaiting(): boolean {
    return this.#wait !== null;
  }

  /** True if another pull is delivering. */
  get hasRival(): boolean {
    return this.#race.running.size > (this.#race.running.has(this) ? 1 : 0);
  }

  /** Records a batch that has arrived, and is not the last. True if the pull should wait after it. */
  arrived({ seen, writes }: PullBatch<unknown>, isRepeat: boolean): boolean {
    this.#offered = seen;
    if (this.#wait !== null) return true;
    this.#steady = this.#pace.isGrowing ? 0 : this.#steady + 1;
    if (this.#steady < this.#steadyMin) return false;
    const last = writes.at(-1);
    const isAhead = ([other, passed]: [Runner, VersionVector]): boolean =>
      other !== this && last !== undefined && passed.includes(last);
    return isRepeat || [...this.#race.running].some(isAhead);
  }

  /** Records that the replica has taken the batch. */
  delivered(request: PullRequest, { resumed, writes, store }: PullBatch<unknown>, bytes: number): void {
    const passed = ((resumed && request.resume?.received) || request.seen).clone();
    passed.raiseTo(writes);
    this.#race.running.set(this, passed);
    for (const other of this.#race.waiting) {
      const share = store === null ? writes.filter((it) => other.#offered.includes(it)).length / writes.length : 1;
      other.#othersBytes += bytes * (share || 0);
    }
  }

  /** Records that the pull is about to deliver in place of another. */
  leads(): void {
    this.#race.running.set(this, new VersionVector());
  }

  /** Records that the replica takes no more batches of the pull for now. */
  trails(): void {
    this.#race.running.delete(this);
  }

  /** Calls `resume` when the pull should ask again. After a probe, it continues the same wait. */
  wait(resume: (why: Resumption) => void): void {
    const { perMs, waitMs } = this.#pace.shown;
    const periodMs = Math.max(2 * waitMs, PERIOD_MS_MIN);
    const ranMs = Math.max(this.#context.clock.now() - this.#runAt, PERIOD_MS_MIN);
    this.#wait ??= { perMs, periodMs, leftMs: WAIT_FACTOR * ranMs };
    this.#resume = resume;
    this.trails();
    this.#race.waiting.add(this);
    if (this.hasRival) this.#awaitPeriod(this.#wait, 0);
    else this.#end('over');
  }

  /** Records the end of the pull. Those that wait may have waited for it. */
  leave(): void {
    const race = this.#race;
    this.#cancel();
    this.#wait = null;
    race.waiting.delete(this);
    if (race.running.delete(this)) for (const other of [...race.waiting]) other.#end('over');
  }

  #awaitPeriod(wait: Wait, quietMs: number): void {
    const { perMs, periodMs } = wait;
    this.#othersBytes = 0;
    this.#cancel = this.#context.timers.after(periodMs, () => {
      wait.leftMs -= periodMs;
      if (this.#othersBytes < perMs * periodMs) this.#end('faster');
      else if (wait.leftMs <= 0) this.#end('over');
      else if (quietMs + 2 * periodMs > PROBE_MS) this.#end('probe');
      else this.#awaitPeriod(wait, quietMs + periodMs);
    });
  }

  #end(why: Resumption): void {
    if (!this.#race.waiting.delete(this)) return;
    this.#cancel();
    if (why === 'faster') this.#steadyMin *= 2;
    if (why !== 'probe') {
      this.#wait = null;
      this.#steady = 0;
      this.#runAt = this.#context.clock.now();
      this.#pace.begin();
    }
    this.#resume(why);
  }
}
