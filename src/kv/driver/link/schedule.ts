import type { ReplicaId } from '../../../base/ids.js';
import { LongPoll } from '../../../base/long-poll.js';
import type { Cancel } from '../../../base/time.js';
import type { VersionVector } from '../../core/model/version-vector.js';
import type { PeerConnection } from '../../core/ports/connections.js';
import { STEP_MS } from '../../core/time/time-of-day.js';
import type { DriverContext } from '../context.js';
import { type Contact, IDLE_PULL_MS_MAX, isDiskFault } from './contact.js';
import type { LinkSteps } from './ports.js';
import type { Pulls } from './pulls.js';
import type { Pusher } from './pusher.js';
import { delayAfterRejections, delayWhileStuck, isRejection } from './rejections.js';

/** While stability reports are needed, the interval between pulls is at most this fraction of the idle time. */
const REPORT_FRACTION = 1 / 5;
/**
 * Notices announce writes, so the pulls between them serve only stability reports. A write is not compacted for two
 * retry windows anyway, so these pulls need be no closer than this fraction of one.
 */
const RETRY_WINDOW_FRACTION = 1 / 5;
/** After an event that notices do not announce, the interval is this fraction of the time since: it quadruples. */
const WOKEN_FRACTION = 3 / 4;
/** How long after its budget the answer to a heartbeat may arrive, in milliseconds. */
export const HEARTBEAT_GRACE_MS = 10_000;
const HELD_MS_MIN = 100;
/** The pause after a pull that found nothing, as a multiple of its duration, and the longest pause in milliseconds. */
const IDLE_FACTOR = 20;
const IDLE_MS_MAX = 8_000;
/** The interval between attempts to reach a peer that pushes its writes. */
const UNREACHABLE_MS = 20_000;
/** The longest interval between attempts to reach a peer that does not respond. */
export const BACKOFF_MS_MAX = 30_000;
/** The shortest interval between such attempts on behalf of waiting callers, in milliseconds. */
const WAITED_FOR_MS = 1_000;
/** A link that was stuck counts as cured once its pulls have worked for this long, in milliseconds. */
const SOUND_MS = 10_000;
/** If the peer rejects the link, that interval is this fraction of the backoff. */
const WAITED_FOR_FRACTION = 1 / 2;
/** A push waits this long for a delegate to pass the writes on, once it has them, and at most so long in all. */
const RELAY_MS = 2_000;
const DELEGATE_MS_MAX = 600_000;

interface ScheduleParts<Op> {
  readonly peer: ReplicaId;
  readonly connection: Pick<PeerConnection<Op>, 'news'>;
  readonly steps: Pick<LinkSteps<Op>, 'emptyNews' | 'needsReport' | 'isRetired' | 'isRevoked' | 'retryWindowMs'>;
  readonly context: DriverContext;
  readonly contact: Contact;
  readonly pulls: Pulls<Op>;
  readonly pusher: Pusher<Op>;
  /** See `PauseHeartbeat.update`. */
  readonly updatePause: () => void;
  /** True if the peer is known to hold every write that this replica claims. */
  readonly hasAll: () => boolean;
  /** True if the peer's delegate lacks some of them; null if it has no delegate. */
  readonly awaitsDelegate: () => boolean | null;
}

/** Decides when a link pulls of its own accord: periodically, when its heartbeat is answered, and after a backoff. */
export class Schedule<Op> {
  readonly #parts: ScheduleParts<Op>;
  readonly #heartbeat: LongPoll;
  /** The time since the last change, the last `wake` or failure, and the last periodic pull. All are sums of timer delays. */
  #idleMs = 0;
  #wokenMs = 0;
  #sinceSyncMs = 0;
  /** How long the peer has been unreachable or has rejected the link, since it last called. A sum of timer delays. */
  #failingMs = 0;
  /** How long pulls have reached the peer and failed, and how long none has. A full disk may let a single one succeed. */
  #stuckMs = 0;
  #soundMs = 0;
  /** The number of periodic pulls that the peer has rejected, since it last called or accepted one. */
  #rejections = 0;
  /** True if the replica has new writes that the peer was not known to hold at the last tick. */
  #isUnconfirmed = false;
  /** True if the last new writes were left to a delegate. Periodic pulls then only check that they have arrived. */
  #isDelegated = false;
  /** How long a push has waited for the delegate, and for how long that has had everything; null if none waits. */
  #putOff: { waitedMs: number; relayedMs: number } | null = null;
  /** The pause that the last pull has earned by finding nothing. */
  #pauseMs = 0;
  /** `Pulls.announced` at the last tick. */
  #announced: VersionVector | null = null;
  #cancelTimer: Cancel | null = null;
  #isStopped = false;

