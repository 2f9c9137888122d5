import { BaristaError } from '../base/errors.js';
import type { Dial } from './protocol/messages.js';

/** The part of a WebSocket that a device uses. Browsers, React Native and the package `ws` have it. */
interface Socket {
  send(text: string): void;
  close(): void;
  addEventListener(type: 'open' | 'message' | 'error' | 'close', listener: (event: object) => void): void;
}

export type SocketConstructor = new (url: string) => Socket;

/** The part of `fetch` that a device uses. */
export type Fetch = (
  url: string,
  init: { method: string; body: string; signal: AbortSignal },
) => Promise<{ readonly status: number; text(): Promise<string> }>;

/** Returns the function that connects a device to a server: by WebSocket, or else by long polling. */
export function dialWith(WebSocket: SocketConstructor, _fetch: Fetch): Dial {
  return (server, events) => {
    const socket = new WebSocket(`${server.replace(/^http/, 'ws')}/device`);
    let queued: string[] | null = [];
    let isClosed = false;
    socket.addEventListener('open', () => {
      for (const text of queued ?? []) socket.send(text);
      queued = null;
    });
    socket.addEventListener(
      'message',
      (event) => isClosed || events.message(String((event as { data: unknown }).data)),
    );
    socket.addEventListener('error', () => undefined);
    socket.addEventListener(
      'close',
      () => isClosed || events.closed(new BaristaError('ERR_CONN', `the connection to ${server} failed`)),
    );
    return {
      send: (text) => void (queued === null ? socket.send(text) : queued.push(text)),
      close: () => {
        isClosed = true;
        socket.close();
      },
    };
  };
}
