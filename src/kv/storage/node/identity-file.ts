import {
  closeSync,
  fstatSync,
  fsyncSync,
  lstatSync,
  lutimesSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { BaristaError } from '../../../base/errors.js';
import { syncDirectory } from '../../../disk/node/directory.js';
import { codeOf, fileFailure, isFull } from '../../../disk/node/file-failure.js';
import { replaceFile } from '../../../disk/node/replace-file.js';
import type { HistoryKind } from '../../core/messages/messages.js';
import type { TieBreak } from '../../core/model/write.js';
import type { ClockKind } from '../../core/time/clock.js';

/*
 * `replica.json` records the replica that owns a directory, and its incarnation. It also identifies the file `mark` and
 * the symbolic link `mark-link` that were created with it. In a copy of the directory, these have other inode numbers
 * or creation times. So a replica started on a copy, alongside the original or instead of it, is detected before it
 * reuses a stamp.
 *
 * Detected: copies made by cp, rsync, tar and the like; a directory restored from such a backup, even over existing
 * files; and a move to another file system. cp overwrites files in place, but recreates links. rsync keeps unchanged
 * links, but replaces files that differ, and every start touches the marker. Not detected: copies that preserve inodes
 * and their times, such as file system snapshots and disk or machine images.
 *
 * A restart, a rename within the file system, and a change of owner or mode affect neither the marker nor the link. If
 * the file system does not report creation times, only the inode number is compared. The marker of a restored backup may
 * reuse the inode number if the original was removed first.
 */

/**
 * The identity of the replica that owns a directory. It must match at each start, because the order of the writes, or
 * their meaning, depends on it.
 */
export interface Identity {
  readonly id: string;
  readonly cluster: string;
  readonly tieBreak: TieBreak;
  readonly clock: ClockKind;
  readonly retryWindowMs: number;
  /** Absent in files of earlier versions, which means `pruned`. */
  readonly history?: HistoryKind;
}

/** Distinguishes a file from a copy of it. The numbers are strings, because they may exceed 2^53. */
interface Birth {
  readonly inode: string;
  /** The creation time in nanoseconds; "0" if the file system does not report it. */
  readonly bornNs: string;
}

/** Identifies the file `mark`. */
interface MarkerFile extends Birth {
  /** Identifies the link beside it; absent in files of earlier versions, and where links cannot be made. */
  readonly link?: Birth;
}

export interface StoredIdentity extends Identity {
  readonly format: number;
  readonly incarnation: number;
  /** The incarnation that the directory was created with. */
  readonly founded: number;
  readonly mark: MarkerFile;
  /** The incarnation that the directory took when it was last opened as a possible copy; absent if it never was. */
  readonly reopenedAs?: number;
  /** The suffixed id that the replica switched to because another machine also uses `id`; absent otherwise. */
  readonly namesake?: string;
  /** The run number of the last process that used the directory; absent before the first. */
  readonly life?: number;
}

/** The format that is written. Earlier versions refuse it, since they would prune across milestones, and ignore staged snapshots. */
const FORMAT = 7;
const READABLE_FORMATS = [2, 3, 4, 5, 6, FORMAT];
const IDENTITY_FILE = 'replica.json';
const MARKER_FILE = 'mark';
const MARKER_LINK = 'mark-link';
const MARKER_TEXT = 'This file tells the directory from a copy of it: see `barista help server`, --new-incarnation.\n';

/**
 * Reads the identity; null if there is none. Throws ERR_CORRUPT if the file is corrupt, and ERR_STORAGE if it is
 * unreadable.
 */
export function readIdentity(path: string): StoredIdentity | null {
  const file = join(path, IDENTITY_FILE);
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (thrown) {
    if (['ENOENT', 'ENOTDIR'].includes(codeOf(thrown))) return null;
    throw fileFailure(thrown, 'read', file);
  }
  const stored = parsed(text);
  if (stored === null) throw new BaristaError('ERR_CORRUPT', `${file} is corrupt`);
  if (READABLE_FORMATS.includes(stored.format)) return stored;
  const message = `${file} has format ${stored.format}, but this version reads ${FORMAT}`;
  // The usual advice is a repair, but this directory is sound.
  const advice = 'A later version has written this directory. Install that version; you cannot downgrade.';
  throw new BaristaError('ERR_CORRUPT', message, stored.format > FORMAT ? { advice } : {});
}

function parsed(text: string): StoredIdentity | null {
  try {
    const stored = JSON.parse(text) as StoredIdentity;
    if (!READABLE_FORMATS.includes(stored.format)) return Number.isSafeInteger(stored.format) ? stored : null;
    const { incarnation, mark, id, life = 0 } = stored;
    const isWellFormed = Number.isSafeInteger(incarnation) && typeof id === 'string' && typeof mark.inode === 'string';
    return isWellFormed && Number.isSafeInteger(life) ? stored : null;
  } catch {
    return null;
  }
}

/** Creates the identity of a new directory. */
export function createIdentity(path: string, identity: Identity, incarnation: number): StoredIdentity {
  const mark = ownMarker(path);
  return writeIdentity(path, { format: FORMAT, ...identity, incarnation, founded: incarnation, mark });
}

/** Writes the identity. It is durable when this returns; a crash leaves either the old file or the new one. */
export function writeIdentity(path: string, identity: StoredIdentity): StoredIdentity {
  replaceFile(join(path, IDENTITY_FILE), textOf(identity));
  return identity;
}

/**
 * Writes an identity in which only the run number has changed. If the disk is full, overwrites the file in place, so
 * that a replica can still start and serve reads.
 */
export function writeRunNumber(path: string, identity: StoredIdentity): StoredIdentity {
  try {
    return writeIdentity(path, identity);
  } catch (thrown) {
    if (!(thrown instanceof BaristaError) || !isFull(thrown.cause)) throw thrown;
  }
  const file = join(path, IDENTITY_FILE);
  try {
    const descriptor = openSync(file, 'r+');
    try {
      // A single write, padded with spaces to cover longer previous content.
      writeSync(descriptor, textOf(identity).padEnd(fstatSync(descriptor).size), 0);
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
  } catch (thrown) {
    throw fileFailure(thrown, 'write', file);
  }
  return identity;
}

function textOf(identity: StoredIdentity): string {
  return `${JSON.stringify({ ...identity, format: FORMAT }, null, 2)}\n`;
}

/** True if the directory is a copy of the one that `marker` was made in. */
export function isCopied(path: string, marker: MarkerFile): boolean {
  if (isOther(join(path, MARKER_FILE), marker)) return true;
  return marker.link !== undefined && isOther(join(path, MARKER_LINK), marker.link);
}

function isOther(file: string, birth: Birth): boolean {
  try {
    // rsync compares whole seconds, so each start advances the time by at least one.
    const touched = new Date(Math.max(Date.now(), lstatSync(file).mtimeMs + 1_001));
    lutimesSync(file, touched, touched);
    const { ino, birthtimeNs, ctimeNs } = lstatSync(file, { bigint: true });
    if (birth.inode !== `${ino}`) return true;
    // Some file systems without creation times report the change time instead, which the touch above just set.
    const hasBirthTime = birthtimeNs !== 0n && birthtimeNs !== ctimeNs;
    return hasBirthTime && birth.bornNs !== '0' && birth.bornNs !== `${birthtimeNs}`;
  } catch (thrown) {
    if (codeOf(thrown) === 'ENOENT') return true;
    throw fileFailure(thrown, 'mark', file);
  }
}

/** Adds the link to an identity of an earlier version, which has none. */
export function withLink(path: string, identity: StoredIdentity): StoredIdentity {
  if (identity.mark.link !== undefined) return identity;
  const link = ownLink(path);
  return link === undefined ? identity : { ...identity, mark: { ...identity.mark, link } };
}

/** Identifies the marker of the directory, creating it if necessary. */
export function ownMarker(path: string): MarkerFile {
  const file = join(path, MARKER_FILE);
  try {
    closeSync(openSync(file, 'a', 0o600));
    writeFileSync(file, MARKER_TEXT, { flush: true });
    const link = ownLink(path);
    syncDirectory(path);
    return { ...birthOf(file), ...(link === undefined ? {} : { link }) };
  } catch (thrown) {
    throw fileFailure(thrown, 'mark', file);
  }
}

/** Creates a new link. Undefined if links are unsupported or the disk is full: the marker alone is enough. */
function ownLink(path: string): Birth | undefined {
  const file = join(path, MARKER_LINK);
  try {
    rmSync(file, { force: true });
    symlinkSync(MARKER_FILE, file);
    return birthOf(file);
  } catch {
    return undefined;
  }
}

function birthOf(file: string): Birth {
  const { ino, birthtimeNs } = lstatSync(file, { bigint: true });
  return { inode: `${ino}`, bornNs: `${birthtimeNs}` };
}
