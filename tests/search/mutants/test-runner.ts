import { type ChildProcess, spawn } from 'node:child_process';
import { end, watch } from './child.js';
import type { TestReply, TestRequest } from './test-process.js';

interface Running {
  readonly child: ChildProcess;
  readonly output: () => string;
}

/** Runs test files in a tree, in a process that is reused until a file takes too long. */
export class TestRunner {
  readonly #tree: string;
  /** Since the last run. */
  #changed: readonly string[] = [];
  #running: Running | null = null;

  constructor(tree: string) {
    this.#tree = tree;
  }

  /** Must be called for each change in the tree. */
  noteChanges(files: readonly string[]): void {
    this.#changed = [...this.#changed, ...files];
  }

  /**
   * The result of a file, running only the tests whose names match the pattern `only` (all if it is empty), or why
   * there is no result within `secondsMax`. One test may take `testSecondsMax`.
   */
  run(file: string, only: string, testSecondsMax: number, secondsMax: number): Promise<TestReply | string> {
    const request: TestRequest = { file, only, changed: this.#changed };
    this.#changed = [];
    this.#running ??= this.#begin(testSecondsMax);
    const { child, output } = this.#running;
    return new Promise((resolve) => {
      const settle = (outcome: TestReply | string): void => {
        clearTimeout(limit);
        child.off('message', settle).off('close', onClose);
        resolve(outcome);
      };
      const onClose = (): void => settle(`did not run: ${output().trim().split('\n').slice(-3).join(' ')}`);
      const limit = setTimeout(() => {
        this.#running = null;
        end(child);
        settle(`ended at its time limit, after ${secondsMax} s`);
      }, secondsMax * 1_000);
      child.on('message', settle).on('close', onClose);
      child.send(request);
    });
  }

  /** Stops the process, and waits for its exit. */
  close(): Promise<void> {
    const child = this.#running?.child;
    if (child === undefined) return Promise.resolve();
    return new Promise((resolve) => {
      child.on('close', () => resolve());
      end(child);
    });
  }

  #begin(testSecondsMax: number): Running {
    const child = spawn(process.execPath, ['dist/tests/search/mutants/test-process.js', `${testSecondsMax}`], {
      cwd: this.#tree,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    });
    child.on('close', () => {
      if (this.#running?.child === child) this.#running = null;
    });
    return { child, output: watch(child) };
  }
}
