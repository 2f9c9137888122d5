import { createHash, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isIP } from 'node:net';
import { type Address, formatAddress } from '../base/address.js';
import { BaristaError } from '../base/errors.js';
import { isExposed } from './exposure.js';
import { isLoopback } from './local-network.js';

/** The address of a metrics port, and who may use it. */
export interface MetricsAccess extends Address {
  /** The bearer token that admits other machines; absent: there is none. */
  readonly token?: string | undefined;
  /** True to serve other machines without a token, if there is none. */
  readonly insecure?: boolean | undefined;
}

/** True if the request may be served. Otherwise it has been answered. */
export type MetricsGate = (request: IncomingMessage, response: ServerResponse) => boolean;

/** Returns the gate of a port that is not bound yet. Rejects with ERR_OPTION if it would serve other machines by accident. */
export async function openMetricsGate(access: MetricsAccess): Promise<MetricsGate> {
  const { token, insecure, host } = access;
  if (token === undefined && (await isExposed(access))) {
    if (insecure === true) return () => true;
    const advice = 'Add --metrics-token-file FILE, or on a trusted network --insecure.';
    const message = `other machines can reach the metrics port ${formatAddress(access)}, which has no authentication`;
    throw new BaristaError('ERR_OPTION', message, { advice });
  }

  return ({ headers, socket }, response) => {
    const given = /^bearer +(.+)$/i.exec(headers.authorization ?? '')?.[1];
    if (token !== undefined && given !== undefined && timingSafeEqual(hashOf(given), hashOf(token))) return true;
    if (!isLoopback(socket.remoteAddress)) {
      response.writeHead(401, { 'www-authenticate': 'Bearer' }).end('send the token of --metrics-token-file\n');
      return false;
    }
    if (isOwnName(headers.host, host)) return true;
    response.writeHead(403).end('this host name is not allowed; use localhost, an IP address or --metrics-host\n');
    return false;
  };
}

/** After DNS rebinding, a browser sends the name of a foreign site. Only load balancers send no name. */
function isOwnName(header: string | undefined, listening: string): boolean {
  if (header === undefined || header === '') return true;
  const name = URL.parse(`http://${header}`)?.hostname.replace(/^\[|[\].]$/g, '') ?? '';
  return isIP(name) !== 0 || /(?:^|\.)localhost$/.test(name) || name === listening.toLowerCase();
}

function hashOf(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
