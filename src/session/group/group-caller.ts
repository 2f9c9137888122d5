import { BaristaError, type ErrorCode, isUnsent, toBaristaError } from '../../base/errors.js';
import { type Done, succeed } from '../../base/outcome.js';
import { type GroupCalls, UNANSWERED } from '../../group/calls.js';
import type { Deadline } from '../arguments.js';
import type { Pin, Route } from '../route.js';

/** The milliseconds that a member may take for the first try. Each later round gives it twice as many. */
const TRY_MS = 2_000;
const TRY_MS_MAX = 10_000;
/** The part of its time after which a member must say what it waits for, so that the client hears it. */
const TOLD_BY = 0.8;
/** A statement is not sent again with less time than this, in milliseconds. */
const LAST_MS = 100;
/** The milliseconds between two rounds, also while the group has yet to be founded. */
const PAUSE_MS = 20;
const UNFOUNDED_PAUSE_MS = 200;
/** The milliseconds after which a client believes that no replica in reach takes part in a group. */
const STRANGERS_MS = 500;

/** Answers that say something of the group, and nothing of the replica that gives them: it serves the store well. */
const OF_THE_GROUP: readonly ErrorCode[] = [
  'ERR_NO_MAJORITY',
  'ERR_GROUP',
  'ERR_OVERLOADED',
  'ERR_SQL_BUSY',
  'ERR_OUTCOME',
];

/** Answers that only the leader gives, so that others know no better. */
const OF_THE_LEADER: readonly ErrorCode[] = ['ERR_SQL_BUSY', 'ERR_OUTCOME'];

type BudgetedName = 'agree' | 'readNode' | 'watchNodes' | 'keepSession' | 'sql' | 'sqlDatabases';

export interface GroupAskOptions<Reply> {
  readonly what: string;
  readonly deadline: Deadline;
  /** For a watch: the milliseconds that it may wait for something to tell. */
  readonly waitMs?: number;
  /** Has requests go to the member that answers the first of them. */
  readonly pin?: Pin | undefined;
  /** The id of the replica to ask first; null or absent: the nearest one. */
  readonly first?: string | null;
  /** Learns whether the request may have reached a member. */
  readonly trace?: { isSent: boolean };
  /** Returns false for an answer that another member may improve on. Absent: the first answer is taken. */
  readonly isEnough?: (reply: Reply) => boolean;
}

/** Sends a request to the members until one has answered. All of its tries are the same command, which counts once. */
export async function askMembers<Name extends BudgetedName>(
  route: Route,
  name: Name,
  request: Omit<GroupCalls[Name][0], 'budgetMs'>,
  {
    what,
    deadline,
    waitMs,
    isEnough,
    pin,
    first = null,
    trace = { isSent: false },
  }: GroupAskOptions<GroupCalls[Name][1]>,
): Promise<GroupCalls[Name][1]> {
  type Answer = { readonly reply: GroupCalls[Name][1] } | { readonly refusal: BaristaError };
  const begun = performance.now();
  let isAgain = false;
  /** True if the request may still be on its way to a member. */
  let isUnderWay = false;
  /** True if a member may still wait to carry out the request: those that take no part never do. */
  let mayWait = false;
  const isRead = 'kind' in request && request.kind === 'read';
  /** The refusal of the last round. */
  let before: BaristaError | null = null;
  const isFirst = pin?.to === null;
  for (let tryMs = TRY_MS; ; tryMs = Math.min(2 * tryMs, TRY_MS_MAX)) {
    const budgetMs = Math.ceil(Math.min(waitMs ?? tryMs, deadline.leftMs));
    let refusal: BaristaError | null = null;
    let lacking: Answer | null = null;
    const answer = await route
      .ask<Answer>(
        (connection, timeoutMs, done) => {
          const wasSent = trace.isSent;
          trace.isSent = true;
          const answered: Done<GroupCalls[Name][1]> = (outcome) => {
            if (outcome.ok) {
              lacking = { reply: outcome.value };
              return done(succeed(lacking));
            }
            if (isUnsent(outcome.error)) trace.isSent = wasSent;
            isUnderWay ||= UNANSWERED.includes(outcome.error.code);
            mayWait ||= outcome.error.code !== 'ERR_GROUP';
            if (!OF_THE_GROUP.includes(outcome.error.code)) return done(outcome);
            // A member that waits for the others says more than a replica that takes no part.
            if (refusal === null || (refusal.code === 'ERR_GROUP' && !isUnfounded(refusal))) refusal = outcome.error;
            done(succeed(lacking ?? { refusal }));
          };
          const leftMs = name === 'sql' ? TOLD_BY * Math.min(tryMs, deadline.leftMs) : budgetMs;
          const sent = { ...request, budgetMs: Math.ceil(leftMs) };
          const repeated = isAgain && name === 'sql' ? { ...sent, isAgain } : sent;
          isAgain = true;
          connection.call(name, repeated, timeoutMs, answered as Done<never>);
        },
        {
          what,
          deadline,
          first,
          waitsMs: budgetMs,
          isWatch: waitMs !== undefined,
          pin,
          isEnough: (given) =>
            'reply' in given ? isEnough?.(given.reply) !== false : OF_THE_LEADER.includes(given.refusal.code),
        },
      )
      .catch((thrown): Answer => {
        // The last round may be too short for an answer, which says less than the one before.
        if (!isRead || before === null || toBaristaError(thrown).code !== 'ERR_TIMEOUT') throw thrown;
        return { refusal: before };
      });
    if ('reply' in answer) return answer.reply;
    before = answer.refusal;
    if (pin !== undefined && isFirst) {
      // A refusal binds nobody to the member that gave it. But at another one a long query would begin again.
      pin.works = answer.refusal.reason === 'still-executing' ? pin.to : null;
      pin.to = null;
    }
    const isFounding = isUnfounded(answer.refusal);
    const pauseMs = isFounding ? UNFOUNDED_PAUSE_MS : PAUSE_MS;
    const isStrange = answer.refusal.code === 'ERR_GROUP' && !isFounding && performance.now() - begun >= STRANGERS_MS;
    const isLast = isStrange || deadline.leftMs <= Math.max(pauseMs, name === 'sql' ? LAST_MS : 0);
    const pause = (ms: number): Promise<void> =>
      deadline.run<void>(what, (done) => setTimeout(done, ms, succeed(undefined)));
    if (isLast) {
      // No member waits any longer by the end of its time, so a statement that had not begun never does.
      if (name === 'sql' && mayWait) await pause(deadline.leftMs).catch(() => undefined);
      const refusal = answer.refusal.told(`${what}: ${answer.refusal.message}`);
      if (refusal.code !== 'ERR_SQL_BUSY' || !isUnderWay || isRead) throw refusal;
      // It has not begun, and may yet where nobody answered.
      throw new BaristaError('ERR_OUTCOME', refusal.message, { cause: refusal });
    }
    await pause(pauseMs);
  }
}

/** True for the answer of a replica whose group has yet to be founded. */
export function isUnfounded({ reason }: BaristaError): boolean {
  return reason === 'not-bootstrapped';
}
