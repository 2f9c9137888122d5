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
    // If nobody reads the output the exit status and the scripts remain.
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

  /** Resolves when all output has left the process, or cannot. */
  end(): Promise<void> {
    this.#line.clear();
    return new Promise((resolve) => this.#results.write('', () => resolve()));
  }
}

/** The exit status that a shell expects from a tool that Ctrl-C ended. */
export const INTERRUPTED_STATUS = 128 + constants.signals.SIGINT;

/**
 * Milliseconds within which signals count as one. A single Ctrl-C may arrive from the terminal and from a tool like npm
 * that forwards it.
 */
const ONE_SIGNAL_MS = 500;

/** Calls `stop` on the first signal, so that a summary can still be printed. A later signal ends the process. */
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
