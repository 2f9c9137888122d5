import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { Address } from '../src/base/address.js';

/** The bytes that a link forwards at a time. */
const PACKET_BYTES = 1_400;
/** The size of the link's queue. The rest is held back at the sender. */
const QUEUE_BYTES = 4_200;

export interface SlowProxy {
  readonly address: Address;
  close(): void;
}

/** Forwards `bytesPerSecond` each way, shared by all connections, with a delay of `delayMs`. */
export async function startSlowProxy(target: Address, bytesPerSecond: number, delayMs: number): Promise<SlowProxy> {
  const sockets = new Set<Socket>();
  const carrier = (): ((from: Socket, to: Socket) => void) => {
    let freeAt = 0;
    return (from, to) => {
      let queued = 0;
      sockets.add(from);
      from.on('data', (chunk: Buffer) => {
        for (let i = 0; i < chunk.length; i += PACKET_BYTES) {
          const packet = chunk.subarray(i, i + PACKET_BYTES);
          const now = performance.now();
          freeAt = Math.max(freeAt, now) + (1_000 * packet.length) / bytesPerSecond;
          queued += packet.length;
          setTimeout(() => {
            queued -= packet.length;
            if (queued < QUEUE_BYTES) from.resume();
          }, freeAt - now);
          setTimeout(() => to.write(packet), freeAt - now + delayMs);
        }
        if (queued >= QUEUE_BYTES) from.pause();
      });
      from.on('error', () => to.destroy()).on('close', () => to.destroy());
    };
  };
  const [there, back] = [carrier(), carrier()];
  const server = createServer({ noDelay: true }, (socket) => {
    const onward = connect({ ...target, noDelay: true });
    there(socket, onward);
    back(onward, socket);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    address: { host: '127.0.0.1', port: (server.address() as AddressInfo).port },
    close: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
