import { type CsvError, type InfoRecord, type Options, type Parser, parse } from 'csv-parse';
import { parse as parseWhole } from 'csv-parse/sync';
import type { BaristaError } from '../base/errors.js';
import { badLine, type TextLine, type TextPage } from './entry.js';

/* The CSV reader of `barista load` and of the SQL shell's `.import`. It reads what spreadsheets and sqlite3 write. */

/** The separators that are detected automatically. */
export const SEPARATORS = [',', ';', '\t', '|'];
/** The maximum row size in bytes. A longer row must contain a stray quote. */
export const ROW_BYTES_MAX = 16 * 1024 * 1024;
/** The size, in characters, of the text of a batch of rows. It does not depend on how the file arrives. */
const BATCH_CHARS = 64 * 1024;

export interface CsvRow {
  /** The line at which it begins. */
  readonly line: number;
  readonly fields: readonly string[];
}

export interface CsvLayout {
  readonly separator: string;
  /** True if a space follows each separator. It then belongs to no field. */
  readonly isSpaced: boolean;
  /** True if the rows begin below the line that has shown the layout. */
  readonly beginsBelow?: boolean;
  /** True to accept a quote inside an unquoted field, as sqlite3 does. */
  readonly hasBareQuotes?: boolean;
}

/**
 * Yields the rows in batches, without blank ones. `layoutAt` gets the lines that are not blank until it returns a
 * layout, along with the separator that a first line such as `sep=;` declares. If it never does, nothing is yielded.
 * If a row cannot be read, the rows before it come first, and then an error that names the line.
 */
export async function* csvRows<Layout extends CsvLayout>(
  pages: AsyncIterable<TextPage>,
  layoutAt: (line: TextLine, declared: string | null) => Layout | null,
): AsyncGenerator<{ readonly rows: readonly CsvRow[]; readonly layout: Layout }> {
  let reader: RowReader<Layout> | null = null;
  let declared: string | null = null;
  let isFirst = true;
  try {
    for await (const page of withReturns(pages)) {
      for (const line of page) {
        if (reader === null) {
          if (line.text.trim() === '') continue;
          const [, separator] = (isFirst && /^"?sep=(.)"?\r?$/i.exec(line.text)) || [];
          declared ??= separator ?? null;
          if (separator !== undefined) continue;
          isFirst = false;
          const layout = layoutAt(line, declared);
          if (layout === null) continue;
          reader = new RowReader(layout, line.number + (layout.beginsBelow === true ? 1 : 0));
          if (layout.beginsBelow === true) continue;
        }
        if (reader.add(line.text) >= BATCH_CHARS) yield* reader.read('more');
      }
    }
  } catch (thrown) {
    if (reader !== null) yield* reader.read('cut');
    throw thrown;
  }
  if (reader !== null) yield* reader.read('end');
}

/** Feeds lines to one stream of csv-parse, and numbers its rows. */
class RowReader<Layout extends CsvLayout> {
  readonly #layout: Layout;
  readonly #parser: Parser;
  #text = '';
  #rows: CsvRow[] = [];
  /** The line at which the next row begins. */
  #line: number;
  /** The parser's count of lines after the last row. It also counts carriage returns, so it names no line. */
  #parsedLines = 0;

