import type { Writable } from 'node:stream';
import type { Output } from '../../master/command.js';

const BUFFER_CHARS_MAX = 64 * 1024;
const BUFFER_MS_MAX = 2;

/** Writes results to a stream. It buffers them to save system calls, for a few milliseconds at most. */
export class ResultStream implements Output {
  readonly #stream: Writable;
  #buffer = '';
  #timer: NodeJS.Timeout | null = null;
  #slow: Promise<void> | undefined;

  constructor(stream: Writable) {
    this.#stream = stream;
  }

  print(line: string): void {
    this.#buffer += `${line}\n`;
    if (this.#buffer.length >= BUFFER_CHARS_MAX) this.flush();
    else this.#timer ??= setTimeout(this.#onTimer, BUFFER_MS_MAX);
  }

  drained(): Promise<void> | undefined {
    return this.#slow;
  }

  flush(): void {
    if (this.#buffer === '') return;
    const buffered = this.#buffer;
    this.#buffer = '';
    if (this.#stream.write(buffered)) return;
    this.#slow ??= new Promise((resolve) => {
      const go = (): void => {
        this.#stream.off('drain', go);
        this.#stream.off('close', go);
        this.#slow = undefined;
        resolve();
      };
      this.#stream.once('drain', go);
      // A broken stream never drains. Its owner handles the error.
      this.#stream.once('close', go);
    });
  }

  /** Resolves when all output is flushed, or the stream has failed. */
  async end(): Promise<void> {
    this.flush();
    if (this.#timer !== null) clearTimeout(this.#timer);
    await new Promise<void>((resolve) => {
      this.#stream.write('', () => resolve());
    });
  }

  // The timer keeps running through a flush, so that many flushes share one.
  readonly #onTimer = (): void => {
    this.#timer = null;
    this.flush();
  };
}
