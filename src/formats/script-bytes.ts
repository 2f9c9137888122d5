import { isUtf8 } from 'node:buffer';
import { BaristaError, type ErrorReason } from '../base/errors.js';
import type { TextLine, TextPage } from './entry.js';
import type { ScriptLine, ScriptSource } from './script-source.js';
import { asUtf8, withLineFeeds } from './text-encoding.js';

/** The longest line of a script, in bytes. A value has up to 1 MiB, and escapes make it longer. */
export const LINE_BYTES_MAX = 2 * 1024 * 1024;

/** The maximum bytes to skip in search of the end of an overlong line. */
const DROPPED_BYTES_MAX = 128 * 1024 * 1024;

const NEWLINE = 0x0a;

const NOT_UTF8 =
  'Save the file as UTF-8, or convert it: iconv -f WINDOWS-1252 -t UTF-8, or whichever encoding it was written in.';

/**
 * Reads the lines of a text file: a script, a recorded history, or the operations of a batch. The encoding is that of
 * the byte-order mark, or else the named one, or else UTF-8. Lines may end with LF, CRLF or CR.
 *
 * A line is available as soon as its end has arrived, and nothing is read before it is requested. At most one line and
 * one chunk are in memory.
 */
export class ScriptBytes implements ScriptSource {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #chunk: Buffer = Buffer.alloc(0);
  #at = 0;
  /** The beginning of a line whose end has not arrived. */
  #partial: Buffer[] = [];
  #partialBytes = 0;
  /** True while discarding the rest of an overlong line, which was rejected. */
  #dropping = false;
  #droppedBytes = 0;
  #ended = false;
  #number = 1;
  /** The error that prevents reading the rest. */
  #unreadable: BaristaError | null = null;
  readonly #lineBytesMax: number;

  constructor(chunks: AsyncIterable<Uint8Array>, lineBytesMax = LINE_BYTES_MAX, encoding: string | null = null) {
    this.#lineBytesMax = lineBytesMax;
    this.#chunks = withLineFeeds(asUtf8(chunks, encoding), lineBytesMax);
  }

  /** Yields all lines, one after the other. */
  async *[Symbol.asyncIterator](): AsyncGenerator<ScriptLine> {
    do for (let line = this.take(); line !== null; line = this.take()) yield line;
    while (await this.more());
  }

  /** Yields the lines that arrived together. At a line that cannot be read, it throws the result of `refusal`. */
  async *pages(refusal: (line: number, error: BaristaError) => Error): AsyncGenerator<TextPage> {
    do {
      const page: TextLine[] = [];
      for (let line = this.take(); line !== null; line = this.take()) {
        if (line.kind === 'text') {
          page.push(line);
          continue;
        }
        yield page;
        throw refusal(line.number, line.error);
      }
      yield page;
    } while (await this.more());
  }

  take(): ScriptLine | null {
    while (this.#at < this.#chunk.length) {
      const newline = this.#chunk.indexOf(NEWLINE, this.#at);
      const end = newline < 0 ? this.#chunk.length : newline;
      const slice = this.#chunk.subarray(this.#at, end);
      this.#at = newline < 0 ? end : end + 1;

      if (this.#dropping) {
        this.#droppedBytes += slice.length;
        if (newline >= 0) this.#beginNext();
        else if (this.#droppedBytes > DROPPED_BYTES_MAX) this.#abandon();
      } else if (this.#partialBytes + slice.length > this.#lineBytesMax) {
        const refused = this.#refused('line-too-long', `the line is longer than ${this.#lineBytesMax} bytes`);
        if (newline >= 0) this.#beginNext();
        else this.#drop();
        return refused;
      } else if (newline >= 0) {
        return this.#finish(slice);
      } else {
        this.#partial.push(slice);
        this.#partialBytes += slice.length;
      }
    }
    if (this.#ended && this.#partialBytes > 0) return this.#finish(Buffer.alloc(0));
    const error = this.#unreadable;
    this.#unreadable = null;
    return error === null ? null : { kind: 'refused', number: this.#number, error };
  }

  async more(): Promise<boolean> {
    if (this.#ended) return false;
    const { done = false, value } = await this.#next();
    if (done) {
      this.#ended = true;
      return this.#partialBytes > 0 || this.#unreadable !== null;
    }
    this.#chunk = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
    this.#at = 0;
    return true;
  }

  async #next(): Promise<IteratorResult<Uint8Array>> {
    try {
      return await this.#chunks.next();
    } catch (thrown) {
      if (!(thrown instanceof BaristaError) || thrown.code !== 'ERR_SYNTAX') throw thrown;
      this.#unreadable = thrown;
      // The beginning of the faulty line must not pass for a line.
      this.#drop();
      return { done: true, value: undefined };
    }
  }

  #finish(last: Buffer): ScriptLine {
    const bytes = this.#partialBytes === 0 ? last : Buffer.concat([...this.#partial, last]);
    const line: ScriptLine = isUtf8(bytes)
      ? { kind: 'text', number: this.#number, text: bytes.toString('utf8') }
      : this.#refused('not-utf8', 'the line is not UTF-8', NOT_UTF8);
    this.#beginNext();
    return line;
  }

  #refused(reason: ErrorReason, message: string, advice = 'Split it into several lines.'): ScriptLine {
    return {
      kind: 'refused',
      number: this.#number,
      error: new BaristaError('ERR_SYNTAX', message, { advice, reason }),
    };
  }

  #drop(): void {
    this.#partial = [];
    this.#partialBytes = 0;
    this.#dropping = true;
    this.#droppedBytes = 0;
  }

  /** Stops reading an input that has no lines, and may have no end. */
  #abandon(): void {
    this.#ended = true;
    const message = `the line does not end within another ${DROPPED_BYTES_MAX} bytes, so the rest was not read`;
    this.#unreadable = new BaristaError('ERR_SYNTAX', message, {
      advice: 'Specify a text file.',
      reason: 'line-too-long',
    });
    void this.#chunks.return?.().catch(() => undefined);
  }

  #beginNext(): void {
    this.#partial = [];
    this.#partialBytes = 0;
    this.#dropping = false;
    this.#number++;
  }
}
