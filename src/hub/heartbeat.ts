import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { PING_MS, SILENCE_MS_MAX } from './limits.js';

/**
 * Pings the other side, and terminates the connection when nothing arrives from it. It counts bytes, not pongs, because
 * on a slow link a pong waits for minutes behind a large message.
 */
export function keepAlive(webSocket: WebSocket, socket: Socket): void {
  let bytesRead = socket.bytesRead;
  let silentMs = 0;
  const timer = setInterval(() => {
    silentMs = socket.bytesRead === bytesRead ? silentMs + PING_MS : 0;
    bytesRead = socket.bytesRead;
    if (silentMs >= SILENCE_MS_MAX) webSocket.terminate();
    else webSocket.ping();
  }, PING_MS);
  webSocket.once('close', () => clearInterval(timer));
}
