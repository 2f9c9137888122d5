import type { Done, Outcome } from '../../base/outcome.js';
import { classifyFailure } from '../../base/retry/failures.js';
import type { Cancel, Timers } from '../../base/time.js';
import type { GroupCallName, GroupCalls } from './calls.js';
import type { GroupConnection } from './ports.js';

export interface LongCallParts {
  readonly connection: GroupConnection;
  readonly timers: Pick<Timers, 'after'>;
  /** The timeout of the call itself, in milliseconds. */
  readonly workMs: number;
  /** The interval and timeout of the liveness checks, in milliseconds. */
  readonly silenceMs: number;
}

/**
 * Makes a call that may take long. Meanwhile it polls the peer's status, and fails the call if a poll gets no reply. As
 * with any call, a reply whose bytes are still arriving does not time out.
 */
export function callWithLivenessCheck<Name extends GroupCallName>(
  { connection, timers, workMs, silenceMs }: LongCallParts,
  name: Name,
  request: GroupCalls[Name][0],
  done: Done<GroupCalls[Name][1]>,
): void {
  let cancel: Cancel = () => undefined;
  let isOver = false;
  const end = (outcome: Outcome<GroupCalls[Name][1]>): void => {
    if (isOver) return;
    isOver = true;
    cancel();
    done(outcome);
  };
  const onPolled: Done<never> = (outcome) => {
    if (!outcome.ok && classifyFailure(outcome.error.code) === 'unreached') end(outcome);
    else if (!isOver) schedulePoll();
  };
  const schedulePoll = (): void => {
    cancel = timers.after(silenceMs, () => connection.call('groupState', undefined, silenceMs, onPolled));
  };
  schedulePoll();
  connection.call(name, request, workMs, end as Done<never>);
}
