import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type Address, formatAddress, isWebAddress, tcpAddressOf } from '../base/address.js';
import { DialError } from '../base/dial-error.js';
import { BaristaError, messageOf } from '../base/errors.js';
import { promised } from '../base/outcome.js';
import { noteCarrier } from './carrier.js';
import { type Attempt, reach, secureForWeb, statusText } from './dial-proxy.js';
import type { TcpOptions } from './dial-tcp.js';
import { LINK_PATH, LINK_SOCKET_OPTIONS, LINK_SUBPROTOCOL, LinkStream } from './link-stream.js';
import type { HttpProxy } from './proxy.js';

/** Connects through a proxy, a WebSocket or both. The cluster's own TLS runs inside, from end to end. */
export async function openTunnel(
  address: Address,
  { proxy, secure, expects, onread, isBudgeted, onStep }: TcpOptions & { readonly proxy?: HttpProxy | undefined },
  signal: AbortSignal,
): Promise<Socket> {
  const refusal = secure?.refusalOf(expects) ?? null;
  if (refusal !== null) throw refusal;
  if (secure === undefined && isWebAddress(address)) throw needsCertificates(address);
  const attempt = { name: address, signal, isBudgeted, onStep };
  const carrier = await reach(tcpAddressOf(address), proxy, attempt);

  let socket = carrier;
  if (secure !== undefined) {
    const stream = isWebAddress(address) ? await openLink(carrier, address, attempt) : carrier;
    signal.throwIfAborted();
    onStep?.('tls');
    const secured = secure.connect({ socket: stream }, address);
    noteCarrier(secured, carrier);
    signal.addEventListener('abort', () => secured.destroy());
    secured.once('close', () => stream.destroy());
    socket = await promised<Socket>((done) => secure.handshake(secured, address, expects ?? null, done));
  }
  if (onread !== undefined) {
    // Node.js ignores `onread` for a socket that exists already.
    const { callback } = onread();
    socket.on('data', (chunk: Buffer) => callback(chunk.length, chunk));
  }
  return socket;
}

export function needsCertificates(address: Address): BaristaError {
  return new BaristaError('ERR_OPTION', `the address ${formatAddress(address)} requires certificates`, {
    advice: "Add --tls-cert or --tls-ca (library: tls). The cluster's own TLS runs inside the WebSocket.",
  });
}

async function openLink(carrier: Socket, address: Address, attempt: Attempt): Promise<Duplex> {
  const url = address.host.endsWith(LINK_PATH) ? address.host : `${address.host}${LINK_PATH}`;
  const { WebSocket } = await import('ws');
  const socket = url.startsWith('wss:') ? await secureForWeb(carrier, tcpAddressOf(address), attempt) : carrier;
  attempt.signal.throwIfAborted();
  attempt.onStep?.('proxy');
  return new Promise((resolve, reject) => {
    const failed = (why: string, advice: string): void => reject(new DialError(address, 'proxy', why, { advice }));
    const webSocket = new WebSocket(url, [LINK_SUBPROTOCOL], {
      ...LINK_SOCKET_OPTIONS,
      createConnection: () => socket,
    });
    webSocket
      .once('open', () => resolve(new LinkStream(webSocket).on('error', () => undefined)))
      .once('unexpected-response', (_request, { statusCode = 0 }) =>
        failed(`the web server or reverse proxy answered ${statusText(statusCode)}`, adviceForStatus(statusCode)),
      )
      .on('error', (cause) =>
        failed(`the web server or reverse proxy opened no WebSocket: ${messageOf(cause)}`, adviceForStatus(0)),
      );
  });
}

function adviceForStatus(status: number): string {
  if (status >= 500) return 'Check that the replica runs, and that the reverse proxy can reach its web port.';
  return `Check that the replica runs with --web-links, and that the reverse proxy passes WebSocket upgrades for ${LINK_PATH} to its web port.`;
}
