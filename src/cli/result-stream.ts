import type { Writable } from 'node:stream';
import type { Output } from '../../master/command.js';

const GATHERED_CHARS_MAX = 64 * 1024;
const GATHERED_MS_MAX = 2;

/** Writes results to a stream. It buffers them to save system calls, for a few milliseconds at most. */
export class ResultStream implements Output {
  readonly #stream: Writable;
  #gathered = '';
  #timer: NodeJS.Timeout | null = null;
  #slow: Promise<void> | undefined;

  constructor(stream: Writable) {
    this.#stream = stream;
  }

  print(line: string): void {
    this.#gathered += `${line}\n`;
    if (this.#gathered.length >= GATHERED_CHARS_MAX) this.flush();
    else this.#timer ??= setTimeout(this.#late, GATHERED_MS_MAX);
  }

  drained(): Promise<void> | undefined {
    return this.#slow;
  }

  flush(): void {
    if (this.#gathered === '') return;
    const gathered = this.#gathered;
    this.#gathered = '';
    if (this.#stream.write(gathered)) return;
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
  readonly #late = (): void => {
    this.#timer = null;
    this.flush();
  };
}
