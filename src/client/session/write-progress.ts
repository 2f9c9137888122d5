import { BaristaError } from '../../base/errors.js';
import type { WriteState } from '../../kv/core/messages/read.js';
import { nameStamp } from '../../kv/core/model/write.js';
import { checkOptions, type OptionNames } from './call-options.js';
import type { Missing, RefusedWrite, Stamp, StateOptions, WriteProgress } from './calls.js';
import { checkedMs, Deadline } from './deadline.js';
import { GRACE_MS, SLICE_MS, STATE_TIMEOUT_MS, TIMEOUT_MS_MAX } from './limits.js';
import { missingWrites } from './missing-writes.js';
import type { Route } from './route.js';

const STATE_OPTIONS: OptionNames<StateOptions> = { timeoutMs: true, signal: true };

/** The state that a write must reach: on how many replicas, and whether stable. */
interface ReplicationGoal {
  readonly holders: number;
  readonly stable: boolean;
}

/** Advice for a write that was accepted, but is not known to have reached the requested state. */
export const WRITE_SUCCEEDED =
  'The write succeeded and will replicate in the background. Do not repeat it: that would be a second write.';

/** Returns an accepted write whose progress can be awaited. */
export function accepted(
  route: Route,
  stamp: Stamp,
): WriteProgress & { readonly kind: 'accepted'; readonly stamp: Stamp } {
  const until = async (call: string, wanted: ReplicationGoal, options: StateOptions = {}): Promise<WriteState> => {
    checkOptions(options, STATE_OPTIONS, call);
    try {
      return await waitUntil(route, stamp, wanted, options);
    } catch (thrown) {
      throw thrown instanceof BaristaError && thrown.code !== 'ERR_OPTION' ? thrown.advised(WRITE_SUCCEEDED) : thrown;
    }
  };
  return {
    kind: 'accepted',
    stamp,
    replicated: async (replicas, options) => {
      if (!Number.isInteger(replicas) || replicas < 1 || replicas > 0x7fff_ffff) {
        throw new BaristaError('ERR_OPTION', `the number of replicas must be a positive integer, not ${replicas}`);
      }
      return until('replicated', { holders: replicas, stable: false }, options);
    },
    stable: (options) => until('stable', { holders: 0, stable: true }, options),
    state: (options) => until('state', { holders: 0, stable: false }, options),
  };
}

/** Returns a write that was not made. Waiting for its progress fails. */
export function refusedFor(missing: Missing): Omit<RefusedWrite, 'key'> {
  const reject = async (): Promise<never> => {
    const missingStamps = missing.missing.map(nameStamp).join(', ');
    throw missingWrites(`the write was not made: the replica is missing ${missingStamps}`, missing);
  };
  return { ...missing, replicated: reject, stable: reject, state: reject, effect: reject };
}

/** Waits until a write is known to have reached a state. Rejects with ERR_TIMEOUT, which reports its progress. */
export async function waitUntil(
  route: Route,
  stamp: Stamp,
  wanted: ReplicationGoal,
  options: StateOptions,
): Promise<WriteState> {
  const timeoutMs = checkedMs('timeoutMs', options.timeoutMs ?? STATE_TIMEOUT_MS);
  const until = performance.now() + timeoutMs;
  // Leaves time for the last reply, which reports the write's progress.
  const deadline = new Deadline(Math.min(timeoutMs + GRACE_MS, TIMEOUT_MS_MAX), options.signal);
  for (;;) {
    const budgetMs = Math.ceil(Math.min(Math.max(until - performance.now(), 0), SLICE_MS));
    const state = await route.ask<WriteState>(
      (connection, timeoutMs, done) => connection.writeState({ stamp, ...wanted, budgetMs }, timeoutMs, done),
      { what: 'the state of a write', deadline, waitsMs: budgetMs },
    );
    if (state.holders.length >= wanted.holders && (state.stable || !wanted.stable)) return state;
    if (performance.now() >= until) throw replicationTimeout(stamp, wanted, state, timeoutMs);
  }
}

function replicationTimeout(
  stamp: Stamp,
  { holders, stable }: ReplicationGoal,
  state: WriteState,
  timeoutMs: number,
): BaristaError {
  const goal = stable ? 'stable' : `on ${holders} replicas`;
  const message = `the write ${nameStamp(stamp)} succeeded, but after ${timeoutMs} ms is not known to be ${goal}`;
  const here = `it is on ${state.holders.join(', ') || 'none'}`;
  const there = `not known to be on ${state.waitsFor.join(', ') || 'others'}`;
  const uncounted =
    state.inMemory === undefined ? '' : `. Replicas in memory do not count: ${state.inMemory.join(', ')}`;
  return new BaristaError('ERR_TIMEOUT', `${message}: ${here}, and ${there}${uncounted}`, { advice: WRITE_SUCCEEDED });
}
