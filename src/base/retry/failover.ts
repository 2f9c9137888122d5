import type { BaristaError } from '../errors.js';
import type { Outcome } from '../outcome.js';
import { classifyFailure, mayBeAccepted } from './failures.js';

/** The time of a call, in milliseconds. */
export interface CallTime {
  /** Until the deadline. */
  readonly leftMs: number;
  /** Since the first attempt, including time during which the machine was suspended. */
  readonly elapsedMs: number;
}

/** The time of a call that has neither a deadline nor a retry window. */
export const UNTIMED: CallTime = { leftMs: Number.POSITIVE_INFINITY, elapsedMs: 0 };

export type FailoverStep<Endpoint, Reply> =
  | { readonly kind: 'send'; readonly to: Endpoint }
  | { readonly kind: 'reply'; readonly reply: Reply; readonly from: Endpoint }
  | { readonly kind: 'fail'; readonly error: BaristaError }
  /** No endpoint served the request in this round. Another round may succeed. */
  | { readonly kind: 'exhausted' };

/**
 * Sends one request to several endpoints in turn. The caller starts a `round`, performs each `send` step and passes the
 * outcome to `after`. The result is the first sufficient reply, or else the last insufficient one.
 */
export class Failover<Endpoint, Reply> {
  /** The last retryable error of any round. */
  lastError: BaristaError | null = null;
  /** The last retryable error that a replica returned itself. It is more informative than a lost connection. */
  refusal: BaristaError | null = null;
  readonly #isEnough: ((reply: Reply) => boolean) | undefined;
  readonly #retryWindowMs: number;
  readonly #isAllowed: ((endpoint: Endpoint) => boolean) | undefined;
  #endpoints: readonly Endpoint[] = [];
  #position = 0;
  /** True if a failed attempt may have been accepted. */
  #isInDoubt = false;
  /** The result of the round unless a later endpoint does better. */
  #fallback: FailoverStep<Endpoint, Reply> | null = null;

  /**
   * `isEnough` returns false for a reply that another replica may improve on. `retryWindowMs` applies to writes: after
   * it, replicas may have forgotten the first attempt, and a retry would be applied twice. An endpoint is skipped
   * if `isAllowed` returns false when its turn comes.
   */
  constructor(
    isEnough?: (reply: Reply) => boolean,
    retryWindowMs = Number.POSITIVE_INFINITY,
    isAllowed?: (endpoint: Endpoint) => boolean,
  ) {
    this.#isAllowed = isAllowed;
    this.#isEnough = isEnough;
    this.#retryWindowMs = retryWindowMs;
  }

  /** Starts a round over the endpoints, in their order. */
  round(endpoints: readonly Endpoint[], time: CallTime): FailoverStep<Endpoint, Reply> {
    this.#endpoints = endpoints;
    this.#position = 0;
    this.#fallback = null;
    return this.#next(time);
  }

  /** Takes the outcome of the last `send` step. */
  after(outcome: Outcome<Reply>, time: CallTime): FailoverStep<Endpoint, Reply> {
    if (outcome.ok) {
      const step = { kind: 'reply', reply: outcome.value, from: this.#endpoints[this.#position] as Endpoint } as const;
      if (this.#isEnough?.(outcome.value) !== false) return step;
      this.#fallback = step;
    } else {
      const { error } = outcome;
      const failureClass = classifyFailure(error.code);
      if (failureClass === null) return { kind: 'fail', error };
      this.#isInDoubt ||= mayBeAccepted(error.code);
      if (failureClass === 'refused') this.refusal = error;
      if (failureClass !== 'unable') this.lastError = isOwnTimeout(error, time) ? (this.lastError ?? error) : error;
      else if (this.#fallback?.kind !== 'reply') this.#fallback = { kind: 'fail', error };
    }
    this.#position += 1;
    return this.#next(time);
  }

  /** True if the retry window forbids another attempt. */
  isTooLate(time: CallTime): boolean {
    return this.#isInDoubt && time.elapsedMs >= this.#retryWindowMs;
  }

  #next(time: CallTime): FailoverStep<Endpoint, Reply> {
    let to = this.#endpoints[this.#position];
    while (to !== undefined && this.#isAllowed?.(to) === false) to = this.#endpoints[++this.#position];
    if (to !== undefined && time.leftMs > 0 && !this.isTooLate(time)) return { kind: 'send', to };
    return this.#fallback ?? { kind: 'exhausted' };
  }
}

/** True for a timeout at the caller's deadline, which says nothing about the endpoint. */
export function isOwnTimeout({ code }: BaristaError, { leftMs }: CallTime): boolean {
  return code === 'ERR_TIMEOUT' && leftMs <= 0;
}
