import type { Reading } from './history.js';
import { type Claims, nameOrigin, type Origin, type Place } from './operation.js';

/** Everything that a replica showed in one step. */
export interface State {
  readonly at: number;
  readonly origin: Origin;
  readonly seen: Claims;
  readonly base: number;
  readonly stable: number;
  readonly log: readonly Place[];
  /** The writes in the log of which only the name is left. */
  readonly names: ReadonlySet<Place>;
  /** The places of the values of all present keys, in ascending order of the keys. */
  readonly store: readonly Place[];
  /** The values of these keys. */
  readonly values: readonly string[];
  /** The accept times at which the values expire; null if they stay. */
  readonly ends: readonly (number | null)[];
  readonly asOf: Reading;
  readonly final: boolean;
}

export function describeState({ at, origin, final }: State): string {
  return `the ${final ? 'final ' : ''}state of ${nameOrigin(origin)} at ${at} ms`;
}
