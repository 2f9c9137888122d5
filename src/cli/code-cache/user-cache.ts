import { lstatSync, mkdirSync, readdirSync, renameSync, rmSync, type Stats, statSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { read } from './read.js';

/*
 * The code caches that a user's commands leave in ~/.cache/barista/code. A cache is executable code, so the directory and
 * the file count only if nobody else can write them. The functions throw if the file system refuses.
 */

/** The size of all files together. The oldest are removed first. */
const DIRECTORY_BYTES_MAX = 32 * 1024 * 1024;

export function readUserCache(label: Buffer, command: string): Buffer | undefined {
  const path = pathOf(label, command);
  if (path === undefined || !isPrivate(lstatSync(dirname(path)))) return undefined;
  const stats = lstatSync(path);
  return stats.isFile() && isPrivate(stats) ? read(path) : undefined;
}

export function writeUserCache(label: Buffer, command: string, serialize: () => Buffer): void {
  const path = pathOf(label, command);
  if (path === undefined) return;
  const directory = dirname(path);
  if (!makeOwnDirectory(directory) || !isPrivate(lstatSync(directory))) return;
  // A reader sees a whole file or none. After a power failure it may see a damaged one, which fails its checksum.
  const partial = `${path}.${process.pid}`;
  try {
    // An empty file comes first, so that a read-only directory does not cost each command a serialization.
    writeFileSync(partial, '', { mode: 0o600 });
    const contents = serialize();
    makeRoom(directory, contents.length);
    writeFileSync(partial, contents, { mode: 0o600 });
    renameSync(partial, path);
  } finally {
    rmSync(partial, { force: true });
  }
}

/** Undefined if the user has turned off Node's own cache, and on Windows, where a file's mode does not show who can write it. */
function pathOf(label: Buffer, command: string): string | undefined {
  const { NODE_DISABLE_COMPILE_CACHE: isOff, XDG_CACHE_HOME: chosen = '' } = process.env;
  if (isOff || process.geteuid === undefined) return undefined;
  const base = isAbsolute(chosen) ? chosen : join(homedir(), '.cache');
  return isAbsolute(base) ? join(base, 'barista', 'code', `${command}_${crc32(label).toString(16)}.cache`) : undefined;
}

function isPrivate({ uid, mode }: Stats): boolean {
  return uid === process.geteuid?.() && (mode & 0o022) === 0;
}

/** Creates nothing in another user's directory: under `sudo`, the home directory may be the caller's. */
function makeOwnDirectory(path: string, missingMax = 3): boolean {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats !== undefined) return stats.uid === process.geteuid?.();
  // The limit keeps a service account's missing home directory from being created.
  if (missingMax === 0 || !makeOwnDirectory(dirname(path), missingMax - 1)) return false;
  mkdirSync(path, { recursive: true, mode: 0o700 });
  return true;
}

/** Also removes, in their turn, the partial files of killed processes. */
function makeRoom(directory: string, addedBytes: number): void {
  const files = readdirSync(directory).flatMap((name) => {
    const stats = lstatSync(join(directory, name), { throwIfNoEntry: false });
    return stats?.isFile() ? [{ name, stats }] : [];
  });
  let bytes = addedBytes;
  for (const { name, stats } of files.sort((a, b) => b.stats.mtimeMs - a.stats.mtimeMs)) {
    bytes += stats.size;
    if (bytes > DIRECTORY_BYTES_MAX) rmSync(join(directory, name), { force: true });
  }
}
