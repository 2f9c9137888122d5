import { BaristaError } from '../../base/errors.js';
import type { SqlResult, SqlValue } from '../../client/library.js';
import type { SqlCell, SqlTable } from '../../console/calls.js';
import { asText, csvField } from '../../formats/entry-text.js';

const ROWS_MAX = 1_000;
const CELLS_MAX = 20_000;
const CELL_LENGTH_MAX = 1_000;
/** The maximum characters of an export. The console and the browser each hold all of it in memory. */
const CSV_LENGTH_MAX = 64 * 1024 * 1024;
/**
 * Formulas that `asText` does not mark. It cannot: `load` would then remove an apostrophe that belongs to a value in an
 * earlier dump. The full-width signs are escaped because the bundled command is loaded as Latin-1.
 */
const DISGUISED_FORMULA = /^\s+[=+\-@]|^\s*[\uff1d\uff0b\uff0d\uff20]/;

/** Reads as much of a result as the page shows. */
export async function tableOf(
  statement: string,
  pieces: AsyncIterable<SqlResult>,
): Promise<{ readonly table: SqlTable; readonly changes: number }> {
  let result: SqlResult = { columns: [], rows: [], changes: 0, lastInsertRowid: 0 };
  let isCut = false;
  for await (const piece of pieces) {
    const room = Math.min(ROWS_MAX, Math.floor(CELLS_MAX / piece.columns.length)) - result.rows.length;
    result = { ...piece, rows: [...result.rows, ...piece.rows.slice(0, room).map((row) => row.map(shortened))] };
    isCut = piece.rows.length > room;
    if (isCut) break;
  }
  const rows = result.rows.map((row) => row.map(cellOf));
  const isUncut = !isCut && rows.every((row) => row.every(({ text }) => text.length <= CELL_LENGTH_MAX));
  const [columns, csv] = [result.columns.map(({ name }) => name), isUncut ? await csvOf([result]) : null];
  return { table: { columns, rows, isCut, statement, csv }, changes: result.changes };
}

/** Drops most of what a cell cannot show, but leaves enough to see that it is too long. */
function shortened(value: SqlValue): SqlValue {
  if (typeof value === 'string') return value.slice(0, CELL_LENGTH_MAX + 1);
  return value instanceof Uint8Array ? Buffer.from(value.subarray(0, CELL_LENGTH_MAX)) : value;
}

function textOf(value: SqlValue): string {
  // Integers are read as bigints, so a number is a REAL.
  if (typeof value === 'number') return String(value).replace(/^-?\d+$/, '$&.0');
  return value instanceof Uint8Array ? `0x${Buffer.from(value).toString('hex')}` : String(value);
}

function cellOf(value: SqlValue): SqlCell {
  if (value === null) return { kind: 'null', text: 'NULL' };
  const text = textOf(value);
  const kind = typeof value === 'string' ? 'text' : value instanceof Uint8Array ? 'blob' : 'number';
  return { kind, text: text.length > CELL_LENGTH_MAX ? `${text.slice(0, CELL_LENGTH_MAX)}…` : text };
}

/** Writes a result as CSV. NULL is an empty field, and the empty string is quoted. */
export async function csvOf(pieces: AsyncIterable<SqlResult> | Iterable<SqlResult>): Promise<string> {
  const lineOf = (row: readonly SqlValue[]): string => `${row.map(fieldOf).join(',')}\r\n`;
  let csv = '';
  for await (const { columns, rows } of pieces) {
    csv ||= lineOf(columns.map(({ name }) => name));
    csv += rows.map(lineOf).join('');
    if (csv.length <= CSV_LENGTH_MAX) continue;
    const advice = 'Select fewer rows, or export them with barista sql.';
    throw new BaristaError('ERR_OPTION', `the result is larger than ${CSV_LENGTH_MAX / 1024 ** 2} MiB`, { advice });
  }
  // Without a byte-order mark, Excel reads the file in a legacy encoding.
  return /\P{ASCII}/u.test(csv) ? `\ufeff${csv}` : csv;
}

function fieldOf(value: SqlValue): string {
  if (value === null) return '';
  if (typeof value !== 'string') return textOf(value);
  const text = DISGUISED_FORMULA.test(value) ? `'${value}` : asText(value);
  // In some locales a spreadsheet splits at semicolons, and a formula could begin after one.
  return value === '' ? '""' : csvField(text, value.includes(';') ? ';' : ',');
}
