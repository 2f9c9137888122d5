import type { WebSocket } from 'ws';

/** Beyond this many unsent bytes, pongs are merged. */
const UNSENT_BYTES_MAX = 1_024;

/**
 * Answers the pings of a WebSocket that has `autoPong: false`. The library's own answers end a connection that owes 60 of
 * them, and an upload has a ping after each fragment. A side that does not read must not fill the memory either. So while
 * a pong waits in the queue, only the latest ping is kept, as RFC 6455, section 5.5.3, allows.
 */
export function answerPings(webSocket: WebSocket): void {
  let isQueued = false;
  let owed: Buffer | null = null;
  const answer = (payload: Buffer): void => {
    owed = isQueued ? payload : null;
    if (isQueued || webSocket.readyState !== webSocket.OPEN) return;
    if (webSocket.bufferedAmount < UNSENT_BYTES_MAX) return webSocket.pong(payload);
    isQueued = true;
    webSocket.pong(payload, undefined, () => {
      isQueued = false;
      if (owed !== null) answer(owed);
    });
  };
  webSocket.on('ping', answer);
}
