import type { Socket } from 'node:net';
import type { LinkLimit } from '../base/flow/link-limit.js';

/** The time for which one slice of a write occupies a limited link, in milliseconds. */
const SLICE_MS = 50;
/** The headers of TLS, TCP and IP for each packet, and the payload of a packet. */
const HEADER_BYTES = 74;
const PACKET_BYTES = 1_400;

const LIMITED = new WeakSet<Socket>();

/**
 * Makes a socket write no faster than the limit, which it shares with the other sockets of its link. To both ends the link
 * then looks like a slow one: a long message keeps moving, so no call times out, and the flow control adapts.
 */
export function limitWrites(socket: Socket, limit: LinkLimit): void {
  if (LIMITED.has(socket)) return;
  LIMITED.add(socket);
  const write = socket._write.bind(socket);
  const writeRest = (rest: Buffer, done: (error?: Error | null) => void): void => {
    if (socket.destroyed) return done();
    const { debtMs } = limit.sending;
    const slice = rest.subarray(0, Math.min(limit.bytesIn(SLICE_MS), rest.length));
    // The bytes are taken before the wait, so that the sockets get their turns in order.
    limit.sending.take(slice.length + HEADER_BYTES * Math.ceil(slice.length / PACKET_BYTES));
    const next = (error?: Error | null): void =>
      error || slice.length === rest.length ? done(error) : writeRest(rest.subarray(slice.length), done);
    const send = (): void => (socket.destroyed ? done() : write(slice, 'buffer' as BufferEncoding, next));
    if (debtMs === 0) send();
    else setTimeout(send, debtMs).unref();
  };
  const _write: Socket['_write'] = (chunk, encoding, done) =>
    writeRest(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk, done);
  Object.assign(socket, { _write, _writev: null });
}
