import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { textOfFile } from '../../base/file-text.js';
import { isPem, keyFileOf } from '../../net/tls/credentials.js';
import { statsOf } from '../../net/tls/folder.js';
import { readLimited } from '../../net/tls/limited-file.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { isWholeNumber, keyOf, partsOfValue } from './record.js';

/*
 * A replica with an empty or restored store knows no later revocation, and a stolen machine may be the first to call it.
 * So the CA's directory keeps the signed records that take access away. They reach a replica with its certificate: in
 * that file beside it, or in lines of its key file, where PEM allows any text. Only the CA's signature counts.
 */

export const REVOCATIONS_FILE = 'revocations.txt';
const FILE_BYTES_MAX = 64 * 1024 * 1024;
/** Half of the largest key file that a replica reads. */
const KEY_LINES_BYTES_MAX = 512 * 1024;
const LABEL = 'Barista record: ';
const LINE = new RegExp(`${LABEL}(\\S*)(\\s?)`, 'g');

/** Signed records, by their keys in the store. */
export type SignedRecords = ReadonlyMap<string, Uint8Array>;

export function lineOf(value: Uint8Array): string {
  return `${LABEL}${Buffer.from(value).toString('base64')}\n`;
}

/** The records in the file of a directory; none if it has no such file. Throws ERR_OPTION if that is unreadable. */
export function revocationsIn(folder: string): SignedRecords {
  const path = join(folder, REVOCATIONS_FILE);
  return existsSync(path) ? recordsIn(path) : new Map();
}

/** The lines for the key file of a new certificate: as many of the directory's as fit, except those that it has already. */
export function linesForKey(
  folder: string,
  except?: SignedRecords,
): { readonly text: string; readonly isComplete: boolean } {
  const all = [...revocationsIn(folder)].map(([key, value]) => (except?.has(key) ? '' : lineOf(value))).join('');
  const text = all.slice(0, all.lastIndexOf('\n', KEY_LINES_BYTES_MAX) + 1);
  return { text, isComplete: text === all };
}

/** The records that have come with a replica's credentials. */
export function revocationsWith(tls: TlsOptions): SignedRecords {
  const folders = [tls.cert, tls.ca].flatMap((path) => (path === undefined || isPem(path) ? [] : [dirname(path)]));
  const key = keyFileOf(tls) ?? tls.cert;
  // A pipe can be read only once, and the credentials need it.
  const isReadable = key !== undefined && (isPem(key) || statsOf(key)?.isFile() === true);
  return new Map([...folders.flatMap((folder) => [...revocationsIn(folder)]), ...(isReadable ? recordsIn(key) : [])]);
}

/** `source` is a path or PEM text. */
function recordsIn(source: string): SignedRecords {
  let text = source;
  try {
    if (!isPem(source)) text = textOfFile(readLimited(source, FILE_BYTES_MAX));
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', source);
  }
  return new Map(
    Array.from(text.matchAll(LINE), ([, encoded = '', end]) => {
      const value = Buffer.from(encoded, 'base64');
      const key = keyOfValue(value);
      if (key !== null && end !== '') return [key, value] as const;
      // To skip it would admit whom it revokes.
      const where = isPem(source) ? 'the option key' : source;
      throw new BaristaError('ERR_OPTION', `${where} has a damaged revocation`, {
        advice: 'Copy the complete file again.',
      });
    }),
  );
}

/** Null unless the value has the form of a signed record. */
function keyOfValue(value: Uint8Array): string | null {
  try {
    const { kind, name, version } = JSON.parse(partsOfValue(value)?.text ?? '');
    const isRecord = typeof kind === 'string' && typeof name === 'string' && isWholeNumber(version);
    return isRecord ? keyOf({ kind, name, version }, value) : null;
  } catch {
    return null;
  }
}
