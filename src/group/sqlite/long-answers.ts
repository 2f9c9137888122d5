import { closeSync, openSync, readSync } from 'node:fs';
import { BaristaError } from '../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { Cancel, Timers } from '../../base/time.js';
import { removeLeftover, removeLeftovers } from '../../disk/node/remove-leftover.js';
import type { SqlReply, SqlRequest } from '../host/calls.js';

/** The most long answers that a database keeps. The one that was asked for longest ago makes room. */
const KEPT_MAX = 64;
/** An answer that nobody asks for is removed after this time, in milliseconds. */
const KEPT_MS = 60_000;
const LENGTH_BYTES = 4;

/** The parts of a request that name it. */
type Named = Pick<SqlRequest, 'client' | 'clientTime'>;

interface Waiting {
  readonly piece: number;
  readonly done: Done<SqlReply>;
  readonly cancel: Cancel;
}

/** An answer that a database process writes to a file, in pieces. */
interface LongAnswer {
  /** The index up to which it holds. */
  readonly index: number;
  readonly path: string;
  readonly file: number;
  /** Ends the statement, if it is still carried out. */
  readonly end: () => void;
  /** The places in the file at which the pieces begin that were asked for, and that of the next one. */
  readonly places: number[];
  /** The number of pieces in the file. */
  written: number;
  isWhole: boolean;
  waiting: Waiting[];
  cancel: Cancel;
}

/** The long answers of a database, by the request that each belongs to. */
export class LongAnswers {
  readonly #path: string;
  readonly #timers: Pick<Timers, 'after'>;
  readonly #answers = new Map<string, LongAnswer>();
  #files = 0;

  constructor(path: string, timers: Pick<Timers, 'after'>) {
    this.#path = path;
    this.#timers = timers;
    // A member that was killed has left its files.
    removeLeftovers(`${path}-answer-`);
  }

  get isEmpty(): boolean {
    return this.#answers.size === 0;
  }

  has(request: Named): boolean {
    return this.#answers.size > 0 && this.#answers.has(keyOf(request));
  }

  /** Returns a file for the pieces of an answer, if it has more than one. */
  newFile(): string {
    this.#files += 1;
    return `${this.#path}-answer-${this.#files}`;
  }

  /** Takes an answer whose first piece is in the file, and returns that piece. `end` ends the statement. */
  begin(request: Named, path: string, index: number, end: () => void): Outcome<SqlReply> {
    const key = keyOf(request);
    const [oldest] = this.#answers.keys();
    if (this.#answers.size >= KEPT_MAX && oldest !== undefined) this.#remove(oldest);
    const begun = { index, path, file: openSync(path, 'r'), end, places: [0], written: 1, isWhole: false, waiting: [] };
    const answer: LongAnswer = { ...begun, cancel: this.#releaser(key) };
    this.#answers.set(key, answer);
    return this.#pieceOf(answer, 0);
  }

  /** Notes that the file has another piece. */
  grow(request: Named, isWhole: boolean): void {
    const answer = this.#answers.get(keyOf(request));
    if (answer === undefined) return;
    answer.written += 1;
    answer.isWhole = isWhole;
    const due = answer.waiting.filter(({ piece }) => piece < answer.written);
    answer.waiting = answer.waiting.filter(({ piece }) => piece >= answer.written);
    for (const { piece, done, cancel } of due) {
      cancel();
      done(this.#pieceOf(answer, piece));
    }
  }

  /** Answers with a piece, once it is there. */
  answer(request: Named, piece: number, budgetMs: number, done: Done<SqlReply>): void {
    const key = keyOf(request);
    const answer = this.#answers.get(key);
    if (answer === undefined) return done(fail(gone()));
    answer.cancel();
    answer.cancel = this.#releaser(key);
    // The one that is asked for stands behind the others.
    this.#answers.delete(key);
    this.#answers.set(key, answer);
    if (piece < answer.written || answer.isWhole) return done(this.#pieceOf(answer, piece));
    const waiting: Waiting = {
      piece,
      done,
      cancel: this.#timers.after(budgetMs, () => {
        answer.waiting = answer.waiting.filter((other) => other !== waiting);
        done(fail(new BaristaError('ERR_OUTCOME', 'the statement is still being carried out')));
      }),
    };
    answer.waiting.push(waiting);
  }

  /** Removes an answer. */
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
    if (!answer.isWhole) answer.end();
    closeSync(answer.file);
    removeLeftover(answer.path);
    for (const { done, cancel } of answer.waiting) {
      cancel();
      done(fail(gone()));
    }
  }

  #pieceOf(answer: LongAnswer, piece: number): Outcome<SqlReply> {
    const place = answer.places[piece];
    if (place === undefined || piece >= answer.written) return fail(gone());
    const length = Buffer.alloc(LENGTH_BYTES);
    readSync(answer.file, length, 0, LENGTH_BYTES, place);
    const bytes = new Uint8Array(length.readUInt32BE());
    readSync(answer.file, bytes, 0, bytes.length, place + LENGTH_BYTES);
    answer.places[piece + 1] = place + LENGTH_BYTES + bytes.length;
    return succeed({ index: answer.index, answer: bytes, isPart: piece + 1 < answer.written || !answer.isWhole });
  }

  #releaser(key: string): Cancel {
    return this.#timers.after(KEPT_MS, () => this.#remove(key));
  }
}

function gone(): BaristaError {
  return new BaristaError('ERR_SNAPSHOT', 'the rest of the rows is gone', { advice: 'Read them again.' });
}

function keyOf({ client, clientTime }: Named): string {
  return `${clientTime} ${client}`;
}
