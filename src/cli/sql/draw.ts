import { printable } from '../../base/printable.js';
import type { SqlResult, SqlValue } from '../../client/library.js';
import { asText } from '../../formats/entry-text.js';
import { printableLines } from '../printable-lines.js';
import type { Form } from './modes.js';
import { finiteReal, literalOf, nameInSql } from './schema.js';

/** The width of a longer string is approximated by its length, since measuring is slow. */
const MEASURED_MAX = 1_000;

/** The device that rows are printed on. */
export interface Screen {
  /**
   * The terminal's width in columns; null if the output is not a terminal. Long values are truncated only in a
   * terminal.
   */
  readonly width: number | null;
}

type Rows = Pick<SqlResult, 'columns' | 'rows'>;

let stringWidth = (text: string): number => text.length;

/** Loads the table of character widths. Until then each character counts as one column. */
export async function loadCharacterWidths(): Promise<void> {
  stringWidth = (await import('string-width')).default;
}

/** The borders of a table. */
const TABLE = { left: ' ', between: ' │ ', right: '', rule: '─', cross: '┼', end: '' };
const MARKDOWN = { left: '| ', between: ' | ', right: ' |', rule: '-', cross: '|', end: '|' };
/** The minimum width to which a column is narrowed. */
const CELL_MIN = 8;
/** The number of rows per output string. */
const ROWS_PER_WRITE = 1_000;

/** Renders a result, several rows at a time. Integers must be `bigint`, to distinguish them from reals. */
export function* draw(result: Rows, form: Form, screen: Screen): Generator<string> {
  const renderer = new Renderer(form, screen);
  yield* renderer.add(result);
  yield renderer.end();
}

/** Renders a result that arrives in chunks. */
export class Renderer {
  readonly #form: Form;
  readonly #screen: Screen;
  /** The column widths so far; null before the first chunk. */
  #widths: number[] | null = null;
  #rows = 0;

  constructor(form: Form, screen: Screen) {
    this.#form = form;
    this.#screen = screen;
  }

