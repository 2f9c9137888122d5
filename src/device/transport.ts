import { BaristaError, messageOf } from '../base/errors.js';
import type { Channel, ChannelEvents, Dial, WireError } from './protocol/messages.js';
import { type Deflate, PACKED, Packing } from './protocol/packing.js';
import { fromWireError } from './protocol/values.js';

/** A WebSocket that has not echoed its probe after this long gets a polling channel as its rival. */
const RIVAL_MS = 2_000;
/** After this long it is closed, because some filters allow only one connection to a server. */
const PROBE_MS = 4_000;
/** A link on which a first request takes this long is too distant for these times. They grow by twice what it took. */
const DISTANT_MS = 2_500;
const DISTANT_MS_MAX = 15_000;
/** For this long a server is polled without trying a WebSocket first. A polling channel tries one as often. */
const REMEMBER_MS = 300_000;
/** How long the request that closes a polling channel may keep a process alive. */
const FAREWELL_MS = 1_000;
/** A request takes no further message beyond this length. */
const SEND_LENGTH = 65_536;

/** The part of a WebSocket that a device uses. Browsers, React Native and the package `ws` have it. */
interface Socket {
  binaryType: string;
  send(message: string | Uint8Array<ArrayBuffer>): void;
  close(): void;
  addEventListener(type: 'open' | 'message' | 'error' | 'close', listener: (event: object) => void): void;
}

export type SocketConstructor = new (url: string) => Socket;

/** The part of `fetch` that a device uses. */
export type Fetch = (
  url: string,
  init: { method: string; body: string; headers: Record<string, string>; signal: AbortSignal },
) => Promise<{ readonly status: number; text(): Promise<string> }>;

/**
 * Returns the function that connects a device to a server: by WebSocket, or else by long polling. No message is sent
 * before one of the two has made a round trip, so none is sent twice, and the size of the hello does not affect the choice.
 */
