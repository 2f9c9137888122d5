import { type CsvError, parse } from 'csv-parse/sync';
import { quoted } from '../base/printable.js';
import { declaredSeparator, hasSpacedFields, parserOptions, SEPARATORS, unclosedQuote } from './csv-dialect.js';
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
/** The size, in characters, of the text that is parsed at a time. */
const CHUNK_CHARS = 64 * 1024;
/** The maximum record length, in characters. A longer record must contain a stray quote. */
const RECORD_CHARS_MAX = 8 * 1024 * 1024;

interface Columns {
  readonly separator: string;
  readonly count: number;
  readonly key: number;
  /** The index of the column; -1 if there is none. */
  readonly value: number;
  readonly base64: number;
  readonly until: number;
  /** True if a space follows each separator of the header. It then belongs to no field. */
  readonly isSpaced: boolean;
  /** The converter of rows that are records; null if a column has the values. */
  readonly records: RecordRows | null;
}

export async function* csvEntries(pages: AsyncIterable<TextPage>, form: CsvForm): AsyncGenerator<readonly Entry[]> {
  const above: TextLine[] = [];
  let columns: Columns | null = null;
  let separator = form.separator;
  let text = '';
  let from = 0;
  let isWithinQuotes = false;
  /** The lines of a header that so far end within a quoted name. */
  let begun: TextLine | null = null;
  try {
    for await (const page of withReturns(pages)) {
      for (const line of page) {
        if (columns === null) {
          const declared = declaredSeparator(line.text);
          if (declared !== undefined && above.length === 0) {
            separator ??= declared;
            continue;
          }
          if (line.text.trim() === '') continue;
          const header: TextLine =
            begun === null ? line : { number: begun.number, text: `${begun.text}\n${line.text}` };
          begun = form.header && endsWithinName(header.text) ? header : null;
          if (!form.header) columns = columnsNumbered(line, form, separator);
          else if (begun === null) columns = columnsNamed(header, form, separator);
          if (columns === null && above.push(line) > ABOVE_HEADER_MAX) throw withoutHeader(above, form);
          if (columns === null || form.header) continue;
        }
        if (text === '') from = line.number;
        text += `${line.text}\n`;
        if (countOf('"', line.text) % 2 === 1) isWithinQuotes = !isWithinQuotes;
        if (text.length < (isWithinQuotes ? RECORD_CHARS_MAX : CHUNK_CHARS)) continue;
        const whole = text;
        text = '';
        yield* together(parsed(whole, from, columns));
      }
    }
  } catch (thrown) {
    // The complete records before the unreadable line are returned first.
    if (columns !== null && text !== '' && !isWithinQuotes) yield* together(parsed(text, from, columns));
    throw thrown;
  }
  if (columns === null) throw withoutHeader(above, form);
  if (text !== '') yield* together(parsed(text, from, columns));
}

/**
 * Also splits lines at carriage returns, if the first line has one. Classic Mac OS ends records with carriage returns,
 * and lines within quotes with line feeds.
 */
async function* withReturns(pages: AsyncIterable<TextPage>): AsyncGenerator<TextPage> {
  let isReturning: boolean | null = null;
  let number = 0;
  for await (const page of pages) {
    const [first] = page;
    if (first !== undefined) isReturning ??= /\r[\s\S]/.test(first.text.replace(/"[^"]*"/g, ''));
    if (isReturning !== true) yield page;
    else yield page.flatMap(({ text }) => text.split('\r').map((line) => ({ number: ++number, text: line })));
  }
}

function endsWithinName(header: string): boolean {
  return countOf('"', header) % 2 === 1 && /(?:^|[,;\t|])"[^"]*$/.test(header);
}

function countOf(character: string, text: string): number {
  let count = 0;
  for (let at = text.indexOf(character); at >= 0; at = text.indexOf(character, at + 1)) count++;
  return count;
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
    const isSpaced = hasSpacedFields(text, separator);
    return { separator, count: names.length, key, value, base64, until: indexOf('until'), isSpaced, records };
  }
  return null;
}

function columnsNumbered(line: TextLine, form: CsvForm, known: string | null): Columns {
  const fitting = known === null ? SEPARATORS.filter((separator) => line.text.includes(separator)) : [known];
  const [separator, another] = fitting;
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

/** Splits one line. It may be a title, or have another separator, and so need not be valid CSV. */
function fieldsOf(text: string, separator: string): readonly string[] {
  try {
    const [fields = []] = parse(text.replace(/ *\r?$/, ''), {
      ...parserOptions(separator, separator.trim() !== ''),
      relax_quotes: true,
    });
    return fields.map((name) => name.trim());
  } catch {
    return text.split(separator).map((name) => name.trim());
  }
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

function* parsed(text: string, from: number, columns: Columns): Generator<Entry> {
  for (const { fields, line } of previewed(recordsOf(text, from, columns), columns.records)) {
    // Spreadsheets write empty rows.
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

/** Shows all the rows of a chunk to `records` before it yields the first. */
function* previewed(rows: Iterable<CsvRecord>, records: RecordRows | null): Generator<CsvRecord> {
  for (const chunk of together(rows)) {
    for (const { fields } of chunk) records?.preview(fields);
    yield* chunk;
  }
}

interface CsvRecord {
  readonly line: number;
  readonly fields: readonly string[];
}

/** An error of csv-parse, with the lines and the records that it had read. */
type ParseError = CsvError & { readonly lines: number; readonly records: number };

/** Reads the records of a text. If one cannot be read, the records before it come first, and then the error. */
function* recordsOf(text: string, from: number, { separator, isSpaced }: Columns): Generator<CsvRecord> {
  if (!text.includes('"')) {
    // Without quotes each line is a record, and each separator ends a field.
    for (const [at, line] of text.slice(0, -1).split('\n').entries()) {
      const fields = line.replace(/\r$/, '').split(separator);
      yield { line: from + at, fields: isSpaced ? fields.map((field) => field.trimStart()) : fields };
    }
    return;
  }
  const options = parserOptions(separator, isSpaced);
  let line = from;
  const numbered = (fields: readonly string[]): CsvRecord => {
    const record = { line, fields };
    line += 1 + fields.reduce((count, field) => count + countOf('\n', field), 0);
    return record;
  };
  let records: readonly (readonly string[])[];
  let error: ParseError | null = null;
  try {
    records = parse(text, options);
  } catch (thrown) {
    error = thrown as ParseError;
    records = error.records === 0 ? [] : parse(text, { ...options, to: error.records });
  }
  yield* records.map(numbered);
  if (error === null) return;
  // A stray quote is detected only at the next quote, which may be many lines below its record.
  if (error.code === 'CSV_QUOTE_NOT_CLOSED' || from + error.lines - 1 > line) throw unclosedQuote(line, error);
  const advice = 'Quote the whole field, and double each quote inside it: "5"" pipe".';
  throw badLine(line, 'a field contains an unescaped quote', advice, error);
}