  *add(chunk: Rows): Generator<string> {
    if (chunk.columns.length === 0) return;
    const isFirst = this.#widths === null;
    this.#widths ??= chunk.columns.map(() => 1);
    let text = '';
    let count = 0;
    const context = { form: this.#form, screen: this.#screen, isFirst, widths: this.#widths };
    for (const line of LINES[this.#form.mode](chunk, context)) {
      text += line;
      if (++count % ROWS_PER_WRITE !== 0) continue;
      yield text;
      text = '';
    }
    this.#rows += chunk.rows.length;
    yield text;
  }

  /** Returns the trailer of the output. */
  end(): string {
    if (this.#form.mode !== 'json' || this.#widths === null) return '';
    return this.#rows === 0 ? '[]\n' : ']\n';
  }
}

/** The context for rendering one chunk. */
interface Context {
  readonly form: Form;
  readonly screen: Screen;
  /** True for the first chunk, which starts with the column names. */
  readonly isFirst: boolean;
  /** The column widths so far. */
  readonly widths: number[];
}

const LINES = {
  table: tableLines,
  markdown: tableLines,
  csv: csvLines,
  json: jsonLines,
  lines: valueLines,
  list: listLines,
  tabs: listLines,
  insert: insertLines,
};

/** Formats a value: a BLOB as in SQL, and a REAL so that it does not look like an INTEGER. */
export function textOf(value: SqlValue): string {
  if (value === null) return 'NULL';
  if (value instanceof Uint8Array) return `x'${Buffer.from(value).toString('hex')}'`;
  if (typeof value !== 'number') return `${value}`;
  if (Number.isFinite(value)) return finiteReal(value);
  return value > 0 ? 'Inf' : '-Inf';
}

/** Formats a value. `usual` is the mode's default text for NULL. */
function shown(value: SqlValue, { nullText }: Form, usual: string): string {
  return value === null ? (nullText ?? usual) : textOf(value);
}

/** Escapes control characters if the output is a terminal. */
export function safe(text: string, { width }: Screen): string {
  return width === null ? text : printableLines(text);
}

/** Renders aligned rows. A later chunk may need wider columns. */
function* tableLines({ columns, rows }: Rows, { form, screen, isFirst, widths: wide }: Context): Generator<string> {
  const isMarkdown = form.mode === 'markdown';
  const { left, between, right, rule, cross, end } = isMarkdown ? MARKDOWN : TABLE;
  const width = isMarkdown ? null : screen.width;
  const cellOf = (text: string): string => (isMarkdown ? printable(text).replaceAll('|', '\\|') : printable(text));
  const names = columns.map(({ name }) => cellOf(name));
  const cells = rows.map((row) => row.map((value) => cellOf(shown(value, form, 'NULL'))));
  const isNumeric = names.map((_, at) => rows.every((row) => !isText(row[at] ?? null)));
  const natural = names.map((name, at) =>
    cells.reduce((widest, row) => Math.max(widest, widthOf(row[at] ?? '')), Math.max(widthOf(name), wide[at] ?? 1)),
  );
  const widths = width === null ? natural : fitted(natural, width - between.length * (names.length - 1) - 2);
  const lineOf = (texts: readonly string[]): string =>
    `${left}${texts.map((text, at) => padded(text, widths[at] ?? 0, isNumeric[at] === true)).join(between)}${right}`.trimEnd();
  wide.splice(0, wide.length, ...widths);
  if (isFirst && form.headers !== false)
    yield `${lineOf(names)}\n${end}${widths.map((cell) => rule.repeat(cell + 2)).join(cross)}${end}\n`;
  for (const row of cells) yield `${lineOf(row)}\n`;
}

function isText(value: SqlValue): boolean {
  return typeof value === 'string' || value instanceof Uint8Array;
}

/** Returns the display width of a string. */
function widthOf(text: string): number {
  return text.length > MEASURED_MAX ? text.length : stringWidth(text);
}

/** Narrows the widest columns until all fit. */
function fitted(natural: readonly number[], room: number): readonly number[] {
  const widths = [...natural];
  let excess = widths.reduce((sum, cell) => sum + cell, 0) - room;
  while (excess > 0) {
    const widest = Math.max(...widths);
    if (widest <= CELL_MIN) break;
    const next = Math.max(CELL_MIN, ...widths.filter((cell) => cell < widest));
    const those = widths.flatMap((cell, at) => (cell === widest ? [at] : []));
    const less = Math.min(widest - next, Math.ceil(excess / those.length));
    for (const at of those) widths[at] = widest - less;
    excess -= less * those.length;
  }
  return widths;
}

/** Pads or truncates a string to a width. */
function padded(text: string, width: number, toRight: boolean): string {
  const own = widthOf(text);
  if (own > width) return padded(truncate(text, width), width, toRight);
  const space = ' '.repeat(width - own);
  return toRight ? space + text : text + space;
}

function truncate(text: string, width: number): string {
  let kept = '';
  let used = 1;
  for (const character of text) {
    used += stringWidth(character);
    if (used > width) break;
    kept += character;
  }
  return `${kept}…`;
}

function* csvLines({ columns, rows }: Rows, { form, screen, isFirst }: Context): Generator<string> {
  const separator = form.separator ?? ',';
  const field = (text: string): string =>
    /["\r\n]|^$|^\s|\s$/.test(text) || text.includes(separator) ? `"${text.replaceAll('"', '""')}"` : text;
  const lineOf = (fields: readonly string[]): string => safe(`${fields.join(separator)}\n`, screen);
  if (isFirst && form.headers !== false) yield lineOf(columns.map(({ name }) => field(asText(name))));
  // NULL is an empty field, and an empty string is a quoted one.
  for (const row of rows)
    yield lineOf(
      row.map((value) =>
        value === null ? (form.nullText ?? '') : field(typeof value === 'string' ? asText(value) : textOf(value)),
      ),
    );
}

/** Renders values unquoted, for programs that split lines. */
function* listLines({ columns, rows }: Rows, { form, screen, isFirst }: Context): Generator<string> {
  const separator = form.separator ?? (form.mode === 'tabs' ? '\t' : '|');
  const lineOf = (values: readonly string[]): string => safe(`${values.join(separator)}\n`, screen);
  if (isFirst && form.headers === true) yield lineOf(columns.map(({ name }) => name));
  for (const row of rows) yield lineOf(row.map((value) => shown(value, form, '')));
}

function* insertLines({ columns, rows }: Rows, { form, screen }: Context): Generator<string> {
  const names = form.headers === true ? `(${columns.map(({ name }) => nameInSql(name)).join(',')})` : '';
  const into = `${nameInSql(form.table)}${names}`;
  for (const row of rows) yield safe(`INSERT INTO ${into} VALUES(${row.map(literalOf).join(',')});\n`, screen);
}

function* jsonLines({ columns, rows }: Rows, { isFirst }: Context): Generator<string> {
  const names = columns.map(({ name }) => printable(JSON.stringify(name)));
  const objectOf = (row: readonly SqlValue[]): string =>
    `{${row.map((value, at) => `${names[at]}:${jsonOf(value)}`).join(',')}}`;
  for (const [at, row] of rows.entries()) yield `${isFirst && at === 0 ? '[' : ',\n'}${objectOf(row)}`;
}

function jsonOf(value: SqlValue): string {
  if (value === null) return 'null';
  if (typeof value === 'bigint') return `${value}`;
  if (typeof value !== 'number') return printable(JSON.stringify(textOf(value)));
  // JSON has no infinity, but parsers read this number as one.
  return Number.isFinite(value) ? finiteReal(value) : `${value < 0 ? '-' : ''}1e999`;
}

function* valueLines({ columns, rows }: Rows, { form, screen, isFirst }: Context): Generator<string> {
  const widest = Math.max(...columns.map(({ name }) => widthOf(name)));
  for (const [at, row] of rows.entries()) {
    const lines = row.map(
      (value, column) => `${padded(columns[column]?.name ?? '', widest, true)} = ${shown(value, form, 'NULL')}\n`,
    );
    yield safe(`${isFirst && at === 0 ? '' : '\n'}${lines.join('')}`, screen);
  }
}
