import { failureOf } from './sqlite-failure.js';

/** The status of a process that ends since its disk is full or broken. */
export const DISK_STATUS = 74;
/** The reason for that end which its owner hears. */
export const DISK_FAILS = 'a full or broken disk';

/** Codes of the system for a disk that takes no more. */
const CODES: readonly unknown[] = ['ENOSPC', 'EDQUOT', 'EIO', 'EROFS'];
/** SQLite's codes for one. */
const SQLITE_IOERR = 10;
export const SQLITE_FULL = 13;

/** True if an error of SQLite, by its code, tells of a full or broken disk. */
export function isDiskCode(errcode: number): boolean {
  return [SQLITE_IOERR, SQLITE_FULL].includes(errcode & 0xff);
}

/** True for an error of the system, or of SQLite, that tells of a full or broken disk. */
export function isOfDisk(thrown: unknown): boolean {
  return CODES.includes((thrown as { readonly code?: unknown }).code) || isDiskCode(failureOf(thrown).errcode);
}
