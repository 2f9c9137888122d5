import { BaristaError, type ErrorCode, type ErrorReason, isUnsent } from '../errors.js';
import { type Outcome, succeed } from '../outcome.js';
import { backoffMs } from './backoff.js';
import type { CallTime } from './failover.js';
import { isFromNonMember, mayStillCommit } from './failures.js';
import type { Pin } from './routing.js';

/** Milliseconds that a member may take in the first round. Each later round doubles it. */
const ROUND_MS = 2_000;
const ROUND_MS_MAX = 10_000;
/** The share of the round after which a member must report why a statement waits, so that the report arrives in time. */
const REPORT_SHARE = 0.8;
/** A statement is not resent with fewer milliseconds left than this. */
const STATEMENT_MS_MIN = 100;
/** Milliseconds between two rounds, and the same while the group is not bootstrapped. */
const PAUSE_MS = 20;
const BOOTSTRAP_PAUSE_MS = 200;
/** The milliseconds that a round needs after that pause. A shorter one may time out, which would hide the refusal. */
const BOOTSTRAP_ROUND_MS_MIN = 500;
/** Milliseconds between the rounds of a watch that no member can serve. Members refuse a watch without delay. */
const WATCH_PAUSE_MS = 500;
/** Milliseconds after which the client concludes that no reachable replica is a member. */
const NO_MEMBER_MS = 500;

/** Refusals that only the leader issues, so that other members need not be tried. */
const LEADER_REFUSALS: readonly ErrorCode[] = ['ERR_SQL_BUSY', 'ERR_OUTCOME'];
/** Refusals that concern the group. The replica that returns one is healthy, and gets no backoff. */
const GROUP_REFUSALS: readonly ErrorCode[] = ['ERR_NO_MAJORITY', 'ERR_GROUP', 'ERR_OVERLOADED', ...LEADER_REFUSALS];

/** The reasons of refusals that no retry changes. */
const FINAL_REASONS: readonly (ErrorReason | undefined)[] = ['result-lost', 'forgotten', 'limit-reached'];

export type MemberResponse<Reply> = { readonly reply: Reply } | { readonly refusal: BaristaError };

export type GroupStep<Reply> =
  | { readonly kind: 'reply'; readonly reply: Reply }
  /** Start another round after `ms`. */
  | { readonly kind: 'wait'; readonly ms: number }
  /** Report the error after `afterMs`. */
  | { readonly kind: 'fail'; readonly error: BaristaError; readonly afterMs: number };

export interface GroupRules<Reply> {
  /** The name of the call in messages. */
  readonly what: string;
  /** For a watch: the milliseconds that it may wait for an event. */
  readonly waitMs?: number;
  readonly pin?: Pin | undefined;
  /** Returns false for a reply that another member may improve on. Absent: the first reply is used. */
  readonly isEnough?: (reply: Reply) => boolean;
}

/**
 * Retries one request to a group. Every attempt carries the same client id and sequence number, so the group applies it
 * once. For each round the caller calls `round`, fails over between members with `attempt`, `received` and `isEnough`,
 * and passes the result to `afterRound`.
 */
export class GroupRetry<Request extends object, Reply> {
  readonly #request: Request;
  readonly #rules: GroupRules<Reply>;
  readonly #isSql: boolean;
  readonly #isRead: boolean;
  readonly #isWatch: boolean;
  readonly #wasUnpinned: boolean;
  #roundMs = ROUND_MS / 2;
  #budgetMs = 0;
  #attempts = 0;
  /** The attempts that are in flight, or failed in a way that lets them commit later. */
  #unresolved = 0;
  /** The attempts that certainly were not executed. Another refusal may follow a member's own, unanswered attempt. */
  #unexecuted = 0;
  /** True if a member may have queued the request. A replica outside the group never does. */
  #mayBeQueued = false;
  /** The most informative response of this round, and the refusal of the previous round. */
  #best: MemberResponse<Reply> | null = null;
  #previous: BaristaError | null = null;

  /** `name` is the method: statements, which go to `sql`, have additional rules. */
  constructor(name: string, request: Request, rules: GroupRules<Reply>) {
    this.#request = request;
    this.#rules = rules;
    this.#isSql = name === 'sql';
    this.#isRead = 'kind' in request && request.kind === 'read';
    this.#isWatch = rules.waitMs !== undefined;
    this.#wasUnpinned = rules.pin?.to === null;
  }

  /** Starts a round. Returns the milliseconds that a member may hold the request. */
  round(leftMs: number): number {
    this.#roundMs = backoffMs(this.#roundMs, 1, ROUND_MS_MAX);
    this.#budgetMs = Math.ceil(Math.min(this.#rules.waitMs ?? this.#roundMs, leftMs));
    this.#best = null;
    return this.#budgetMs;
  }

