import { randomBytes } from 'node:crypto';
import { constants, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { access, readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.js';

/** The free space that the log needs, in bytes. */
const FREE_BYTES_MIN = 32 * 1024 * 1024;

/** The disk that holds a data directory, in bytes. */
export interface DiskSpace {
  readonly free: number;
  readonly size: number;
  /** Why the directory is not writable; null if it is. */
  readonly refusal: string | null;
}

export interface DiskUse extends DiskSpace {
  /** The files of the write-ahead log, and those of the table. */
  readonly log: number;
  readonly table: number;
}

/** Returns the state of the disk under a data directory. Nothing is free if the directory is gone. */
export async function diskSpace(dataDir: string): Promise<DiskSpace> {
  const [{ bavail, blocks, bsize }, refusal] = await Promise.all([
    statfs(dataDir).catch(() => ({ bavail: 0, blocks: 0, bsize: 0 })),
    access(dataDir, constants.W_OK).then(
      () => null,
      (thrown: unknown) => messageOf(thrown),
    ),
  ]);
  return { free: bavail * bsize, size: blocks * bsize, refusal };
}

/** Like `diskSpace`, and adds the space that the replica's files use. */
export async function diskUse(dataDir: string): Promise<DiskUse> {
  const folders = ['log', 'table'].map((name) => bytesIn(join(dataDir, name)));
  const [space, log = 0, table = 0] = await Promise.all([diskSpace(dataDir), ...folders]);
  return { ...space, log, table };
}

/** Describes why the disk rejects writes, or soon will; null if it is healthy. */
export function diskFault({ free, refusal }: DiskSpace): string | null {
  if (refusal !== null) return `its data directory is not writable: ${refusal}`;
  if (free >= FREE_BYTES_MIN) return null;
  return `its disk is full: ${Math.floor(free / 2 ** 20)} MiB are free, and it needs ${FREE_BYTES_MIN / 2 ** 20}`;
}

/**
 * Describes why the disk cannot spare this many bytes of a snapshot; null if it can. Clients keep twice the space that the log
 * needs, or a quarter of a small disk. The log and the table each store the bytes.
 */
export function lacksRoom(dataDir: string, bytes: number): string | null {
  try {
    const { bavail, blocks, bsize } = statfsSync(dataDir);
    const needed = Math.min(2 * FREE_BYTES_MIN, (blocks * bsize) / 4) + 2 * bytes;
    if (bavail * bsize >= needed) return null;
    return `${Math.floor((bavail * bsize) / 2 ** 20)} MiB of the disk are free, and it needs ${Math.ceil(needed / 2 ** 20)}`;
  } catch {
    // The flush reports what is wrong with the directory.
    return null;
  }
}

/** Describes why a file of this size cannot be written; null if it can. A file system may compress zeros away. */
export function testWrite(dataDir: string, bytes: number): string | null {
  const path = join(dataDir, 'write-test');
  try {
    try {
      const { bavail, bsize, blocks } = statfsSync(dataDir);
      // A test that filled the disk could make a flush fail.
      if (blocks > 0 && bavail * bsize < bytes) return `${bavail * bsize} bytes are free`;
      writeFileSync(path, randomBytes(bytes), { flush: true, mode: 0o600 });
    } finally {
      rmSync(path, { force: true });
    }
    return null;
  } catch (thrown) {
    return messageOf(thrown);
  }
}

/** The space used by the files in a directory. Files, or the directory itself, may be removed meanwhile. */
async function bytesIn(folder: string): Promise<number> {
  const names = await readdir(folder).catch(() => []);
  const sizes = names.map((name) =>
    stat(join(folder, name)).then(
      ({ blocks }) => blocks * 512,
      () => 0,
    ),
  );
  return (await Promise.all(sizes)).reduce((sum, bytes) => sum + bytes, 0);
}
