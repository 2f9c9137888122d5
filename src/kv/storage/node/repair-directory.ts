import { existsSync, linkSync, mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { crc32 } from 'node:zlib';
import { BaristaError } from '../../../base/errors.js';
import { type Origin, originOf, type ReplicaId } from '../../../base/ids.js';
import type { LogDirectory } from '../../../disk/log-directory.js';
import { makeDirectory, syncDirectory } from '../../../disk/node/directory.js';
import { lockDirectory } from '../../../disk/node/directory-lock.js';
import { fileFailure } from '../../../disk/node/file-failure.js';
import { FileLogDirectory } from '../../../disk/node/file-log-directory.js';
import { FIRST_SEGMENT, segmentName } from '../../../disk/write-ahead-log.js';
import type { OperationCodec } from '../record-format.js';
import { inspectLog, type LogFindings, reassessTable, type TableFindings } from '../repair.js';
import { EMPTY_TABLE } from '../table.js';
import { LOG_FOLDER, TABLE_FOLDER } from './data-directory.js';
import { readIdentity, type StoredIdentity, writeIdentity } from './identity-file.js';
import { LmdbTable } from './lmdb-table.js';
import { tableFileFault } from './table-file.js';

/** The findings of a check of a data directory, and the result of a repair. */
export interface RepairReport {
  readonly path: string;
  readonly origin: Origin;
  readonly table: TableFindings;
  readonly log: LogFindings;
  /** The result of the repair; null if nothing was changed. */
  readonly repaired: Repaired | null;
}

interface Repaired {
  readonly origin: Origin;
  /** The paths of the files that were set aside. */
  readonly aside: readonly string[];
}

export interface RepairOptions<Op> {
  readonly path: string;
  /** True to repair a corrupt directory; false for a dry run. */
  readonly apply: boolean;
  /** The wall clock in milliseconds. */
  readonly now: number;
  readonly codec: OperationCodec<Op>;
  /**
   * Reads the whole table in a directory, if any, without modifying it. It must run in another process, because reading
   * a corrupt table may crash.
   */
  readonly inspectTable: (path: string) => TableFindings;
}

const NO_LOG: LogDirectory = {
  list: () => [],
  read: () => new Uint8Array(),
  open: () => {
    throw new BaristaError('ERR_STORAGE', 'there is no log');
  },
  truncate: () => undefined,
  remove: () => undefined,
};

/**
 * Checks the data directory of a stopped replica. With `apply`, repairs it: the data before the first corruption is
 * kept, and the rest is moved to a separate directory. The replica gets a new incarnation, because the lost data may
 * contain stamps that it issued.
 *
 * Throws ERR_LOCKED if a process uses the directory, ERR_STORAGE if it is not a data directory or on I/O errors, and
 * ERR_CORRUPT if even its identity is unreadable.
 */
export function repairDirectory<Op>(options: RepairOptions<Op>): RepairReport {
  const path = resolve(options.path);
  if (readIdentity(path) === null) {
    const message = `${path} is not a data directory: it has no replica.json`;
    throw new BaristaError('ERR_STORAGE', message, {
      advice: 'Specify the directory that the replica uses as --data-dir.',
    });
  }
  const lock = lockDirectory(path);
  try {
    // The identity is read again, because a replica may have used the directory until the lock was taken.
    const identity = readIdentity(path) as StoredIdentity;
    const { table, log } = inspect(path, options);
    const isSound = table.kind === 'sound' && log.damage === null;
    const repaired = isSound || !options.apply ? null : repair(path, identity, table, log, options.now);
    return { path, origin: originIn(identity), table, log, repaired };
  } finally {
    lock.release();
  }
}

function originIn({ id, namesake = id, incarnation }: StoredIdentity): Origin {
  return originOf(namesake as ReplicaId, incarnation);
}

function inspect<Op>(
  path: string,
  { codec, inspectTable }: RepairOptions<Op>,
): { readonly table: TableFindings; readonly log: LogFindings } {
  const tablePath = join(path, TABLE_FOLDER);
  const logPath = join(path, LOG_FOLDER);
  // Opening a log directory creates it, and a check must create nothing.
  const directory = existsSync(logPath) ? new FileLogDirectory(logPath) : NO_LOG;
  const fault = tableFileFault(tablePath);
  let found: TableFindings = fault === null ? inspectTable(tablePath) : { kind: 'damaged', what: fault };
  if (found.kind === 'sound') {
    const table = LmdbTable.toRead(tablePath);
    try {
      const log = inspectLog({ directory, table, codec, checksum: crc32 }, found.segment);
      found = reassessTable(found, log);
      if (found.kind === 'sound') return { table: found, log };
    } finally {
      table.close(() => undefined);
    }
  }
  // Without the table, the log is only usable if it starts at the first segment.
  return { table: found, log: inspectLog({ directory, table: EMPTY_TABLE, codec, checksum: crc32 }, FIRST_SEGMENT) };
}

/**
 * Repairs the directory in a crash-safe order. The new incarnation comes first, because later steps may lose writes.
 * The log is then repaired from the end backward, so that it counts as corrupt until the repair is complete.
 */
function repair(path: string, identity: StoredIdentity, table: TableFindings, log: LogFindings, now: number): Repaired {
  const incarnation = Math.max(now, identity.incarnation + 1);
  writeIdentity(path, { ...identity, incarnation });
  const aside = newAside(path);
  const moved: string[] = [];
  const logPath = join(path, LOG_FOLDER);
  try {
    // A table with a partial checkpoint counts as damaged only while the log is corrupt. If the log were repaired first, a
    // crash would leave a table that looks sound, and claims writes that were in the discarded part of the log.
    if (table.kind === 'damaged') {
      moved.push(moveAside(join(path, TABLE_FOLDER), aside));
      makeDirectory(join(path, TABLE_FOLDER), 0o700);
      syncDirectory(aside);
      syncDirectory(path);
    }
    const { damage } = log;
    if (damage !== null) {
      makeDirectory(logPath, 0o700);
      for (const { segment, name } of log.segments.toReversed()) {
        if (segment > damage.segment) moved.unshift(moveAside(join(logPath, name), aside));
      }
      syncDirectory(logPath);
      const cut = truncateSegment(logPath, log, damage.segment, aside);
      if (cut !== null) moved.unshift(cut);
    }
    syncDirectory(aside);
    syncDirectory(path);
  } catch (thrown) {
    throw fileFailure(thrown, 'repair', path);
  }
  return { origin: originIn({ ...identity, incarnation }), aside: moved };
}

/**
 * Replaces the corrupt segment with its valid prefix, and sets the original aside. Returns its new path, or null if the
 * segment is missing.
 */
function truncateSegment(logPath: string, log: LogFindings, segment: number, aside: string): string | null {
  const name = segmentName(segment);
  const found = log.segments.find((other) => other.segment === segment);
  const isFirst = log.segments.every((other) => other.segment >= segment);
  // A log without its first segment needs an empty one in its place, unless it is new. If a later segment is missing,
  // the one before it becomes the last.
  if (found === undefined && (!isFirst || segment === 1)) return null;
  const bytes = found === undefined ? new Uint8Array() : new FileLogDirectory(logPath).read(name);
  const file = join(logPath, name);
  writeFileSync(`${file}.new`, bytes.subarray(0, found?.soundBytes ?? 0), { mode: 0o600, flush: true });
  const to = join(aside, name);
  // The original is linked, not moved, so that the rename replaces it atomically. After a crash between a move and the
  // rename, the log could look valid without this segment, and its valid prefix would be lost unnoticed.
  if (found !== undefined) linkSync(file, to);
  renameSync(`${file}.new`, file);
  syncDirectory(logPath);
  return found === undefined ? null : to;
}

function moveAside(file: string, aside: string): string {
  const to = join(aside, basename(file));
  renameSync(file, to);
  return to;
}

/** Creates the directory `set-aside.N` with the next unused number. */
function newAside(path: string): string {
  try {
    const numbers = readdirSync(path).map((name) => Number(/^set-aside\.(\d{1,9})$/.exec(name)?.[1] ?? 0));
    const aside = join(path, `set-aside.${Math.max(0, ...numbers) + 1}`);
    mkdirSync(aside, { mode: 0o700 });
    return aside;
  } catch (thrown) {
    throw fileFailure(thrown, 'create a directory in', path);
  }
}
