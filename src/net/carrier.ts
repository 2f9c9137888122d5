import type { Socket } from 'node:net';

const CARRIERS = new WeakMap<object, Socket>();

/** Records that `stream` runs inside `carrier`, as a WebSocket or a tunnel does. */
export function noteCarrier(stream: object, carrier: Socket): void {
  CARRIERS.set(stream, carrierOf(carrier));
}

/** The socket that has the addresses and the bytes of a connection. That is `socket` itself unless it is in a tunnel. */
export function carrierOf(socket: Socket): Socket {
  return CARRIERS.get(socket) ?? socket;
}
