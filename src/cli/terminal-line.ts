import type { Writable } from 'node:stream';

type Output = Writable & { readonly isTTY?: boolean };

const SHOWN_EVERY_MS = 100;

/**
 * Shows the progress of a command on a line of the terminal that is overwritten. Does nothing if there is no terminal.
 */
export class TerminalLine {
  readonly #stream: Output;
  #isShowing = false;
  #nextMs = 0;

  constructor(stream: Output) {
    this.#stream = stream;
  }

  /** Shows the text, unless it was updated a moment ago. */
  show(text: () => string): void {
    const nowMs = performance.now();
    if (!this.#stream.isTTY || nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + SHOWN_EVERY_MS;
    this.#stream.write(`\r\u001b[K${text()}`);
    this.#isShowing = true;
  }

  clear(): void {
    if (this.#isShowing) this.#stream.write('\r\u001b[K');
    this.#isShowing = false;
  }
}
