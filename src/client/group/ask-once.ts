import { forgottenError, type GroupCalls } from '../../group/host/calls.js';
import type { Route } from '../session/route.js';
import { askMembers, type GroupAskOptions, type Trace } from './group-caller.js';
import type { LogPosition } from './log-position.js';

/** What a client knows about all attempts of one write, which may span several calls. */
export interface WriteTrace extends Trace {
  /** The `since` of its attempts. It must not change once one of them may have been executed. */
  since: number;
}

/**
 * Sends a write like `askMembers`. If the leader refuses its `since`, the write is sent with a new one, unless an earlier
 * attempt may have been executed. Its outcome is then unknown.
 */
export async function askOnce<Name extends 'agree' | 'sql'>(
  route: Route,
  position: LogPosition,
  name: Name,
  requestAt: (since: number) => Omit<GroupCalls[Name][0], 'budgetMs'>,
  options: GroupAskOptions<GroupCalls[Name][1]> & { readonly trace: WriteTrace; readonly isRepeatable?: boolean },
): Promise<GroupCalls[Name][1]> {
  const { trace, isRepeatable = false } = options;
  for (;;) {
    const reply = await askMembers(route, name, requestAt(trace.since), options);
    if (reply.isStale !== true) return reply;
    position.reset(reply.index);
    if (trace.mayHaveRun && !isRepeatable) {
      trace.isUnknown = true;
      throw forgottenError();
    }
    trace.since = reply.index;
  }
}
