import { type NewRunner, newRunner } from './runner.js';
import type { World } from './worlds/world.js';

/** Observes a run, which must use `tap` for its world, and `newRunner` for its runner. */
export interface Instrument {
  readonly tap: (world: World) => World;
  readonly newRunner: NewRunner;
}

export const UNOBSERVED: Instrument = { tap: (world) => world, newRunner };