  constructor(parts: ScheduleParts<Op>) {
    const { peer, connection, steps, context } = parts;
    this.#parts = parts;
    this.#heartbeat = new LongPoll(
      context.clock,
      (budgetMs, done) => connection.news({ ...steps.emptyNews(peer), budgetMs }, budgetMs + HEARTBEAT_GRACE_MS, done),
      (tookMs) => this.#heartbeatAnswered(tookMs),
    );
  }

  start(): void {
    const { settings, timers } = this.#parts.context;
    const periodMs = settings.antiEntropyMs;
    if (periodMs === null) return;
    if (settings.updateNotices) this.#tick(periodMs);
    else this.#cancelTimer = timers.after(periodMs, () => this.#tick(periodMs));
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
  }

  /** Records that the replica has new writes, which a notice announces, or else a delegate. */
  changed(isDelegated: boolean): void {
    const { contact, hasAll } = this.#parts;
    // A peer that pushes sets the pace of its own writes, also of those that another replica has passed on.
    if (contact.oneWay === 'in' && hasAll()) return;
    this.#idleMs = 0;
    this.#isUnconfirmed = !isDelegated;
    this.#isDelegated = isDelegated;
  }

  /** Makes both sides pull, because something changed that notices do not announce. */
  wake(): void {
    this.#idleMs = this.#wokenMs = 0;
    this.#parts.contact.heartbeat.signal();
  }

  /** Records a batch of a long pull. The periodic push would wait for its end, and with it an upload that was cut. */
  downloading(): void {
    const { context, contact, hasAll } = this.#parts;
    if (contact.pushes && context.settings.antiEntropyMs !== null && !hasAll()) this.pushSoon();
  }

  /** Pushes, but first gives a delegate the chance to deliver the same writes. */
  pushSoon(): void {
    const { pusher, hasAll, awaitsDelegate } = this.#parts;
    if (awaitsDelegate() === null || hasAll()) pusher.pushSoon();
    else this.#putOff ??= { waitedMs: 0, relayedMs: 0 };
  }

  #pushIfRelayed(delayMs: number): void {
    const putOff = this.#putOff;
    if (putOff === null) return;
    const awaits = this.#parts.awaitsDelegate();
    putOff.waitedMs += delayMs;
    if (awaits === false || putOff.relayedMs > 0) putOff.relayedMs += delayMs;
    if (awaits !== null && putOff.relayedMs <= RELAY_MS && putOff.waitedMs < DELEGATE_MS_MAX) return;
    this.#putOff = null;
    this.#parts.pusher.pushSoon();
  }

  /** Ends the backoff. The peer is back, so its link may work again too. */
  peerCalled(): void {
    this.#failingMs = this.#rejections = 0;
  }

  /** True if a pull on behalf of a waiting caller is worth starting. Many callers must not defeat the backoff. */
  get mayAsk(): boolean {
    const { peer, steps, contact, pulls } = this.#parts;
    if (pulls.isRunning) return false;
    if (!contact.isFailing && this.#stuckDelayMs === 0) return true;
    const intervalMs = Math.max(WAITED_FOR_MS, WAITED_FOR_FRACTION * this.#rejectedMs, this.#stuckDelayMs);
    // The wall clock may have been set back, so the difference may be negative.
    return Math.abs(this.#now - pulls.last.begunAt) >= intervalMs && !steps.isRetired(peer);
  }

  /** Pulls without waiting for the backoff to end, because an operator or the link keeper expects the peer to be back. */
  retry(): void {
    const { contact, context } = this.#parts;
    if (contact.isFailing && context.settings.antiEntropyMs !== null) this.#sync(() => this.#startHeartbeat());
  }

  /** Runs once a period. */
  #tick(periodMs: number): void {
    const { context, contact, pulls, pusher, hasAll } = this.#parts;
    if (context.settings.heartbeatMs === null || contact.lastError !== null) this.#idleMs = this.#wokenMs = 0;
    // Pulls follow new writes until they have arrived. A request repeats a lost notice, and a reply confirms the arrival.
    this.#isUnconfirmed &&= !hasAll();
    // A push confirms its arrival itself.
    const intervalMs =
      this.#isUnconfirmed && !pusher.isPushing && !contact.isPeerFull
        ? Math.min(this.#idleMs / 2, this.#intervalMs)
        : this.#intervalMs;
    // Announced writes wait for the pull from another peer only from one tick to the next, since that may be slow or silent.
    const isOverdue = pulls.announced !== null && pulls.announced === this.#announced;
    this.#announced = pulls.announced;
    if (this.#sinceSyncMs >= Math.max(isOverdue ? 0 : intervalMs, this.#backoffMs)) {
      return this.#sync(() => this.#awaitTick(periodMs), this.#isUnconfirmed || !this.#wasPushed);
    }
    // The backoff of the pulls must not delay the writes that only this replica has.
    if (contact.isStuck && contact.pushes && !hasAll()) pusher.pushSoon();
    else if (contact.works) pusher.pushIfOwed();
    this.#awaitTick(periodMs);
  }

  /** With heartbeats, the interval between pulls grows with the time since the last change. */
  get #intervalMs(): number {
    const { peer, steps } = this.#parts;
    const grownMs = this.#idleMs * (steps.needsReport(peer) ? REPORT_FRACTION : 1 / 2);
    return Math.min(Math.max(Math.min(WOKEN_FRACTION * this.#wokenMs, this.#leastMs), grownMs), IDLE_PULL_MS_MAX);
  }

  get #leastMs(): number {
    const { steps, context } = this.#parts;
    return Math.min(RETRY_WINDOW_FRACTION * steps.retryWindowMs, context.settings.heartbeatMs ?? 0);
  }

  /** True if a one-way link has carried a push lately and since the last `wake`, which makes a periodic one unnecessary. */
  get #wasPushed(): boolean {
    const { contact, pusher } = this.#parts;
    const pushedAt = contact.oneWay === 'in' ? contact.currentAt : contact.pushes ? pusher.pushedAt : null;
    const latelyMs = this.#isDelegated ? IDLE_PULL_MS_MAX : this.#leastMs;
    return pushedAt !== null && Math.abs(this.#now - pushedAt) < Math.min(latelyMs, this.#wokenMs);
  }

  /** While the link fails, the interval is a third of the time since the first failure, so a short outage ends with a short delay. */
  get #backoffMs(): number {
    return Math.max(Math.min(this.#failingMs / 3, BACKOFF_MS_MAX), this.#rejectedMs, this.#stuckDelayMs);
  }

  get #stuckDelayMs(): number {
    return this.#parts.contact.isStuck ? delayWhileStuck(this.#stuckMs) : 0;
  }

  get #rejectedMs(): number {
    return this.#parts.contact.isRejected ? delayAfterRejections(this.#rejections) : 0;
  }

  #awaitTick(periodMs: number): void {
    const { context, contact } = this.#parts;
    if (this.#isStopped) return;
    this.#startHeartbeat();
    this.#parts.updatePause();
    // On a slow link, pulls that find nothing take a small part of the time.
    const delayMs = Math.max(contact.oneWay === 'in' ? UNREACHABLE_MS : this.#pauseMs, periodMs);
    const dueAt = this.#now + delayMs;
    this.#cancelTimer = context.timers.after(delayMs, () => {
      this.#idleMs += delayMs;
      this.#wokenMs += delayMs;
      // After a step of this machine's clock, both sides need a new reading of the other's.
      if (Math.abs(this.#now - dueAt) > STEP_MS) {
        this.wake();
        // The clock may have made a certificate invalid.
        this.#rejections = 0;
      }
      this.#sinceSyncMs += delayMs;
      this.#pushIfRelayed(delayMs);
      this.#failingMs = contact.isFailing ? this.#failingMs + delayMs : 0;
      this.#soundMs = contact.isStuck ? 0 : this.#soundMs + delayMs;
      this.#stuckMs = this.#soundMs < SOUND_MS ? this.#stuckMs + (contact.isStuck ? delayMs : 0) : 0;
      this.#tick(periodMs);
    });
  }

  /** Pulls. On a one-way link, the side that connects then pushes, if `wantsPush`. */
  #sync(done: () => void, wantsPush = true): void {
    const { peer, steps, context, contact, pulls, pusher, hasAll } = this.#parts;
    if (this.#isStopped) return;
    this.#sinceSyncMs = 0;
    pulls.pull((outcome) => {
      const { begunAt, received } = pulls.last;
      // A broken push resumes only after the next pull.
      const isPushing = contact.pushes && !hasAll();
      const mayPause = outcome.ok && received === 0 && !isPushing && context.settings.updateNotices;
      this.#pauseMs = mayPause ? Math.min(IDLE_FACTOR * (this.#now - begunAt), IDLE_MS_MAX) : 0;
      if (outcome.ok) {
        this.#rejections = 0;
        if (wantsPush || (this.#isDelegated && isPushing)) this.pushSoon();
      } else if (isRejection(outcome.error) && !steps.isRevoked(peer)) this.#rejections += 1;
      // A replica whose disk is full cannot pull, but may have the only copy of its writes.
      else if (isDiskFault(outcome.error.code) && !hasAll()) pusher.pushSoon();
      done();
    }, wantsPush);
  }

  /** A one-way link has one heartbeat instead of two, and so can afford twice the rate to keep a NAT mapping open. */
  #startHeartbeat(): void {
    const { context, contact } = this.#parts;
    const { heartbeatMs } = context.settings;
    if (heartbeatMs === null || this.#isStopped || !contact.works) return;
    this.#heartbeat.start(() => (contact.pushes ? heartbeatMs / 2 : heartbeatMs));
  }

  #heartbeatAnswered(tookMs: number): void {
    this.#sync(() => {
      const { begunAt, received } = this.#parts.pulls.last;
      // A peer that holds no heartbeats answers within a round trip. Its next one waits for the next period.
      const wasHeld = tookMs > HELD_MS_MIN + 2 * (this.#now - begunAt);
      if (wasHeld || received > 0) this.#startHeartbeat();
    });
  }

  get #now(): number {
    return this.#parts.context.clock.now();
  }
}
