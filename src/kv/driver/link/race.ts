import type { Cancel } from '../../../base/time.js';
import type { PullBatch, PullRequest } from '../../core/messages/messages.js';
import { VersionVector } from '../../core/model/version-vector.js';
import type { DriverContext } from '../context.js';
import type { BatchFlow } from './batch-flow.js';

/*
 * Peers often have the same backlog, and may share one uplink. The rule: a pull that only repeats what another has
 * delivered runs until its rate stops growing. It then waits, for as long as the others deliver at that rate.
 *
 * The other may be one long pull, from a peer that has the backlog. Or it may be many short ones, from a neighbour that is
 * itself receiving the backlog and *relays* each step. The replica that is furthest ahead repeats nothing, and never waits.
 *
 *     running ◀──2──▶ waiting ◀──3──▶ probing
 *        └─1─▶ trying ──2──┘
 *
 * 1. Another peer is sending the snapshot. The pull fetches pages only to learn the rate of its link, and discards them.
 * 2. The rate is steady, and the batches are repeats. The wait ends if the others are slower, fail, end, or had their time.
 * 3. The pull asks for one write, so that both ends know that the link works.
 */

/** The batches at a steady rate after which a pull may wait. */
const STEADY_BATCHES = 3;
/** The factor by which that number grows whenever the others turn out to be slower. */
const STEADY_FACTOR = 8;
/** A wait lasts at most this multiple of the run before it, since the link may have become faster. */
const WAIT_FACTOR = 30;
/** The part of a waiting pull's rate that the others must keep. A measured rate is the best of a round trip. */
const KEPT_PART = 0.8;
/** The others are judged over this many round trips, in which their windows can grow, and at least over this time. */
const PERIOD_ROUND_TRIPS = 3;
const PERIOD_MS_MIN = 1_000;
/** A waiting pull asks for one write this often, in milliseconds, so that both ends know that the link works. */
const PROBE_MS = 40_000;
/** A peer that merely has a part of the backlog delivers that in one pull. This many show a relay. */
const RELAYS_MIN = 2;
/** A snapshot waits for a log with up to this many writes for each of its entries. Beside a longer one, it is a shortcut. */
const LOG_FACTOR = 2;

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
  /** True if another peer is sending the snapshot that this one offers. */
  isTrial: boolean;
}

/** Continues a pull that waits. With `takesOver`, it must first become the sender of the snapshot. */
type Resume = (takesOver: boolean) => void;

type State =
  /** `steady` counts the batches since the rate has stopped growing. */
  | { readonly kind: 'running' | 'trying'; readonly since: number; readonly steady: number }
  | { readonly kind: 'waiting'; readonly wait: Wait; readonly resume: Resume; cancel: Cancel }
  | { readonly kind: 'probing'; readonly wait: Wait };

/** One pull's part in the race. */
export class Runner {
  readonly #race: Race;
  readonly #context: DriverContext;
  readonly #flow: BatchFlow;
  readonly #probeMs: number;
  #state: State;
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
  #steadyMin = STEADY_BATCHES;

  constructor(race: Race, context: DriverContext, flow: BatchFlow, isPushed: boolean) {
    this.#race = race;
    this.#context = context;
    this.#flow = flow;
    // A peer that pushes gives up unless the next request comes in time.
    this.#probeMs = isPushed ? context.settings.importPartTimeoutMs / 2 : PROBE_MS;
    this.#state = { kind: 'running', since: context.clock.now(), steady: 0 };
  }

  get isWaiting(): boolean {
    return 'wait' in this.#state;
  }

  /** True if the batches that arrive are discarded. */
  get isTrial(): boolean {
    return this.#state.kind === 'trying';
  }

  /** True if other pulls are delivering. */
  get hasRival(): boolean {
    return this.#isRelayed || this.#others.some((other) => other.#passed !== null);
  }

