import { type CsvError, type InfoRecord, type Options, type Parser, parse } from 'csv-parse';
import { declaredSeparator, hasSpacedFields, parserOptions, SEPARATORS, unclosedQuote } from './csv-dialect.js';
import { badLine } from './entry.js';
import { ScriptBytes } from './script-bytes.js';

/** The maximum row size in bytes, which exceeds that of a statement. */
const ROW_BYTES_MAX = 16 * 1024 * 1024;
const QUOTED = /"(?:[^"]|"")*"/g;

export interface CsvRow {
  /** The line at which it begins. */
  readonly line: number;
  readonly fields: readonly string[];
  readonly separator: string;
}

export interface CsvOptions {
  /** The separator; null to detect it from the first line. */
  readonly separator: string | null;
  /** The number of leading lines to skip. */
  readonly skip: number;
  /** The number of columns that the rows probably have; null if that is not known. */
  readonly columns: number | null;
}

/** A record of csv-parse with the option `raw`. */
interface ParsedRecord {
  readonly record: readonly string[];
  readonly raw: string;
}

/** Reads the rows of a CSV file as spreadsheets and sqlite3 write them, without empty ones. Errors name the line. */
export async function* csvRows(
  chunks: AsyncIterable<Uint8Array>,
  { separator, skip, columns }: CsvOptions,
): AsyncGenerator<readonly CsvRow[], undefined> {
  const texts = textsOf(new ScriptBytes(chunks, ROW_BYTES_MAX), skip);
  const { value: first } = await texts.next();
  if (first === undefined) return undefined;
  const [beginning = ''] = first.text.split('\n', 1);
  const declared = declaredSeparator(beginning);
  const header = declared === undefined ? beginning : (first.text.split('\n', 2)[1] ?? '');
  const bare = header.replace(QUOTED, '');
  const delimiter = separator ?? declared ?? separatorOf(bare, first.line, columns);
  let rows: CsvRow[] = [];
  /** The line after the last row. */
  let next = first.line;
  const take = ({ record, raw }: ParsedRecord, { lines }: InfoRecord): null => {
    next = first.line + lines;
    const line = raw.includes('"') ? next - record.join('').split('\n').length : next - 1;
    if (record.some((field) => field.startsWith('"') && !raw.includes(`"${field.replaceAll('"', '""')}"`)))
      throw unclosedQuote(line);
    // Spreadsheets write empty rows.
    if (raw.includes('"') || record.some((field) => field.trim() !== ''))
      rows.push({ line, fields: record, separator: delimiter });
    return null;
  };
  const parser = parse({
    ...parserOptions(delimiter, hasSpacedFields(bare, delimiter)),
    relax_quotes: true,
    skip_empty_lines: true,
    max_record_size: ROW_BYTES_MAX,
    from_line: declared === undefined ? 1 : 2,
    raw: true,
    // The parser discards its buffered rows on an error, so collect them here. Its types omit `raw`.
    on_record: take as unknown as NonNullable<Options['on_record']>,
  });
  const rowsOf = async (text: string | null): Promise<readonly CsvRow[]> => {
    rows = [];
    await written(parser, text);
    return rows;
  };
  try {
    yield await rowsOf(first.text);
    for await (const { text } of texts) yield await rowsOf(text);
    yield await rowsOf(null);
  } catch (thrown) {
    const { code } = thrown as CsvError;
    throw code === 'CSV_QUOTE_NOT_CLOSED' || code === 'CSV_MAX_RECORD_SIZE' ? unclosedQuote(next, thrown) : thrown;
  }
  return undefined;
}

/** Feeds text to the parser; null ends the input. */
function written(parser: Parser, text: string | null): Promise<void> {
  return new Promise((resolve, reject) => {
    parser.once('error', reject);
    const done = (): void => {
      parser.off('error', reject);
      resolve();
    };
    if (text === null) parser.end(done);
    else parser.write(text, (error) => (error ? undefined : done()));
  });
}

/** Yields the lines in batches, starting at the first non-empty one. */
async function* textsOf(
  lines: ScriptBytes,
  skip: number,
): AsyncGenerator<{ readonly line: number; readonly text: string }, undefined> {
  let hasBegun = false;
  do {
    let text = '';
    let from = 0;
    for (let line = lines.take(); line !== null; line = lines.take()) {
      if (line.kind !== 'text') throw line.error.told(`line ${line.number}: ${line.error.message}`);
      if (!hasBegun && (line.number <= skip || line.text.trim() === '')) continue;
      if (text === '') from = line.number;
      hasBegun = true;
      text += `${line.text}\n`;
    }
    if (text !== '') yield { line: from, text };
  } while (await lines.more());
  return undefined;
}

/** Detects the separator from the first line, given without its quoted fields. */
function separatorOf(bare: string, line: number, columns: number | null): string {
  const present = SEPARATORS.filter((one) => bare.includes(one));
  const fitting = present.filter((one) => bare.split(one).length === columns);
  const [found = ',', another] = fitting.length === 1 ? fitting : present;
  if (another === undefined) return found;
  const advice = 'Set the separator first, for example: .separator ";"';
  throw badLine(line, 'cannot detect the column separator', advice);
}
