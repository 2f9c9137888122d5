import { lossyTextOf } from '../base/byte-codec.js';
import { printableLines } from './printable-lines.js';

/** Escapes users' data if standard output is a terminal. A pipe or a file gets the exact bytes. */
export function forStandardOutput<Data extends string | Uint8Array>(data: Data): Data | string {
  if (process.stdout.isTTY !== true) return data;
  return printableLines(typeof data === 'string' ? data : lossyTextOf(data));
}