  constructor(layout: Layout, line: number) {
    this.#layout = layout;
    this.#line = line;
    const isLenient = layout.hasBareQuotes === true;
    this.#parser = parse({
      ...parserOptions(layout.separator, layout.isSpaced),
      relax_quotes: isLenient,
      raw: isLenient,
      max_record_size: ROW_BYTES_MAX,
      // The parser discards its buffered rows on an error, so they are collected here. Its types omit `raw`.
      on_record: ((row: string[] | { record: string[]; raw: string }, { lines }: InfoRecord) => {
        this.#parsedLines = lines;
        if (Array.isArray(row)) this.#take(row, null);
        else this.#take(row.record, row.raw);
        return null;
      }) as NonNullable<Options['on_record']>,
    });
    // The callbacks of `write` and `end` receive the error.
    this.#parser.on('error', () => undefined);
  }

  /** Returns the number of characters that have not been parsed. */
  add(line: string): number {
    this.#text += `${line}\n`;
    return this.#text.length;
  }

  /** Parses the added lines. If the input was `cut` by a fault, a row may be incomplete without being wrong. */
  async *read(input: 'more' | 'end' | 'cut'): AsyncGenerator<{ rows: readonly CsvRow[]; layout: Layout }> {
    const [parser, text] = [this.#parser, this.#text];
    if (parser.destroyed || parser.errored !== null) return;
    this.#text = '';
    const error = await new Promise<unknown>((done) =>
      input === 'more' ? parser.write(text, done) : parser.end(text, done as () => void),
    );
    yield { rows: this.#rows.splice(0), layout: this.#layout };
    if (error && !(input === 'cut' && (error as CsvError).code === 'CSV_QUOTE_NOT_CLOSED'))
      throw this.#explained(error);
  }

  /** `raw` is the text of the row if the parser is lenient, which makes it accept text after a closing quote too. */
  #take(fields: readonly string[], raw: string | null): void {
    const line = this.#line++;
    for (const field of fields) {
      if (field.includes('\n')) this.#line += field.split('\n').length - 1;
      if (field.startsWith('"') && raw?.includes(`"${field.replaceAll('"', '""')}"`) === false)
        throw unclosedQuote(line);
    }
    // Spreadsheets write empty rows.
    const isBlank =
      raw === null ? fields.every((field) => field === '') : !raw.includes('"') && fields.join('').trim() === '';
    if (!isBlank) this.#rows.push({ line, fields });
  }

  #explained(thrown: unknown): unknown {
    const { code, lines } = thrown as CsvError & { readonly lines?: number };
    if (lines === undefined) return thrown;
    // A stray quote is detected only at the next quote, which may be many lines below its row.
    if (code === 'CSV_QUOTE_NOT_CLOSED' || code === 'CSV_MAX_RECORD_SIZE' || lines > this.#parsedLines + 1)
      return unclosedQuote(this.#line, thrown);
    const advice = 'Quote the whole field, and double each quote inside it: "5"" pipe".';
    return badLine(this.#line, 'a field contains an unescaped quote', advice, thrown);
  }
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
    if (first !== undefined) isReturning ??= /\r[\s\S]/.test(withoutQuoted(first.text));
    if (isReturning !== true) yield page;
    else yield page.flatMap(({ text }) => text.split('\r').map((line) => ({ number: ++number, text: line })));
  }
}

export function withoutQuoted(line: string): string {
  return line.replace(/"[^"]*"/g, '');
}

/** Returns the known separators that a line has outside quotes. */
export function separatorsIn(line: string): readonly string[] {
  const bare = withoutQuoted(line);
  return SEPARATORS.filter((separator) => bare.includes(separator));
}

/** True if a space follows every separator of the header. */
export function hasSpacedFields(header: string, separator: string): boolean {
  const [, ...others] = header.split(separator);
  return others.length > 0 && others.every((name) => name.startsWith(' '));
}

/** Splits one line. It may be a title, or have another separator, and so need not be valid CSV. */
export function fieldsOf(text: string, separator: string): readonly string[] {
  try {
    const options = { ...parserOptions(separator, separator.trim() !== ''), relax_quotes: true };
    const [fields = []] = parseWhole(text.replace(/ *\r?$/, ''), options);
    return fields.map((name) => name.trim());
  } catch {
    return text.split(separator).map((name) => name.trim());
  }
}

function parserOptions(delimiter: string, ltrim: boolean) {
  return { delimiter, record_delimiter: ['\r\n', '\n'], relax_column_count: true, ltrim };
}

function unclosedQuote(line: number, cause?: unknown): BaristaError {
  const advice = 'Close the quote, and double each quote inside the field: "5"" pipe".';
  return badLine(line, 'a quoted field has no closing quote', advice, cause);
}
