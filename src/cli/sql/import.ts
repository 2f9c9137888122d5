import { BaristaError } from '../../base/errors.js';
import { formatCount } from '../../base/printable.js';
import {
  type CsvLayout,
  type CsvRow,
  csvRows,
  hasSpacedFields,
  ROW_BYTES_MAX,
  separatorsIn,
  withoutQuoted,
} from '../../formats/csv-rows.js';
import { badLine, type TextLine, type TextPage } from '../../formats/entry.js';
import { fromText } from '../../formats/entry-text.js';
import { ScriptBytes } from '../../formats/script-bytes.js';
import { type DecimalMark, isNumericType, NumberReader } from './numbers.js';
import type { TextPart } from './parts.js';
import { withoutDatabase } from './parts.js';
import { literalOf, nameInSql, type Query, tableNamed } from './schema.js';

export interface ImportOptions {
  readonly table: string;
  readonly separator: string | null;
  readonly skip: number;
  /** Null to detect it from the file's values. */
  readonly decimal: DecimalMark | null;
}

/** The savepoint that wraps an import. It starts a transaction, or nests in the open one. */
export const SAVEPOINT = 'barista_import';

/** The number of characters to read ahead to detect the decimal mark. */
const LOOKAHEAD_MAX = 4 * 1024 * 1024;

/** Converts the rows of a CSV file to statements. */
export class CsvImport {
  readonly #query: Query;
  readonly #options: ImportOptions;
  readonly #numbers: NumberReader;
  #isCommaSeparated = true;
  #rows = 0;
  #shortRows = 0;
  #firstShort = 0;
  /** A warning that the first line may be a header; empty if it cannot be. */
  #headerWarning = '';
  /** The columns of the created table; null if the table already existed. */
  #createdColumns: readonly string[] | null = null;

  constructor(query: Query, options: ImportOptions) {
    this.#query = query;
    this.#options = options;
    this.#numbers = new NumberReader(options.decimal);
  }

