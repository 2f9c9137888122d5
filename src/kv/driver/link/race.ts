import type { Cancel } from '../../../base/time.js';
import type { PullBatch, PullRequest } from '../../core/messages/messages.js';
import { VersionVector } from '../../core/model/version-vector.js';
import type { DriverContext } from '../context.js';
import type { Pace } from '../loop/pace.js';

/*
 * Peers often have the same backlog, and may share one uplink. The rule: a pull that only repeats what another has
 * delivered runs until its rate stops growing. It then waits, for as long as the others deliver at that rate.
 *
 * The other may be one long pull, from a peer that has the backlog. Or it may be many short ones, from a neighbour that is
 * itself receiving the backlog and *relays* each step. The replica that is furthest ahead repeats nothing, and never waits.
 */

/** The batches at a steady rate after which a pull may wait. It doubles whenever the others turn out to be slower. */
const STEADY_BATCHES = 3;
/** A wait lasts at most this multiple of the run before it, since the link may have become faster. */
const WAIT_FACTOR = 30;
/** The shortest period over which the others are judged, in milliseconds. */
const PERIOD_MS_MIN = 1_000;
/** A waiting pull asks for one write this often, in milliseconds, so that both ends know that the link works. */
const PROBE_MS = 40_000;
/** A peer that merely has a part of the backlog delivers that in one pull. This many show a relay. */
const RELAYS_MIN = 2;
/** A snapshot waits for a log with up to this many writes for each of its entries. Beside a longer one, it is a shortcut. */
const LOG_FACTOR = 2;

/** Why a wait has ended: the others are slower, a probe is due, or the others have ended or had their time. */
export type Resumption = 'faster' | 'probe' | 'over';

/** The pulls of a replica that have several batches. Restricted peers take no part, since they may send anything. */
export type Race = Set<Runner>;

interface Wait {
  /** The rate that the others must keep, in bytes per millisecond, and the period in which they are judged. */
  readonly perMs: number;
  readonly periodMs: number;
  /** What is left of the wait and of the current period. */
  leftMs: number;
  periodLeftMs: number;
  /** The bytes of this peer's backlog that the others have delivered in the current period. */
  bytes: number;
}

/** One pull's part in the race. */
export class Runner {
  readonly #race: Race;
  readonly #context: DriverContext;
  readonly #pace: Pace;
  readonly #probeMs: number;
  /** The peer's vector, the estimate of what it has yet to send, and whether that is a log. */
  #offered = new VersionVector();
  #left = 0;
  #isLog = false;
  /** The writes that it has come past; null unless it delivers. */
  #passed: VersionVector | null = null;
  /** How many other pulls have ended with a part of this backlog, and the writes that they have covered. */
  #relays = 0;
  readonly #relayed = new VersionVector();
  /** The bytes of its last whole step, and of the current one. */
  #stepBytes = { last: 0, open: 0 };
  #runAt: number;
  #steady = 0;
  #steadyMin = STEADY_BATCHES;
  /** Stays set during a probe. */
  #wait: Wait | null = null;
  #cancel: Cancel = () => undefined;
  #resume: ((why: Resumption) => void) | null = null;

  constructor(race: Race, context: DriverContext, pace: Pace, isPushed: boolean) {
    this.#race = race;
    this.#context = context;
    this.#pace = pace;
    // A peer that pushes gives up unless the next request comes in time.
    this.#probeMs = isPushed ? context.settings.importPartTimeoutMs / 2 : PROBE_MS;
    this.#runAt = context.clock.now();
  }

  get isWaiting(): boolean {
    return this.#wait !== null;
  }

  /** True if other pulls are delivering. */
  get hasRival(): boolean {
    return this.#isRelayed || this.#others.some((other) => other.#passed !== null);
  }