export function dialWith(WebSocket: SocketConstructor, fetch: Fetch, deflate: Deflate): Dial {
  /** When each server was last found to need polling. */
  const polledAt = new Map<string, number>();
  /** The time that is added for each distant server. */
  const addedMs = new Map<string, number>();
  return (server: string, events: ChannelEvents): Channel => {
    const queue: string[] = [];
    const packing = new Packing(deflate);
    const requests = new AbortController();
    const timers: ReturnType<typeof setTimeout>[] = [];
    let socket: Socket | undefined;
    let chosen: 'socket' | 'polling' | undefined;
    /** Sends the queue; undefined until a transport is chosen. */
    let flush: (() => void) | undefined;
    let hasPolled = false;
    /** The ID of the polling channel, once it is chosen. */
    let polled: string | undefined;
    /** Why polling failed while the WebSocket still had a chance. */
    let pollError: unknown;
    let isClosed = false;

    const added = (): number => addedMs.get(server) ?? 0;
    const after = (ms: number, run: () => void): unknown => timers.push(setTimeout(run, ms));
    const clearTimers = (): void => timers.splice(0).forEach(clearTimeout);
    const dropSocket = (): void => {
      const old = socket;
      socket = undefined;
      old?.close();
    };
    const close = (): void => {
      isClosed = true;
      clearTimers();
      requests.abort();
      dropSocket();
    };
    /** Between two polls, the server would not notice the close for a minute. */
    const sayFarewell = (id: string): void => {
      const request = new AbortController();
      const timer = setTimeout(() => request.abort(), FAREWELL_MS);
      const headers = { 'barista-channel': id };
      void fetch(`${server}/device/close`, { method: 'POST', body: '', headers, signal: request.signal })
        .then((response) => response.text())
        .catch(() => undefined)
        .then(() => clearTimeout(timer));
    };
    const fail = (thrown: unknown): void => {
      if (isClosed) return;
      close();
      // The `fetch` of Node.js has the reason in the cause.
      const reason = messageOf((thrown as Error).cause ?? thrown);
      const advice = 'Check the network, and that the address is the web port of a server.';
      events.closed(
        thrown instanceof BaristaError ? thrown : new BaristaError('ERR_CONN', `${server}: ${reason}`, { advice }),
      );
    };

    const receive = (data: unknown): void => {
      let text: string;
      try {
        text =
          typeof data === 'string' ? packing.unpackLine(data) : packing.unpack(new Uint8Array(data as ArrayBuffer));
      } catch (thrown) {
        return fail(thrown);
      }
      events.message(text);
    };

    /** Opens a WebSocket and sends an empty message, which the server echoes. */
    const probe = (works: (opened: Socket) => void, ended: () => void): void => {
      let own: Socket;
      try {
        own = new WebSocket(`${server.replace(/^http/, 'ws')}/device?${PACKED}`);
      } catch {
        return ended();
      }
      socket = own;
      own.binaryType = 'arraybuffer';
      let isProven = false;
      const end = (): void => {
        if (socket !== own) return;
        dropSocket();
        ended();
      };
      own.addEventListener('open', () => own.send(''));
      own.addEventListener('error', end);
      own.addEventListener('close', end);
      own.addEventListener('message', (event) => {
        if (socket !== own) return;
        if (isProven) return receive((event as { data: unknown }).data);
        isProven = true;
        works(own);
      });
      after(PROBE_MS + added(), end);
    };

    const trySocket = (otherwise: () => void): void =>
      probe(
        (opened) => {
          chosen = 'socket';
          clearTimers();
          requests.abort();
          flush = () => {
            for (const text of queue.splice(0)) opened.send(packing.hasUnpacked ? packing.pack(text) : text);
          };
          flush();
        },
        () => (chosen === 'socket' ? fail('the connection was closed') : otherwise()),
      );

    const post = async (path: string, channel?: string, body = ''): Promise<string> => {
      const headers: Record<string, string> = channel === undefined ? {} : { 'barista-channel': channel };
      // Each request has a signal of its own, because `fetch` leaves a listener on it.
      const request = new AbortController();
      const abort = (): void => request.abort();
      requests.signal.addEventListener('abort', abort);
      try {
        const response = await fetch(`${server}/device/${path}`, {
          method: 'POST',
          body,
          headers,
          signal: request.signal,
        });
        const text = await response.text();
        if (response.status < 300) return text;
        const error = jsonOf(text)?.error;
        throw typeof error?.code === 'string' ? fromWireError(error) : new Error(`HTTP status ${response.status}`);
      } finally {
        requests.signal.removeEventListener('abort', abort);
      }
    };

    /** Ends a polling channel once a WebSocket works, so that the device reconnects with one. */
    const probeLater = (): void => {
      clearTimers();
      after(REMEMBER_MS, () =>
        probe(() => {
          polledAt.delete(server);
          fail('switching from polling to WebSocket');
        }, probeLater),
      );
    };

    /** Sends the queue on the polling channel `id` from now on, one request at a time. */
    const startSending = (id: string): void => {
      let sent = 0;
      let isSending = false;
      const send = async (): Promise<void> => {
        for (isSending = true; queue.length > 0 && !isClosed;) {
          const channel = `${id} ${sent} ${PACKED}`;
          const lines = takeRequest(queue).map((text) => (packing.hasUnpacked ? packing.packLine(text) : text));
          sent += lines.length;
          await post('send', channel, lines.join('\n'));
        }
        isSending = false;
      };
      flush = () => {
        if (!isSending) send().catch(fail);
      };
      flush();
    };

    /** Polls the channel `id` until it is closed. */
    const receiveAll = async (id: string): Promise<void> => {
      let received = 0;
      while (!isClosed) {
        const lines = (await post('poll', `${id} ${received}`)).split('\n');
        if (lines.pop() !== '') throw new Error('a response was cut off');
        received += lines.length;
        for (const line of lines) if (!isClosed) receive(line);
      }
    };

    const poll = async (): Promise<void> => {
      const askedAt = Date.now();
      const id = jsonOf(await post('open'))?.channel;
      const tookMs = Math.min(Date.now() - askedAt, DISTANT_MS_MAX);
      const wasRushed = tookMs > DISTANT_MS && added() === 0 && !isRemembered;
      addedMs.set(server, tookMs > DISTANT_MS ? 2 * tookMs : 0);
      if (wasRushed && !socket && !isClosed) await new Promise<void>(trySocket);
      if (chosen || isClosed) return;
      if (typeof id !== 'string') throw new Error('it is not the web port of a Barista server');
      chosen = 'polling';
      polled = id;
      if (!isRemembered) polledAt.set(server, Date.now());
      dropSocket();
      probeLater();
      startSending(id);
      await receiveAll(id);
    };

    const fallBack = (): void => {
      if (pollError !== undefined && socket === undefined) return fail(pollError);
      if (hasPolled) return;
      hasPolled = true;
      poll().catch((thrown: unknown) => {
        pollError = thrown;
        if (socket !== undefined && chosen !== 'polling') return;
        if (!isClosed && !chosen) polledAt.delete(server);
        fail(thrown);
      });
    };

    const isRemembered = Math.abs(Date.now() - (polledAt.get(server) ?? 0)) < REMEMBER_MS;
    if (isRemembered) fallBack();
    else {
      after(RIVAL_MS + added(), fallBack);
      trySocket(fallBack);
    }
    return {
      // A second probe, the hello, and a first poll that also carries pages.
      graceMs: () => 3 * added(),
      packedRatio: () => packing.ratio,
      send: (text) => {
        if (isClosed) return;
        queue.push(text);
        flush?.();
      },
      close: () => {
        if (!isClosed && polled !== undefined) sayFarewell(polled);
        close();
      },
    };
  };
}

/** Removes the messages of the next request from the queue. */
function takeRequest(queue: string[]): readonly string[] {
  let length = 0;
  const count = queue.findIndex((text, at) => {
    length += text.length + 1;
    return at > 0 && length > SEND_LENGTH;
  });
  return queue.splice(0, count === -1 ? queue.length : count);
}

function jsonOf(text: string): { readonly channel?: unknown; readonly error?: WireError } | null {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
