import { createWriteStream } from 'node:fs';
import { type FileHandle, mkdtemp, open, rename, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { BaristaError, type ErrorCode, messageOf } from '../../base/errors.js';
import { fileError, newFileError, systemCodeOf } from '../../base/file-error.js';
import { type Done, succeed } from '../../base/outcome.js';
import { isFromNonMember } from '../../base/retry/failures.js';
import { flushFile } from '../../disk/node/flush.js';
import { flushName } from '../../disk/node/flush-output.js';
import { openSqlite, selectValue } from '../../disk/node/sqlite.js';
import type { SqlCopyChunk } from '../../group/host/calls.js';
import { describePath, finalPathOf, isStream } from '../files/paths.js';
import { OutputStream, openSpool, readStream, spoolError } from '../files/streams.js';
import type { Deadline } from '../session/deadline.js';
import type { Pin, Route } from '../session/route.js';
import { requoteStrings } from './double-quotes.js';

const CHUNK_BYTES = 4 * 1024 * 1024;
/** The timeout for one chunk of a copy, in milliseconds. */
const CHUNK_MS = 60_000;

/** Errors from a member that cannot provide a copy, although another member might. */
const TRY_ANOTHER: readonly ErrorCode[] = ['ERR_GROUP', 'ERR_NO_MAJORITY'];
/** The maximum attempts at a copy, and the milliseconds between them. */
const TRIES_MAX = 10;
const PAUSE_MS = 1_000;

/** The first bytes of every database file. */
const HEADER = 'SQLite format 3\0';
/** SQLITE_FULL. */
const FULL = 13;

/** The number of copies that this process has started. */
let copyCount = 0;

/** Copies one member's database to a file. A pipe or a device receives the copy only when it is complete. */
export async function copyDatabase(route: Route, database: string, path: string, deadline: Deadline): Promise<void> {
  if (isStream(path)) {
    await using stream = await OutputStream.open(path);
    const spool = await openSpool();
    try {
      await copyTo(route, database, spool, deadline).catch((thrown) => Promise.reject(spoolError(thrown)));
      return await stream.copy(spool);
    } finally {
      await spool.close();
    }
  }
  const target = finalPathOf(path);
  // The name is unique, since the program may copy to the same path concurrently.
  const part = `${target}.${++copyCount}.part`;
  try {
    const file = await open(part, 'w', 0o600);
    await copyTo(route, database, file, deadline)
      .then(() => flushFile(file))
      .finally(() => file.close());
    await rename(part, target);
    flushName(target);
  } catch (thrown) {
    await rm(part, { force: true }).catch(() => undefined);
    throw newFileError('ERR_OUTPUT', thrown, path);
  }
}

/** Restarts if the member is lost, or has not opened the database yet. */
async function copyTo(route: Route, database: string, file: FileHandle, deadline: Deadline): Promise<void> {
  for (let tries = 1; ; tries++) {
    const refusal = await copyOnce(route, database, file, deadline).catch((thrown) => {
      const isAbsent = thrown instanceof BaristaError && thrown.code === 'ERR_INVALID_KEY';
      throw isAbsent ? noDatabase(database) : thrown;
    });
    if (refusal === null) return;
    if (isFromNonMember(refusal) || tries === TRIES_MAX) throw refusal;
    await deadline.run<void>('backup', (done) => setTimeout(done, PAUSE_MS, succeed(undefined)));
  }
}

/** Returns null once the copy is complete, or the error with which a member refused it. */
async function copyOnce(
  route: Route,
  database: string,
  file: FileHandle,
  deadline: Deadline,
): Promise<BaristaError | null> {
  type Answer = { readonly piece: SqlCopyChunk } | { readonly refusal: BaristaError };
  const pin: Pin = { to: null };
  await file.truncate(0);
  let copy = 0;
  for (let offset = 0, length = 1; offset < length;) {
    const request = { database, copy, offset };
    // Another member may provide a new copy, but cannot continue this one.
    const isRefusal = ({ code }: BaristaError): boolean => copy !== 0 || TRY_ANOTHER.includes(code);
    const answer = await route.ask<Answer>(
      (connection, timeoutMs, done) => {
        const answered: Done<SqlCopyChunk> = (outcome) => {
          if (outcome.ok) done(succeed({ piece: outcome.value }));
          else done(isRefusal(outcome.error) ? succeed({ refusal: outcome.error }) : outcome);
        };
        connection.call('copySql', request, timeoutMs, answered as Done<never>);
      },
      { what: 'backup', deadline, waitsMs: CHUNK_MS, pin, isEnough: (given) => 'piece' in given },
    );
    if ('refusal' in answer) return answer.refusal;
    const { piece } = answer;
    if (piece.length === 0) throw noDatabase(database);
    // On a full disk, a write may be partial before the next one fails.
    for (let at = 0; at < piece.bytes.length;) {
      at += (await file.write(piece.bytes, at, piece.bytes.length - at, offset + at)).bytesWritten;
    }
    ({ copy, length } = piece);
    offset += piece.bytes.length;
  }
  return null;
}

/** A database is created by its first write, so an empty copy indicates a mistyped name. */
function noDatabase(name: string): BaristaError {
  const advice = 'List the databases with group.databases(), or with .databases in the shell.';
  return new BaristaError('ERR_OPTION', `there is no database ${JSON.stringify(name)}`, { advice });
}

/** Passes an SQLite file to `take` in chunks, after converting it to the page size and the quotes that groups use. */
export async function readDatabaseChunks(source: string, take: (piece: Uint8Array) => Promise<unknown>): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'barista-import-'));
  try {
    const whole = join(folder, 'whole.db');
    const path = describePath(source);
    // SQLite reads only regular files.
    const local = isStream(source) ? join(folder, 'received.db') : source;
    if (local !== source) {
      await pipeline(databaseBytes(source), createWriteStream(local)).catch((thrown) =>
        Promise.reject(spoolError(thrown)),
      );
    }
    try {
      // SQLite would read an empty file as a database without tables, but a failed backup may have left it.
      const { size } = await stat(local);
      if (size === 0) throw new Error('it is empty');
      const db = openSqlite(local, { readOnly: true, enableDoubleQuotedStringLiterals: true });
      try {
        const encoding = selectValue(db, 'select encoding from pragma_encoding') as string;
        if (encoding !== 'UTF-8') throw otherEncoding(path, encoding);
        // SQLite notices missing pages, but fills an incomplete one with zeros.
        const page = selectValue(db, 'select page_size from pragma_page_size') as number;
        const pages = selectValue(db, 'select page_count from pragma_page_count') as number;
        if (size % page !== 0 && size < page * pages) throw new Error('it is truncated');
        db.exec('pragma page_size = 4096');
        db.exec(`vacuum into '${whole.replaceAll("'", "''")}'`);
      } finally {
        db.close();
      }
      const copy = openSqlite(whole, { defensive: false, enableDoubleQuotedStringLiterals: true });
      try {
        requoteStrings(copy);
      } finally {
        copy.close();
      }
    } catch (thrown) {
      if (thrown instanceof BaristaError) throw thrown;
      if ((thrown as { readonly errcode?: number }).errcode === FULL) {
        const advice = 'Free some space there, or set TMPDIR to another directory.';
        throw new BaristaError('ERR_OUTPUT', `${tmpdir()} has no space for a copy of ${path}`, {
          cause: thrown,
          advice,
        });
      }
      if (systemCodeOf(thrown) === 'ENOENT') throw fileError('ERR_OPTION', thrown, 'read', path);
      const message = `${path} cannot be read as an SQLite database: ${messageOf(thrown)}`;
      const advice = 'Specify an SQLite database file, such as a backup.';
      throw new BaristaError('ERR_STORAGE', message, { cause: thrown, advice });
    }
    const file = await open(whole, 'r');
    try {
      for (;;) {
        const piece = new Uint8Array(CHUNK_BYTES);
        const { bytesRead } = await file.read(piece, 0, CHUNK_BYTES);
        if (bytesRead === 0) return;
        await take(piece.subarray(0, bytesRead));
      }
    } finally {
      await file.close();
    }
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** Stops early unless the stream starts like a database, since other data may be endless. SQLite then rejects it. */
async function* databaseBytes(path: string): AsyncGenerator<Uint8Array, void> {
  let start = '';
  for await (const chunk of readStream(path, 'ERR_OPTION')) {
    yield chunk;
    start += Buffer.from(chunk.subarray(0, HEADER.length - start.length)).toString('latin1');
    if (!HEADER.startsWith(start)) return;
  }
}

/**
 * One SQLite connection cannot use databases with different encodings, and members hold connections to the previous
 * database.
 */
function otherEncoding(path: string, encoding: string): BaristaError {
  const advice = `Load its statements: sqlite3 ${path} .dump | barista sql DATABASE`;
  return new BaristaError('ERR_STORAGE', `${path} is encoded in ${encoding}, but a group requires UTF-8`, {
    advice,
  });
}
