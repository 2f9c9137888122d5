import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { connect, type TLSSocket } from 'node:tls';
import { type Address, formatAddress } from '../base/address.js';
import { DialError } from '../base/dial-error.js';
import { messageOf } from '../base/errors.js';
import { systemCodeOf } from '../base/file-error.js';
import { StepError } from '../base/step-error.js';
import { noteCarrier } from './carrier.js';
import { dialTcp, type TcpOptions } from './dial-tcp.js';
import { DIRECT_ATTEMPT_MS, LOOKUP_MS_MAX, QUICK_LOOKUP_MS_MAX, SLOW_RECORD_BYTES_MAX } from './limits.js';
import { isOnLink, isPrivate } from './local-network.js';
import { isLookupSlow, lookUp } from './lookup.js';
import type { HttpProxy } from './proxy.js';
import { serverNameOf } from './server-name.js';

/** One attempt to connect. When its signal fires, its sockets are closed, and it may never complete. */
export interface Attempt extends Pick<TcpOptions, 'isBudgeted' | 'onStep'> {
  /** The address that errors name. */
  readonly name: Address;
  readonly signal: AbortSignal;
}

/** The limit on a proxy's replies to one CONNECT, with the interim ones. */
const REPLY_BYTES_MAX = 16_384;

export const CERTIFICATE_ADVICE =
  'Check whether this network has a login page or a filter. To trust a private CA, set NODE_EXTRA_CA_CERTS to its file.';

/** Opens a stream to `to`, through the proxy unless that host is on the local network or exempt. */
export async function reach(to: Address, proxy: HttpProxy | undefined, attempt: Attempt): Promise<Socket> {
  if (proxy === undefined || (await proxy.isExempt(to))) return connectTcp(to, attempt);
  const addresses = await addressesSoon(to.host, attempt);
  if (addresses.some(isOnLink)) return connectTcp(to, attempt);
  // A private address may be in another subnet of this site, or at an office behind the proxy.
  const near = addresses.some(isPrivate) ? await connectTcp(to, attempt, DIRECT_ATTEMPT_MS).catch(() => null) : null;
  return near ?? throughProxy(to, proxy, attempt);
}

/** The addresses of a host, if they are found soon. Behind a proxy, only local names may resolve. */
function addressesSoon(host: string, { onStep }: Attempt): Promise<readonly string[]> {
  onStep?.('lookup');
  return new Promise((resolve) => {
    const end = (addresses: readonly string[]): void => {
      cancel();
      clearTimeout(timer);
      resolve(addresses);
    };
    const timer = setTimeout(end, isLookupSlow(host) ? 0 : QUICK_LOOKUP_MS_MAX, []);
    const cancel = lookUp(host, (_error, addresses) => end(addresses));
  });
}

function connectTcp(to: Address, { name, signal, isBudgeted, onStep }: Attempt, limitMs?: number): Promise<Socket> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const stop = (): void => {
      cancel();
      clearTimeout(timer);
      reject(new Error('the attempt has ended'));
    };
    const timer = limitMs === undefined ? undefined : setTimeout(stop, limitMs);
    const cancel = dialTcp(
      to,
      (outcome) => {
        clearTimeout(timer);
        if (!outcome.ok) return reject(outcome.error);
        signal.addEventListener('abort', () => outcome.value.destroy());
        resolve(outcome.value.on('error', () => undefined));
      },
      { isBudgeted, onStep, name },
    );
    signal.addEventListener('abort', stop);
  });
}

/** Asks the proxy for a tunnel with CONNECT. The proxy resolves the host's name. */
async function throughProxy(to: Address, proxy: HttpProxy, attempt: Attempt): Promise<Socket> {
  const failure = (why: string, details = {}): DialError =>
    new DialError(attempt.name, 'proxy', `the proxy ${proxy.name} ${why}`, details);
  attempt.onStep?.('proxy');
  const quiet = { ...attempt, onStep: undefined };
  const socket = await connectTcp(proxy.address, quiet)
    .then<Socket>((tcp) => (proxy.isSecure ? secureForWeb(tcp, proxy.address, quiet) : tcp))
    .catch((cause: unknown) => {
      const details = StepError.stepOf(cause) === 'tls' ? { cause, advice: CERTIFICATE_ADVICE } : { cause };
      throw failure(`is unreachable: ${cause instanceof DialError ? cause.why : messageOf(cause)}`, details);
    });

  const path = formatAddress({ ...to, host: serverNameOf(to.host) || to.host });
  const fields = Object.entries({ host: path, connection: 'keep-alive', ...proxy.headers() });
  socket.write(`CONNECT ${path} HTTP/1.1\r\n${fields.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`);
  const statusCode = await finalStatus(socket, failure);
  if (statusCode >= 200 && statusCode < 300) return socket;
  throw failure(`answered ${statusText(statusCode)}`, { advice: adviceForStatus(statusCode, to) });
}

