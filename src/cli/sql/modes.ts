import { BaristaError } from '../../base/errors.js';
import { didYouMean } from '../../base/nearest.js';

/** The forms in which rows are printed. */
export const MODES = ['table', 'csv', 'json', 'lines', 'list', 'tabs', 'markdown', 'insert'] as const;
export type Mode = (typeof MODES)[number];

/** The names that sqlite3 has for some of them. */
export const NAMES_OF_SQLITE: ReadonlyMap<string, Mode> = new Map([
  ['box', 'table'],
  ['column', 'table'],
  ['line', 'lines'],
]);

export function modeNamed(word: string): Mode {
  const mode = MODES.find((one) => one === word) ?? NAMES_OF_SQLITE.get(word);
  if (mode !== undefined) return mode;
  const advice = `Use one of ${MODES.join(', ')}.`;
  const message =
    word === '' ? '.mode requires MODE' : `unknown mode ${JSON.stringify(word)}${didYouMean(word, MODES)}`;
  throw new BaristaError('ERR_OPTION', message, { advice });
}

/** Says how rows are printed. */
export interface Form {
  readonly mode: Mode;
  /** True to begin with the names of the columns; null: as the mode has it. */
  readonly headers: boolean | null;
  /** The text between two values of a line; null: as the mode has it. */
  readonly separator: string | null;
  /** The text for NULL; null: as the mode has it. */
  readonly nullText: string | null;
  /** The table that the statements of `insert` name. */
  readonly table: string;
}

export function formOf(mode: Mode): Form {
  return { mode, headers: null, separator: null, nullText: null, table: 'table' };
}
