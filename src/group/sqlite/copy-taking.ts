import { closeSync, fstatSync, fsyncSync, openSync, readSync, renameSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { BaristaError, messageOf, toBaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { Cancel } from '../../base/time.js';
import { freeBytes } from '../../disk/node/free-bytes.js';
import { removeLeftover } from '../../disk/node/remove-leftover.js';
import { writeWhole } from '../../disk/node/write-whole.js';
import type { SqlCopyPiece, SqlCopyRequest } from '../host/calls.js';
import type { DatabaseHost } from '../host/ports.js';
import type { DatabaseReaders } from './database-readers.js';
import type { DatabaseWriter } from './database-writer.js';
import { type FileNote, writeNote } from './process/file-note.js';
import { PAGE_BYTES, PAGES_AT } from './process/page-file.js';
import type { DatabaseSystem } from './system.js';

/** The pause before another member is asked for a copy again, in milliseconds. */
const PAUSE_MS = 1_000;
/** How often a leader that has no database yet tries to let another member lead, in milliseconds. */
const GIVE_WAY_MS = 10_000;

/** The bytes that are kept free beside a copy, so that the member can take part in the group meanwhile. */
const ROOM_BYTES = 32 * 1024 * 1024;

type Fetched = SqlCopyPiece & { readonly from: number };
type AskForPiece = (request: SqlCopyRequest, from: number | null, done: Done<Fetched>) => void;

/** Fetches a copy of a database from another member into a file. Answers with the last piece, which names its index. */
function fetchCopy(database: string, path: string, ask: AskForPiece, done: Done<SqlCopyPiece>): void {
  let file: number;
  try {
    rmSync(path, { force: true });
    file = openSync(path, 'wx', 0o600);
  } catch (thrown) {
    return done(fail(toBaristaError(thrown, 'ERR_STORAGE')));
  }
  const end: Done<SqlCopyPiece> = (outcome) => {
    closeSync(file);
    if (!outcome.ok) removeLeftover(path);
    done(outcome);
  };
  const take = (copy: number, offset: number, from: number | null): void =>
    ask({ database, copy, offset }, from, (outcome) => {
      if (!outcome.ok) return end(outcome);
      const piece = outcome.value;
      if (offset === 0 && !hasRoomFor(path, piece.length)) return end(fail(new NoRoom(piece.length)));
      try {
        writeWhole(file, piece.bytes, 0, piece.bytes.length, offset);
        const next = offset + piece.bytes.length;
        if (next < piece.length) return take(piece.copy, next, piece.from);
        fsyncSync(file);
      } catch (thrown) {
        return end(fail(toBaristaError(thrown, 'ERR_STORAGE')));
      }
      end(succeed(piece));
    });
  take(0, 0, null);
}

/** Says that the disk has no room for a copy of so many bytes. */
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
 * Puts a copy into the place of a database that no process has open, after `keepOld` has had the chance to move the old file.
 * Returns the reason if the copy is incomplete or the disk refuses, and otherwise null.
 */
function takeCopy(copy: string, path: string, note: FileNote, keepOld: () => void): string | null {
  try {
    if (note.pages > 0 && !isComplete(copy)) return 'it is not a complete SQLite file';
    keepOld();
    for (const name of ['-wal', '-shm', '-note']) rmSync(`${path}${name}`, { force: true });
    renameSync(copy, path);
    writeNote(path, note);
    return null;
  } catch (thrown) {
    return messageOf(thrown);
  }
}

export interface CopyTakingParts {
  readonly name: string;
  readonly path: string;
  readonly host: DatabaseHost;
  readonly log: Log;
  readonly system: DatabaseSystem;
  readonly setAside: (why: string) => void;
}

/** Replaces the database of a member by a copy of another member's, which goes on serving. */
export class CopyTaking {
  readonly #parts: CopyTakingParts;
  readonly #writer: DatabaseWriter;
  readonly #readers: DatabaseReaders;
  #isUnderWay = false;
  /** The length of a copy for which the disk had no room; 0 if it had. */
  #needed = 0;
  #isDamaged = false;
  #isLeader = false;
  #isClosed = false;
  #cancelGivingWay: Cancel = () => undefined;

  constructor(parts: CopyTakingParts, writer: DatabaseWriter, readers: DatabaseReaders) {
    this.#parts = parts;
    this.#writer = writer;
    this.#readers = readers;
  }

  get isUnderWay(): boolean {
    return this.#isUnderWay;
  }

  /** `isDamaged`: the file has other pages than it should, and does not just lack some. */
  begin(why: string, isDamaged = false): void {
    if (this.#isUnderWay) return;
    this.#isUnderWay = true;
    this.#isDamaged = isDamaged;
    const { name, log } = this.#parts;
    const fields = isDamaged ? { database: name, code: 'ERR_CORRUPT' } : { database: name };
    log.warn(fields, `this member takes a copy of database ${name} from another one: ${why}`);
    this.#readers.restart();
    this.#giveWay();
    this.#writer.pause(() => this.#tryOnce());
  }

  lead(isLeader: boolean): void {
    this.#isLeader = isLeader;
    this.#giveWay();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelGivingWay();
  }

  #tryOnce(): void {
    const { name, path, host, log, system, setAside } = this.#parts;
    const tryAgain = (): void => void system.timers.after(PAUSE_MS, () => this.#tryOnce());
    if (this.#isClosed) return;
    if (this.#needed > 0 && !hasRoomFor(path, this.#needed)) return tryAgain();
    this.#needed = 0;
    fetchCopy(name, `${path}-new`, host.copySql, (outcome) => {
      // Another process may have the file by now.
      if (this.#isClosed) return;
      const { index, length } = outcome.ok ? outcome.value : { index: 0, length: 0 };
      const note = { flushed: index, pages: length / PAGE_BYTES, reached: index };
      // A file that only lags behind the copy has nothing that the copy lacks.
      const keepOld = (): void => {
        if (this.#isDamaged) setAside('it differs from the database of the group');
        else if (this.#writer.reached > index) setAside('it is newer than the copy that replaces it');
      };
      // Another member may lack as much.
      const isRecent = outcome.ok && index >= this.#writer.expected;
      const refusal = isRecent ? takeCopy(`${path}-new`, path, note, keepOld) : null;
      if (refusal !== null) log.warn({ database: name }, `a copy of database ${name} cannot be used: ${refusal}`);
      if (!outcome.ok && outcome.error instanceof NoRoom) {
        this.#needed = outcome.error.bytes;
        log.warn({ database: name, code: outcome.error.code }, `database ${name} waits: ${outcome.error.message}`);
      }
      if (!isRecent || refusal !== null) return tryAgain();
      log.info({ database: name, index }, `this member has a copy of database ${name}`);
      this.#isUnderWay = false;
      this.#writer.goOn();
    });
  }

  /** Lets another member lead meanwhile, since the copy of a large database takes minutes. */
  #giveWay(): void {
    this.#cancelGivingWay();
    if (!this.#isLeader || !this.#isUnderWay) return;
    this.#cancelGivingWay = this.#parts.system.timers.after(GIVE_WAY_MS, () => this.#giveWay());
    this.#parts.host.handOver();
  }
}