  /** Yields the statements, each with the line of its row. */
  async *parts(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<readonly TextPart[], undefined> {
    const { table: name, separator, skip } = this.#options;
    const table = await tableNamed(this.#query, name);
    const existing = table?.columns.map((column) => column.name) ?? null;
    let into: Target | null = null;
    let held: CsvRow[] = [];
    let heldLength = 0;
    yield [partOf(`SAVEPOINT ${SAVEPOINT};`, 1)];
    const layoutAt = (line: TextLine, declared: string | null): CsvLayout =>
      layoutOf(line, separator ?? declared, existing?.length);
    for await (const { rows, layout } of csvRows(linesAfter(skip, chunks), layoutAt)) {
      const [first, ...others] = rows;
      if (first === undefined) continue;
      const parts: TextPart[] = [];
      let data = rows;
      if (into === null) {
        const header = existing === null ? newColumns(first.fields) : this.#headerOf(first, existing);
        if (existing === null) {
          this.#createdColumns = header;
          const columns = header?.map((column) => `${nameInSql(column)} TEXT`).join(', ');
          parts.push(partOf(`CREATE TABLE ${nameInSql(name)}(${columns});`, first.line));
        }
        if (header !== null) data = others;
        const words = header === null ? '' : `(${header.map(nameInSql).join(',')})`;
        const numeric = (header ?? existing ?? []).map((column) =>
          isNumericType(table?.columns.find((one) => one.name === column)?.type ?? '') ? column : null,
        );
        into = { text: `INSERT INTO ${nameInSql(name)}${words} VALUES`, numeric };
        this.#isCommaSeparated = layout.separator === ',';
      }
      for (const { fields } of data)
        for (const [at, column] of into.numeric.entries()) if (column !== null) this.#numbers.observe(fields[at] ?? '');
      for (const row of data) held.push(row);
      // A later row may show what a number like 1,234 means.
      if (this.#numbers.isUndecided) heldLength += data.reduce((sum, { fields }) => sum + fields.join().length, 0);
      if (!this.#numbers.isUndecided || heldLength > LOOKAHEAD_MAX) {
        for (const row of held) parts.push(this.#insert(row, into));
        held = [];
      }
      yield parts;
    }
    const target = into;
    if (target !== null) yield held.map((row) => this.#insert(row, target));
    if (into === null && existing === null) {
      const advice = 'A new table requires a header line with the column names.';
      throw new BaristaError('ERR_SYNTAX', 'the file is empty', { advice });
    }
    yield [partOf(`RELEASE ${SAVEPOINT};`, 1)];
    return undefined;
  }

  /** A summary of the import. */
  get outcome(): string {
    const rows = `${formatCount(this.#rows)} ${this.#rows === 1 ? 'row' : 'rows'} imported`;
    if (this.#createdColumns === null) return `${rows}\n`;
    return `${rows} into the new table ${this.#options.table}(${this.#createdColumns.join(', ')}), all as TEXT. For numeric columns, create the table first.\n`;
  }

  /** Warnings about data that may have been misread; empty if there are none. */
  get warning(): string {
    const warnings = `${this.#headerWarning}${this.#numbers.warning(!this.#isCommaSeparated)}`;
    if (this.#shortRows === 0) return warnings;
    const rows = this.#shortRows === 1 ? 'A row has' : `${formatCount(this.#shortRows)} rows have`;
    return `${warnings}${rows} fewer values than columns, and NULL in the others: line ${this.#firstShort}${this.#shortRows === 1 ? '' : ' is the first'}\n`;
  }

  /** Returns the columns that the first line names; null if it is a data row. */
  #headerOf({ line, fields }: CsvRow, columns: readonly string[]): readonly string[] | null {
    const names = columnsNamed(fields, columns);
    const known = names.filter((name) => name !== null);
    if (known.length === names.length) return known;
    const unknown = fields[names.indexOf(null)] ?? '';
    if (known.length > 0)
      this.#headerWarning = `Line ${line} was imported as a row, because the table has no column ${JSON.stringify(unknown)}. To skip it, use --skip ${line}.\n`;
    return null;
  }

  #insert({ line, fields }: CsvRow, { text, numeric }: Target): TextPart {
    const count = numeric.length;
    if (fields.slice(count).some((field) => field !== '')) {
      const what = `it has ${fields.length} values for ${count} ${count === 1 ? 'column' : 'columns'}`;
      const advice = 'Quote values that contain the separator. To skip lines above the header, use --skip N.';
      throw badLine(line, what, advice);
    }
    if (fields.length < count && this.#shortRows++ === 0) this.#firstShort = line;
    this.#rows++;
    const values = numeric.map((column, at) => {
      const field = fields[at];
      if (field === undefined) return literalOf(null);
      return literalOf(column === null ? fromText(field) : this.#numbers.read(field, column, line));
    });
    return partOf(`${text}(${values.join(',')});`, line);
  }
}

interface Target {
  /** The common prefix of the INSERT statements. */
  readonly text: string;
  /** For each value, the name of its column if that is numeric, and otherwise null. */
  readonly numeric: readonly (string | null)[];
}

async function* linesAfter(skip: number, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<TextPage> {
  const lines = new ScriptBytes(withoutDatabase(chunks), ROW_BYTES_MAX);
  for await (const page of lines.pages((line, error) => error.told(`line ${line}: ${error.message}`)))
    yield page.filter(({ number }) => number > skip);
}

/** Reads the layout from the first line. Of several separators, the one that gives the table's `columns` counts. */
function layoutOf({ number, text }: TextLine, known: string | null, columns: number | undefined): CsvLayout {
  const bare = withoutQuoted(text);
  const present = known === null ? separatorsIn(text) : [known];
  const fitting = present.filter((one) => bare.split(one).length === columns);
  const [separator = ',', another] = fitting.length === 1 ? fitting : present;
  if (another === undefined) return { separator, isSpaced: hasSpacedFields(bare, separator), hasBareQuotes: true };
  throw badLine(number, 'cannot detect the column separator', 'Set the separator first, for example: .separator ";"');
}

function partOf(text: string, line: number): TextPart {
  return { text, line, isCommand: false };
}

/** Names the columns of a new table as sqlite3 does: duplicate names get their position appended. */
function newColumns(fields: readonly string[]): readonly string[] {
  const names = fields.map((field) => fromText(field).trim());
  // Spreadsheets write trailing separators.
  while (names.length > 1 && names.at(-1) === '') names.pop();
  const lower = names.map((name) => name.toLowerCase());
  return names.map((name, at) => {
    const isOnly = lower.indexOf(lower[at] ?? '') === lower.lastIndexOf(lower[at] ?? '');
    return isOnly && name !== '' ? name : `${name || 'column'}_${at + 1}`;
  });
}

/** Returns the columns that the first line names, with null for a name that the table lacks. */
function columnsNamed(fields: readonly string[], columns: readonly string[]): readonly (string | null)[] {
  const names = fields.map((field) => fromText(field).trim().toLowerCase());
  while (names.length > 1 && names.at(-1) === '') names.pop();
  return names.map((name, at) => {
    const isFirst = names.indexOf(name) === at;
    return (isFirst ? columns.find((column) => column.toLowerCase() === name) : undefined) ?? null;
  });
}
