import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { limitUpgrades, serveWithoutUpgrade } from '../../net/upgrade.js';
import type { WebEndpoint } from './endpoint.js';

/**
 * Routes an endpoint's requests to it, and hides them from the server's listeners, including those added later. A
 * framework would otherwise answer 404, and another WebSocket server would close the socket. Closing the server
 * disconnects the devices. Returns the undo function.
 */
export function mount(server: Server, endpoint: WebEndpoint): () => void {
  const emit = server.emit as (event: string, ...args: unknown[]) => boolean;
  let isMounted = true;
  const takes = (event: string, args: unknown[]): boolean => {
    const request = args[0] as IncomingMessage;
    // Node.js emits this instead of `request` if the program listens for it.
    if (event === 'checkContinue' && endpoint.serves(request)) (args[1] as ServerResponse).writeContinue();
    if (event === 'request' || event === 'checkContinue') return endpoint.request(request, args[1] as ServerResponse);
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
    { isMount: true, endpoint },
  );
  /** True if the program, or the endpoint of another mount, may want an upgrade. */
  const hasTaker = (request: IncomingMessage): boolean =>
    server.listeners('upgrade').some((it) => !('isMount' in it) || (it as typeof decline).endpoint?.serves(request));
  const unlimit = limitUpgrades(server, (request, before) =>
    endpoint.serves(request) ? endpoint.upgrades(request) : hasTaker(request) && before(request),
  );
  server.emit = intercept as Server['emit'];
  server.on('upgrade', decline);
  // Node.js emits nothing when a server begins to close. It waits for WebSockets and polls, which never end by themselves.
  const undoHooks = [
    hookInto(server, 'close', () => endpoint.close()),
    hookInto(server, 'closeAllConnections', () => endpoint.disconnectAll()),
  ];
  const reopen = (): void => endpoint.reopen();
  server.on('listening', reopen);
  return () => {
    for (const undo of undoHooks) undo();
    server.off('listening', reopen);
    isMounted = false;
    unlimit();
    server.off('upgrade', decline);
    if (server.emit === intercept) server.emit = emit as Server['emit'];
  };
}

/** Runs `hook` before each call of a server's method. Returns the undo function, which keeps later wrappers working. */
function hookInto(server: Server, name: 'close' | 'closeAllConnections', hook: () => void): () => void {
  const method = server[name] as (...args: unknown[]) => Server;
  let isHooked = true;
  const hooked = (...args: unknown[]): Server => {
    if (isHooked) hook();
    return method.apply(server, args);
  };
  server[name] = hooked;
  return () => {
    isHooked = false;
    if (server[name] === hooked) server[name] = method;
  };
}
