import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { type WebSocket, WebSocketServer } from 'ws';
import { MESSAGE_BYTES_MAX } from '../../device/protocol/limits.js';
import { PACKED, Packing } from '../../device/protocol/packing.js';
import { malformed } from '../../device/service/parse.js';
import { answerPings } from '../../net/pongs.js';
import { ZLIB_DEFLATE } from '../../net/zlib-deflate.js';
import { Connection, type Connections, type Transport } from './connections.js';
import { LINGER_MS } from './limits.js';
import { LocalLink } from './local-link.js';

// The WebSocket's own compression would keep about 300 kB for each connection, and a browser would compress its token too.
const UPGRADER = new WebSocketServer({
  noServer: true,
  clientTracking: false,
  perMessageDeflate: false,
  maxPayload: MESSAGE_BYTES_MAX,
  autoPong: false,
});

/** Completes the WebSocket handshake of a device. */
export function acceptSocket(all: Connections, request: IncomingMessage, raw: Duplex, head: Buffer): void {
  UPGRADER.handleUpgrade(request, raw, head, (socket) => new SocketTransport(all, socket, raw, request));
}

class SocketTransport implements Transport {
  readonly #socket: WebSocket;
  readonly #raw: Duplex;
  readonly #connection: Connection;
  /** Null unless the device has asked for it. */
  readonly #packing: Packing | null;
  readonly #local = new LocalLink();
  /** The bytes received since the last complete message. */
  #incoming = 0;
  #isFirst = true;
  #linger: NodeJS.Timeout | undefined;

  constructor(all: Connections, socket: WebSocket, raw: Duplex, request: IncomingMessage) {
    this.#socket = socket;
    this.#raw = raw;
    this.#packing = new URLSearchParams(request.url?.split('?')[1]).has(PACKED) ? new Packing(ZLIB_DEFLATE) : null;
    const connection = new Connection(all, this, request);
    this.#connection = connection;
    raw.prependListener('data', (chunk: Buffer) => {
      this.#incoming += chunk.length;
      this.#account();
    });
    socket.on('message', (data, isBinary) => {
      this.#incoming = 0;
      const packing = this.#packing;
      if (!isBinary) this.#receive(data.toString());
      else if (packing !== null) connection.receivePacked(() => packing.unpack(data as Buffer));
      else connection.fail(malformed('the message is binary, not text'));
      this.#account();
    });
    answerPings(socket);
    // The library has sent a close frame with the reason, such as 1009 for an oversized message.
    socket.on('error', ({ message }) => connection.fail(malformed(message)));
    socket.on('close', () => {
      clearTimeout(this.#linger);
      connection.ended();
    });
    if (this.#packing !== null) this.#measureDistance();
  }

  send(text: string): void {
    const raw = this.#raw;
    // Messages of one turn share a packet, such as the reply to a push and its state.
    raw.cork();
    process.nextTick(() => raw.uncork());
    const message = this.#packer?.pack(text) ?? text;
    this.#local.sent(performance.now(), message.length);
    this.#socket.send(message, this.#account);
    this.#account();
  }

  packedRatio(): number {
    return this.#packer?.ratio ?? 1;
  }

  close(): void {
    this.#socket.close(1000);
    this.#linger ??= setTimeout(() => this.destroy(), LINGER_MS).unref();
  }

  destroy(): void {
    this.#socket.terminate();
  }

  /** Null while messages are sent as they are. */
  get #packer(): Packing | null {
    return this.#local.isFast(performance.now()) ? null : this.#packing;
  }

  #measureDistance(): void {
    const sentAt = performance.now();
    this.#socket.ping();
    this.#socket.once('pong', () => {
      if (this.#local.answered(performance.now() - sentAt)) this.#measureDistance();
    });
  }

  /** A device may begin with an empty message, whose echo shows that no proxy holds messages back. */
  #receive(text: string): void {
    const isProbe = this.#isFirst && text === '';
    this.#isFirst = false;
    if (isProbe) this.#socket.send('');
    else this.#connection.receive(text);
  }

  readonly #account = (): void => this.#connection.holds(this.#incoming, this.#socket.bufferedAmount);
}
