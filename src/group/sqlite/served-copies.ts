import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { Cancel, Timers } from '../../base/time.js';
import { removeLeftover, removeLeftovers } from '../../disk/node/remove-leftover.js';
import type { SqlCopyChunk, SqlCopyRequest } from '../host/calls.js';

const CHUNK_BYTES = 4 * 1024 * 1024;
/** A copy is discarded after this many milliseconds without a request. */
const KEPT_MS = 60_000;
/** The most copies of a database at a time. Each takes as much room as the database. */
export const COPIES_MAX = 3;

interface Copy {
  readonly file: number;
  readonly index: number;
  cancel: Cancel;
  /** True once its last chunk was sent. It is kept for a client that repeats the request, unless its room is needed. */
  isSent?: boolean;
}

/** Copies the database to a file. Returns the index of the last entry that the copy contains. */
export type MakeCopy = (path: string, done: Done<number>) => void;

/** Copies of a database that peers and backups download in chunks, while the database stays in use. */
export class ServedCopies {
  readonly #path: string;
  readonly #timers: Pick<Timers, 'after'>;
  readonly #make: MakeCopy;
  readonly #copies = new Map<number, Copy>();
  #numbers = 0;
  #preparing = 0;

  constructor(path: string, timers: Pick<Timers, 'after'>, make: MakeCopy) {
    this.#path = path;
    this.#timers = timers;
    this.#make = make;
    // A member that was killed may have left one.
    removeLeftovers(`${path}-copy-`);
  }

  answer({ copy, offset }: SqlCopyRequest, done: Done<SqlCopyChunk>): void {
    if (copy !== 0) return done(this.#chunkOf(copy, offset));
    const isFull = (): boolean => this.#copies.size + this.#preparing >= COPIES_MAX;
    for (const [number, { isSent }] of this.#copies) if (isSent === true && isFull()) this.#remove(number);
    if (isFull()) {
      const message = `${COPIES_MAX} copies of the database are already in progress at this member`;
      return done(fail(new BaristaError('ERR_OVERLOADED', message, { advice: 'Try again in a minute.' })));
    }
    const number = ++this.#numbers;
    const path = `${this.#path}-copy-${number}`;
    this.#preparing += 1;
    this.#make(path, (made) => {
      this.#preparing -= 1;
      try {
        if (!made.ok) return done(made);
        this.#copies.set(number, { file: openSync(path, 'r'), index: made.value, cancel: this.#remover(number) });
      } catch (thrown) {
        return done(fail(toBaristaError(thrown, 'ERR_STORAGE')));
      } finally {
        // The unlinked file stays readable while it is open, and cannot outlive this process.
        removeLeftover(path);
      }
      done(this.#chunkOf(number, 0));
    });
  }

  close(): void {
    for (const { file, cancel } of this.#copies.values()) {
      cancel();
      closeSync(file);
    }
    this.#copies.clear();
  }

  #chunkOf(number: number, offset: number): ReturnType<typeof succeed<SqlCopyChunk>> {
    const copy = this.#copies.get(number);
    if (copy === undefined) {
      return fail(new BaristaError('ERR_SNAPSHOT', 'that copy has expired', { advice: 'Start a new copy.' }));
    }
    copy.cancel();
    const { size: length } = fstatSync(copy.file);
    const bytes = new Uint8Array(Math.min(CHUNK_BYTES, Math.max(length - offset, 0)));
    readSync(copy.file, bytes, 0, bytes.length, offset);
    copy.isSent = offset + bytes.length >= length;
    copy.cancel = this.#remover(number);
    return succeed({ copy: number, index: copy.index, length, bytes });
  }

  #remover(number: number): Cancel {
    return this.#timers.after(KEPT_MS, () => this.#remove(number));
  }

  #remove(number: number): void {
    const copy = this.#copies.get(number);
    if (copy === undefined) return;
    copy.cancel();
    this.#copies.delete(number);
    closeSync(copy.file);
  }
}
