import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import type { Address } from '../../src/base/address.js';

export interface LinkManner {
  /** In each direction, of each connection. */
  readonly bytesPerMs: number;
  readonly delayMs?: number;
  /** The largest chunk that is forwarded at once; the next follows when it has passed. */
  readonly pieceBytes?: number;
}

/** A slow proxy to an address, which counts its bytes and can forget its connections, as a NAT does. */
export interface SlowLink {
  readonly address: Address;
  /** Bytes to the target, and from it. */
  readonly carried: { to: number; from: number };
  readonly connections: number;
  /** Existing connections silently stop carrying data. New ones work. */
  silence(): void;
}

/** Ends with the test. */
export async function slowLink(
  target: Address,
  { bytesPerMs, delayMs = 0, pieceBytes = 4_096 }: LinkManner,
): Promise<SlowLink> {
  const carried = { to: 0, from: 0 };
  const pairs: { readonly sockets: readonly Socket[]; isSilent: boolean }[] = [];
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ ...target, noDelay: true });
    const pair = { sockets: [near, far], isSilent: false };
    pairs.push(pair);
    const carry = async (from: Socket, to: Socket, way: 'to' | 'from'): Promise<void> => {
      let freeAt = performance.now();
      for await (const chunk of from as AsyncIterable<Buffer>) {
        for (let at = 0; at < chunk.length; at += pieceBytes) {
          const piece = chunk.subarray(at, at + pieceBytes);
          const waitMs = freeAt - performance.now();
          if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs));
          if (pair.isSilent) continue;
          freeAt = Math.max(freeAt, performance.now()) + piece.length / bytesPerMs;
          carried[way] += piece.length;
          setTimeout(() => pair.isSilent || to.destroyed || to.write(piece), delayMs);
        }
      }
    };
    for (const [from, to, way] of [
      [near, far, 'to'],
      [far, near, 'from'],
    ] as const) {
      from.on('error', () => undefined).on('close', () => to.destroy());
      carry(from, to, way).catch(() => undefined);
    }
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => {
    server.close();
    for (const { sockets } of pairs) for (const socket of sockets) socket.destroy();
  });
  return {
    address: { host: '127.0.0.1', port: (server.address() as AddressInfo).port },
    carried,
    get connections() {
      return pairs.length;
    },
    silence: () => {
      for (const pair of pairs) pair.isSilent = true;
    },
  };
}
