import type { Socket } from 'node:net';
import { type Address, isWebAddress } from '../base/address.js';
import { toBaristaError } from '../base/errors.js';
import { type Done, fail, succeed } from '../base/outcome.js';
import { dialTcp, type TcpOptions } from './dial-tcp.js';
import type { HttpProxy } from './proxy.js';

export interface DialOptions extends TcpOptions {
  /** The proxy for hosts beyond the local network; absent: none. */
  readonly proxy?: HttpProxy | undefined;
}

/**
 * Connects to a server: directly, or through a proxy, a WebSocket or both. Completes once, asynchronously, with a socket
 * or a `StepError`. The returned function cancels the attempt without calling `done`.
 */
export function dial(address: Address, done: Done<Socket>, options: DialOptions = {}): () => void {
  if (options.proxy === undefined && !isWebAddress(address)) return dialTcp(address, done, options);
  const attempt = new AbortController();
  const { signal } = attempt;
  let isOver = false;
  const end: Done<Socket> = (outcome) => {
    if (isOver) return;
    isOver = true;
    if (!outcome.ok) attempt.abort();
    done(outcome);
  };
  import('./tunnel.js')
    .then(({ openTunnel }) => openTunnel(address, options, signal))
    .then(
      (socket) => end(succeed(socket)),
      (thrown: unknown) => end(fail(toBaristaError(thrown, 'ERR_CONN'))),
    );
  return () => {
    if (!isOver) attempt.abort();
    isOver = true;
  };
}
