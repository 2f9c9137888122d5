import { closeSync, existsSync, openSync, readFileSync, readSync, statSync, truncateSync } from 'node:fs';
import { replaceFile } from '../../../disk/node/replace-file.js';
import { PAGE_BYTES, PAGES_AT } from './page-file.js';

/** The log position of a database file. It is stored beside it, in a file that ends with `-note`. */
export interface FileNote {
  /** The file durably contains everything up to this log index. */
  readonly flushed: number;
  /** The number of pages that the database had then. */
  readonly pages: number;
  /** Pages of entries up to this index may have reached the file. It is consistent again once those are replayed. */
  readonly reached: number;
  /** Another program has checkpointed the file since `flushed`, so it may have the pages of any later entry. */
  readonly isForeign?: true | undefined;
  /** Damaged pages have been checkpointed, and so match their checksums. */
  readonly isDamaged?: true | undefined;
}

const NEW: FileNote = { flushed: 0, pages: 0, reached: 0 };

export function readNote(path: string): FileNote {
  const file = `${path}-note`;
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as FileNote) : NEW;
}

/** True if a database has a note that can be read. */
export function hasNote(path: string): boolean {
  try {
    const note = readNote(path);
    return note !== NEW && [note.flushed, note.pages, note.reached].every(Number.isSafeInteger);
  } catch (thrown) {
    // A disk error says nothing about the note, and the database process reports it.
    return !(thrown instanceof SyntaxError || thrown instanceof TypeError);
  }
}

export function writeNote(path: string, note: FileNote): void {
  replaceFile(`${path}-note`, `${JSON.stringify(note)}\n`);
}

/** True if a database file was written after its note. Barista itself ends each checkpoint with the note. */
export function isNewerThanNote(path: string): boolean {
  return statSync(path).mtimeMs > statSync(`${path}-note`).mtimeMs;
}

/** The length that the header of a database file names; null if the file is missing, or too short for a header. */
export function declaredBytes(path: string): number | null {
  if (!existsSync(path)) return null;
  const file = openSync(path, 'r');
  try {
    const header = Buffer.alloc(32);
    return readSync(file, header, 0, 32, 0) < 32 ? null : header.readUInt32BE(PAGES_AT) * PAGE_BYTES;
  } finally {
    closeSync(file);
  }
}

/**
 * Extends a file to the length in its header. A crash during a checkpoint may have left it shorter, and SQLite would
 * reject it.
 */
export function lengthenFile(path: string): void {
  const bytes = declaredBytes(path);
  if (bytes !== null && statSync(path).size < bytes) truncateSync(path, bytes);
}
