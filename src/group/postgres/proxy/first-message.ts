import type { Socket } from 'node:net';
import { FIRST_BYTES_MAX, type FirstMessage, readFirst } from './messages.js';

/** How long a client may take to send its first message, as in PostgreSQL. */
const FIRST_MS_MAX = 60_000;
/** How long another member may take for a step of the handshake. */
const REPLY_MS_MAX = 5_000;

/** The first message of a connection, parsed and raw. */
export interface Opening {
  readonly first: FirstMessage;
  readonly bytes: Buffer;
}

/** Reads the first message, and pauses the socket after it. Resolves to null if it closes first. */
export async function readOpening(socket: Socket): Promise<Opening | null> {
  let held: Buffer = Buffer.alloc(0);
  return new Promise((resolve, reject) => {
    const end = (): void => {
      clearTimeout(timer);
      socket.off('data', onData).off('close', onClose).off('end', onClose).pause();
    };
    const onClose = (): void => {
      end();
      resolve(null);
    };
    const onData = (chunk: Buffer): void => {
      held = held.length === 0 ? chunk : Buffer.concat([held, chunk]);
      try {
        const read = readFirst(held);
        if (read === null) return;
        end();
        if (held.length > read.length) socket.unshift(held.subarray(read.length));
        resolve({ first: read.first, bytes: held.subarray(0, read.length) });
      } catch (thrown) {
        end();
        reject(thrown);
      }
    };
    const timer = setTimeout(onClose, FIRST_MS_MAX);
    socket.on('data', onData).on('close', onClose).on('end', onClose).resume();
  });
}

/** Reads a short message after the first one. Resolves to null if it is malformed, or on a timeout. */
export async function readMessage(
  socket: Socket,
  limitMs: number,
): Promise<{ readonly type: string; readonly content: Buffer } | null> {
  const head = await readBytes(socket, 5, limitMs);
  const length = (head?.readUInt32BE(1) ?? 0) - 4;
  if (head === null || length < 0 || length > FIRST_BYTES_MAX) return null;
  const content = length === 0 ? Buffer.alloc(0) : await readBytes(socket, length, limitMs);
  return content && { type: head.toString('latin1', 0, 1), content };
}

/** Reads `count` bytes, and pauses the socket after them. Resolves to null on a timeout. */
export async function readBytes(socket: Socket, count: number, limitMs = REPLY_MS_MAX): Promise<Buffer | null> {
  if (socket.destroyed) return null;
  let held: Buffer = Buffer.alloc(0);
  return new Promise((resolve) => {
    const end = (bytes: Buffer | null): void => {
      clearTimeout(timer);
      socket.off('data', onData).off('close', onClose).off('end', onClose).pause();
      resolve(bytes);
    };
    const onClose = (): void => end(null);
    const onData = (chunk: Buffer): void => {
      held = held.length === 0 ? chunk : Buffer.concat([held, chunk]);
      if (held.length < count) return;
      end(held.subarray(0, count));
      if (held.length > count) socket.unshift(held.subarray(count));
    };
    const timer = setTimeout(onClose, limitMs);
    socket.on('data', onData).on('close', onClose).on('end', onClose).resume();
  });
}
