import { hashText } from './hash.js';
import type { Origin } from './ids.js';
import { HISTORY_KEYS } from './reserved-keys.js';

/*
 * The keys of the kept history. A setting is stored under its prefix. A revision is stored under its subject, which is
 * the key that was written, and the stamp of that write. So the revisions of a key are adjacent and ordered by time, and
 * those of a prefix form a range.
 */

export const SETTING_KEYS = `${HISTORY_KEYS}s`;
export const REVISION_KEYS = `${HISTORY_KEYS}r`;

/** A longer subject is cut to this length and followed by its hash, so that the key of a revision is within the limit. */
export const SUBJECT_LENGTH_MAX = 1_000;

/** Sorts before any character of a subject, in which a null character is followed by `\u0002`. */
const SUBJECT_END = '\0\u0001';
const TIME_DIGITS = 11;

export interface RevisionName {
  /** The subject, or its shortened form. */
  readonly subject: string;
  readonly origin: Origin;
  readonly acceptTime: number;
  /** A large revision has several pieces, which count from 0. */
  readonly piece: number;
}

export function shortened(key: string): string {
  return key.length <= SUBJECT_LENGTH_MAX ? key : `${cut(key)}~${hashText(key).toString(36)}`;
}

/** The start of a key, without a split surrogate pair. */
function cut(key: string): string {
  const start = key.slice(0, SUBJECT_LENGTH_MAX);
  return start.isWellFormed() ? start : start.slice(0, -1);
}

/** The prefix of the revisions of all keys with this prefix. For a long prefix, it also covers others. */
export function revisionsUnder(prefix: string): string {
  return REVISION_KEYS + cut(prefix).replaceAll('\0', '\0\u0002');
}

/** The prefix of the revisions of one key. */
export function revisionsOf(key: string): string {
  return REVISION_KEYS + shortened(key).replaceAll('\0', '\0\u0002') + SUBJECT_END;
}

/** A position after the revisions of the key, and before those of the next. */
export function afterRevisionsOf(key: string): string {
  return `${revisionsOf(key)}~`;
}

export function revisionKey(
  key: string,
  { origin, acceptTime }: Omit<RevisionName, 'subject' | 'piece'>,
  piece = 0,
): string {
  return revisionsOf(key) + acceptTime.toString(36).padStart(TIME_DIGITS, '0') + piece + origin;
}

/** Parses the key of a revision; null for any other key. */
export function revisionNameOf(key: string): RevisionName | null {
  const end = key.startsWith(REVISION_KEYS) ? key.indexOf(SUBJECT_END, REVISION_KEYS.length) : -1;
  const [, time, piece, origin] = (end < 0 ? null : /^([\da-z]{11})(\d)(.+#\d+)$/u.exec(key.slice(end + 2))) ?? [];
  if (time === undefined) return null;
  const subject = key.slice(REVISION_KEYS.length, end).replaceAll('\0\u0002', '\0');
  return { subject, origin: origin as Origin, acceptTime: Number.parseInt(time, 36), piece: Number(piece) };
}

/** The client IDs of the writes of an undo begin like this. No client may use one. */
export const UNDO_CLIENTS = 'barista-undo~';
