import type { SqlResult } from '../../client/sql/sql.js';
import type { SqlValue } from '../../group/machine/sql-values.js';

/* Formats rows as ReSqlite's servers do, with Go's formats for numbers, booleans and times. */

/** Go uses exponent notation outside this range. */
const EXPONENT_MIN = -4;
const EXPONENT_MAX = 5;
/** Integers in time columns are seconds since 1970, or milliseconds above this value. */
const SECONDS_MAX = 1e12;
const TIMES = ['date', 'datetime', 'timestamp'];
/** Matches strings that are times. A trailing `Z` is ignored. */
const TIME = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d?)(:\d\d)(:\d\d)?(?:\.(\d+))?([+-]\d\d:\d\d)?)?Z?$/;

/** Returns a line for each row. Integers must be read as `bigint`, to distinguish them from reals. */
export function printRows({ columns, rows }: Pick<SqlResult, 'columns' | 'rows'>): Buffer {
  const types = columns.map(({ type }) => type?.toLowerCase() ?? '');
  const parts: Uint8Array[] = [];
  let text = '';
  for (const row of rows) {
    for (const [at, value] of row.entries()) {
      const printed = print(value, types[at] ?? '');
      if (at > 0) text += ' | ';
      if (typeof printed === 'string') text += printed;
      else {
        parts.push(Buffer.from(text), printed);
        text = '';
      }
    }
    text += '\n';
  }
  return Buffer.concat([...parts, Buffer.from(text)]);
}

function print(value: SqlValue, type: string): string | Uint8Array {
  switch (typeof value) {
    case 'number':
      return printReal(value);
    case 'string':
      return TIMES.includes(type) ? printTime(value) : value;
    case 'bigint':
      if (type === 'boolean') return `${value > 0n}`;
      return TIMES.includes(type) ? printMoment(Number(value)) : `${value}`;
    default:
      return value ?? '';
  }
}

/** Prints the shortest representation that round-trips, like `1`, `0.99` or `1e+06`. */
export function printReal(value: number): string {
  if (!Number.isFinite(value)) return value > 0 ? '+Inf' : '-Inf';
  if (Object.is(value, -0)) return '-0';
  const [digits, power = ''] = value.toExponential().split('e');
  if (Number(power) >= EXPONENT_MIN && Number(power) <= EXPONENT_MAX) return `${value}`;
  return `${digits}e${power.charAt(0)}${power.slice(1).padStart(2, '0')}`;
}

/** Prints a time like `2009-01-01T00:00:00Z`. Any other string is returned unchanged. */
export function printTime(text: string): string {
  const [, date, hour = '00', minute = ':00', second = ':00', fraction = '', zone = 'Z'] = TIME.exec(text) ?? [];
  const time = `${date}T${hour.padStart(2, '0')}${minute}${second}`;
  const read = new Date(`${time}Z`);
  // Date would roll February 30 over into March.
  if (Number.isNaN(read.getTime()) || !read.toISOString().startsWith(time)) return text;
  const digits = fraction.slice(0, 9).replace(/0+$/, '');
  return `${time}${digits === '' ? '' : `.${digits}`}${zone === '+00:00' ? 'Z' : zone}`;
}

function printMoment(since1970: number): string {
  const ms = Math.abs(since1970) > SECONDS_MAX ? since1970 : since1970 * 1_000;
  const time = new Date(ms);
  return Number.isNaN(time.getTime()) ? `${since1970}` : printTime(time.toISOString());
}
