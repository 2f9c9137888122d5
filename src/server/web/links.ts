import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import { noteCarrier } from '../../net/carrier.js';
import { LINK_PATH, LINK_SOCKET_OPTIONS, LINK_SUBPROTOCOL, LinkStream } from '../../net/link-stream.js';
import { offersWebSocket } from '../../net/upgrade.js';
import { LINK_IDLE_MS } from './limits.js';

/** Passes a connection to the replica's main port, which authenticates it and applies its limits. */
export type AcceptLink = (stream: Duplex) => void;

const UPGRADER = new WebSocketServer({
  ...LINK_SOCKET_OPTIONS,
  noServer: true,
  clientTracking: false,
  handleProtocols: () => LINK_SUBPROTOCOL,
});

/** True if a replica or a client asks for a link. A reverse proxy may keep its prefix in the path. A page sends an origin. */
export function asksForLink(request: IncomingMessage): boolean {
  const { url = '', headers } = request;
  const isOfBarista = headers['sec-websocket-protocol'] === LINK_SUBPROTOCOL && headers.origin === undefined;
  return offersWebSocket(request) && isOfBarista && url.endsWith(LINK_PATH);
}

export function upgradeToLink(request: IncomingMessage, socket: Duplex, head: Buffer, accept: AcceptLink): void {
  UPGRADER.handleUpgrade(request, socket, head, (webSocket) => {
    // An unsolicited pong keeps a reverse proxy from closing an idle link, and needs no reply.
    const idle = setInterval(() => webSocket.pong(), LINK_IDLE_MS).unref();
    const stream = new LinkStream(webSocket, () => idle.refresh());
    stream.once('close', () => clearInterval(idle));
    noteCarrier(stream, request.socket);
    accept(stream);
  });
}
