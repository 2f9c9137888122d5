import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { PING_MS, QUIET_SILENCE_MS_MAX, SILENCE_MS_MAX } from './limits.js';

/**
 * Pings the other side, and terminates the connection when nothing arrives from it. It counts bytes, not pongs, because
 * on a slow link a pong waits for minutes behind a large message.
 *
 * `call` returns the number of the call in progress, or null. Both sides ping only
 * while a call lasts, and the site's reports keep the connection open.
 */
export function keepAlive(webSocket: WebSocket, socket: Socket, call: () => number | null): void {
  let bytesRead = socket.bytesRead;
  /** The bytes up to the last whole frame. Further ones belong to a message that is still arriving. */
  let wholeBytes = bytesRead;
  let lastCall: number | null = null;
  let silentMs = 0;
  for (const event of ['message', 'ping', 'pong']) {
    webSocket.on(event, () => {
      wholeBytes = socket.bytesRead;
    });
  }

  const timer = setInterval(() => {
    const current = call();
    const isBusy = current !== null || socket.bytesRead > wholeBytes;
    // The silence before a call does not count against it.
    const isNew = current !== lastCall;
    silentMs = socket.bytesRead === bytesRead && !isNew ? silentMs + PING_MS : 0;
    bytesRead = socket.bytesRead;
    lastCall = current;
    if (silentMs >= (isBusy ? SILENCE_MS_MAX : QUIET_SILENCE_MS_MAX)) webSocket.terminate();
    else if (isBusy) webSocket.ping();
  }, PING_MS);
  webSocket.once('close', () => clearInterval(timer));
}
