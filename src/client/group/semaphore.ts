import { succeed } from '../../base/outcome.js';
import type { Deadline } from '../session/deadline.js';

/** Limits the number of concurrent calls. Further calls wait in FIFO order. */
export class Semaphore {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(slots: number) {
    this.#free = slots;
  }

  /** Takes a slot if one is free. Returns false if the call must wait. */
  tryAcquire(): boolean {
    if (this.#free === 0) return false;
    this.#free -= 1;
    return true;
  }

  /** Resolves when the call has a slot. Rejects at the deadline, without holding one. */
  async wait(what: string, deadline: Deadline): Promise<void> {
    let isGranted = false;
    let next = (): void => undefined;
    const turn = deadline.run<void>(what, (done) => {
      next = () => {
        isGranted = true;
        done(succeed(undefined));
      };
      this.#waiting.add(next);
    });
    try {
      await turn;
    } catch (thrown) {
      this.#waiting.delete(next);
      // The slot was granted just after the deadline.
      if (isGranted) this.release();
      throw thrown;
    }
  }

  release(): void {
    const [next] = this.#waiting;
    if (next === undefined) {
      this.#free += 1;
      return;
    }
    this.#waiting.delete(next);
    next();
  }
}
