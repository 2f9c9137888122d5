import { BaristaError } from '../../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../../base/outcome.js';

/**
 * Sequential code over ports that answer through callbacks. Unlike a promise, a task continues inside the callback, so
 * the simulator replays it exactly.
 */
export type Task<T> = Generator<(done: Done<unknown>) => void, T, unknown>;

/** Waits for the outcome of a call. Returns its value, or throws its error. */
export function* call<T>(start: (done: Done<T>) => void): Task<T> {
  return (yield start) as T;
}

/** Runs a task to its end. Only coded errors reach `done`: any other is a bug, and is thrown. */
export function runTask<T>(task: Task<T>, done: Done<T>): void {
  const resume = (outcome: Outcome<unknown>): void => {
    let step: ReturnType<Task<T>['next']>;
    try {
      step = outcome.ok ? task.next(outcome.value) : task.throw(outcome.error);
    } catch (thrown) {
      if (thrown instanceof BaristaError) return done(fail(thrown));
      throw thrown;
    }
    if (step.done === true) done(succeed(step.value));
    else step.value(resume);
  };
  resume(succeed(undefined));
}