  /** Records a batch that has arrived, and is not the last. True if the pull should wait after it. */
  arrived(batch: PullBatch<unknown>, isDiscarded: boolean): boolean {
    this.#race.add(this);
    this.#offered = batch.seen;
    this.#left = batch.left ?? this.#left - (batch.store?.entries ?? batch.writes).length;
    this.#isLog = batch.store === null;
    if (this.#wait !== null) return true;
    this.#steady = this.#pace.isGrowing ? 0 : this.#steady + 1;
    return this.#steady >= this.#steadyMin && (isDiscarded || this.#isRepeat(batch));
  }

  /** Records that the replica has taken a batch that is not the last. */
  delivered(request: PullRequest, batch: PullBatch<unknown>, bytes: number): void {
    this.#passed = ((batch.resumed && request.resume?.received) || request.seen).clone();
    this.#passed.raiseTo(batch.writes);
    if (this.#isLog) this.#stepBytes.open += bytes;
    if (batch.reachesTarget === true) this.#stepBytes = { last: this.#stepBytes.open, open: 0 };
    for (const other of this.#others) other.#credit(batch, bytes);
  }

  /** Records that the replica has taken the last batch. */
  completed(batch: PullBatch<unknown>, bytesOf: () => number): void {
    const wasLong = this.#passed !== null;
    this.trails();
    for (const other of this.#others) {
      if (!wasLong && other.#shareOf(batch) === 0) continue;
      other.#credit(batch, bytesOf());
      other.#relayed.merge(batch.seen);
      other.#relays = other.#relayed.dominates(other.#offered) ? 0 : other.#relays + 1;
      if (!other.#isRelayed && (wasLong || other.#relays === 0)) other.#end('over');
    }
  }

  /** Records that the pull is about to deliver in place of another. */
  leads(): void {
    this.#passed = new VersionVector();
  }

  /** Records that the replica takes no more batches of the pull for now. */
  trails(): void {
    this.#passed = null;
  }

  /** Calls `resume` when the pull should ask again. After a probe, it continues the same wait. */
  wait(resume: (why: Resumption) => void): void {
    this.#wait ??= this.#newWait();
    this.#resume = resume;
    this.trails();
    if (this.hasRival) this.#sleep(this.#wait, this.#probeMs);
    else this.#end('over');
  }

  /** Records the end of the pull. If it has failed, those that wait may have waited for it. */
  leave(): void {
    this.#cancel();
    this.#wait = this.#resume = null;
    if (this.#race.delete(this) && this.#passed !== null) for (const other of this.#others) other.#end('over');
  }

  get #others(): readonly Runner[] {
    return [...this.#race].filter((other) => other !== this);
  }

  get #isRelayed(): boolean {
    return this.#relays >= RELAYS_MIN;
  }

  /** True if others have delivered these writes, or are delivering a log in place of this snapshot. */
  #isRepeat({ writes, store }: PullBatch<unknown>): boolean {
    const last = writes.at(-1);
    if (last !== undefined) {
      const isAhead = (other: Runner): boolean => other.#passed?.includes(last) === true;
      return (this.#isRelayed && this.#relayed.includes(last)) || this.#others.some(isAhead);
    }
    const logs = this.#others.filter((it) => it.#passed !== null && it.#isLog && it.#left <= LOG_FACTOR * this.#left);
    return store !== null && logs.some((log) => log.#offered.dominates(store.vector));
  }

  /** The part of another pull's batch that belongs to this backlog. */
  #shareOf({ writes, store }: PullBatch<unknown>): number {
    return store === null ? writes.filter((it) => this.#offered.includes(it)).length / Math.max(writes.length, 1) : 1;
  }

  #credit(batch: PullBatch<unknown>, bytes: number): void {
    if (this.#wait !== null) this.#wait.bytes += bytes * this.#shareOf(batch);
  }

  #newWait(): Wait {
    const { perMs, waitMs } = this.#pace.shown;
    // A relay delivers nothing until its step is whole.
    const stepMs = this.#isRelayed && perMs > 0 ? this.#stepBytes.last / perMs : 0;
    const periodMs = Math.max(2 * waitMs, 2 * stepMs, PERIOD_MS_MIN);
    const ranMs = Math.max(this.#context.clock.now() - this.#runAt, PERIOD_MS_MIN);
    return { perMs, periodMs, leftMs: WAIT_FACTOR * ranMs, periodLeftMs: periodMs, bytes: 0 };
  }

  #sleep(wait: Wait, untilProbeMs: number): void {
    const ms = Math.min(wait.periodLeftMs, untilProbeMs);
    this.#cancel = this.#context.timers.after(ms, () => {
      wait.leftMs -= ms;
      wait.periodLeftMs -= ms;
      if (wait.periodLeftMs <= 0) {
        if (wait.bytes < wait.perMs * wait.periodMs) return this.#end('faster');
        wait.periodLeftMs = wait.periodMs;
        wait.bytes = 0;
      }
      if (wait.leftMs <= 0) this.#end('over');
      else if (ms >= untilProbeMs) this.#end('probe');
      else this.#sleep(wait, untilProbeMs - ms);
    });
  }

  #end(why: Resumption): void {
    const resume = this.#resume;
    if (resume === null) return;
    this.#resume = null;
    this.#cancel();
    if (why === 'faster') {
      this.#steadyMin *= 2;
      this.#relays = 0;
    }
    if (why !== 'probe') {
      this.#wait = null;
      this.#steady = 0;
      this.#runAt = this.#context.clock.now();
      this.#pace.begin();
    }
    resume(why);
  }
}
