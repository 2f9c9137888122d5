import { connect, type OnReadOpts, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Address } from '../base/address.js';
import { DialError } from '../base/dial-error.js';
import { isError, messageOf } from '../base/errors.js';
import { systemCodeOf } from '../base/file-error.js';
import { type Done, fail, succeed } from '../base/outcome.js';
import type { Step } from '../base/step-error.js';
import { DESCRIPTORS, NO_DESCRIPTORS } from './descriptors.js';
import { NEXT_ADDRESS_MS } from './limits.js';
import { forgetLookup, lookUp } from './lookup.js';
import type { SecureDialer } from './secure-dialer.js';

export interface TcpOptions {
  /** Creates the buffer that a socket reads into. */
  readonly onread?: () => OnReadOpts;
  /** Secures the connection; absent: plain TCP. */
  readonly secure?: SecureDialer | undefined;
  /** The replica id that the server's certificate must name; absent: any. */
  readonly expects?: string | undefined;
  /** True to fail instead of taking a descriptor that the disk needs. A replica may have thousands of links. */
  readonly isBudgeted?: boolean | undefined;
  /** Called when a step begins. */
  readonly onStep?: ((step: Step) => void) | undefined;
  /** The address that errors name; absent: the one that is dialed. */
  readonly name?: Address;
}

/**
 * Connects to whichever address of a host responds first (Happy Eyeballs). Each address is tried shortly after the
 * previous one, or as soon as that is refused, and all attempts continue. So neither a slow link nor a dead address
 * makes the host unreachable. Completes once, asynchronously, with a socket without listeners, or with the errors of
 * all addresses. The returned function cancels the attempt without calling `done`.
 */
export function dialTcp(address: Address, done: Done<Socket>, options: TcpOptions): () => void {
  const { onread, secure, expects = null, onStep, name = address } = options;
  const { host, port } = address;
  const attempts = new Set<Socket>();
  const reasons = new Set<string>();
  let addresses: readonly string[] = [];
  let next = 0;
  let timer: NodeJS.Timeout | null = null;
  let isOver = false;

  const end = (): void => {
    isOver = true;
    cancelLookup();
    if (timer !== null) clearTimeout(timer);
    for (const socket of attempts) socket.destroy();
  };
  const failed = (cause: unknown): void => {
    if (isOver) return;
    reasons.add(reasonOf(cause, addresses.length > 1));
    if (next < addresses.length) return tryNext();
    if (attempts.size > 0) return;
    end();
    forgetLookup(host);
    done(fail(new DialError(name, 'connection', [...reasons].join('; '), { cause })));
  };
  const tryNext = (): void => {
    if (timer !== null) clearTimeout(timer);
    const at = addresses[next++];
    if (isOver || at === undefined) return;
    if (options.isBudgeted === true && !DESCRIPTORS.grant('replica')) return failed(new Error(NO_DESCRIPTORS));
    timer = setTimeout(tryNext, NEXT_ADDRESS_MS);
    const to = { host: at, port, noDelay: true, ...(onread === undefined ? {} : { onread: onread() }) };
    const socket = secure === undefined ? connect(to) : secure.connect(to, address);
    attempts.add(socket);
    const onError = (cause: Error): void => {
      attempts.delete(socket);
      failed(cause);
    };
    socket.on('error', onError);
    socket.once('connect', () => {
      attempts.delete(socket);
      end();
      socket.off('error', onError);
      if (secure === undefined) return done(succeed(socket));
      onStep?.('tls');
      // Only one address goes through a handshake, which costs a slow link more than the connection.
      attempts.add(socket);
      secure.handshake(socket as TLSSocket, address, expects, (outcome) => {
        if (!attempts.delete(socket)) return;
        if (!outcome.ok) forgetLookup(host);
        done(outcome);
      });
    });
  };
  const begin = (found: readonly string[]): void => {
    if (isOver) return;
    // The handshake would refuse it too, but callers retry often.
    const refusal = secure?.refusalOf(expects) ?? null;
    if (refusal !== null) {
      end();
      return done(fail(refusal));
    }
    addresses = found;
    onStep?.('connection');
    try {
      tryNext();
    } catch (thrown) {
      // The port is not valid.
      next = addresses.length;
      failed(thrown);
    }
  };

  onStep?.('lookup');
  const cancelLookup = lookUp(host, (cause, found) => {
    if (cause === null) begin(found);
    else done(fail(new DialError(name, 'lookup', `${reasonOf(cause, false)} (DNS lookup of ${host})`, { cause })));
  });
  return () => {
    end();
    attempts.clear();
  };
}

/** Describes a connection failure. If `names` is true, the text includes the address. */
export function reasonOf(cause: unknown, names: boolean): string {
  const address = isError(cause) && 'address' in cause ? String(cause.address) : '';
  const where = names ? ` at ${address}` : '';
  switch (systemCodeOf(cause)) {
    case 'ECONNREFUSED':
      return `connection refused${where}`;
    case 'ENOTFOUND':
      return 'unknown host';
    case 'EAI_AGAIN':
      return 'temporary DNS failure';
    case 'EHOSTUNREACH':
    case 'ENETUNREACH':
      return `no route to host${where}`;
    case 'ETIMEDOUT':
      return `connection timed out${where}`;
    default:
      return messageOf(cause);
  }
}
