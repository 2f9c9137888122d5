import { existsSync, type Stats, statSync } from 'node:fs';
import { join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import type { TlsOptions } from './options.js';

/*
 * A certificate directory, as created by `barista certs init`: ca.crt, replica-ID.crt and user-NAME.crt, each with its
 * private key in a .key file of the same name.
 */

export const AUTHORITY = 'ca';

/** Returns a certificate's file name without the extension, escaping characters that file names do not allow. */
export function fileNameOf(kind: 'replica' | 'user', name: string): string {
  return `${kind}-${encodeURIComponent(name).replaceAll('*', '%2A')}`;
}

/** `statSync`, but null on any error, including denied access and an invalid path. */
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
 * Returns the options for one replica. If `cert` is a directory, selects the replica's certificate in it. Throws
 * ERR_OPTION if there is none.
 */
export function optionsOfReplica(options: TlsOptions, id: string): TlsOptions {
  const { cert } = options;
  if (cert === undefined || !isFolder(cert)) return options;
  const own = join(cert, `${fileNameOf('replica', id)}.crt`);
  if (existsSync(own)) return { ...options, cert: own };
  const advice = `Create it: barista certs add ${cert} replica ${id}`;
  throw new BaristaError('ERR_OPTION', `${cert} has no certificate for replica ${id}`, { advice });
}
