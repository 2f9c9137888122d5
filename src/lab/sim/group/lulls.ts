import type { Random } from '../../../base/random.js';
import type { PlannedAction } from '../plan.js';

/** The longest lull in milliseconds. At least half as much time precedes each. */
const LULL_MS_MAX = 240_000;

/**
 * In half of the runs, clears periods of all requests and closes the sessions, so that the group goes quiet. Faults and
 * the operator's changes continue.
 */
export function withLulls(
  actions: readonly PlannedAction[],
  clients: readonly string[],
  durationMs: number,
  random: Random,
): readonly PlannedAction[] {
  if (random.below(2) === 0) return actions;
  let kept = actions;
  for (let end = 0; ;) {
    const start = end + LULL_MS_MAX / 2 + random.below(LULL_MS_MAX / 2);
    if (start >= durationMs) return kept;
    end = start + random.below(LULL_MS_MAX);
    kept = [
      ...kept.filter(({ at, action }) => at < start || at >= end || !('client' in action)),
      ...clients.map((client): PlannedAction => ({ at: start, action: { kind: 'endSession', client } })),
    ];
  }
}
