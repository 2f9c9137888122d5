import { closeSync, fstatSync, fsyncSync, openSync, readSync, renameSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { BaristaError, messageOf, toBaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import { freeBytes } from '../../disk/node/free-bytes.js';
import { removeLeftover } from '../../disk/node/remove-leftover.js';
import { writeWhole } from '../../disk/node/write-whole.js';
import type { SqlCopyChunk, SqlCopyRequest } from '../host/calls.js';
import type { DatabaseHost } from '../host/ports.js';
import type { DatabaseReaders } from './database-readers.js';
import type { DatabaseWriter } from './database-writer.js';
import { type FileNote, writeNote } from './process/file-note.js';
import { PAGE_BYTES, PAGES_AT } from './process/page-file.js';
import { sumsOf, writeSums } from './process/page-sums.js';
import type { DatabaseSystem } from './system.js';

/** The delay before a failed copy is retried, in milliseconds. */
const PAUSE_MS = 1_000;

/** The disk space to leave free beside a copy, so that the member can keep writing its log. */
const ROOM_BYTES = 32 * 1024 * 1024;

type Fetched = SqlCopyChunk & { readonly from: number };
/** A downloaded copy: its last chunk, which has its log index, and the checksums of its pages. */
type Downloaded = SqlCopyChunk & { readonly sums: Uint8Array };
type RequestChunk = (request: SqlCopyRequest, from: number | null, done: Done<Fetched>) => void;

/** Downloads a copy of a database from another member into a file: from `source`, unless that is null. */
function fetchCopy(
  database: string,
  path: string,
  ask: RequestChunk,
  source: number | null,
  done: Done<Downloaded>,
): void {
  const sums: Uint8Array[] = [];
  let file: number;
  try {
    rmSync(path, { force: true });
    file = openSync(path, 'wx', 0o600);
  } catch (thrown) {
    return done(fail(toBaristaError(thrown, 'ERR_STORAGE')));
  }
  const end: Done<Downloaded> = (outcome) => {
    closeSync(file);
    if (!outcome.ok) removeLeftover(path);
    done(outcome);
  };
  const take = (copy: number, offset: number, from: number | null): void =>
    ask({ database, copy, offset }, from, (outcome) => {
      if (!outcome.ok) return end(outcome);
      const chunk = outcome.value;
      if (offset === 0 && !hasRoomFor(path, chunk.length)) return end(fail(new NoRoom(chunk.length)));
      try {
        writeWhole(file, chunk.bytes, 0, chunk.bytes.length, offset);
        sums.push(sumsOf(chunk.bytes, PAGE_BYTES));
        const next = offset + chunk.bytes.length;
        if (next < chunk.length) return take(chunk.copy, next, chunk.from);
        fsyncSync(file);
      } catch (thrown) {
        return end(fail(toBaristaError(thrown, 'ERR_STORAGE')));
      }
      end(succeed({ sums: Buffer.concat(sums), ...chunk }));
    });
  take(0, 0, source);
}

/** The disk has no room for a copy of this size. */
class NoRoom extends BaristaError {
  readonly bytes: number;

  constructor(bytes: number) {
    super('ERR_STORAGE', `the disk has no room for a copy of ${Math.ceil(bytes / 1e6)} MB`);
    this.bytes = bytes;
  }
}

function hasRoomFor(path: string, bytes: number): boolean {
  return freeBytes(dirname(path)) >= bytes + ROOM_BYTES;
}

/** True if a file has the header of an SQLite database, and the number of pages that this header names. */
function isComplete(path: string): boolean {
  const header = Buffer.alloc(PAGES_AT + 4);
  const file = openSync(path, 'r');
  try {
    readSync(file, header, 0, header.length, 0);
    const isSqlite = header.toString('latin1').startsWith('SQLite format 3\0');
    return isSqlite && header.readUInt32BE(PAGES_AT) * PAGE_BYTES === fstatSync(file).size;
  } finally {
    closeSync(file);
  }
}

/**
 * Installs a copy as the file of a closed database. `keepOld` may move the old file first. Returns the reason if the
 * copy is incomplete or the disk fails, and otherwise null.
 */
function installCopy(copy: string, path: string, note: FileNote, sums: Uint8Array, keepOld: () => void): string | null {
  try {
    if (note.pages > 0 && !isComplete(copy)) return 'it is not a complete SQLite file';
    keepOld();
    for (const name of ['-wal', '-shm', '-note', '-sums', '-doubt']) rmSync(`${path}${name}`, { force: true });
    renameSync(copy, path);
    writeSums(path, sums);
    writeNote(path, note);
    return null;
  } catch (thrown) {
    return messageOf(thrown);
  }
}

export interface DatabaseCopierParts {
  readonly name: string;
  readonly path: string;
  readonly host: DatabaseHost;
  readonly log: Log;
  readonly system: DatabaseSystem;
  readonly setAside: (why: string) => void;
}

/** Replaces the local database with a copy from another member, which keeps serving meanwhile. */
export class DatabaseCopier {
  readonly #parts: DatabaseCopierParts;
  readonly #writer: DatabaseWriter;
  readonly #readers: DatabaseReaders;
  #isInProgress = false;
  /** The size of the last copy that did not fit on the disk; 0 if it did. */
  #needed = 0;
  #isDamaged = false;
  /** The members that are known to have a correct copy, and have not been asked yet. */
  #sources: number[] = [];
  #isClosed = false;

  constructor(parts: DatabaseCopierParts, writer: DatabaseWriter, readers: DatabaseReaders) {
    this.#parts = parts;
    this.#writer = writer;
    this.#readers = readers;
  }

  get isInProgress(): boolean {
    return this.#isInProgress;
  }

  /** `isDamaged`: the file has wrong pages, and is not merely out of date. `sources` are asked first. */
  begin(why: string, isDamaged = false, sources: readonly number[] = []): void {
    if (this.#isInProgress) return;
    this.#isInProgress = true;
    this.#isDamaged = isDamaged;
    this.#sources = [...sources];
    const { name, log } = this.#parts;
    const fields = isDamaged ? { database: name, code: 'ERR_CORRUPT' } : { database: name };
    log.warn(fields, `copying database ${name} from another member: ${why}`);
    this.#readers.restart();
    this.#writer.pause(() => this.#tryOnce());
  }

  close(): void {
    this.#isClosed = true;
  }

  #tryOnce(): void {
    const { name, path, host, log, system, setAside } = this.#parts;
    const tryAgain = (): void => void system.timers.after(PAUSE_MS, () => this.#tryOnce());
    if (this.#isClosed) return;
    if (this.#needed > 0 && !hasRoomFor(path, this.#needed)) return tryAgain();
    this.#needed = 0;
    fetchCopy(name, `${path}-new`, host.copySql, this.#sources.shift() ?? null, (outcome) => {
      // Another process may have the file by now.
      if (this.#isClosed) return;
      const { index, length } = outcome.ok ? outcome.value : { index: 0, length: 0 };
      const note = { flushed: index, pages: length / PAGE_BYTES, reached: index };
      // A file that only lags behind the copy has nothing that the copy lacks.
      const keepOld = (): void => {
        if (this.#isDamaged) setAside('it differs from the database of the group');
        else if (this.#writer.reached > index) setAside('it is newer than the copy that replaces it');
      };
      // The other member may be just as far behind.
      const isRecent = outcome.ok && index >= this.#writer.expected;
      const refusal = isRecent ? installCopy(`${path}-new`, path, note, outcome.value.sums, keepOld) : null;
      if (refusal !== null) log.warn({ database: name }, `a copy of database ${name} cannot be used: ${refusal}`);
      if (!outcome.ok && outcome.error instanceof NoRoom) {
        this.#needed = outcome.error.bytes;
        log.warn(
          { database: name, code: outcome.error.code },
          `database ${name} cannot be copied yet: ${outcome.error.message}`,
        );
      }
      if (!isRecent || refusal !== null) return tryAgain();
      log.info({ database: name, index }, `finished copying database ${name}`);
      this.#isInProgress = false;
      this.#writer.resume();
    });
  }
}
