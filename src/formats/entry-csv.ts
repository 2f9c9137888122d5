import { quoted } from '../base/printable.js';
import {
  type CsvLayout,
  type CsvRow,
  csvRows,
  fieldsOf,
  hasSpacedFields,
  SEPARATORS,
  separatorsIn,
} from './csv-rows.js';
import { badLine, type Entry, entryFrom, type TextLine, type TextPage, together } from './entry.js';
import { fromText } from './entry-text.js';
import { RecordRows } from './record-rows.js';

export interface CsvForm {
  /** The columns of keys and values, by name, or without a header by number from 1. */
  readonly keyColumn: string | null;
  readonly valueColumn: string | null;
  /** True to load each row as a record, even if it has a column of values. */
  readonly records?: boolean;
  /** False if the first line is data. */
  readonly header: boolean;
  /** The separator; null to detect it from the header or a line like `sep=;`. */
  readonly separator: string | null;
}

/** The maximum number of lines above the header, such as a title. */
const ABOVE_HEADER_MAX = 20;

interface Columns extends CsvLayout {
  readonly count: number;
  readonly key: number;
  /** The index of the column; -1 if there is none. */
  readonly value: number;
  readonly base64: number;
  readonly until: number;
  /** The converter of rows that are records; null if a column has the values. */
  readonly records: RecordRows | null;
}

export async function* csvEntries(pages: AsyncIterable<TextPage>, form: CsvForm): AsyncGenerator<readonly Entry[]> {
  const above: TextLine[] = [];
  /** The lines of a header that so far end within a quoted name. */
  let begun: TextLine | null = null;
  const layoutAt = (line: TextLine, declared: string | null): Columns | null => {
    const separator = form.separator ?? declared;
    if (!form.header) return columnsNumbered(line, form, separator);
    const header = begun === null ? line : { number: begun.number, text: `${begun.text}\n${line.text}` };
    begun = endsWithinName(header.text) ? header : null;
    const columns = begun === null ? columnsNamed(header, form, separator) : null;
    if (columns === null && above.push(line) > ABOVE_HEADER_MAX) throw withoutHeader(above, form);
    return columns;
  };
  let hasHeader = false;
  for await (const { rows, layout } of csvRows(pages, layoutAt)) {
    hasHeader = true;
    yield* together(entriesOf(rows, layout));
  }
  if (!hasHeader) throw withoutHeader(above, form);
}

function endsWithinName(header: string): boolean {
  return header.split('"').length % 2 === 0 && /(?:^|[,;\t|])"[^"]*$/.test(header);
}

/** Finds a separator with which the line is a header that names the required columns; null if there is none. */
function columnsNamed({ number, text }: TextLine, form: CsvForm, known: string | null): Columns | null {
  for (const separator of known === null ? SEPARATORS : [known]) {
    const written = fieldsOf(text, separator);
    const names = written.map((name) => name.toLowerCase());
    const indexOf = (name: string): number => names.indexOf(name.trim().toLowerCase());
    const [key, value, base64] = [
      indexOf(form.keyColumn ?? 'key'),
      indexOf(form.valueColumn ?? 'value'),
      indexOf('base64'),
    ];
    const hasValues = value >= 0 || base64 >= 0;
    const isRecords = form.records === true || (!hasValues && form.keyColumn !== null && form.valueColumn === null);
    // A title may be the name of the key column, but it has no second cell.
    if (key < 0 || (isRecords ? names.filter((name) => name !== '').length < 2 : !hasValues)) continue;
    const records = isRecords ? new RecordRows(number, written, key, separator) : null;
    const layout = { separator, isSpaced: hasSpacedFields(text, separator), beginsBelow: true };
    return { ...layout, count: names.length, key, value, base64, until: indexOf('until'), records };
  }
  return null;
}

function columnsNumbered(line: TextLine, form: CsvForm, known: string | null): Columns {
  const [separator, another] = known === null ? separatorsIn(line.text) : [known];
  if (separator === undefined || another !== undefined) {
    const what = separator === undefined ? 'it has one column' : 'cannot detect the column separator';
    throw badLine(line.number, what, 'Specify it, for example: --separator ";" or --separator tab.');
  }
  const count = fieldsOf(line.text, separator).length;
  const [key, value] = [Number(form.keyColumn ?? 1) - 1, Number(form.valueColumn ?? 2) - 1];
  if (!(key in Array(count).fill(0) && value in Array(count).fill(0))) {
    throw badLine(
      line.number,
      `it has ${count} columns`,
      'Without a header, --key and --value take column numbers, starting at 1.',
    );
  }
  return { separator, count, key, value, base64: -1, until: -1, isSpaced: false, records: null };
}

function withoutHeader([first]: readonly TextLine[], { keyColumn, valueColumn, separator }: CsvForm): Error {
  const second = keyColumn !== null && valueColumn === null ? 'another' : quoted(valueColumn ?? 'value');
  const names = `${quoted(keyColumn ?? 'key')} and ${second}`;
  const has = first === undefined ? '' : `: ${quoted(first.text.trim())}`;
  const by = separator === null ? '' : ` between ${quoted(separator)}`;
  return badLine(
    first?.number ?? 1,
    `no header names the columns ${names}${by}${has}`,
    'Specify the columns with --key NAME --value NAME, or only --key NAME to load rows as records. Use --no-header if the first line is data.',
  );
}

function* entriesOf(rows: readonly CsvRow[], columns: Columns): Generator<Entry> {
  for (const { fields } of rows) columns.records?.preview(fields);
  for (const { fields, line } of rows) {
    if (fields.every((field) => field === '') || (fields.length === 1 && fields[0]?.trim() === '')) continue;
    if (fields.length > columns.count && fields.slice(columns.count).some((field) => field !== '')) {
      const what = `it has ${fields.length} columns, but the first line has ${columns.count}`;
      throw badLine(line, what, `Quote values that contain ${quoted(columns.separator)}.`);
    }
    if (columns.records !== null) {
      yield columns.records.entry(line, fields);
      continue;
    }
    // Only `dump` writes a column `base64`.
    const exact = columns.base64 < 0 ? (field: string): string => field : fromText;
    const [value, base64, until] = [columns.value, columns.base64, columns.until].map((at) => fields[at]);
    if (value === undefined && base64 === undefined) throw badLine(line, 'it has no value', 'Complete the line.');
    yield entryFrom(line, {
      key: exact(fields[columns.key] ?? ''),
      // An empty field is a value, unless `base64` has one.
      value: (base64 ?? '') === '' ? exact(value ?? '') : value || undefined,
      base64: (base64 ?? '') === '' ? undefined : exact(base64 ?? ''),
      until: until === '' ? undefined : until,
    });
  }
}
