import { lookup } from 'node:dns/promises';
import { isIP, SocketAddress } from 'node:net';
import type { Address } from '../base/address.js';
import { startError } from './listen.js';
import { isLoopback } from './local-network.js';

/**
 * True if other machines could connect to a port that is bound to this address. It is decided before the port is bound,
 * from every address that the host stands for. Rejects with ERR_START if the host has none.
 */
export async function isExposed({ host, port }: Address): Promise<boolean> {
  // Node.js binds an empty host to all addresses.
  if (host === '') return true;
  if (isIP(host) !== 0) return !isLoopback(canonical(host));
  const found = await lookup(host, { all: true }).catch((cause: unknown) => {
    throw startError(host, port, cause);
  });
  return !found.every(({ address }) => isLoopback(canonical(address)));
}

/** An IPv6 address has many spellings, such as `0:0:0:0:0:0:0:1` and `::ffff:7f00:1`. */
function canonical(address: string): string {
  return isIP(address) === 6 ? new SocketAddress({ address, family: 'ipv6' }).address : address;
}
