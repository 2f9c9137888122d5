import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { Flow, type Piece } from '../base/flow/flow.js';
import { monotonicMs } from '../net/system.js';

/** The flow control of the fragments in one direction of a connection. */
const FRAGMENTS = { piecesMax: 48, pieceBytesMax: 256 * 1024 };
/** A message up to this size is sent whole, and costs no ping. */
const WHOLE_BYTES_MAX = 2_800;
/** After this long without a pong, the fragments in flight are written off. A proxy may drop pongs. */
const PONG_MS_MAX = 20_000;

/**
 * Sends large messages in fragments, at the pace of the flow control. A numbered ping follows each fragment, and its pong
 * acknowledges all fragments up to it. A page can so be long enough to fill a distant link, without filling its queue.
 */
export class PacedSender {
  readonly #webSocket: WebSocket;
  readonly #socket: Socket;
  readonly #flow = new Flow(FRAGMENTS);
  /** The unsent part of each message. */
  readonly #queue: Uint8Array[] = [];
  #inFlight: { readonly number: number; readonly piece: Piece; readonly isLast: boolean }[] = [];
  #number = 0;
  #isInMessage = false;
  #pongs: 'expected' | 'seen' | 'dropped' = 'expected';
  #timer: NodeJS.Timeout | undefined;

  constructor(webSocket: WebSocket, socket: Socket) {
    this.#webSocket = webSocket;
    this.#socket = socket;
    webSocket.on('pong', (payload) => payload.length === 2 && this.#acknowledged(payload.readUInt16BE()));
    webSocket.once('close', () => clearTimeout(this.#timer));
  }

  /** True while a part of a message has not been passed to the socket. */
  get isSending(): boolean {
    return this.#queue.length > 0;
  }

  send(message: Uint8Array): void {
    if (this.#queue.push(message) === 1) this.#sendDue();
  }

  #sendDue(): void {
    clearTimeout(this.#timer);
    const webSocket = this.#webSocket;
    for (
      let [rest] = this.#queue;
      rest !== undefined && webSocket.readyState === webSocket.OPEN;
      [rest] = this.#queue
    ) {
      if (this.#pongs === 'dropped' || (!this.#isInMessage && rest.length <= WHOLE_BYTES_MAX)) {
        this.#write(rest, rest.length);
        continue;
      }
      const waitMs = this.#flow.waitMs(monotonicMs());
      if (waitMs === 0) this.#sendFragment(rest);
      else {
        const next = (): void => (waitMs === Number.POSITIVE_INFINITY ? this.#writeOff() : this.#sendDue());
        this.#timer = setTimeout(next, Math.min(waitMs, PONG_MS_MAX));
        return;
      }
    }
  }

  #sendFragment(rest: Uint8Array): void {
    const bytes = Math.min(this.#flow.pieceBytes, rest.length);
    const number = (this.#number + 1) & 0xffff;
    this.#number = number;
    this.#inFlight.push({ number, piece: this.#flow.sent(monotonicMs(), bytes), isLast: bytes === rest.length });
    // The ping shares the last packet of the fragment.
    this.#socket.cork();
    this.#write(rest, bytes);
    this.#webSocket.ping(Buffer.of(number >> 8, number));
    this.#socket.uncork();
  }

  #write(rest: Uint8Array, bytes: number): void {
    this.#isInMessage = bytes < rest.length;
    this.#webSocket.send(rest.subarray(0, bytes), { binary: true, fin: !this.#isInMessage });
    if (this.#isInMessage) this.#queue[0] = rest.subarray(bytes);
    else this.#queue.shift();
  }

  #acknowledged(number: number): void {
    const count = this.#inFlight.findIndex((it) => it.number === number) + 1;
    for (const { piece, isLast } of this.#inFlight.splice(0, count)) this.#flow.arrived(piece, monotonicMs(), !isLast);
    this.#pongs = 'seen';
    this.#sendDue();
  }

  #writeOff(): void {
    this.#inFlight = [];
    this.#flow.broke();
    if (this.#pongs === 'expected') this.#pongs = 'dropped';
    this.#sendDue();
  }
}
