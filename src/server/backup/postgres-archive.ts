import { appendFileSync, closeSync, fsyncSync, mkdirSync, openSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { syncDirectory } from '../../disk/node/directory.js';
import { readTar, TarError } from './tar.js';

/* The base backup of PostgreSQL in a backup: a tar archive of the data directory, with the WAL that makes it consistent. */

const REQUIRED = ['PG_VERSION', 'backup_label', 'global/pg_control'];
const SEGMENT = /^pg_wal\/[0-9A-F]{24}$/;
/** The maximum number of bytes read from a required file. */
const TEXT_BYTES_MAX = 8_192;
/** These describe the server that was backed up, and would keep the restored one from being adopted. */
const SKIPPED = ['standby.signal', 'recovery.signal', 'postmaster.pid'];

/** Checks that an archive has what a recovery needs, and resolves to the major version of PostgreSQL. Rejects with a `TarError`. */
export async function checkArchive(chunks: AsyncIterable<Uint8Array>): Promise<number> {
  const texts = new Map<string, string>();
  const segments = new Set<number>();
  let segmentBytes = 0;
  for await (const { path, isFolder, size, offset, bytes } of readTar(chunks)) {
    if (isFolder) continue;
    if (REQUIRED.includes(path) && offset < TEXT_BYTES_MAX)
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
  return version;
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
): Promise<void> {
  const folder = join(dataDir, 'postgres');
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
  await syncTree(folder);
  syncDirectory(dataDir);
}

async function syncTree(folder: string): Promise<void> {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) await syncTree(path);
    else {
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
