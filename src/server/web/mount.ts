import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import type { WebEndpoint } from './endpoint.js';

/**
 * Routes an endpoint's requests to it, and hides them from the server's listeners, including those added later. A
 * framework would otherwise answer 404, and another WebSocket server would close the socket. Returns the undo function.
 */
export function mount(server: Server, endpoint: WebEndpoint): () => void {
  const emit = server.emit as (event: string, ...args: unknown[]) => boolean;
  let isMounted = true;
  const takes = (event: string, args: unknown[]): boolean => {
    const request = args[0] as IncomingMessage;
    if (event === 'request') return endpoint.request(request, args[1] as ServerResponse);
    if (event !== 'upgrade') return false;
    const [, socket, head] = args as [unknown, Duplex, Buffer];
    if (endpoint.upgrade(request, socket, head)) return true;
    if (endpoint.serves(request)) return serveWithoutUpgrade(server, request, socket, head);
    return false;
  };
  const intercept = (event: string, ...args: unknown[]): boolean =>
    (isMounted && takes(event, args)) || emit.call(server, event, ...args);
  // Node.js emits `upgrade` only if it has a listener. This one runs after all mounted endpoints have declined.
  const decline = Object.assign(
    (request: IncomingMessage, socket: Duplex, head: Buffer): void => {
      const listeners = server.listeners('upgrade');
      if (listeners[0] === decline && listeners.every((listener) => 'isMount' in listener)) {
        serveWithoutUpgrade(server, request, socket, head);
      }
    },
    { isMount: true },
  );
  server.emit = intercept as Server['emit'];
  server.on('upgrade', decline);
  return () => {
    isMounted = false;
    server.off('upgrade', decline);
    if (server.emit === intercept) server.emit = emit as Server['emit'];
  };
}

/**
 * Serves an upgrade request as an ordinary one, as a server without an upgrade listener does. `curl --http2` and Java's
 * HTTP client offer an upgrade to HTTP/2 with ordinary requests.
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
