import type { BaristaError } from '../../base/errors.js';
import { describeStepFailure, StepError } from '../../base/step-error.js';
import { dialedFetch, type HttpRequest, webFailureOf } from '../../net/dial-http.js';
import { DialedWebSocket } from '../../net/dial-websocket.js';
import { LARGE_REQUEST_BYTES_MIN, LOOKUP_MS_MAX } from '../../net/limits.js';
import { isLookupSlow } from '../../net/lookup.js';
import type { HttpProxy } from '../../net/proxy.js';
import { Cuts } from '../../net/silence-watch.js';
import { ZLIB_DEFLATE } from '../../net/zlib-deflate.js';
import { MESSAGE_BYTES_MAX } from '../protocol/limits.js';
import type { Dial } from '../protocol/messages.js';
import { dialWith } from '../transport.js';
import { WatchedPolls } from './watched-polls.js';

/** Match a state page that ends a state, and one after which a prefix is still filling. Quotes in values are escaped. */
const ENDING = /,"end(?:sAlike)?":/;
const FILLING = /,"filled":\[[^{]*?","/;

/** The messages that a server owes a device. Only meanwhile is the connection watched, so an idle one costs nothing. */
class Owed {
  #replies = 0;
  /** True if the last message was large, so that a download probably continues. */
  #isDownloading = false;
  /** True if the last page had data, and says that more follows. */
  #isContinued = false;

  get isAny(): boolean {
    return this.#replies > 0 || this.#isDownloading;
  }

  /** Polling has no ping that would end a wrong guess. */
  get isCertain(): boolean {
    return this.#replies > 0 || this.#isContinued;
  }

  sent(text: string): void {
    if (!/^\{"type":"(?:ack|writers)"/.test(text)) this.#replies += 1;
  }

  received(text: string): void {
    if (!text.startsWith('{"type":"state"')) {
      this.#replies = Math.max(this.#replies - 1, 0);
      return;
    }
    this.#isDownloading = text.length >= LARGE_REQUEST_BYTES_MIN;
    this.#isContinued = text.includes('"changes":[[') && (!ENDING.test(text) || FILLING.test(text));
  }

  clear(): void {
    this.#replies = 0;
    this.#isDownloading = this.#isContinued = false;
  }
}

/** Returns the HTTP client of a device. */
export function fetchThrough(proxy: HttpProxy | undefined): (url: string, init: HttpRequest) => Promise<Response> {
  return async (url, init) => {
    try {
      return await dialedFetch(new URL(url), init, proxy);
    } catch (cause) {
      if (init.signal.aborted) throw cause;
      const { step, why, advice } = webFailureOf(cause);
      const message = `${new URL(url).origin}: ${describeStepFailure({ step, text: why })}`;
      const first =
        step === 'connection' || step === 'transfer' ? 'The address must be the web port of a server. ' : '';
      throw new StepError(step, 'ERR_CONN', message, {
        cause,
        advice: first + advice.replace('--proxy', 'the option proxy'),
      });
    }
  };
}

/** Returns the function that connects one device. */
export function dialThrough(proxy: HttpProxy | undefined): Dial {
  const route = { proxy, cuts: new Cuts() };
  const owed = new Owed();

  class DeviceSocket {
    readonly #socket: DialedWebSocket;

    constructor(url: string) {
      this.#socket = new DialedWebSocket(url, [], { maxPayload: MESSAGE_BYTES_MAX, perMessageDeflate: false }, route);
      this.#socket.awaitsReply = () => owed.isAny;
      this.#socket.on('alive', () => owed.clear());
    }

    set binaryType(type: string) {
      this.#socket.binaryType = type as 'arraybuffer';
    }

    addEventListener(type: 'open' | 'message' | 'error' | 'close', listener: (event: object) => void): void {
      this.#socket.addEventListener(type, listener);
    }

    send(message: string | Uint8Array): void {
      this.#socket.sendWatched(message);
    }

    /** The closing handshake would keep the process alive for 30 seconds if the server is unreachable. */
    close(): void {
      this.#socket.terminate();
    }
  }

  const fetch = fetchThrough(proxy);
  /** Of the current channel. */
  let polls: WatchedPolls;
  const dial = dialWith(DeviceSocket, (url, init) => polls.fetch(url, init, () => fetch(url, init)), ZLIB_DEFLATE);
  return (server, events) => {
    owed.clear();
    const message = (text: string): void => {
      owed.received(text);
      events.message(text);
    };
    const closed = (error: BaristaError): void => {
      close();
      events.closed(error);
    };
    const dead = (silentMs: number): void => {
      const text = `no data received for ${silentMs} ms`;
      closed(new StepError('transfer', 'ERR_CONN', `${server}: ${describeStepFailure({ step: 'transfer', text })}`));
    };
    const close = (): void => {
      own.stop();
      channel.close();
    };
    const own = new WatchedPolls({ ...route, server, awaitsReply: () => owed.isCertain, dead });
    polls = own;
    const channel = dial(server, { message, closed });
    const lookupMs = (): number => (proxy === undefined && isLookupSlow(new URL(server).hostname) ? LOOKUP_MS_MAX : 0);
    return {
      ...channel,
      close,
      graceMs: () => (channel.graceMs?.() ?? 0) + lookupMs(),
      send: (text) => {
        owed.sent(text);
        channel.send(text);
      },
    };
  };
}
