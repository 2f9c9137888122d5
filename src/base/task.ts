import { toBaristaError } from './errors.js';
import { type Done, fail, type Outcome, succeed } from './outcome.js';

/**
 * Sequential code over callbacks. A task continues in the turn in which its callback is called, unlike a promise, so a
 * seed replays it. It fails by throwing.
 */
export type Task<T> = Generator<(done: Done<unknown>) => void, T, unknown>;

/** Waits for a callback. Returns its value, or throws its error. */
export function* until<T>(start: (done: Done<T>) => void): Task<T> {
  return (yield start as (done: Done<unknown>) => void) as T;
}

/** Runs a task, and passes its result to `done`. A failed assertion is thrown instead. */
export function runTask<T>(task: Task<T>, done: Done<T>): void {
  const resume = (first: Outcome<unknown>): void => {
    // Callbacks that are called at once continue this loop, so that the stack does not grow.
    for (let outcome: Outcome<unknown> | null = first; outcome !== null;) {
      let step: IteratorResult<(done: Done<unknown>) => void, T>;
      try {
        step = outcome.ok ? task.next(outcome.value) : task.throw(outcome.error);
      } catch (thrown) {
        if (thrown instanceof Error && thrown.name === 'AssertionError') throw thrown;
        return done(fail(toBaristaError(thrown)));
      }
      if (step.done === true) return done(succeed(step.value));
      let isStarting = true;
      outcome = null;
      step.value((result) => {
        if (isStarting) outcome = result;
        else resume(result);
      });
      isStarting = false;
    }
  };
  resume(succeed(undefined));
}

/** Runs tasks one after the other. */
export class TaskQueue {
  readonly #waiting: (readonly [Task<unknown>, Done<unknown>])[] = [];
  #isRunning = false;

  /** The number of tasks that have not started. */
  get size(): number {
    return this.#waiting.length;
  }

  add<T>(task: Task<T>, done: Done<T>): void {
    this.#waiting.push([task, done as Done<unknown>]);
    if (this.#isRunning) return;
    this.#isRunning = true;
    runTask(this.#drain(), () => undefined);
  }

  *#drain(): Task<void> {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      const [task, done] = next;
      yield* until<void>((finished) =>
        runTask(task, (outcome) => {
          done(outcome);
          finished(succeed(undefined));
        }),
      );
    }
    this.#isRunning = false;
  }
}
