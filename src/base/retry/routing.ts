import { BaristaError } from '../errors.js';
import { baseIdOf, type ReplicaId } from '../ids.js';
import type { Outcome } from '../outcome.js';
import { StepError } from '../step-error.js';
import type { Backoff } from './backoff.js';
import { type CallTime, Failover, type FailoverStep, isOwnTimeout } from './failover.js';
import { classifyFailure } from './failures.js';

export interface RoutedEndpoint {
  /** Null until the replica has identified itself. No request goes to it before that. */
  readonly id: ReplicaId | null;
  readonly roundTripMs: number;
  readonly backoff: Backoff;
  /** True while the replica lacks much of the store. */
  readonly isPartial?: boolean;
}

/** The endpoint that several requests must go to; null until one has replied. */
export interface Pin {
  to: object | null;
  /** The endpoint to try first while `to` is null, because it is executing the request already. */
  executing?: object | null;
}

export interface RoutingRules<Reply> {
  /** Sends all requests that share the pin to the replica that replies to the first of them. */
  readonly pin?: Pin | undefined;
  /** The id of the replica to try first; null or absent: the nearest one. */
  readonly first?: string | null;
  /** Returns false for a reply that another replica may improve on. Absent: the first reply is used. */
  readonly isEnough?: (reply: Reply) => boolean;
}

export interface RoutingTime extends CallTime {
  /** The monotonic clock, in milliseconds. */
  readonly nowMs: number;
}

export type RoutingStep<Endpoint, Reply> =
  | Exclude<FailoverStep<Endpoint, Reply>, { readonly kind: 'exhausted' }>
  /** Call `round` after `ms`, or earlier if an endpoint becomes available. */
  | { readonly kind: 'wait'; readonly ms: number }
  /** No attempt can start in time. `expiredError` makes the error. */
  | { readonly kind: 'expired'; readonly cause: BaristaError | null };

/**
 * Repeats failover rounds until a deadline: nearest endpoint first, skipping those in backoff. A partial replica comes last
 * while a whole one works. A whole one that fails must not delay each call, so it then has no priority.
 */
export class Routing<Endpoint extends RoutedEndpoint, Reply> {
  readonly #endpoints: readonly Endpoint[];
  readonly #rules: RoutingRules<Reply>;
  readonly #failover: Failover<Endpoint, Reply>;
  readonly #isAllowed: ((endpoint: Endpoint) => boolean) | undefined;
  #current: Endpoint | null = null;

  /** `retryWindowMs` and `isAllowed` are as in `Failover`. */
  constructor(
    endpoints: readonly Endpoint[],
    rules: RoutingRules<Reply>,
    retryWindowMs?: number,
    isAllowed?: (endpoint: Endpoint) => boolean,
  ) {
    this.#isAllowed = isAllowed;
    this.#endpoints = endpoints;
    this.#rules = rules;
    this.#failover = new Failover(rules.isEnough, retryWindowMs, isAllowed);
  }

  round(time: RoutingTime): RoutingStep<Endpoint, Reply> {
    const { pin, first = null } = this.#rules;
    const { nowMs } = time;
    const distance = (endpoint: Endpoint): number => {
      const { id, roundTripMs } = endpoint;
      if (endpoint === pin?.executing || (first !== null && id !== null && baseIdOf(id) === first)) return -1;
      const isLast = endpoint.isPartial === true && this.#endpoints.some(isWholeAndWorking);
      return isLast ? Number.POSITIVE_INFINITY : Math.min(roundTripMs, Number.MAX_VALUE);
    };
    // An insertion sort: for a few endpoints, `sort` would allocate more than the rest of the call.
    const available = this.#eligible().filter(({ id, backoff }) => id !== null && backoff.untilMs <= nowMs);
    for (let next = 1; next < available.length; next++) {
      const endpoint = available[next] as Endpoint;
      let at = next;
      for (; at > 0 && distance(available[at - 1] as Endpoint) > distance(endpoint); at--) {
        available[at] = available[at - 1] as Endpoint;
      }
      available[at] = endpoint;
    }
    return this.#step(this.#failover.round(available, time), time);
  }

  /** Takes the outcome of the last `send` step. */
  after(outcome: Outcome<Reply>, time: RoutingTime): RoutingStep<Endpoint, Reply> {
    const { backoff } = this.#current as Endpoint;
    if (outcome.ok) backoff.succeeded();
    else {
      const failureClass = classifyFailure(outcome.error.code);
      const isAtFault = failureClass !== null && failureClass !== 'unable' && !isOwnTimeout(outcome.error, time);
      if (isAtFault) backoff.failed(outcome.error, time.nowMs);
    }
    return this.#step(this.#failover.after(outcome, time), time);
  }

  #step(step: FailoverStep<Endpoint, Reply>, time: RoutingTime): RoutingStep<Endpoint, Reply> {
    const { pin } = this.#rules;
    if (step.kind === 'send') this.#current = step.to;
    if (step.kind === 'reply' && pin !== undefined) pin.to = step.from;
    if (step.kind !== 'exhausted') return step;
    const ms = this.#failover.isTooLate(time) ? null : waitMsFor(this.#eligible(), time.nowMs, time.leftMs);
    if (ms !== null) return { kind: 'wait', ms };
    return { kind: 'expired', cause: this.#failover.lastError ?? lastErrorOf(this.#endpoints) };
  }

  #eligible(): readonly Endpoint[] {
    const pinned = this.#rules.pin?.to ?? null;
    if (pinned !== null) return this.#endpoints.filter((endpoint) => endpoint === pinned);
    return this.#isAllowed === undefined ? this.#endpoints : this.#endpoints.filter(this.#isAllowed);
  }
}

export function isWholeAndWorking({ id, isPartial, backoff }: RoutedEndpoint): boolean {
  return id !== null && isPartial !== true && backoff.lastError === null;
}

/** Returns the milliseconds until one of the endpoints leaves backoff; null if none does before the deadline. */
export function waitMsFor(endpoints: readonly RoutedEndpoint[], nowMs: number, leftMs: number): number | null {
  const known = endpoints.filter(({ id }) => id !== null);
  const delayMs = Math.max(Math.min(...known.map(({ backoff }) => backoff.untilMs)) - nowMs, 1);
  // An unidentified replica may become available at any time.
  const isFutile = known.length === endpoints.length && delayMs >= leftMs;
  return isFutile || leftMs <= 1 ? null : Math.min(delayMs, leftMs - 1);
}

export function lastErrorOf(endpoints: readonly RoutedEndpoint[]): BaristaError | null {
  return endpoints.findLast(({ backoff }) => backoff.lastError !== null)?.backoff.lastError ?? null;
}

/** Makes the error of a call that no replica served. It has the code of its cause. */
export function expiredError(what: string, timeoutMs: number, cause: BaristaError | null): BaristaError {
  const message = `${what}: no replica served it within ${timeoutMs} ms`;
  if (cause === null) return new BaristaError('ERR_TIMEOUT', message);
  if (StepError.stepOf(cause) !== null) return cause.told(`${message}: ${cause.message}`);
  return BaristaError.of(cause.code, `${message}: ${cause.message}`, { cause, reason: cause.reason });
}
