import type { Socket } from 'node:net';
import { type Address, formatAddress, tcpAddressOf } from '../base/address.js';
import { BaristaError } from '../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../base/outcome.js';
import { dial } from '../net/dial.js';
import { isLoopback } from '../net/local-network.js';
import type { HttpProxy } from '../net/proxy.js';

/** How long a peer may take to accept a connection. */
const TIMEOUT_MS = 15_000;

/**
 * Determines the address at which a peer can reach a replica that listens on `listening`. If that is a wildcard, or
 * loopback while the peer is remote, it uses the local address of a connection to the peer. In the latter case the peer
 * then learns that it cannot connect.
 */
export function reachedFrom(peer: Address, listening: Address, done: Done<Address>, proxy?: HttpProxy): void {
  const isEverywhere = listening.host === '0.0.0.0' || listening.host === '::';
  if (!isEverywhere && (!isLocal(listening.host) || isLocal(peer.host))) return done(succeed(listening));
  const end = (outcome: Outcome<Socket>): void => {
    clearTimeout(timer);
    if (!outcome.ok) return done(outcome);
    const host = outcome.value.localAddress;
    outcome.value.destroy();
    if (host !== undefined) done(succeed({ ...listening, host }));
    else done(fail(new BaristaError('ERR_CONN', `the connection to ${formatAddress(peer)} was lost`)));
  };
  const cancel = dial(tcpAddressOf(peer), end, { proxy });
  const timer = setTimeout(() => {
    cancel();
    end(fail(new BaristaError('ERR_CONN', `cannot connect to ${formatAddress(peer)} within ${TIMEOUT_MS} ms`)));
  }, TIMEOUT_MS);
}

function isLocal(host: string): boolean {
  return host === 'localhost' || isLoopback(host);
}
