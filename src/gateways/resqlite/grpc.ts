import type { Http2Session } from 'node:http2';
import { PrefixSplitter } from '../../net/prefix-splitter.js';

/* The parts of gRPC over HTTP/2 that server and client share. */

/** gRPC status codes. */
export const STATUS = {
  ok: 0,
  invalidArgument: 3,
  notFound: 5,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
} as const;

/** Thrown for a call whose status is not `ok`. */
export class GrpcError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }

  /** The name of the status as Go prints it, like `InvalidArgument`. */
  get code(): string {
    const [name = `Code(${this.status})`] = Object.entries(STATUS).find(([, status]) => status === this.status) ?? [];
    return name.charAt(0).toUpperCase() + name.slice(1);
  }
}

/**
 * Percent-encodes a status message. Only unprintable characters and `%` may be encoded, because some clients do not
 * decode it and would show a slash as `%2F`.
 */
export function encodeMessage(text: string): string {
  return text.replaceAll(/[^ -$&-~]+/g, (part) => encodeURIComponent(Buffer.from(part).toString()));
}

/** Decodes a status message. A malformed one is returned unchanged. */
export function decodeMessage(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** The memory use at which a connection rejects new calls, in MB. Messages are buffered whole. */
export const SESSION_MEMORY_MB = 256;

const PING_MS = 10_000;

/**
 * Destroys a session that receives nothing for this long, not even a ping reply, because its peer or network has failed
 * silently. Returns a function that stops the monitoring.
 */
export function closeWhenUnresponsive(session: Http2Session, timeoutMs: number): () => void {
  let receivedBytes = -1;
  let silentMs = 0;
  const timer = setInterval(() => {
    if (session.destroyed) return;
    const { bytesRead } = session.socket;
    silentMs = bytesRead === receivedBytes ? silentMs + PING_MS : 0;
    receivedBytes = bytesRead;
    if (silentMs < timeoutMs) session.ping(() => undefined);
    else session.destroy(new Error('the other side does not answer any more'));
  }, PING_MS);
  return () => clearInterval(timer);
}

/** Each message is prefixed with a compression flag and its length. */
const PREFIX_BYTES = 5;

export function framed(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** Returns a splitter for the data of a stream. It throws a GrpcError for a message that is too large or compressed. */
export function messageSplitter(bytesMax: number): PrefixSplitter {
  return new PrefixSplitter(PREFIX_BYTES, (prefix) => {
    if (prefix[0] !== 0) throw new GrpcError(STATUS.unimplemented, 'compressed messages are not supported');
    const length = prefix.readUInt32BE(1);
    if (length <= bytesMax) return length;
    throw new GrpcError(STATUS.resourceExhausted, `a message has ${length} bytes, where ${bytesMax} are allowed`);
  });
}
