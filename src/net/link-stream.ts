import { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';
import { LINK_MESSAGE_BYTES_MAX, SLOW_RECORD_BYTES_MAX } from './limits.js';
import { answerPings } from './pongs.js';

/** The last segment of the path, and the subprotocol, of a WebSocket that carries the main port's protocol. */
export const LINK_PATH = '/link';
export const LINK_SUBPROTOCOL = 'barista-link.1';

/** The options of both ends. The content is encrypted, so it cannot be compressed. */
export const LINK_SOCKET_OPTIONS = {
  maxPayload: LINK_MESSAGE_BYTES_MAX,
  perMessageDeflate: false,
  autoPong: false,
} as const;

/** A message holds one small TLS record with its header. Only whole messages are delivered, so larger ones would look like a stall. */
const MESSAGE_BYTES = SLOW_RECORD_BYTES_MAX + 32;

/** The bytes of a WebSocket's messages as a stream. */
export class LinkStream extends Duplex {
  readonly #webSocket: WebSocket;
  readonly #onTraffic: (() => void) | undefined;

  constructor(webSocket: WebSocket, onTraffic?: () => void) {
    super({ allowHalfOpen: false });
    this.#webSocket = webSocket;
    this.#onTraffic = onTraffic;
    answerPings(webSocket);
    webSocket
      .on('message', (bytes: Buffer) => {
        onTraffic?.();
        if (!this.push(bytes)) webSocket.pause();
      })
      .on('error', (error) => this.destroy(error))
      .once('close', () => {
        // The last bytes may say why the connection ends.
        if (this.readableLength === 0) this.destroy();
        else this.push(null);
      });
  }

  override _read(): void {
    this.#webSocket.resume();
  }

  override _write(bytes: Buffer, _encoding: string, done: (error?: Error | null) => void): void {
    this.#onTraffic?.();
    let at = 0;
    for (; bytes.length - at > MESSAGE_BYTES; at += MESSAGE_BYTES) {
      this.#webSocket.send(bytes.subarray(at, at + MESSAGE_BYTES));
    }
    this.#webSocket.send(bytes.subarray(at), done);
  }

  override _final(done: () => void): void {
    this.#webSocket.close();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#webSocket.terminate();
    done(error);
  }
}
