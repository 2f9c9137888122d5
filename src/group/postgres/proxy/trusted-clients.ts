import type { Socket } from 'node:net';
import { isWithin } from '../../../net/local-network.js';

/** As in PostgreSQL's initial rules. A service mesh forwards other machines from the rest of 127.0.0.0/8. */
const LOOPBACK = ['127.0.0.1/32', '::1/128'];

/**
 * True if PostgreSQL's `trust` rules may admit this client: it is on this machine, or in one of the operator's `networks`.
 * A program on this machine that connects to one of its addresses has that address as its source.
 */
export function isTrustedClient({ remoteAddress, localAddress }: Socket, networks: readonly string[]): boolean {
  if (remoteAddress === undefined) return false;
  return remoteAddress === localAddress || isWithin(remoteAddress, [...LOOPBACK, ...networks]);
}
