import { BaristaError } from '../../base/errors.js';
import { didYouMean } from '../../base/nearest.js';

/** The output modes. */
export const MODES = ['table', 'csv', 'json', 'lines', 'list', 'tabs', 'markdown', 'insert'] as const;
export type Mode = (typeof MODES)[number];

/** sqlite3's names for some of the modes. */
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

/** The output settings. */
export interface Form {
  readonly mode: Mode;
  /** True to print the column names; null for the mode's default. */
  readonly headers: boolean | null;
  /** The column separator; null for the mode's default. */
  readonly separator: string | null;
  /** The text for NULL; null for the mode's default. */
  readonly nullText: string | null;
  /** The table name for the mode `insert`. */
  readonly table: string;
}

export function formOf(mode: Mode): Form {
  return { mode, headers: null, separator: null, nullText: null, table: 'table' };
}
