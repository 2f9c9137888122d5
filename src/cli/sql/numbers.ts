import { formatCount } from '../../base/printable.js';
import { badLine } from '../../formats/entry.js';

export type DecimalMark = '.' | ',';

/** The number formats that SQLite parses without conversion. */
const PLAIN = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i;
/** A number as it is written with each decimal mark: sign, integer part with or without grouping, fraction, exponent. */
const FORMS: Readonly<Record<DecimalMark, RegExp>> = {
  '.': /^([+-]?)(\d*|[1-9]\d{0,2}(?:(?:,\d{3})+|(?: \d{3})+|(?:'\d{3})+)|[1-9]\d?(?:,\d\d)+,\d{3})(?:\.(\d+))?(e[+-]?\d+)?$/i,
  ',': /^([+-]?)(\d*|[1-9]\d{0,2}(?:(?:\.\d{3})+|(?: \d{3})+|(?:'\d{3})+))(?:,(\d+))?(e[+-]?\d+)?$/i,
};
const ADVICE = 'Specify the decimal mark: .import --decimal comma FILE TABLE, or --decimal point.';

/** True for a declared type with a numeric affinity, unless it is one that programs use for dates, flags or documents. */
export function isNumericType(type: string): boolean {
  if (/int/i.test(type)) return !/point|interval/i.test(type);
  return !/char|clob|text|blob/i.test(type) && /real|floa|doub|num|dec|money/i.test(type);
}

/** Reads the values of numeric columns as spreadsheets write them: with a decimal comma, or with grouped thousands. */
export class NumberReader {
  /** The decimal marks that the user specified, or that unambiguous values in the file use. */
  readonly #marks = new Set<DecimalMark>();
  readonly #given: DecimalMark | null;
  #hasAmbiguous = false;
  /** The first ambiguous value, and the decimal mark that was assumed for it. */
  #assumed: {
    readonly line: number;
    readonly column: string;
    readonly text: string;
    readonly mark: DecimalMark;
  } | null = null;
  /** By column, the values that are not numbers. */
  readonly #nonNumeric = new Map<string, { count: number; readonly line: number; readonly text: string }>();

  constructor(given: DecimalMark | null) {
    this.#given = given;
    if (given !== null) this.#marks.add(given);
  }

  /** True if a value is ambiguous, and no other value has revealed the decimal mark yet. */
  get isUndecided(): boolean {
    return this.#hasAmbiguous && this.#marks.size === 0;
  }

  /** Learns the decimal mark from a value that can be read in only one way. */
  observe(field: string): void {
    if (this.#given !== null || !/[.,]/.test(field)) return;
    const text = normalized(field);
    const [point, comma] = [readAs('.', text), readAs(',', text)];
    this.#hasAmbiguous ||= point !== null && comma !== null;
    if ((point === null) === (comma === null)) return;
    const mark = point === null ? ',' : '.';
    this.#marks.add(mark);
    if (this.#assumed === null || this.#assumed.mark === mark) return;
    const { line, column, text: value } = this.#assumed;
    throw ambiguous(line, column, value);
  }

  /** Returns the number in SQLite's notation, or the field itself if it is not a number. Throws if it is ambiguous. */
  read(field: string, column: string, line: number): string {
    if (/^-?\d*$/.test(field) && field !== '-') return field;
    const text = normalized(field);
    const [point, comma] = [readAs('.', text), readAs(',', text)];
    const [isPoint, isComma] = [this.#marks.has('.'), this.#marks.has(',')];
    if (this.#given !== null && (point ?? comma) !== null && readAs(this.#given, text) === null) {
      const mark = this.#given === ',' ? 'comma' : 'point';
      throw badLine(
        line,
        `${JSON.stringify(field)} in column ${column} is not a number with a decimal ${mark}`,
        ADVICE,
      );
    }
    if (point === null || comma === null || point === comma) {
      return point ?? comma ?? (PLAIN.test(text) ? text : this.#keep(field, column, line));
    }
    if (isPoint === isComma && (isComma || !PLAIN.test(text))) throw ambiguous(line, column, field);
    this.#assumed ??= { line, column, text: field, mark: isComma ? ',' : '.' };
    return isComma ? comma : point;
  }

  /** Describes the values that were stored as text; empty if there are none. `mayBeComma`: the separator is not a comma. */
  warning(mayBeComma: boolean): string {
    const lines = [...this.#nonNumeric].map(([column, { count, line, text }]) => {
      const values = count === 1 ? 'A value' : `${formatCount(count)} values`;
      const what = count === 1 ? 'is not a number, and was' : 'are not numbers, and were';
      return `${values} in the numeric column ${column} ${what} stored as text: ${JSON.stringify(text.slice(0, 40))} in line ${line}\n`;
    });
    if (this.#assumed !== null && mayBeComma && this.#marks.size === 0) {
      const { line, column, text } = this.#assumed;
      lines.push(
        `${text} in line ${line}, column ${column}, was read with a decimal point. If it groups thousands, import with --decimal comma.\n`,
      );
    }
    return lines.join('');
  }

  #keep(field: string, column: string, line: number): string {
    const known = this.#nonNumeric.getOrInsertComputed(column, () => ({ count: 0, line, text: field }));
    known.count += 1;
    return field;
  }
}

/** Replaces the typographic spaces, apostrophes and minus signs of spreadsheets. */
function normalized(field: string): string {
  return field
    .trim()
    .replace(/[\u00a0\u2009\u202f]/g, ' ')
    .replaceAll('\u2019', "'")
    .replace('\u2212', '-');
}

/** Returns a number in SQLite's notation; null if the text is not one with this decimal mark. */
function readAs(mark: DecimalMark, text: string): string | null {
  const [, sign = '', whole = '', fraction, exponent = ''] = FORMS[mark].exec(text) ?? [];
  if (whole === '' && fraction === undefined) return null;
  return `${sign}${whole.replace(/\D/g, '')}${fraction === undefined ? '' : `.${fraction}`}${exponent}`;
}

function ambiguous(line: number, column: string, text: string): Error {
  const [point, comma] = (['.', ','] as const).map((mark) => readAs(mark, normalized(text)));
  return badLine(line, `${JSON.stringify(text)} in column ${column} can mean ${point} or ${comma}`, ADVICE);
}