  /** Returns the request to send now. */
  attempt(leftMs: number): Request & { readonly budgetMs: number } {
    this.#attempts += 1;
    this.#unresolved += 1;
    const budgetMs = this.#attemptMs(leftMs);
    const request = { ...this.#request, budgetMs };
    return this.#isSql && this.#attempts > 1 ? { ...request, isAgain: true } : request;
  }

  #attemptMs(leftMs: number): number {
    if (this.#isSql) return Math.ceil(REPORT_SHARE * Math.min(this.#roundMs, leftMs));
    // A healthy member holds a watch for the whole budget, and its empty reply must arrive before the deadline.
    return this.#isWatch ? Math.min(this.#budgetMs, Math.ceil(leftMs / 2)) : this.#budgetMs;
  }

  /** Takes the outcome of an attempt, and returns it for the failover, to which a refusal by the group is a response. */
  received(outcome: Outcome<Reply>): Outcome<MemberResponse<Reply>> {
    if (outcome.ok) {
      this.#best = { reply: outcome.value };
      return succeed(this.#best);
    }
    const { error } = outcome;
    const neverArrived = error.code === 'ERR_CONN' && isUnsent(error);
    if (neverArrived || !mayStillCommit(error.code)) this.#unresolved -= 1;
    if (neverArrived || error.code === 'ERR_SQL_BUSY') this.#unexecuted += 1;
    if (!neverArrived && error.code !== 'ERR_GROUP') this.#mayBeQueued = true;
    if (!GROUP_REFUSALS.includes(error.code)) return outcome;
    // A member's refusal is more informative than that of a replica outside the group, and a final one is the most.
    const isBetter = ({ refusal }: { readonly refusal: BaristaError }): boolean =>
      isFromNonMember(refusal) || error.reason === 'limit-reached' || error.reason === 'forgotten';
    if (this.#best === null || ('refusal' in this.#best && isBetter(this.#best))) this.#best = { refusal: error };
    return succeed(this.#best);
  }

  /** True if the round need not try another member. */
  isEnough(response: MemberResponse<Reply>): boolean {
    if ('reply' in response) return this.#rules.isEnough?.(response.reply) !== false;
    return LEADER_REFUSALS.includes(response.refusal.code) || response.refusal.reason === 'limit-reached';
  }

  /** Takes the result of the round's failover. */
  afterRound(outcome: Outcome<MemberResponse<Reply>>, time: CallTime): GroupStep<Reply> {
    if (outcome.ok) {
      const response = outcome.value;
      return 'reply' in response ? { kind: 'reply', reply: response.reply } : this.#refused(response.refusal, time);
    }
    // The last round may be too short for a response. The previous refusal then says more than the timeout.
    if ((this.#isRead || this.#isWatch) && this.#previous !== null && outcome.error.code === 'ERR_TIMEOUT') {
      return this.#refused(this.#previous, time);
    }
    return { kind: 'fail', error: outcome.error, afterMs: 0 };
  }

  /** After a reply: true if another attempt may have been executed. */
  get mayHaveRun(): boolean {
    return this.#attempts - this.#unexecuted > 1;
  }

  /** True if the request, which has failed with `error`, may have taken effect or may yet. */
  isOutcomeUnknown({ code }: BaristaError): boolean {
    // The leader's verdict on a transaction covers every earlier attempt.
    if (code === 'ERR_TRANSACTION') return false;
    // A queued statement may start until the deadline, which these errors do not wait for.
    return this.#unresolved > 0 || (this.#mayBeQueued && (code === 'ERR_ABORTED' || mayStillCommit(code)));
  }

  #refused(refusal: BaristaError, { leftMs, elapsedMs }: CallTime): GroupStep<Reply> {
    const { pin, what } = this.#rules;
    const isFinal = FINAL_REASONS.includes(refusal.reason);
    this.#previous = refusal;
    if (pin !== undefined && this.#wasUnpinned) {
      // A refusal does not pin the member. But another member would have to restart a long query.
      pin.executing = refusal.reason === 'still-executing' ? pin.to : null;
      pin.to = null;
    }
    const isBootstrapping = refusal.reason === 'not-bootstrapped';
    const isStalled = this.#isWatch && refusal.code === 'ERR_NO_MAJORITY';
    const ms = isBootstrapping ? BOOTSTRAP_PAUSE_MS : isStalled ? WATCH_PAUSE_MS : PAUSE_MS;
    const neededMs = isBootstrapping ? ms + BOOTSTRAP_ROUND_MS_MIN : Math.max(ms, this.#isSql ? STATEMENT_MS_MIN : 0);
    const hasNoMember = isFromNonMember(refusal) && elapsedMs >= NO_MEMBER_MS;
    if (!isFinal && !hasNoMember && leftMs > neededMs) return { kind: 'wait', ms };
    // Members drop a queued statement at the deadline. Only then is it certain that the statement never starts.
    const afterMs = this.#isSql && this.#mayBeQueued && !isFinal ? leftMs : 0;
    const error = refusal.told(`${what}: ${refusal.message}`);
    if (error.code !== 'ERR_SQL_BUSY' || this.#unresolved === 0 || this.#isRead)
      return { kind: 'fail', error, afterMs };
    // This attempt has not started, but an earlier, unanswered one may still execute.
    return { kind: 'fail', error: new BaristaError('ERR_OUTCOME', error.message, { cause: error }), afterMs };
  }
}
