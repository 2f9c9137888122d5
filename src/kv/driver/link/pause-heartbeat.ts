import type { ReplicaId } from '../../../base/ids.js';
import { HEARTBEAT_MS } from '../../../base/limits.js';
import type { Outcome } from '../../../base/outcome.js';
import type { Cancel } from '../../../base/time.js';
import type { PeerConnection } from '../../core/ports/connections.js';
import type { DriverContext } from '../context.js';
import { type Contact, IDLE_PULL_MS_MAX } from './contact.js';
import type { LinkSteps } from './ports.js';
import { delayAfterRejections, isRejection } from './rejections.js';
import { BACKOFF_MS_MAX, HEARTBEAT_GRACE_MS } from './schedule.js';

/** The budget of the first call, and of one after a failure. Its answer shows at once that the peer is present. */
const FIRST_BUDGET_MS = 1;

interface PauseHeartbeatParts<Op> {
  readonly peer: ReplicaId;
  readonly connection: Pick<PeerConnection<Op>, 'news'>;
  readonly steps: Pick<LinkSteps<Op>, 'emptyNews'>;
  readonly context: DriverContext;
  readonly contact: Contact;
  /** Pulls, because the peer may have resumed the link, or may be gone. */
  readonly recheck: () => void;
}

/**
 * The only call of a paused link. It tells the peer of the pause, and returns early when the peer resumes the link. So both
 * ends can tell a pause from an outage, although only one of them may be able to connect.
 */
export class PauseHeartbeat<Op> {
  readonly #parts: PauseHeartbeatParts<Op>;
  /** The current call, or the wait after it; null if there is neither. */
  #round: { readonly paused: boolean; cancel?: Cancel } | null = null;
  /** The consecutive calls that failed or were answered early. */
  #retries = 0;

  constructor(parts: PauseHeartbeatParts<Op>) {
    this.#parts = parts;
  }

  /** Starts, changes or ends the heartbeat to match the state of the link. */
  update(): void {
    const paused = this.#paused;
    if (paused === (this.#round?.paused ?? null)) return;
    this.stop();
    this.#retries = 0;
    this.#parts.contact.isPauseUnanswered = false;
    this.#call(FIRST_BUDGET_MS);
  }

  stop(): void {
    this.#round?.cancel?.();
    this.#round = null;
  }

  /** True if the link is paused here, false if the peer refuses its pulls as paused, and else null. */
  get #paused(): boolean | null {
    const { refusal, isRefusedAsPaused } = this.#parts.contact;
    return refusal !== null ? true : isRefusedAsPaused ? false : null;
  }

  #call(budgetMs: number): void {
    const { peer, connection, steps, context, contact, recheck } = this.#parts;
    const paused = this.#paused;
    if (paused === null) return this.stop();
    const round: { readonly paused: boolean; cancel?: Cancel } = { paused };
    const sentAt = context.clock.now();
    this.#round = round;
    connection.news({ ...steps.emptyNews(peer), budgetMs, paused }, budgetMs + HEARTBEAT_GRACE_MS, (outcome) => {
      if (this.#round !== round) return;
      const leftMs = Math.max(budgetMs - Math.abs(context.clock.now() - sentAt), 0);
      contact.isPauseUnanswered = !outcome.ok;
      const nextMs = outcome.ok ? this.#budgetMs : FIRST_BUDGET_MS;
      round.cancel = context.timers.after(this.#delayAfter(outcome, leftMs), () => this.#call(nextMs));
      if (!paused && (!outcome.ok || leftMs > FIRST_BUDGET_MS)) recheck();
    });
  }

  /** As on a one-way link, the rate must keep a NAT mapping open. */
  get #budgetMs(): number {
    return Math.min(Math.ceil((this.#parts.context.settings.heartbeatMs ?? HEARTBEAT_MS) / 2), IDLE_PULL_MS_MAX);
  }

  /** A peer answers early when it stops. */
  #delayAfter(outcome: Outcome<void>, leftMs: number): number {
    this.#retries = outcome.ok && leftMs <= FIRST_BUDGET_MS ? 0 : this.#retries + 1;
    const delayMs = delayAfterRejections(this.#retries);
    if (outcome.ok) return Math.min(delayMs, leftMs);
    return isRejection(outcome.error) ? delayMs : Math.min(delayMs, BACKOFF_MS_MAX);
  }
}
