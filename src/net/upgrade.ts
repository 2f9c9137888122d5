import type { IncomingMessage, Server } from 'node:http';
import type { Duplex } from 'node:stream';

/*
 * `curl --http2` and Java's HTTP client offer an upgrade to HTTP/2 with ordinary requests. A server with an `upgrade`
 * listener must decline the offer, and serve the request. `limitUpgrades` does that before the upgrade.
 * `serveWithoutUpgrade` is the listener's fallback, for another runtime, or a program that has replaced the rule.
 */

type UpgradeRule = (request: IncomingMessage) => boolean;

export function offersWebSocket(request: IncomingMessage): boolean {
  return request.headers.upgrade?.toLowerCase() === 'websocket';
}

/**
 * Makes a server treat an upgrade request as an ordinary one unless `accepts` returns true. `before` is the server's
 * previous rule. Returns the undo function.
 */
export function limitUpgrades(
  server: Server & { shouldUpgradeCallback?: UpgradeRule },
  accepts: (request: IncomingMessage, before: UpgradeRule) => boolean,
): () => void {
  const previous = server.shouldUpgradeCallback;
  if (previous === undefined) return () => undefined;
  const before = previous.bind(server);
  let isActive = true;
  const rule: UpgradeRule = (request) => (isActive ? accepts(request, before) : before(request));
  server.shouldUpgradeCallback = rule;
  return () => {
    isActive = false;
    if (server.shouldUpgradeCallback === rule) server.shouldUpgradeCallback = previous;
  };
}

/**
 * Serves an upgrade request as an ordinary one, as a server without an upgrade listener does. The server emits the
 * socket as a new connection. In Node.js this loses the body, which the server has begun to parse.
 */
export function serveWithoutUpgrade(server: Server, request: IncomingMessage, socket: Duplex, head: Buffer): true {
  const { method, url, httpVersion, rawHeaders } = request;
  const lines = rawHeaders.flatMap((name, at) =>
    at % 2 === 1 || name.toLowerCase() === 'upgrade' ? [] : [`${name}: ${rawHeaders[at + 1]}\r\n`],
  );
  socket.unshift(
    Buffer.concat([Buffer.from(`${method} ${url} HTTP/${httpVersion}\r\n${lines.join('')}\r\n`, 'latin1'), head]),
  );
  server.emit('encrypted' in socket ? 'secureConnection' : 'connection', socket);
  return true;
}
