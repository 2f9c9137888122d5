import { constants } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, rename, rm, stat, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { fileError, systemCodeOf } from '../../base/file-error.js';
import { flushData, flushFile } from '../../disk/node/flush.js';
import { MEMORY_BYTES_MAX, RESERVE_BYTES } from './limits.js';

/** The folder of the data directory that holds the content of attachments. */
export const ATTACHMENTS_FOLDER = 'attachments';

/** A flat folder of files. Methods reject with ERR_NO_ROOM or ERR_STORAGE. */
export interface Files {
  list(): Promise<readonly string[]>;
  /** Null if there is no such file. */
  stat(name: string): Promise<{ readonly size: number; readonly changedAt: number } | null>;
  /** Returns fewer bytes at the end of the file, and none if it does not exist. */
  read(name: string, offset: number, length: number): Promise<Uint8Array>;
  /** Writes at `offset`, which is at most the size, and ends the file there. Creates the file if necessary. */
  write(name: string, offset: number, bytes: Uint8Array, flushes: boolean): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  remove(name: string): Promise<void>;
  /** Makes new names durable. */
  flush(): Promise<void>;
  /** Rejects with ERR_NO_ROOM unless this much more content fits. */
  checkRoom(bytes: number): Promise<void>;
}

/** The folder is created with its first file. */
export class DiskFiles implements Files {
  readonly #path: string;
  readonly #reserveBytes: number;

  constructor(dataDir: string, reserveBytes = RESERVE_BYTES) {
    this.#path = join(dataDir, ATTACHMENTS_FOLDER);
    this.#reserveBytes = reserveBytes;
  }

  list(): Promise<readonly string[]> {
    return this.#attempt('list', '', (path) => readdir(path), []);
  }

  async stat(name: string): ReturnType<Files['stat']> {
    const stats = await this.#attempt('read', name, (path) => stat(path), null);
    return stats && { size: stats.size, changedAt: stats.mtimeMs };
  }

  read(name: string, offset: number, length: number): Promise<Uint8Array> {
    const read = async (file: FileHandle): Promise<Uint8Array> => {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafeSlow(length), 0, length, offset);
      return buffer.subarray(0, bytesRead);
    };
    return this.#attempt('read', name, (path) => using(path, 'r', read), new Uint8Array());
  }

  write(name: string, offset: number, bytes: Uint8Array, flushes: boolean): Promise<void> {
    return this.#attempt('write', name, async (path) => {
      if (offset === 0) await this.#create();
      await using(path, constants.O_WRONLY | (offset === 0 ? constants.O_CREAT : 0), async (file) => {
        for (let at = 0; at < bytes.length;) {
          at += (await file.write(bytes, at, bytes.length - at, offset + at)).bytesWritten;
        }
        await file.truncate(offset + bytes.length);
        if (flushes) await flushData(file);
      });
    });
  }

  rename(from: string, to: string): Promise<void> {
    return this.#attempt('rename', from, (path) => rename(path, join(this.#path, to)));
  }

  remove(name: string): Promise<void> {
    return this.#attempt('remove', name, (path) => rm(path, { force: true }));
  }

  flush(): Promise<void> {
    return this.#attempt('flush', '', flushFolder);
  }

  async checkRoom(bytes: number): Promise<void> {
    const { bavail, bsize } = await this.#attempt('examine', '..', (path) => statfs(path));
    if (bavail * bsize - bytes >= this.#reserveBytes) return;
    const reserve = `${this.#reserveBytes} bytes are reserved for other writes`;
    throw new BaristaError('ERR_NO_ROOM', `the replica's disk has no room for ${bytes} more bytes: ${reserve}`);
  }

  async #create(): Promise<void> {
    try {
      await mkdir(this.#path, 0o700);
    } catch (thrown) {
      if (systemCodeOf(thrown) === 'EEXIST') return;
      throw thrown;
    }
    await flushFolder(dirname(this.#path));
  }

  /** Returns `absent`, if it is given, for a file that does not exist. */
  async #attempt<T>(action: string, name: string, work: (path: string) => Promise<T>, absent?: T): Promise<T> {
    const path = join(this.#path, name);
    try {
      return await work(path);
    } catch (thrown) {
      const code = systemCodeOf(thrown);
      if (code === 'ENOENT' && absent !== undefined) return absent;
      throw fileError(code === 'ENOSPC' || code === 'EDQUOT' ? 'ERR_NO_ROOM' : 'ERR_STORAGE', thrown, action, path);
    }
  }
}

async function using<T>(path: string, flags: string | number, work: (file: FileHandle) => Promise<T>): Promise<T> {
  const file = await open(path, flags, 0o600);
  try {
    return await work(file);
  } finally {
    await file.close();
  }
}

async function flushFolder(path: string): Promise<void> {
  if (process.platform !== 'win32') await using(path, 'r', flushFile);
}

interface MemoryFile {
  /** Has room for more than `size` bytes while the file grows. */
  readonly bytes: Uint8Array;
  readonly size: number;
  readonly changedAt: number;
}

export class MemoryFiles implements Files {
  readonly #files = new Map<string, MemoryFile>();
  #bytes = 0;

  async list(): Promise<readonly string[]> {
    return [...this.#files.keys()];
  }

  async stat(name: string): ReturnType<Files['stat']> {
    return this.#files.get(name) ?? null;
  }

  async read(name: string, offset: number, length: number): Promise<Uint8Array> {
    const file = this.#files.get(name);
    return file?.bytes.slice(offset, Math.min(offset + length, file.size)) ?? new Uint8Array();
  }

  async write(name: string, offset: number, added: Uint8Array): Promise<void> {
    const old = this.#files.get(name);
    const size = offset + added.length;
    let bytes = old?.bytes ?? new Uint8Array();
    if (size > bytes.length) {
      const kept = bytes.subarray(0, offset);
      // The system provides the memory of the unused half only when it is written.
      bytes = new Uint8Array(Math.max(size, 2 * offset));
      bytes.set(kept);
    }
    bytes.set(added, offset);
    this.#bytes += size - (old?.size ?? 0);
    this.#files.set(name, { bytes, size, changedAt: Date.now() });
  }

  async rename(from: string, to: string): Promise<void> {
    const file = this.#files.get(from);
    if (file === undefined) return;
    this.#bytes -= this.#files.get(to)?.size ?? 0;
    this.#files.delete(from);
    this.#files.set(to, file);
  }

  async remove(name: string): Promise<void> {
    this.#bytes -= this.#files.get(name)?.size ?? 0;
    this.#files.delete(name);
  }

  async flush(): Promise<void> {}

  async checkRoom(bytes: number): Promise<void> {
    if (this.#bytes + bytes <= MEMORY_BYTES_MAX) return;
    const message = `a replica without a data directory holds at most ${MEMORY_BYTES_MAX} bytes of attachments`;
    throw new BaristaError('ERR_NO_ROOM', message);
  }
}
