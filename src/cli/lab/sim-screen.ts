import { constants } from 'node:os';
import type { Writable } from 'node:stream';
import { TerminalLine } from '../terminal-line.js';

const LINE_MS = 10_000;

/**
 * Prints results on standard output, and progress on standard error. In a terminal the progress is one line that is
 * overwritten.
 */
export class SimScreen {
  readonly #results: Writable;
  readonly #progress: Writable & { readonly isTTY?: boolean };
  readonly #line: TerminalLine;
  #nextMs = 0;

  constructor(results: Writable, progress: Writable & { readonly isTTY?: boolean }) {
    this.#results = results;
    this.#progress = progress;
    this.#line = new TerminalLine(progress);
    // The exit status and the scripts still matter if the output is closed.
    for (const stream of [results, progress]) stream.on('error', () => {});
  }

  print(line: string): void {
    this.#line.clear();
    this.#results.write(`${line}\n`);
  }

  /** Prints the progress, unless it was printed a moment ago. */
  progress(text: () => string): void {
    this.#line.show(text);
    const nowMs = performance.now();
    if (this.#progress.isTTY === true || nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + LINE_MS;
    this.#progress.write(`${text()}\n`);
  }

  /** Resolves when all output is flushed, or the stream has failed. */
  end(): Promise<void> {
    this.#line.clear();
    return new Promise((resolve) => this.#results.write('', () => resolve()));
  }
}

/** The exit status that a shell expects after Ctrl-C. */
export const INTERRUPTED_STATUS = 128 + constants.signals.SIGINT;

/**
 * Milliseconds within which signals count as one. A single Ctrl-C may arrive from the terminal and from a tool like npm
 * that forwards it.
 */
const ONE_SIGNAL_MS = 500;

/** Calls `stop` on the first signal, so that a summary can still be printed. A later signal exits the process. */
export function onInterrupt(stop: () => void): void {
  let stoppedMs: number | null = null;
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      const nowMs = performance.now();
      if (stoppedMs === null) {
        stoppedMs = nowMs;
        stop();
      } else if (nowMs - stoppedMs > ONE_SIGNAL_MS) {
        process.exit(128 + constants.signals[signal]);
      }
    });
  }
}
