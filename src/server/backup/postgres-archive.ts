import { appendFileSync, closeSync, fsyncSync, mkdirSync, openSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { syncDirectory } from '../../disk/node/directory.js';
import { claimTablespaces, parseTablespaceMap, releaseTablespaces, type Tablespace } from './tablespaces.js';
import { readTar, TarError } from './tar.js';

/* The base backup of PostgreSQL in a backup: a tar archive of the data directory, with the WAL that makes it consistent. */

const REQUIRED = ['PG_VERSION', 'backup_label', 'global/pg_control'];
const SEGMENT = /^pg_wal\/[0-9A-F]{24}$/;
const MAP = 'tablespace_map';
/** An entry in a tablespace, with its OID and the folder of this version of PostgreSQL. Some file systems ignore case. */
const IN_TABLESPACE = /^pg_tblspc\/(\d+)\/([^/]+)/iu;
/** The maximum number of bytes read from a required file, or from the map. */
const TEXT_BYTES_MAX = 1024 * 1024;
/** These describe the server that was backed up, and would keep the restored one from being adopted. */
const SKIPPED = ['standby.signal', 'recovery.signal', 'postmaster.pid', MAP];

export interface WalArchiveContents {
  /** The major version of PostgreSQL. */
  readonly version: number;
  /** The tablespaces outside the data directory. */
  readonly tablespaces: readonly Tablespace[];
}

/** Checks that an archive has what a recovery needs. Rejects with a `TarError`. */
export async function checkArchive(chunks: AsyncIterable<Uint8Array>): Promise<WalArchiveContents> {
  const texts = new Map<string, string>();
  const segments = new Set<number>();
  const folders = new Map<string, string>();
  const strays = new Set<string>();
  let segmentBytes = 0;
  for await (const { path, isFolder, size, offset, bytes } of readTar(chunks)) {
    const [, oid, folder] = IN_TABLESPACE.exec(path) ?? [];
    if (oid !== undefined && folder !== undefined) {
      if (!/^PG_\d+_\d+$/.test(folder) || (folders.get(oid) ?? folder) !== folder) strays.add(oid);
      folders.set(oid, folder);
    }
    if (isFolder) continue;
    if ((REQUIRED.includes(path) || path === MAP) && offset < TEXT_BYTES_MAX)
      texts.set(path, (texts.get(path) ?? '') + Buffer.from(bytes.subarray(0, TEXT_BYTES_MAX)).toString('latin1'));
    if (!SEGMENT.test(path) || offset > 0) continue;
    segmentBytes ||= size;
    if (size === 0 || size !== segmentBytes) throw new TarError(`has an incomplete ${path}`);
    segments.add(segmentNumber(path, size));
  }
  const missing = REQUIRED.find((path) => !texts.has(path));
  if (missing !== undefined) throw new TarError(`lacks ${missing}`);
  const version = Number.parseInt(texts.get('PG_VERSION') ?? '', 10);
  const start = /^START WAL LOCATION: .*\(file ([0-9A-F]{24})\)$/m.exec(texts.get('backup_label') ?? '')?.[1];
  if (Number.isNaN(version) || start === undefined) throw new TarError('has a corrupt PG_VERSION or backup_label');
  const first = segmentNumber(start, segmentBytes);
  const hasGap = [...segments].some((number) => number > first && !segments.has(number - 1));
  if (!segments.has(first) || hasGap) throw new TarError(`is missing part of the WAL from ${start} on`);
  const map = parseTablespaceMap(Buffer.from(texts.get(MAP) ?? '', 'latin1').toString());
  const tablespaces = [...map].map(([oid, location]) => {
    // A restore writes these files outside the data directory, and only into a folder that it has claimed.
    if (strays.has(oid)) throw new TarError(`has unexpected files in tablespace ${oid}`);
    const folder = folders.get(oid);
    if (folder === undefined) throw new TarError(`lacks tablespace ${oid}`);
    return { oid, location, folder };
  });
  return { version, tablespaces };
}

/** The position of a WAL segment in the log, whatever its timeline. */
function segmentNumber(name: string, segmentBytes: number): number {
  return Number.parseInt(name.slice(-16, -8), 16) * (2 ** 32 / segmentBytes) + Number.parseInt(name.slice(-8), 16);
}

/**
 * Durably unpacks an archive into a replica's data directory, with owner-only permissions. It writes synchronously, so
 * that no write is in flight when a signal handler clears the directory.
 */
export async function restoreArchive(
  chunks: AsyncIterable<Uint8Array>,
  dataDir: string,
  onProgress: (bytes: number) => void,
  tablespaces: readonly Tablespace[] = [],
): Promise<void> {
  const folder = join(dataDir, 'postgres');
  claimTablespaces(dataDir, tablespaces);
  let written = 0;
  for await (const { path, isFolder, offset, bytes } of readTar(chunks)) {
    if (SKIPPED.includes(path)) continue;
    const target = join(folder, 'data', path);
    if (offset > 0) appendFileSync(target, bytes);
    else {
      mkdirSync(isFolder ? target : dirname(target), { recursive: true, mode: 0o700 });
      if (!isFolder) writeFileSync(target, bytes, { mode: 0o600 });
    }
    written += bytes.length;
    onProgress(written);
  }
  for (const one of tablespaces) await syncTree(join(one.location, one.folder));
  await syncTree(folder);
  releaseTablespaces(tablespaces);
  syncDirectory(dataDir);
}

async function syncTree(folder: string): Promise<void> {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) await syncTree(path);
    else if (entry.isFile()) {
      const file = openSync(path, 'r+');
      try {
        fsyncSync(file);
      } finally {
        closeSync(file);
      }
      await nextTurn();
    }
  }
  syncDirectory(folder);
}
