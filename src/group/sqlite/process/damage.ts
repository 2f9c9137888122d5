import { failureOf } from './sqlite-failure.js';

/** The exit status of a process that has found its file damaged. */
export const DAMAGE_STATUS = 65;
/** The reason that `onEnd` receives for that status. */
export const FILE_DAMAGED = 'a damaged file';

const SQLITE_CORRUPT = 11;
const SQLITE_NOTADB = 26;

/** The database file is not what the member has written. */
export class DamagedFile extends Error {}

/** True if an SQLite result code suggests a damaged file. A client can also cause it, with a malformed schema. */
export function isDamageCode(errcode: number): boolean {
  return errcode === SQLITE_CORRUPT || errcode === SQLITE_NOTADB;
}

/** Returns what `open` returns. Throws `DamagedFile` if SQLite rejects the file. */
export function opening<T>(open: () => T): T {
  try {
    return open();
  } catch (cause) {
    throw isDamageCode(failureOf(cause).errcode) ? new DamagedFile('SQLite rejects the file', { cause }) : cause;
  }
}
