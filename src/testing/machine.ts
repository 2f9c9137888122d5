import type { Random } from '../base/random.js';
import type { Clock, Timers } from '../base/time.js';
import type { SimulatedTime } from './time.js';

/** What a replica or device of a test cluster runs on. It outlasts restarts. */
export class Machine {
  /** Such as "replica till", for messages. */
  readonly name: string;
  readonly random: Random;
  readonly clock: Clock = { now: () => this.#time.now + this.#errorMs };
  readonly steady = (): number => this.#time.elapsedMs;
  readonly timers: Timers = {
    after: (delayMs, run) => this.#time.after(delayMs, run),
    // A test framework may have replaced `queueMicrotask` and `process.nextTick`.
    soon: (run) => void Promise.resolve().then(run),
  };
  readonly #time: SimulatedTime;
  #errorMs = 0;

  constructor(name: string, time: SimulatedTime, random: Random) {
    this.name = name;
    this.#time = time;
    this.random = random;
  }

  /** See `SimulatedTime.awaiting`. */
  awaiting<Hook>(hook: Hook): Hook {
    return this.#time.awaiting(hook);
  }

  setClock(now: number): void {
    this.#errorMs = now - this.#time.now;
  }

  /** Lets a millisecond pass after a write of the test, so that the next write is later on every machine. */
  wrote(): void {
    this.#time.skip(1);
  }
}
