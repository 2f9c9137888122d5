import { mkdtemp, open, rename, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BaristaError, type ErrorCode, messageOf } from '../../base/errors.js';
import { fileError, newFileError, systemCodeOf } from '../../base/file-error.js';
import { type Done, succeed } from '../../base/outcome.js';
import { isFromNonMember } from '../../base/retry/failures.js';
import type { SqlCopyPiece } from '../../group/host/calls.js';
import type { Deadline } from '../session/arguments.js';
import type { Pin, Route } from '../session/route.js';

const PIECE_BYTES = 4 * 1024 * 1024;
/** The time that a member has for a piece of a copy, in milliseconds. */
const PIECE_MS = 60_000;

/** Answers of members that cannot give a copy at the moment, or never. Another one may. */
const ELSEWHERE: readonly ErrorCode[] = ['ERR_GROUP', 'ERR_NO_MAJORITY'];
/** How often a copy is begun, and the pause before it is begun again, in milliseconds. */
const TRIES_MAX = 10;
const PAUSE_MS = 1_000;

/** The code of SQLite for a full disk. */
const FULL = 13;

/** The number of copies that this process has begun. */
let begun = 0;

/** Writes a copy of a database to a file, as one member has it. Begins again if this member is lost, or has yet to open it. */
export async function copyDatabase(route: Route, database: string, path: string, deadline: Deadline): Promise<void> {
  for (let tries = 1; ; tries++) {
    const refusal = await copyOnce(route, database, path, deadline).catch((thrown) => {
      const isAbsent = thrown instanceof BaristaError && thrown.code === 'ERR_INVALID_KEY';
      throw isAbsent ? noDatabase(database) : newFileError('ERR_OUTPUT', thrown, path);
    });
    if (refusal === null) return;
    if (isFromNonMember(refusal) || tries === TRIES_MAX) throw refusal;
    await deadline.run<void>('backup', (done) => setTimeout(done, PAUSE_MS, succeed(undefined)));
  }
}

/** Returns null once the copy is whole, or why a member did not give it. */
async function copyOnce(
  route: Route,
  database: string,
  path: string,
  deadline: Deadline,
): Promise<BaristaError | null> {
  type Answer = { readonly piece: SqlCopyPiece } | { readonly refusal: BaristaError };
  const pin: Pin = { to: null };
  // Each copy has a file of its own, since the program may begin another one of this name meanwhile.
  const part = `${path}.${++begun}.part`;
  const file = await open(part, 'w', 0o600);
  try {
    let copy = 0;
    for (let offset = 0, length = 1; offset < length; ) {
      const request = { database, copy, offset };
      // Another member may give a copy, but no other one has the rest of this one.
      const isRefusal = ({ code }: BaristaError): boolean => copy !== 0 || ELSEWHERE.includes(code);
      const answer = await route.ask<Answer>(
        (connection, timeoutMs, done) => {
          const answered: Done<SqlCopyPiece> = (outcome) => {
            if (outcome.ok) done(succeed({ piece: outcome.value }));
            else done(isRefusal(outcome.error) ? succeed({ refusal: outcome.error }) : outcome);
          };
          connection.call('copySql', request, timeoutMs, answered as Done<never>);
        },
        { what: 'backup', deadline, waitsMs: PIECE_MS, pin, isEnough: (given) => 'piece' in given },
      );
      if ('refusal' in answer) return answer.refusal;
      const { piece } = answer;
      if (piece.length === 0) throw noDatabase(database);
      // Unlike `write`, this fails on a full disk instead of writing a part.
      await file.appendFile(piece.bytes);
      ({ copy, length } = piece);
      offset += piece.bytes.length;
    }
    await file.sync();
    await file.close();
    await rename(part, path);
    return null;
  } finally {
    await file.close().catch(() => undefined);
    await rm(part, { force: true });
  }
}

/** A group makes a database with its first change, so that an empty copy would be one of a name that was mistyped. */
function noDatabase(name: string): BaristaError {
  const advice = 'group.databases() lists those that are there, as .databases does in the shell.';
  return new BaristaError('ERR_OPTION', `there is no database ${JSON.stringify(name)}`, { advice });
}

/** Hands on the content of an SQLite file in pieces, as a database with pages of the size that groups have. */
export async function piecesOf(path: string, take: (piece: Uint8Array) => Promise<unknown>): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'barista-import-'));
  try {
    const whole = join(folder, 'whole.db');
    const { DatabaseSync } = await import('@photostructure/sqlite');
    try {
      // SQLite takes it for a database without tables. A backup that failed may have left it.
      const { size } = await stat(path);
      if (size === 0) throw new Error('it is empty');
      const db = new DatabaseSync(path, { readOnly: true });
      try {
        const { encoding } = db.prepare('pragma encoding').get() as { readonly encoding: string };
        if (encoding !== 'UTF-8') throw otherEncoding(path, encoding);
        // SQLite notices missing pages, but fills an incomplete one with zeros.
        const sizes = 'select page_size as page, page_count as pages from pragma_page_size, pragma_page_count';
        const { page, pages } = db.prepare(sizes).get() as { readonly page: number; readonly pages: number };
        if (size % page !== 0 && size < page * pages) throw new Error('it is truncated');
        db.exec('pragma page_size = 4096');
        db.prepare('vacuum into ?').run(whole);
      } finally {
        db.close();
      }
    } catch (thrown) {
      if (thrown instanceof BaristaError) throw thrown;
      if ((thrown as { readonly errcode?: number }).errcode === FULL) {
        const advice = 'Make room there, or name another folder with TMPDIR.';
        throw new BaristaError('ERR_OUTPUT', `${tmpdir()} has no room for a copy of ${path}`, {
          cause: thrown,
          advice,
        });
      }
      if (systemCodeOf(thrown) === 'ENOENT') throw fileError('ERR_OPTION', thrown, 'read', path);
      const message = `${path} cannot be read as an SQLite database: ${messageOf(thrown)}`;
      const advice = 'Name a file of SQLite, such as a backup.';
      throw new BaristaError('ERR_STORAGE', message, { cause: thrown, advice });
    }
    const file = await open(whole, 'r');
    try {
      for (;;) {
        const piece = new Uint8Array(PIECE_BYTES);
        const { bytesRead } = await file.read(piece, 0, PIECE_BYTES);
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

/** SQLite has no connection to two databases of different encodings, and members have connections to the one before. */
function otherEncoding(path: string, encoding: string): BaristaError {
  const advice = `Load its statements: sqlite3 ${path} .dump | barista sql DATABASE`;
  return new BaristaError('ERR_STORAGE', `${path} has its texts in ${encoding}, and a group has them in UTF-8`, {
    advice,
  });
}
