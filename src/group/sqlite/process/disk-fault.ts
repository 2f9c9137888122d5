import { failureOf } from './sqlite-failure.js';

/** The exit status of a process whose disk is full or has failed. */
export const DISK_STATUS = 74;
/** The reason that `onEnd` receives for that status. */
export const DISK_FAILS = 'a full or broken disk';

/** The system's error codes for a full or failed disk. */
const CODES: readonly unknown[] = ['ENOSPC', 'EDQUOT', 'EIO', 'EROFS'];
/** SQLite's result codes for the same. */
const SQLITE_IOERR = 10;
export const SQLITE_FULL = 13;

/** True if an SQLite result code means a full or failed disk. */
export function isDiskCode(errcode: number): boolean {
  return [SQLITE_IOERR, SQLITE_FULL].includes(errcode & 0xff);
}

/** True for a system or SQLite error that means a full or failed disk. */
export function isOfDisk(thrown: unknown): boolean {
  return CODES.includes((thrown as { readonly code?: unknown }).code) || isDiskCode(failureOf(thrown).errcode);
}
