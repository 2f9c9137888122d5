import { fork } from 'node:child_process';
import { minded } from './scratch.js';

/* Runs work in its own process, so that the heap, threads and JIT state of other benchmarks do not affect it. */

export interface Worker<Ask, Answer> {
  ask(question: Ask): Promise<Answer>;
  end(): void;
}

/** `file` calls `serveWorker` when it is run. */
export function startWorker<Ask, Answer>(
  file: string,
  flags: readonly string[] = [],
  execPath = process.execPath,
): Worker<Ask, Answer> {
  const child = minded(fork(file, [], { execPath, execArgv: [...flags], serialization: 'advanced' }));
  return {
    ask: (question) =>
      new Promise((resolve, reject) => {
        const ended = (): void => reject(new Error(`${file} ended`));
        child.once('exit', ended);
        child.once('message', (answer) => {
          child.off('exit', ended);
          resolve(answer as Answer);
        });
        child.send(question as object);
      }),
    end: () => child.kill('SIGKILL'),
  };
}

/** Serves requests in sequence until the parent exits. */
export function serveWorker<Ask, Answer>(answer: (question: Ask) => Promise<Answer>): void {
  process.on('disconnect', () => process.exit());
  process.on('message', (question) => {
    void answer(question as Ask).then((said) => process.send?.(said));
  });
}
