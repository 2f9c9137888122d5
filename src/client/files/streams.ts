import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import { type FileHandle, open, rm } from 'node:fs/promises';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { BaristaError, type ErrorCode } from '../../base/errors.js';
import { fileError, systemCodeOf } from '../../base/file-error.js';
import { describePath, isStandardInput, isStandardOutput } from './paths.js';

/*
 * Reads and writes pipes and devices. Pipes are opened without blocking, since a thread that waits for the other end
 * would keep the process from exiting on a signal.
 */

const CHUNK_BYTES = 1024 * 1024;
/** The milliseconds between attempts to open a pipe that has no reader yet. */
const OPEN_RETRY_MS = 50;

/** A pipe or a device that is being written. Its methods reject with ERR_OUTPUT. */
export class OutputStream {
  readonly #stream: Writable;
  readonly #name: string;

  /** Waits until a named pipe has a reader. */
  static async open(path: string): Promise<OutputStream> {
    try {
      return new OutputStream(isStandardOutput(path) ? process.stdout : await writableAt(path), describePath(path));
    } catch (thrown) {
      throw fileError('ERR_OUTPUT', thrown, 'write', path);
    }
  }

  private constructor(stream: Writable, name: string) {
    this.#stream = stream;
    this.#name = name;
    // The callback of each write receives the error.
    if (stream.listenerCount('error') === 0) stream.on('error', () => undefined);
  }

  write(bytes: Uint8Array | string): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#stream.write(bytes, (error) =>
        error == null ? resolve() : reject(fileError('ERR_OUTPUT', error, 'write to', this.#name)),
      );
    });
  }

  /** Writes the whole of a file. */
  async copy(file: FileHandle): Promise<void> {
    for (let at = 0; ;) {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(CHUNK_BYTES), 0, CHUNK_BYTES, at);
      if (bytesRead === 0) return;
      await this.write(buffer.subarray(0, bytesRead));
      at += bytesRead;
    }
  }

  /** Lets the reader see the end. Standard output stays open. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#stream !== process.stdout) await finished(this.#stream.destroy()).catch(() => undefined);
  }
}

async function writableAt(path: string): Promise<Writable> {
  const { O_WRONLY, O_NONBLOCK, O_APPEND } = fs.constants;
  const stats = fs.statSync(path);
  if (!isPollable(stats)) {
    // A descriptor such as /dev/fd/3 may be a file that already has content.
    return fs.createWriteStream(path, { fd: fs.openSync(path, O_WRONLY | (stats.isFile() ? O_APPEND : 0)) });
  }
  for (; ; await pause(OPEN_RETRY_MS)) {
    try {
      return new Socket({ fd: fs.openSync(path, O_WRONLY | O_NONBLOCK), readable: false });
    } catch (thrown) {
      if (systemCodeOf(thrown) !== 'ENXIO') throw thrown;
    }
  }
}

/** Only Linux reports the end of a named pipe to the event loop reliably. */
function isPollable(stats: fs.Stats): boolean {
  return stats.isFIFO() && process.platform === 'linux';
}

/** Yields the bytes of a file, a pipe or a device. Rejects with `code`. */
export async function* readStream(path: string, code: ErrorCode): AsyncGenerator<Uint8Array, void> {
  try {
    if (isStandardInput(path)) yield* process.stdin;
    else if (!isPollable(fs.statSync(path))) yield* fs.createReadStream(path, { highWaterMark: CHUNK_BYTES });
    else yield* new Socket({ fd: fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK), writable: false });
  } catch (thrown) {
    throw fileError(code, thrown, 'read', describePath(path));
  }
}

/** Creates a temporary file without a name, so that even a killed process leaves nothing behind. */
export async function openSpool(): Promise<FileHandle> {
  const path = join(tmpdir(), `barista-spool-${randomUUID()}`);
  try {
    const file = await open(path, 'wx+', 0o600);
    await rm(path);
    return file;
  } catch (thrown) {
    throw spoolError(thrown);
  }
}

/** Describes a failure to write the temporary copy of a stream. */
export function spoolError(thrown: unknown): BaristaError {
  if (thrown instanceof BaristaError) return thrown;
  const advice = 'A stream is buffered there. Set TMPDIR to a directory with enough free space.';
  const { message } = fileError('ERR_OUTPUT', thrown, 'write a temporary file in', tmpdir());
  return new BaristaError('ERR_OUTPUT', message, { cause: thrown, advice });
}
