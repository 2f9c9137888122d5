import { Buffer } from 'buffer/index.js';
import { SCRIPT_BYTES_MAX } from '../messages.js';

/*
 * A script in the fragment of an address: `#script=LENGTH.TEXT`, with its UTF-8 in base64url. Mail and chat programs
 * leave those characters alone, and the length reveals a link that was cut short. Shared links depend on this format.
 */

/** Null if the script is too large. */
export function fragmentOf(text: string): string | null {
  const bytes = Buffer.from(text);
  if (bytes.length > SCRIPT_BYTES_MAX) return null;
  return `#script=${bytes.length}.${bytes.toString('base64').replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')}`;
}

/** Null if the fragment is damaged. */
export function scriptIn(fragment: string): string | null {
  const [, length, encoded = ''] = /^#script(?:=|%3D)(\d+)\.([\w-]*)/i.exec(fragment) ?? [];
  const bytes = Buffer.from(encoded, 'base64');
  return bytes.length === Number(length) ? bytes.toString() : null;
}