  /** Records a batch that has arrived, and is not the last. True if the pull should wait after it. */
  arrived(batch: PullBatch<unknown>): boolean {
    this.#race.add(this);
    this.#offered = batch.seen;
    this.#left = batch.left ?? this.#left - (batch.store?.entries ?? batch.writes).length;
    this.#isLog = batch.store === null;
    const state = this.#state;
    if ('wait' in state) return true;
    const steady = this.#flow.current.isGrowing ? 0 : state.steady + 1;
    this.#state = { ...state, steady };
    return steady >= this.#steadyMin && (this.isTrial || this.#isRepeat(batch));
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
    this.#passed = null;
    for (const other of this.#others) {
      if (!wasLong && other.#shareOf(batch) === 0) continue;
      other.#credit(batch, bytesOf());
      other.#relayed.merge(batch.seen);
      other.#relays = other.#relayed.dominates(other.#offered) ? 0 : other.#relays + 1;
      if (!other.#isRelayed && (wasLong || other.#relays === 0)) other.#run('over');
    }
  }

  /** Records that the replica takes no pages of this pull, because another peer is sending the snapshot. */
  tries(): void {
    const state = this.#state;
    this.#passed = null;
    if ('wait' in state) state.wait.isTrial = true;
    else this.#state = { ...state, kind: 'trying' };
  }

  /** Calls `resume` when the pull should ask again. After a probe, it continues the same wait. */
  wait(resume: Resume): void {
    const before = this.#state;
    const wait = 'wait' in before ? before.wait : this.#newWait(before.since);
    const state: State = { kind: 'waiting', wait, resume, cancel: () => undefined };
    this.#state = state;
    this.#passed = null;
    if (this.hasRival) this.#sleep(state, this.#probeMs);
    else this.#run('over');
  }

  /** Records the end of the pull. If it has failed, those that wait may have waited for it. */
  leave(): void {
    if (this.#state.kind === 'waiting') this.#state.cancel();
    this.#state = { kind: 'running', since: 0, steady: 0 };
    if (this.#race.delete(this) && this.#passed !== null) for (const other of this.#others) other.#run('over');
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
    if ('wait' in this.#state) this.#state.wait.bytes += bytes * this.#shareOf(batch);
  }

  #newWait(since: number): Wait {
    const { bytesPerMs: perMs, roundTripMs } = this.#flow.current;
    // A relay delivers nothing until its step is whole.
    const stepMs = this.#isRelayed && perMs > 0 ? this.#stepBytes.last / perMs : 0;
    const periodMs = Math.max(PERIOD_ROUND_TRIPS * roundTripMs, 2 * stepMs, PERIOD_MS_MIN);
    const leftMs = WAIT_FACTOR * Math.max(this.#context.clock.now() - since, PERIOD_MS_MIN);
    return { perMs: KEPT_PART * perMs, periodMs, leftMs, periodLeftMs: periodMs, bytes: 0, isTrial: this.isTrial };
  }

  #sleep(state: State & { readonly kind: 'waiting' }, untilProbeMs: number): void {
    const { wait } = state;
    const ms = Math.min(wait.periodLeftMs, untilProbeMs);
    state.cancel = this.#context.timers.after(ms, () => {
      wait.leftMs -= ms;
      wait.periodLeftMs -= ms;
      if (wait.periodLeftMs <= 0) {
        if (wait.bytes < wait.perMs * wait.periodMs) return this.#run('faster');
        wait.periodLeftMs = wait.periodMs;
        wait.bytes = 0;
      }
      if (wait.leftMs <= 0) return this.#run('over');
      if (ms < untilProbeMs) return this.#sleep(state, untilProbeMs - ms);
      this.#state = { kind: 'probing', wait };
      wait.isTrial = false;
      state.resume(false);
    });
  }

  /** Ends a wait: this pull is faster than the others, or they have ended or had their time. A probe finds that out later. */
  #run(why: 'faster' | 'over'): void {
    const state = this.#state;
    if (state.kind !== 'waiting') return;
    state.cancel();
    this.#state = { kind: 'running', since: this.#context.clock.now(), steady: 0 };
    if (why === 'faster') {
      this.#steadyMin *= STEADY_FACTOR;
      this.#relays = 0;
    }
    const takesOver = why === 'faster' && state.wait.isTrial;
    if (takesOver) this.#passed = new VersionVector();
    state.resume(takesOver);
  }
}