/**
 * Reads the replies to CONNECT up to the final one, and leaves the rest in the socket. The HTTP client of Node.js takes an
 * interim reply for the result (RFC 9110, section 15.2), and judges the length headers, which a tunnel has to ignore (9.3.6).
 */
function finalStatus(socket: Socket, failure: (why: string, details?: object) => DialError): Promise<number> {
  return new Promise((resolve, reject) => {
    let text = '';
    let bytes = 0;
    const end = (result: number | DialError): void => {
      clearTimeout(timer);
      socket.off('readable', read).off('close', closed).off('end', closed).off('error', failed);
      if (typeof result === 'number') resolve(result);
      else reject(result);
    };
    const failed = (cause: unknown): void => end(failure(`opened no tunnel: ${messageOf(cause)}`, { cause }));
    const closed = (): void => failed(new Error('it closed the connection'));
    const read = (): void => {
      for (let byte: Buffer | null = socket.read(1); byte !== null; byte = socket.read(1)) {
        text += byte.toString('latin1');
        if (++bytes > REPLY_BYTES_MAX) return failed(new Error(`its reply exceeds ${REPLY_BYTES_MAX} bytes`));
        if (!'HTTP/'.startsWith(text.slice(0, 5))) return failed(new Error('its reply is not HTTP'));
        if (!text.endsWith('\n\r\n') && !text.endsWith('\n\n')) continue;
        const status = Number(/^HTTP\/\d\.\d +(\d{3})\s/.exec(text)?.[1] ?? 0);
        if (status === 0) return failed(new Error('its reply is not HTTP'));
        if (status >= 200) return end(status);
        text = '';
      }
    };
    const late = (): void => end(failure(`did not answer within ${LOOKUP_MS_MAX / 1_000} s`));
    const timer = setTimeout(late, LOOKUP_MS_MAX).unref();
    socket.on('readable', read).on('close', closed).on('end', closed).on('error', failed);
  });
}

function adviceForStatus(status: number, { port }: Address): string {
  if (status === 407)
    return 'Check the user and password in --proxy http://USER:PASSWORD@HOST:PORT (Basic authentication).';
  if (status >= 500) return 'Check the address, that the server runs, and that the proxy can reach it.';
  const other = port === 443 ? '' : ' Many proxies allow only port 443 (docs/operate/networks.md).';
  return `Check the proxy's credentials, and that it allows CONNECT to this host and port.${other}`;
}

/** An HTTP status with its standard phrase. The phrase that a stranger sent is not shown. */
export function statusText(status: number): string {
  return `${status} ${STATUS_CODES[status] ?? ''}`.trim();
}

/** Starts TLS as a web client does: the certificate must name the host, and come from a CA that Node.js trusts. */
export function secureForWeb(
  carrier: Socket,
  { host }: Address,
  { name, signal, onStep }: Attempt,
): Promise<TLSSocket> {
  onStep?.('tls');
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const socket = connect({ socket: carrier, host, servername: serverNameOf(host) });
    socket.setMaxSendFragment(SLOW_RECORD_BYTES_MAX);
    noteCarrier(socket, carrier);
    signal.addEventListener('abort', () => socket.destroy());
    socket.once('secureConnect', () => resolve(socket));
    socket.on('error', (cause) => {
      const details = socket.authorizationError ? { cause, advice: CERTIFICATE_ADVICE } : { cause };
      reject(new DialError(name, 'tls', `the TLS handshake failed: ${tlsReasonOf(cause)}`, details));
    });
  });
}

/** OpenSSL's own messages name its source files. */
export function tlsReasonOf(cause: unknown): string {
  const isNotTls = /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|wrong version number|packet length too long/;
  if (isNotTls.test(`${systemCodeOf(cause)} ${messageOf(cause)}`)) return 'the answer was not TLS';
  return messageOf(cause).trim();
}
