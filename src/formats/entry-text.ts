import { printable } from '../base/printable.js';
import type { EntryFormat } from './entry.js';
import { type EntryFields, entryFields } from './entry-json.js';

/** The output format of a dump. */
export interface WrittenForm {
  readonly format: EntryFormat;
  /** The separator between columns of CSV. */
  readonly separator: string;
}

/** The text of a dump. */
export interface EntryLayout {
  readonly header: string;
  /** False if the text omits the time at which a value expires. */
  readonly hasExpiry: boolean;
  text(key: string, value: Uint8Array, expires?: number): string;
}

const COLUMNS = ['key', 'value', 'base64', 'until'] as const;

/** Returns the header of the file; empty for JSON lines. */
export function headerText({ format, separator }: WrittenForm): string {
  return format === 'jsonl' ? '' : `${COLUMNS.join(separator)}\n`;
}

/** Returns an entry with its line end, as `load` reads it. */
export function entryText(
  { format, separator }: WrittenForm,
  key: string,
  value: Uint8Array,
  expires?: number,
): string {
  const fields: EntryFields & { readonly value?: string; readonly base64?: string } = entryFields(key, value, expires);
  // JSON leaves DEL and C1 raw. Escaped, they parse to the same text.
  if (format === 'jsonl') return `${printable(JSON.stringify(fields))}\n`;
  return `${COLUMNS.map((column) => csvField(asText(fields[column] ?? ''), separator)).join(separator)}\n`;
}

/** Matches fields that a spreadsheet would evaluate as a formula, unless an apostrophe precedes them. */
const FORMULA = /^'*[=+\-@\t\r]/;
const NUMBER = /^[+-]?\d+([.,]\d+)?$/;

export function isFormula(field: string): boolean {
  return FORMULA.test(field);
}

/** Marks a field as text if a spreadsheet would evaluate it as a formula. */
export function asText(field: string): string {
  return FORMULA.test(field) && !NUMBER.test(field) ? `'${field}` : field;
}

/** Reverses `asText`. */
export function fromText(field: string): string {
  return field.startsWith("'") && FORMULA.test(field) ? field.slice(1) : field;
}

/**
 * Quotes a field if it would otherwise be read differently. That includes spaces at its ends, which spreadsheets
 * remove.
 */
export function csvField(text: string, separator: string): string {
  const isPlain = !text.includes(separator) && !/["\r\n]|^\s|\s$/.test(text);
  return isPlain ? text : `"${text.replaceAll('"', '""')}"`;
}
