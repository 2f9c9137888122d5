import type { Done, Outcome } from '../../base/outcome.js';
import { courseAfter } from '../../base/retry/failures.js';
import type { Cancel, Timers } from '../../base/time.js';
import type { GroupCallName, GroupCalls } from './calls.js';
import type { GroupConnection } from './ports.js';

export interface PatientCallParts {
  readonly connection: GroupConnection;
  readonly timers: Pick<Timers, 'after'>;
  /** The most milliseconds that the work for the answer may take. */
  readonly workMs: number;
  /** The milliseconds without an answer after which the other replica must show that it is there. */
  readonly silenceMs: number;
}

/**
 * Makes a call whose answer may take long to prepare. Until it comes, the other replica is asked again and again for its
 * state, which it answers at once. If it does not, the call is given up. An answer of which bytes still arrive is waited
 * for, as with any call.
 */
export function callPatiently<Name extends GroupCallName>(
  { connection, timers, workMs, silenceMs }: PatientCallParts,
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
  const heard: Done<never> = (outcome) => {
    if (!outcome.ok && courseAfter(outcome.error.code) === 'unreached') end(outcome);
    else if (!isOver) lookLater();
  };
  const lookLater = (): void => {
    cancel = timers.after(silenceMs, () => connection.call('groupState', undefined, silenceMs, heard));
  };
  lookLater();
  connection.call(name, request, workMs, end as Done<never>);
}
