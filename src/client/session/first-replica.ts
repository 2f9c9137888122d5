import { BaristaError } from '../../base/errors.js';
import type { Origin } from '../../base/ids.js';
import { type Done, fail, type Outcome } from '../../base/outcome.js';
import { mayBeAccepted } from '../../base/retry/failures.js';
import type { Identity } from '../../kv/core/messages/admin.js';
import type { WriteReply } from '../../kv/core/messages/messages.js';
import { startStopwatch } from './deadline.js';

/** A connection over which a write can be sent. A direct call has no `identify`, because it is never retried. */
export interface Identifiable {
  /** Reports the replica that a call made from within `done` reaches. */
  identify?(timeoutMs: number, done: Done<Identity>): void;
}

/** The replica that may have accepted the write, and the time since it was first sent there. */
interface Doubt {
  readonly connection: Identifiable;
  readonly origin: Origin;
  readonly elapsedMs: () => number;
}

/**
 * Keeps the attempts of one write at the first replica that may have accepted it. That replica recognizes a retry, so
 * the write gets at most one stamp. Two replicas would each stamp it, and it counts twice if they compact it apart.
 */
export class FirstReplica {
  /** Null while no replica can have accepted the write. Until then, it may go to any. */
  #doubt: Doubt | null = null;
  #isSettled = false;

  get isInDoubt(): boolean {
    return this.#doubt !== null;
  }

  allows(connection: Identifiable): boolean {
    return this.#doubt === null || this.#doubt.connection === connection;
  }

  /** Makes one attempt: identifies the replica behind the connection, and calls `write` if it may get the write. */
  attempt(
    connection: Identifiable,
    timeoutMs: number,
    write: (done: Done<WriteReply>) => void,
    done: Done<WriteReply>,
  ): void {
    if (connection.identify === undefined) return write(done);
    connection.identify(timeoutMs, (identified) => {
      if (!identified.ok) return done(identified);
      // The caller has timed out meanwhile, and was told that nothing was sent.
      if (this.#isSettled) return done(fail(new BaristaError('ERR_ABORTED', 'the write was not sent')));
      const earlier = this.#doubt;
      const refusal = earlier === null ? null : refusalOf(earlier, identified.value);
      if (refusal !== null) return done(fail(refusal));
      // The doubt begins with the sending, because the caller's deadline may expire before the outcome is known.
      this.#doubt ??= { connection, origin: identified.value.origin, elapsedMs: startStopwatch() };
      write((outcome) => {
        // A refusal says nothing about an earlier attempt, which may still be on its way.
        if (isRefusal(outcome)) this.#doubt = earlier;
        done(outcome);
      });
    });
  }

  /** Ends the attempts. Any result other than a stamp becomes ERR_OUTCOME if the write may have been accepted. */
  settle(outcome: Outcome<WriteReply>): Outcome<WriteReply> {
    this.#isSettled = true;
    if (this.#doubt === null || (outcome.ok && outcome.value.kind === 'accepted')) return outcome;
    const cause = outcome.ok ? null : outcome.error;
    // Programs recognize their own abort and close by these, and expect that the write may have taken effect.
    if (cause?.code === 'ERR_ABORTED' || cause?.reason === 'closed-by-caller') return outcome;
    const why = cause?.message ?? 'it is missing writes that the session depends on';
    const message = `the write was sent to ${this.#doubt.origin}, which may have accepted it: ${why}`;
    const advice =
      'It was not sent to any other replica. Check the history of the key at that replica before you repeat it.';
    return fail(new BaristaError('ERR_OUTCOME', message, { advice, ...(cause === null ? {} : { cause }) }));
  }
}

/** The reason why the replica would not recognize a retry; null if it would. */
function refusalOf(doubt: Doubt, { origin, terms }: Identity): BaristaError | null {
  // A load balancer or a new machine may answer at the same address. A new incarnation may have lost its data.
  if (origin !== doubt.origin) return new BaristaError('ERR_OUTCOME', `${origin} now responds at its address`);
  const isLate = terms.clock === 'hybrid' && doubt.elapsedMs() >= terms.retryWindowMs;
  return isLate ? new BaristaError('ERR_OUTCOME', 'the retry window has passed') : null;
}

/** True if this attempt certainly had no effect. A reply that cannot be read may have been a stamp. */
function isRefusal(outcome: Outcome<WriteReply>): boolean {
  if (outcome.ok) return outcome.value.kind === 'missing';
  const { code } = outcome.error;
  return !mayBeAccepted(code) && code !== 'ERR_PROTOCOL' && code !== 'ERR_INTERNAL';
}
