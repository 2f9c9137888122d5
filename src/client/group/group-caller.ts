import { BaristaError, toBaristaError } from '../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import { GroupRetry, type GroupRules, type GroupStep, type MemberResponse } from '../../base/retry/group-retry.js';
import type { GroupCalls } from '../../group/host/calls.js';
import { type Deadline, pause } from '../session/deadline.js';
import type { Ask, Route } from '../session/route.js';

type BudgetedName = 'agree' | 'changeMany' | 'readNode' | 'watchNodes' | 'keepSession' | 'sql' | 'sqlDatabases';

/** What became of the attempts of a request. */
export interface Trace {
  /** After a failure: true if the request may have taken effect, or still may. */
  isUnknown: boolean;
  /** True once an attempt without a reply may have been executed. */
  mayHaveRun: boolean;
}

export interface GroupAskOptions<Reply> extends GroupRules<Reply> {
  readonly deadline: Deadline;
  /** The id of the replica to try first. Default: the nearest one. */
  readonly first?: string | null;
  readonly trace?: Trace;
  /** The most milliseconds for one member, if that is less than the route would allow. */
  readonly attemptMsMax?: number;
}

/** Sends a request to the members until one replies, as `GroupRetry` directs. The group applies it at most once. */
export async function askMembers<Name extends BudgetedName>(
  route: Route,
  name: Name,
  request: Omit<GroupCalls[Name][0], 'budgetMs'>,
  options: GroupAskOptions<GroupCalls[Name][1]>,
): Promise<GroupCalls[Name][1]> {
  type Reply = GroupCalls[Name][1];
  const { what, deadline, waitMs, pin, first = null, trace, attemptMsMax = Number.POSITIVE_INFINITY } = options;
  const startedAt = performance.now();
  const retry = new GroupRetry(name, request, options);
  const send: Ask<MemberResponse<Reply>> = (connection, timeoutMs, done) => {
    const received: Done<Reply> = (outcome) => done(retry.received(outcome));
    const attempt = retry.attempt(deadline.leftMs);
    const verdict = route.restores?.verdictOn(connection) ?? 'usable';
    if (verdict === 'usable')
      connection.call(name, attempt, Math.min(timeoutMs, attemptMsMax), received as Done<never>);
    else received(fail(refusalOf(verdict)));
  };
  const isEnough = (response: MemberResponse<Reply>): boolean => retry.isEnough(response);
  try {
    const compared = route.restores?.start(deadline.leftMs) ?? null;
    if (compared !== null) await deadline.run<void>(what, (done) => void compared.then(() => done(succeed(undefined))));
    for (;;) {
      // A member without a leader must say so before the attempt times out.
      const waitsMs = retry.round(Math.min(deadline.leftMs, attemptMsMax / 2));
      let outcome: Outcome<MemberResponse<Reply>>;
      try {
        const isWatch = waitMs !== undefined;
        outcome = succeed(await route.ask(send, { what, deadline, first, waitsMs, isWatch, pin, isEnough }));
      } catch (thrown) {
        outcome = fail(toBaristaError(thrown));
      }
      const stepWith = (leftMs: number): GroupStep<Reply> =>
        retry.afterRound(outcome, { leftMs, elapsedMs: performance.now() - startedAt });
      let step = stepWith(deadline.leftMs);
      if (trace !== undefined) trace.mayHaveRun ||= retry.mayHaveRun;
      // A late timer can extend the pause to the deadline. The refusal then says more than a timeout.
      if (step.kind === 'wait' && !(await hasTimeAfterPause(what, deadline, step.ms))) step = stepWith(0);
      if (step.kind === 'reply') return step.reply;
      if (step.kind === 'fail') {
        if (step.afterMs > 0) await hasTimeAfterPause(what, deadline, step.afterMs);
        throw step.error;
      }
    }
  } catch (thrown) {
    if (trace !== undefined) {
      trace.isUnknown = retry.isOutcomeUnknown(toBaristaError(thrown));
      trace.mayHaveRun = true;
    }
    throw thrown;
  }
}

/** Both count as the refusal of a replica outside the group, so the request goes to the next endpoint. */
function refusalOf(verdict: 'unknown' | 'superseded'): BaristaError {
  const message =
    verdict === 'unknown'
      ? 'the replica has not reported whether it belongs to the restored group'
      : 'the replica belongs to an old group, which a restore has replaced';
  return new BaristaError('ERR_GROUP', message, {
    advice: 'barista group status shows the members of the restored group.',
  });
}

/** Waits for `ms`, or until the deadline. Rejects only if the caller aborts. */
async function hasTimeAfterPause(what: string, deadline: Deadline, ms: number): Promise<boolean> {
  try {
    await pause(what, deadline, ms);
    return deadline.leftMs > 0;
  } catch (thrown) {
    if (toBaristaError(thrown).code === 'ERR_ABORTED') throw thrown;
    return false;
  }
}
