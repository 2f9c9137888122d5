import { succeed } from '../../base/outcome.js';
import type { Deadline } from '../session/arguments.js';

/** Has a number of calls under way at a time. Others wait, and begin in the order in which they came. */
export class Turns {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(most: number) {
    this.#free = most;
  }

  /** Begins a call at once if it may. Returns false if it must wait. */
  begin(): boolean {
    if (this.#free === 0) return false;
    this.#free -= 1;
    return true;
  }

  /** Resolves when a call that had to wait has begun. Rejects at its deadline, and then it never does. */
  async wait(what: string, deadline: Deadline): Promise<void> {
    let hasBegun = false;
    let next = (): void => undefined;
    const turn = deadline.run<void>(what, (done) => {
      next = () => {
        hasBegun = true;
        done(succeed(undefined));
      };
      this.#waiting.add(next);
    });
    try {
      await turn;
    } catch (thrown) {
      this.#waiting.delete(next);
      // Its turn came just after its time.
      if (hasBegun) this.end();
      throw thrown;
    }
  }

  end(): void {
    const [next] = this.#waiting;
    if (next === undefined) {
      this.#free += 1;
      return;
    }
    this.#waiting.delete(next);
    next();
  }
}
