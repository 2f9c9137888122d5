import { quoted } from '../base/printable.js';
import { badLine, type Entry, entryFrom } from './entry.js';
import { isCode, jsonOfCell, textOfCell } from './record-cells.js';

/** Converts the rows of a CSV file to records, with a field for each column. */
export class RecordRows {
  readonly #names: readonly string[];
  readonly #key: number;
  readonly #separator: string;
  /** The columns whose cells are text, whatever their form. */
  readonly #textColumns: Set<number>;

  /** `line` is that of the header. Throws if two columns have the same name. */
  constructor(line: number, names: readonly string[], key: number, separator: string) {
    this.#names = names.map(textOfCell);
    const seen = new Set<string>();
    for (const name of this.#names) {
      if (name !== '' && seen.has(name)) throw badLine(line, `two columns are named ${quoted(name)}`, 'Rename one.');
      seen.add(name);
    }
    this.#key = key;
    this.#separator = separator;
    this.#textColumns = new Set([key]);
  }

  /** Notes the columns with codes, so that 10115 is text in a column that also has 01067. */
  preview(cells: readonly string[]): void {
    for (const [at, cell] of cells.entries()) if (isCode(cell)) this.#textColumns.add(at);
  }

  entry(line: number, cells: readonly string[]): Entry {
    const members: string[] = [];
    for (const [at, cell] of cells.entries()) {
      if (cell === '') continue;
      const name = this.#names[at] ?? '';
      if (name === '') throw badLine(line, `column ${at + 1} has no name`, 'Name it in the header, or remove it.');
      const json = this.#textColumns.has(at) ? JSON.stringify(textOfCell(cell)) : jsonOfCell(cell, this.#separator);
      members.push(`${JSON.stringify(name)}:${json}`);
    }
    const key = textOfCell(cells[this.#key] ?? '');
    if (key === '') throw badLine(line, `it has no ${this.#names[this.#key]}`, 'Complete the row, or remove it.');
    return entryFrom(line, { key, value: `{${members.join(',')}}`, base64: undefined, until: undefined });
  }
}
