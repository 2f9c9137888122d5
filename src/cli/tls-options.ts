import { Option } from 'commander';
import { BaristaError } from '../base/errors.js';
import { isFolder } from '../net/tls/folder.js';
import type { TlsOptions } from '../net/tls/options.js';

/** The options of a command that name certificates. */
export interface TlsFlags {
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsCa?: string;
}

const CERTIFICATES = {
  replica:
    "the replica's certificate, or a directory created by `barista certs init`; the server then accepts only TLS",
  replicas: 'a directory created by `barista certs init`, with a certificate per replica; they then accept only TLS',
  user: 'your client certificate, for replicas that use TLS',
} as const;

/** Returns the option for the certificate of a replica, of several replicas, or of a user. */
export function tlsCertOption(owner: keyof typeof CERTIFICATES): Option {
  return new Option(`--tls-cert <${owner === 'replicas' ? 'dir' : 'file'}>`, CERTIFICATES[owner]);
}

export function tlsKeyOption(): Option {
  return new Option('--tls-key <file>', 'its private key (default: in the same file, or beside it as NAME.key)');
}

export function tlsCaOption(): Option {
  return new Option('--tls-ca <file>', 'the CA certificate (default: ca.crt beside the certificate)');
}

/** Returns the certificates that the options name; null if they name none. */
export function tlsOf({ tlsCert: cert, tlsKey: key, tlsCa: ca }: TlsFlags): TlsOptions | null {
  if (cert === undefined && key === undefined && ca === undefined) return null;
  return {
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
    ...(ca === undefined ? {} : { ca }),
  };
}

/** Like `tlsOf`, for a command that starts several replicas. Each needs its own certificate. */
export function tlsOfReplicas(words: TlsFlags): TlsOptions | null {
  const { tlsCert = '' } = words;
  const tls = tlsOf(words);
  if (tls === null || isFolder(tlsCert)) return tls;
  const message =
    `each replica needs its own certificate, but --tls-cert ${tlsCert} is not a certificate directory`.replace(
      '  ',
      ' ',
    );
  throw new BaristaError('ERR_OPTION', message, { advice: 'Create one: barista certs init DIR --replicas 1,2,3' });
}
