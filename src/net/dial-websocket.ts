import type { Socket } from 'node:net';
import { type ClientOptions, WebSocket } from 'ws';
import { addressOfUrl } from '../base/address.js';
import { StepError } from '../base/step-error.js';
import { carrierOf } from './carrier.js';
import { connector, webProbeOf } from './dial-http.js';
import { FRAGMENT_BYTES } from './limits.js';
import { answerPings } from './pongs.js';
import type { HttpProxy } from './proxy.js';
import { Cuts, SilenceWatch } from './silence-watch.js';

export interface WebSocketRoute {
  readonly proxy: HttpProxy | undefined;
  /** Shared by the successive connections to a server. */
  readonly cuts: Cuts;
}

/** The payloads of pings, which tell their answers apart. */
const PROGRESS = Buffer.from('p');
const SILENCE = Buffer.from('s');

/**
 * A WebSocket client that connects with `dial`, and that closes with an error if it dies while data is in flight. It emits
 * `alive` when the server has answered a ping that followed all of its messages.
 */
export class DialedWebSocket extends WebSocket {
  /** True while the server owes a message. */
  awaitsReply: () => boolean = () => false;
  readonly #watch: SilenceWatch;
  readonly #cuts: Cuts;
  #socket: Socket | undefined;
  /** The bytes up to the last whole message or control frame. Further ones belong to a message that is arriving. */
  #wholeBytes = 0;
  #hasSentLarge = false;

  constructor(
    url: string | URL,
    protocols: readonly string[],
    options: ClientOptions,
    { proxy, cuts }: WebSocketRoute = { proxy: undefined, cuts: new Cuts() },
  ) {
    const closed = new AbortController();
    const target = new URL(url);
    const isSecure = target.protocol === 'wss:';
    const createConnection = connector(isSecure, closed.signal, proxy);
    super(url, [...protocols], { ...options, autoPong: false, createConnection: createConnection as never });
    answerPings(this);
    this.#cuts = cuts;
    this.#watch = new SilenceWatch(
      {
        isWaiting: () => this.awaitsReply() || this.#bytesRead > this.#wholeBytes,
        // TLS delivers only whole records, which take long on a slow link.
        heard: () => carrierOf(this.#socket as Socket).bytesRead,
        localAddress: () => this.#socket?.localAddress,
        ping: () => this.ping(SILENCE),
        probe: webProbeOf(addressOfUrl(target), isSecure, proxy),
        dead: (silentMs) => {
          this.emit('error', new StepError('transfer', 'ERR_CONN', `no data received for ${silentMs} ms`));
          this.terminate();
        },
      },
      cuts,
    );
    this.once('upgrade', ({ socket }) => {
      this.#socket = socket;
      this.#wholeBytes = socket.bytesRead;
    });
    this.once('open', () => this.#listen());
    this.once('close', () => {
      closed.abort();
      this.#watch.stop();
    });
  }

  /** Sends a message. A large one goes in fragments with pings between them, whose answers show its progress. */
  sendWatched(message: string | Uint8Array): void {
    const binary = typeof message !== 'string';
    const bytes = binary ? message : Buffer.from(message);
    let at = 0;
    for (; bytes.length - at > FRAGMENT_BYTES; at += FRAGMENT_BYTES) {
      this.send(bytes.subarray(at, at + FRAGMENT_BYTES), { binary, fin: false });
      this.ping(PROGRESS);
    }
    this.send(bytes.subarray(at), { binary, fin: true });
    this.watchSent(bytes.length);
  }

  /** Records a message of this size that the caller sends itself, with its own pings. */
  watchSent(bytes: number): void {
    this.#hasSentLarge ||= bytes > FRAGMENT_BYTES;
    this.#watch.start();
  }

  get #bytesRead(): number {
    return this.#socket?.bytesRead ?? 0;
  }

  #listen(): void {
    const noteWhole = (): void => {
      this.#wholeBytes = this.#bytesRead;
    };
    this.on('ping', noteWhole);
    this.on('pong', (payload) => {
      noteWhole();
      if (payload.equals(SILENCE)) this.emit('alive');
    });
    this.on('message', (message: Buffer | ArrayBuffer) => {
      noteWhole();
      if (this.#hasSentLarge || message.byteLength > FRAGMENT_BYTES) this.#cuts.forget();
      this.#hasSentLarge = false;
    });
    this.#socket?.on('data', () => {
      if (this.#bytesRead > this.#wholeBytes) this.#watch.start();
    });
  }
}
