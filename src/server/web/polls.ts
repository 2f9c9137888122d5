import { isUtf8 } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { MESSAGE_BYTES_MAX } from '../../device/protocol/limits.js';
import { PACKED, Packing } from '../../device/protocol/packing.js';
import { malformed } from '../../device/service/parse.js';
import { ZLIB_DEFLATE } from '../../net/zlib-deflate.js';
import { Connection, type Connections, type Transport } from './connections.js';
import { checkMethod, HttpError, readBody, sendJson, type WebRoute } from './http.js';
import { LINGER_MS, POLL_BYTES, POLL_GAP_MS, POLL_HOLD_MS } from './limits.js';
import { endResponse } from './unread-body.js';

/**
 * Carries a device's messages by long polling, one per line. `/open` returns the ID of a channel. `/send` and `/poll`
 * name it in a header, which keeps it out of access logs, with the number of messages so far in their direction. A wrong
 * number ends the channel, so no message is lost or repeated unnoticed. `/close` ends it too.
 */
export function pollRoute(all: Connections): WebRoute {
  const channels = new Map<string, PollChannel>();
  return async (call) => {
    const { request, response, path } = call;
    if (!['/open', '/send', '/poll', '/close'].includes(path)) {
      throw new HttpError(
        426,
        'ERR_PROTOCOL',
        'this address is for devices: connect with openDevice from barista/device',
      );
    }
    checkMethod(call, 'POST');
    if (path === '/open') {
      all.makeRoom();
      const id = randomBytes(24).toString('base64url');
      channels.set(id, new PollChannel(all, request, () => channels.delete(id)));
      return sendJson(response, 200, { channel: id });
    }
    const [id = '', count = '', form] = String(request.headers['barista-channel']).split(' ');
    const channel = channels.get(id);
    if (path === '/close') {
      channel?.destroy();
      return void response.writeHead(204).end();
    }
    if (channel === undefined) throw gone('it has ended, or a load balancer sent the request to another server');
    if (path === '/poll') return channel.poll(Number(count), response);
    await channel.take(Number(count), request, form === PACKED);
    endResponse(response.writeHead(204));
  };
}

class PollChannel implements Transport {
  readonly #connection: Connection;
  readonly #forget: () => void;
  /** Null unless the device has asked for it. */
  #packing: Packing | null = null;
  #queue: Buffer[] = [];
  #queuedBytes = 0;
  /** The numbers of messages so far. */
  #sent = 0;
  #received = 0;
  /** The request that is being read, and its size so far. */
  #reading: IncomingMessage | null = null;
  #incoming = 0;
  /** The poll that waits for messages. */
  #waiting: ServerResponse | null = null;
  /** The responses that are being written, with their sizes. */
  readonly #writing = new Map<ServerResponse, number>();
  /** Ends the waiting poll, or else the channel. */
  #timer: NodeJS.Timeout | undefined;
  #state: 'open' | 'closing' | 'ended' = 'open';

  constructor(all: Connections, request: IncomingMessage, forget: () => void) {
    this.#forget = forget;
    this.#connection = new Connection(all, this, request);
    this.#after(POLL_GAP_MS, () => this.destroy());
  }

  async take(count: number, request: IncomingMessage, isPacked: boolean): Promise<void> {
    // The device must still get the last message, by its poll.
    if (this.#state !== 'open') return;
    if (count !== this.#received || this.#reading !== null) throw this.#outOfOrder();
    this.#reading = request;
    if (isPacked) this.#packing ??= new Packing(ZLIB_DEFLATE);
    const packing = this.#packing;
    let body: Buffer;
    try {
      body = await readBody(request, MESSAGE_BYTES_MAX, (bytes) => {
        this.#incoming = bytes;
        this.#account();
      });
    } catch (thrown) {
      this.#reading = null;
      this.#connection.evict();
      throw thrown;
    }
    [this.#reading, this.#incoming] = [null, 0];
    if (!isUtf8(body)) return this.#connection.fail(malformed('the message is not UTF-8'));
    for (let at = 0; at < body.length && this.#state === 'open'; this.#received++) {
      const found = body.indexOf('\n', at);
      const end = found === -1 ? body.length : found;
      const line = body.toString('utf8', at, end);
      if (packing === null || line.startsWith('{')) this.#connection.receive(line);
      else this.#connection.receivePacked(() => packing.unpackLine(line));
      at = end + 1;
    }
    this.#account();
  }

  poll(count: number, response: ServerResponse): void {
    if (count !== this.#sent || this.#waiting !== null) throw this.#outOfOrder();
    this.#waiting = response;
    response.once('close', () => {
      this.#writing.delete(response);
      // A device that closes its channel aborts its poll.
      if (response.writableFinished) this.#account();
      else this.destroy();
    });
    if (this.#queue.length > 0) this.#respond();
    else this.#after(POLL_HOLD_MS, () => this.#respond());
  }

  send(text: string): void {
    if (this.#state !== 'open') return;
    const line = Buffer.from(`${this.#packing?.packLine(text) ?? text}\n`);
    // Messages of one turn share a response.
    if (this.#queue.push(line) === 1) queueMicrotask(() => this.#queue.length > 0 && this.#respond());
    this.#queuedBytes += line.length;
    this.#account();
  }

  packedRatio(): number {
    return this.#packing?.ratio ?? 1;
  }

  close(): void {
    if (this.#state !== 'open') return;
    this.#state = 'closing';
    this.#respond();
    this.#after(LINGER_MS, () => this.destroy());
  }

  destroy(): void {
    if (this.#state === 'ended') return;
    this.#state = 'ended';
    clearTimeout(this.#timer);
    this.#forget();
    this.#connection.ended();
    this.#queue = [];
    for (const stream of [this.#reading, this.#waiting, ...this.#writing.keys()]) stream?.destroy();
    this.#waiting = null;
  }

  #respond(): void {
    const response = this.#waiting;
    if (response === null) return;
    this.#waiting = null;
    let [count, bytes] = [0, 0];
    for (const line of this.#queue) {
      if (bytes >= POLL_BYTES) break;
      [count, bytes] = [count + 1, bytes + line.length];
    }
    this.#sent += count;
    this.#queuedBytes -= bytes;
    this.#writing.set(response, bytes);
    response.writeHead(200, { 'content-type': 'text/plain; charset=utf-8', 'content-length': bytes });
    response.end(Buffer.concat(this.#queue.splice(0, count)));
    this.#after(this.#state === 'open' ? POLL_GAP_MS + bytes : LINGER_MS, () => this.destroy());
  }

  #account(): void {
    let unsent = this.#queuedBytes;
    for (const bytes of this.#writing.values()) unsent += bytes;
    this.#connection.holds(this.#incoming, unsent);
  }

  #after(ms: number, run: () => void): void {
    clearTimeout(this.#timer);
    if (this.#state !== 'ended') this.#timer = setTimeout(run, ms).unref();
  }

  #outOfOrder(): HttpError {
    this.#connection.evict();
    return gone('a request was lost, repeated or reordered');
  }
}

function gone(why: string): HttpError {
  return new HttpError(410, 'ERR_CONN', `the polling channel is closed: ${why}`);
}
