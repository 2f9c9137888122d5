import { Worker } from 'node:worker_threads';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { SimMessage, SimNote, SimResult, SimTask } from './sim-task.js';

/** Runs seeds in a worker thread, so that the main thread can handle signals and show progress. */
export interface SimRunner {
  /** Runs one task at a time. Resolves with null if it was stopped. */
  run(task: SimTask, onNote: (note: SimNote) => void): Promise<SimResult | null>;
  /** Aborts the current task. */
  stop(): void;
}

export class SimThread implements SimRunner {
  readonly #worker = new Worker(new URL('./sim-worker.js', import.meta.url), {
    // Most objects live for only one step. With a young generation this large, the garbage collector rarely copies
    // them.
    resourceLimits: { maxYoungGenerationSizeMb: 96 },
  });
  #stopped = false;

  run(task: SimTask, onNote: (note: SimNote) => void): Promise<SimResult | null> {
    if (this.#stopped) return Promise.resolve(null);
    const worker = this.#worker;
    return new Promise((resolve, reject) => {
      const onMessage = (message: SimMessage): void => {
        if (message.kind === 'note') onNote(message.note);
        else if (message.kind === 'result') settle(() => resolve(message.result));
        else settle(() => reject(BaristaError.of(message.code, message.message, { advice: message.advice })));
      };
      // A crash or an out-of-memory error is not a violation.
      const onError = (thrown: unknown): void => settle(() => reject(toBaristaError(thrown)));
      const onExit = (): void =>
        settle(() => {
          if (this.#stopped) resolve(null);
          else reject(new BaristaError('ERR_INTERNAL', `the thread that ran seed ${task.seed} exited`));
        });
      const settle = (answer: () => void): void => {
        worker.off('message', onMessage);
        worker.off('error', onError);
        worker.off('exit', onExit);
        answer();
      };
      worker.on('message', onMessage);
      worker.on('error', onError);
      worker.on('exit', onExit);
      worker.postMessage(task);
    });
  }

  stop(): void {
    this.#stopped = true;
    void this.#worker.terminate();
  }
}
