import { checkKey, checkValue } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';

/** A key with its value from a file. */
export interface Entry {
  /** The line at which the entry begins, from 1. */
  readonly line: number;
  readonly key: string;
  readonly value: Uint8Array;
  /** The expiry in Unix milliseconds; null for none. */
  readonly untilMs: number | null;
  /** True if the next entry may begin in the same line. */
  readonly sharesLine?: boolean;
}

/** The fields of an entry as text, undefined where the file has none. */
export interface EntryText {
  readonly key: string;
  readonly value: string | undefined;
  readonly base64: string | undefined;
  readonly until: string | undefined;
}

const MOMENT = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/;

/** Converts the fields of an entry. Throws ERR_SYNTAX, ERR_INVALID_KEY or ERR_INVALID_VALUE, which name the line. */
export function entryFrom(line: number, { key, value, base64, until }: EntryText): Entry {
  if (value !== undefined && base64 !== undefined)
    throw badLine(line, 'it has both a value and base64', 'Remove one of them.');
  const bytes = base64 === undefined ? Buffer.from(value ?? '') : Buffer.from(base64, 'base64');
  if (base64 !== undefined && bytes.toString('base64').replace(/=+$/, '') !== base64.replace(/=+$/, '')) {
    throw badLine(line, 'its base64 is invalid', 'Use standard base64 without line breaks.');
  }
  const wrong = checkKey(key) ?? checkValue(bytes);
  if (wrong !== null) throw wrong.told(`line ${line}: ${wrong.message}`, wrong.code, 'invalid-line');
  const untilMs = until === undefined ? null : MOMENT.test(until) ? Date.parse(until) : Number.NaN;
  if (Number.isNaN(untilMs)) {
    const what = `"until" is not an RFC 3339 timestamp: ${JSON.stringify(until)}`;
    throw badLine(line, what, 'Include the time zone, as in 2030-01-31T08:00:00Z.');
  }
  return { line, key, value: bytes, untilMs };
}

export function badLine(line: number, message: string, advice: string, cause?: unknown): BaristaError {
  return new BaristaError('ERR_SYNTAX', `line ${line}: ${message}`, { advice, cause, reason: 'invalid-line' });
}

export type EntryFormat = 'jsonl' | 'csv';

/** The default format of a dump to this file. */
export function formatOfName(path: string): EntryFormat {
  return /\.csv$/i.test(path) ? 'csv' : 'jsonl';
}

/** True if the text can separate the columns of CSV. */
export function isSeparator(text: string): boolean {
  return /^[^"\r\n]$/.test(text);
}

export interface TextLine {
  readonly number: number;
  readonly text: string;
}

/** Lines that arrived together. */
export type TextPage = readonly TextLine[];

/** Yields entries as one array. If an entry cannot be read, it yields those before it and then throws. */
export function* together<T>(entries: Iterable<T>): Generator<readonly T[]> {
  const gathered: T[] = [];
  try {
    for (const entry of entries) gathered.push(entry);
  } catch (thrown) {
    yield gathered;
    throw thrown;
  }
  yield gathered;
}
