import type { Socket } from 'node:net';
import type { LinkLimit } from '../base/flow/link-limit.js';
import type { Traffic } from '../base/traffic.js';
import { carrierOf } from './carrier.js';
import { limitWrites } from './limited-writes.js';

/** The payload of a full TCP segment on Ethernet, and the size of its TCP and IPv4 headers. */
const SEGMENT_BYTES = 1_448;
const HEADER_BYTES = 52;
/** The packets that open and close a connection, in each direction. */
const CONNECTION_BYTES = 3 * HEADER_BYTES;
/** A pause closes a connection that has more bytes left to send, or that needs more milliseconds for them at the limit. */
const LEFT_AT_PAUSE = { bytes: 16_384, ms: 1_000 };

/** A TCP handle of Node.js, or the handle of a TLS socket, which wraps one. */
interface Handle {
  readonly bytesRead?: number;
  readonly bytesWritten?: number;
  readonly _parent?: Handle;
}

/**
 * Sums what the connections with one peer cost on a metered link. It counts their TCP payload, TLS included. It estimates
 * the headers, which only the kernel sees: one for each segment, and an acknowledgement for every other segment.
 */
export class TrafficMeter {
  #sent = 0;
  #received = 0;
  readonly #open = new Map<Socket, () => void>();
  #limit: LinkLimit | null = null;

  get limit(): LinkLimit | null {
    return this.#limit;
  }

  /** Applies an operator's limit to the present and future connections. Call it again after each change. */
  limitBy(limit: LinkLimit): void {
    // What has arrived before does not count against it.
    for (const count of this.#open.values()) count();
    this.#limit = limit;
    const leftMax = Math.min(LEFT_AT_PAUSE.bytes, limit.bytesIn(LEFT_AT_PAUSE.ms));
    for (const socket of this.#open.keys()) {
      // A write is never split, so a large one would occupy the paused link for minutes.
      if (limit.throttle.paused && socket.writableLength > leftMax) socket.destroy();
      else this.#applyLimit(socket);
    }
  }

  get traffic(): Traffic {
    for (const count of this.#open.values()) count();
    return { sentBytes: Math.round(this.#sent), receivedBytes: Math.round(this.#received) };
  }

  /** Counts a connected socket from its beginning. The owner calls the result whenever data has arrived, and before it closes. */
  watch(socket: Socket): () => void {
    let [sent, received] = [0, 0];
    const count = (): void => {
      let handle = (carrierOf(socket) as { readonly _handle?: Handle | null })._handle;
      // A TLS socket counts only plain text.
      while (handle?._parent) handle = handle._parent;
      const { bytesWritten = 0, bytesRead = 0 } = handle ?? {};
      this.#add(Math.max(bytesWritten - sent, 0), Math.max(bytesRead - received, 0));
      sent = Math.max(sent, bytesWritten);
      received = Math.max(received, bytesRead);
    };
    this.#sent += CONNECTION_BYTES;
    this.#received += CONNECTION_BYTES;
    this.#open.set(socket, count);
    this.#applyLimit(socket);
    socket.once('close', () => this.#open.delete(socket));
    count();
    return count;
  }

  #applyLimit(socket: Socket): void {
    const limit = this.#limit;
    if (limit === null) return;
    limit.isMetered = true;
    if (limit.throttle.bytesPerSecond !== null) limitWrites(socket, limit);
  }

  #add(sent: number, received: number): void {
    const [out, back] = [Math.ceil(sent / SEGMENT_BYTES), Math.ceil(received / SEGMENT_BYTES)];
    this.#sent += sent + HEADER_BYTES * (out + back / 2);
    this.#received += received + HEADER_BYTES * (back + out / 2);
    this.#limit?.receiving.take(received + HEADER_BYTES * back);
  }
}
