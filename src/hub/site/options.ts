import { isIP } from 'node:net';
import { BaristaError } from '../../base/errors.js';
import { quoted } from '../../base/printable.js';
import type { HttpProxy } from '../../net/proxy.js';
import type { Pace } from '../limits.js';

/** How a replica reaches its hub. */
export interface HubOptions {
  /** The workers, each as `host:port` or as a `wss://` or `ws://` URL. */
  readonly workers: readonly string[];
  /** The token from `barista hub add`; absent if the replica's certificate identifies the site. */
  readonly token?: string | undefined;
  /** The CA of the workers' certificates, as a file path or in PEM; absent: the system's CAs. */
  readonly ca?: string | undefined;
  readonly proxy?: HttpProxy | undefined;
  readonly pace?: Pace | undefined;
}

/** Returns the URLs of the workers. Throws ERR_OPTION if the options are invalid. */
export function workerUrlsOf({ workers, token, ca }: HubOptions, hasCertificate: boolean): readonly URL[] {
  if (!Array.isArray(workers) || workers.length === 0) {
    throw new BaristaError('ERR_OPTION', "hub must be an array of addresses, such as ['hub-1:7080']");
  }
  if (token !== undefined && (typeof token !== 'string' || !/^[\w-]{1,200}$/.test(token))) {
    throw new BaristaError('ERR_OPTION', 'the hub token is malformed', {
      advice: 'Use the token that `barista hub add` printed.',
    });
  }
  const urls = workers.map((worker) => urlOf(worker, ca !== undefined));
  if (token !== undefined || (hasCertificate && urls.every(({ protocol }) => protocol === 'wss:'))) return urls;
  const advice = 'Pass the token from `barista hub add` with --hub-token-file (library: hubToken).';
  throw new BaristaError('ERR_OPTION', 'a site needs a token for its hub, or a certificate and TLS to the hub', {
    advice,
  });
}

/** A bare address uses TLS unless it is on this machine, so a token crosses a network in the clear only on request. */
function urlOf(worker: string, hasCa: boolean): URL {
  const isBare = /^[^/]+:\d+$/.test(worker);
  const text = isBare ? `ws://${worker}` : worker;
  const url = /^wss?:\/\/[^#@]+$/.test(text) && URL.canParse(text) ? new URL(text) : null;
  if (url === null) {
    throw new BaristaError('ERR_OPTION', `${quoted(String(worker))} is not the address of a hub worker`, {
      advice: 'Use HOST:PORT, or a wss:// or ws:// URL.',
    });
  }
  const { hostname } = url;
  const isLocal =
    hostname === 'localhost' || hostname === '[::1]' || (isIP(hostname) === 4 && hostname.startsWith('127.'));
  return isBare && (hasCa || !isLocal) ? new URL(`wss://${worker}`) : url;
}
