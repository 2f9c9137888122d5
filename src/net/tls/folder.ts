import { existsSync, type Stats, statSync } from 'node:fs';
import { join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import type { TlsOptions } from './options.js';

/*
 * A folder of certificates, as `barista certs init` makes it: ca.crt, replica-ID.crt and user-NAME.crt, each with its
 * private key beside it in a file that ends in .key.
 */

export const AUTHORITY = 'ca';

/** Returns the name of a certificate's file, without its ending. An id may have characters that a file name may not. */
export function fileNameOf(kind: 'replica' | 'user', name: string): string {
  return `${kind}-${encodeURIComponent(name).replaceAll('*', '%2A')}`;
}

/** Returns what the system says of a path; null if it says nothing, also since it may not or since this is no path. */
export function statsOf(path: string): Stats | null {
  try {
    return statSync(path);
  } catch {
    return null;
  }
}

export function isFolder(path: string): boolean {
  return statsOf(path)?.isDirectory() === true;
}

/**
 * Returns the options for one replica. Where `cert` is a folder, the replica's certificate in it is taken. Throws
 * ERR_OPTION if there is none.
 */
export function optionsOfReplica(options: TlsOptions, id: string): TlsOptions {
  const { cert } = options;
  if (cert === undefined || !isFolder(cert)) return options;
  const own = join(cert, `${fileNameOf('replica', id)}.crt`);
  if (existsSync(own)) return { ...options, cert: own };
  const advice = `Make it: barista certs add ${cert} replica ${id}`;
  throw new BaristaError('ERR_OPTION', `${cert} has no certificate of replica ${id}`, { advice });
}
