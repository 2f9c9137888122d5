import { fstatSync } from 'node:fs';
import { Writable } from 'node:stream';
import type { Output } from '../../master/commands/command.js';
import { fileError, systemCodeOf } from '../base/file-error.js';
import { writeAll } from '../client/files/write-all.js';
import { describeFailure, PIPE_CLOSED_STATUS } from './failure.js';

const BUFFER_CHARS_MAX = 64 * 1024;
const BUFFER_MS_MAX = 2;

/**
 * Opens the results of a command on a standard stream. If they cannot be written it calls `exit`: silently for a broken
 * pipe, otherwise after printing the reason.
 */
export function openResults(standard: NodeJS.WriteStream, exit: (status: number) => void): ResultStream {
  const { fd } = standard as { readonly fd?: number };
  const stream = fd !== undefined && fstatSync(fd).isFile() ? wholeWrites(fd) : standard;
  // The callback of the write reports the error.
  stream.on('error', () => undefined);
  return new ResultStream(stream, (error) => {
    if (systemCodeOf(error) === 'EPIPE') return exit(PIPE_CLOSED_STATUS);
    const name = standard === process.stdout ? 'standard output' : 'standard error';
    process.stderr.write(describeFailure('barista: ', fileError('ERR_OUTPUT', error, 'write to', name)));
    exit(1);
  });
}

/** Node's own stream ignores a short write to a file, which is all that shows when the disk fills during the last one. */
function wholeWrites(descriptor: number): Writable {
  return new Writable({
    decodeStrings: false,
    write(text: string, _encoding, done) {
      try {
        writeAll(descriptor, text);
      } catch (thrown) {
        return done(thrown as Error);
      }
      done();
    },
  });
}

/** Writes results to a stream. It buffers them to save system calls, for a few milliseconds at most. */
export class ResultStream implements Output {
  readonly #stream: Writable;
  #buffer = '';
  #timer: NodeJS.Timeout | null = null;
  #slow: Promise<void> | undefined;
  /** Resolves when the last write has ended. */
  #written: Promise<void> = Promise.resolve();
  #onFailure: ((error: Error) => void) | null;

  /** `onFailure` is called for the first write that fails. */
  constructor(stream: Writable, onFailure: ((error: Error) => void) | null = null) {
    this.#stream = stream;
    this.#onFailure = onFailure;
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
    let hasRoom = false;
    this.#written = new Promise((resolve) => {
      hasRoom = this.#stream.write(buffered, (error) => {
        if (error != null) this.#fail(error);
        resolve();
      });
    });
    if (hasRoom) return;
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
    // A stream that was destroyed ends the wait for a slow reader, but may never end its last write.
    await this.#slow;
    if (!this.#stream.destroyed) await this.#written;
  }

  #fail(error: Error): void {
    const onFailure = this.#onFailure;
    this.#onFailure = null;
    onFailure?.(error);
  }

  // The timer keeps running through a flush, so that many flushes share one.
  readonly #onTimer = (): void => {
    this.#timer = null;
    this.flush();
  };
}
