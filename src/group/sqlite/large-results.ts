import { closeSync, openSync, readSync } from 'node:fs';
import { BaristaError } from '../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { Cancel, Timers } from '../../base/time.js';
import { removeLeftover, removeLeftovers } from '../../disk/node/remove-leftover.js';
import type { SqlReply, SqlRequest } from '../host/calls.js';

/** The most large results per database. The least recently used one is evicted. */
const KEPT_MAX = 64;
/** A result is removed after this many milliseconds without a request. */
const KEPT_MS = 60_000;
const LENGTH_BYTES = 4;

/** The fields that identify a request. */
type Named = Pick<SqlRequest, 'client' | 'clientTime'>;

interface Waiting {
  readonly piece: number;
  readonly done: Done<SqlReply>;
  readonly cancel: Cancel;
}

/** A result that a database process writes to a file, in chunks. */
interface LargeResult {
  /** The log index that it reflects. */
  readonly index: number;
  readonly path: string;
  readonly file: number;
  /** Cancels the statement if it is still executing. */
  readonly end: () => void;
  /** The file offsets of the chunks requested so far, and of the next one. */
  readonly offsets: number[];
  /** The number of chunks in the file. */
  written: number;
  isComplete: boolean;
  waiting: Waiting[];
  cancel: Cancel;
}

/** The large results of a database, by request. */
export class LargeResults {
  readonly #path: string;
  readonly #timers: Pick<Timers, 'after'>;
  readonly #answers = new Map<string, LargeResult>();
  #files = 0;

  constructor(path: string, timers: Pick<Timers, 'after'>) {
    this.#path = path;
    this.#timers = timers;
    // A killed member leaves its files behind.
    removeLeftovers(`${path}-answer-`);
  }

  get isEmpty(): boolean {
    return this.#answers.size === 0;
  }

  has(request: Named): boolean {
    return this.#answers.size > 0 && this.#answers.has(keyOf(request));
  }

  /** Returns a path for a result that turns out to need several chunks. */
  newFile(): string {
    this.#files += 1;
    return `${this.#path}-answer-${this.#files}`;
  }

  /** Registers a result whose first chunk is in the file, and returns that chunk. `end` cancels the statement. */
  begin(request: Named, path: string, index: number, end: () => void): Outcome<SqlReply> {
    const key = keyOf(request);
    const [oldest] = this.#answers.keys();
    if (this.#answers.size >= KEPT_MAX && oldest !== undefined) this.#remove(oldest);
    const begun = {
      index,
      path,
      file: openSync(path, 'r'),
      end,
      offsets: [0],
      written: 1,
      isComplete: false,
      waiting: [],
    };
    const answer: LargeResult = { ...begun, cancel: this.#releaser(key) };
    this.#answers.set(key, answer);
    return this.#chunkOf(answer, 0);
  }

  /** Records that another chunk has been written. */
  grow(request: Named, isComplete: boolean): void {
    const answer = this.#answers.get(keyOf(request));
    if (answer === undefined) return;
    answer.written += 1;
    answer.isComplete = isComplete;
    const due = answer.waiting.filter(({ piece }) => piece < answer.written);
    answer.waiting = answer.waiting.filter(({ piece }) => piece >= answer.written);
    for (const { piece, done, cancel } of due) {
      cancel();
      done(this.#chunkOf(answer, piece));
    }
  }

  /** Replies with a chunk once it has been written. */
  answer(request: Named, piece: number, budgetMs: number, done: Done<SqlReply>): void {
    const key = keyOf(request);
    const answer = this.#answers.get(key);
    if (answer === undefined) return done(fail(gone()));
    answer.cancel();
    answer.cancel = this.#releaser(key);
    // Mark as most recently used.
    this.#answers.delete(key);
    this.#answers.set(key, answer);
    if (piece < answer.written || answer.isComplete) return done(this.#chunkOf(answer, piece));
    const waiting: Waiting = {
      piece,
      done,
      cancel: this.#timers.after(budgetMs, () => {
        answer.waiting = answer.waiting.filter((other) => other !== waiting);
        done(fail(new BaristaError('ERR_OUTCOME', 'the statement is still executing')));
      }),
    };
    answer.waiting.push(waiting);
  }

  release(request: Named): void {
    if (this.#answers.size > 0) this.#remove(keyOf(request));
  }

  close(): void {
    for (const key of [...this.#answers.keys()]) this.#remove(key);
  }

  #remove(key: string): void {
    const answer = this.#answers.get(key);
    if (answer === undefined) return;
    this.#answers.delete(key);
    answer.cancel();
    if (!answer.isComplete) answer.end();
    closeSync(answer.file);
    removeLeftover(answer.path);
    for (const { done, cancel } of answer.waiting) {
      cancel();
      done(fail(gone()));
    }
  }

  #chunkOf(answer: LargeResult, piece: number): Outcome<SqlReply> {
    const offset = answer.offsets[piece];
    if (offset === undefined || piece >= answer.written) return fail(gone());
    const length = Buffer.alloc(LENGTH_BYTES);
    readSync(answer.file, length, 0, LENGTH_BYTES, offset);
    const bytes = new Uint8Array(length.readUInt32BE());
    readSync(answer.file, bytes, 0, bytes.length, offset + LENGTH_BYTES);
    answer.offsets[piece + 1] = offset + LENGTH_BYTES + bytes.length;
    return succeed({ index: answer.index, answer: bytes, isPart: piece + 1 < answer.written || !answer.isComplete });
  }

  #releaser(key: string): Cancel {
    return this.#timers.after(KEPT_MS, () => this.#remove(key));
  }
}

function gone(): BaristaError {
  return new BaristaError('ERR_SNAPSHOT', 'the remaining rows are no longer available', {
    advice: 'Run the query again.',
  });
}

function keyOf({ client, clientTime }: Named): string {
  return `${clientTime} ${client}`;
}
