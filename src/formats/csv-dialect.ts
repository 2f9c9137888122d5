import type { BaristaError } from '../base/errors.js';
import { badLine } from './entry.js';

/* The CSV dialect that `barista load` and the SQL shell's `.import` share. */

/** The separators that are detected automatically. */
export const SEPARATORS = [',', ';', '\t', '|'];

/** Returns the separator that a line such as `sep=;` declares, as spreadsheets write it. */
export function declaredSeparator(line: string): string | undefined {
  return /^"?sep=(.)"?\r?$/i.exec(line)?.[1];
}

/** True if a space follows every separator of the header. Such spaces belong to no field. */
export function hasSpacedFields(header: string, separator: string): boolean {
  const [, ...others] = header.split(separator);
  return others.length > 0 && others.every((name) => name.startsWith(' '));
}

/** Returns the options for csv-parse. */
export function parserOptions(delimiter: string, ltrim: boolean) {
  return { delimiter, record_delimiter: ['\r\n', '\n'], relax_column_count: true, ltrim };
}

export function unclosedQuote(line: number, cause?: unknown): BaristaError {
  const advice = 'Close the quote, and double each quote inside the field: "5"" pipe".';
  return badLine(line, 'a quoted field has no closing quote', advice, cause);
}
