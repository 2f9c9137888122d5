import { BaristaError } from '../../base/errors.js';
import { didYouMean } from '../../base/nearest.js';
import { MODES } from './modes.js';

/** A command, as `.help` shows it. */
interface Command {
  readonly name: string;
  /** Its arguments, optional ones in brackets. Their names also drive completion. */
  readonly words: string;
  readonly summary: string;
}

/** The width of the usage column in `.help`. */
const WIDTH = 21;

const LIST = [
  { name: '.tables', words: '[LIKE]', summary: "list tables and views, optionally LIKE 'order%'" },
  { name: '.schema', words: '[TABLE]', summary: 'print the CREATE statements' },
  { name: '.indexes', words: '[TABLE]', summary: 'list indexes' },
  {
    name: '.import',
    words: 'FILE TABLE',
    summary: `import a CSV file; --skip N skips lines,\n${' '.repeat(WIDTH + 2)}--decimal comma|point sets the decimal mark`,
  },
  { name: '.read', words: 'FILE', summary: 'execute the statements of a file' },
  { name: '.mode', words: 'MODE', summary: `set the output mode:\n${' '.repeat(WIDTH + 2)}${MODES.join(', ')}` },
  { name: '.headers', words: 'on|off', summary: 'print column names' },
  { name: '.nullvalue', words: 'TEXT', summary: 'set the text printed for NULL' },
  {
    name: '.separator',
    words: 'TEXT',
    summary: 'set the column separator, also for .import',
  },
  { name: '.once', words: 'FILE', summary: 'write the next result to a file' },
  { name: '.output', words: '[FILE]', summary: 'redirect output to a file, or back to the screen' },
  { name: '.print', words: '[TEXT]', summary: 'print a line' },
  { name: '.timer', words: 'on|off', summary: 'print the duration of each statement' },
  { name: '.bail', words: 'on', summary: 'stop a script at its first error (always on)' },
  { name: '.dump', words: '[LIKE]', summary: 'print the schema and rows as SQL' },
  { name: '.backup', words: 'FILE', summary: 'save the database as an SQLite file' },
  { name: '.restore', words: 'FILE', summary: 'replace the database with an SQLite file' },
  { name: '.databases', words: '', summary: 'list the databases and their sizes' },
  { name: '.drop', words: 'DATABASE', summary: 'drop a database on all members' },
  { name: '.help', words: '', summary: 'this' },
  { name: '.quit', words: '', summary: 'exit; also .exit and Ctrl-D' },
  { name: '.exit', words: '', summary: '' },
] as const satisfies readonly Command[];

export type CommandName = (typeof LIST)[number]['name'];
export const COMMANDS: readonly Command[] = LIST;

const NAMES = LIST.map(({ name }) => name);

export const HELP = `Statements end with a semicolon and may span several lines.\nEach dot command goes on its own line:\n${COMMANDS.filter(
  ({ summary }) => summary !== '',
)
  .map(({ name, words, summary }) => `  ${`${name} ${words}`.padEnd(WIDTH)}${summary}\n`)
  .join('')}`;

/** Advice for sqlite3 commands that are not supported. */
const INSTEAD: Readonly<Record<string, string>> = {
  '.cd': 'Specify files by their full paths.',
  '.changes':
    'The prompt always prints the number of changed rows. In a script, use: begin; update ...; select changes(); commit;',
  '.clone': 'Use: .backup FILE',
  '.echo': 'Remove it, or print your own lines with .print.',
  '.eqp': 'Use: explain query plan SELECT ...;',
  '.excel': 'Use .mode csv and .once FILE before the statement.',
  '.explain': 'Use: explain SELECT ...; or: explain query plan SELECT ...;',
  '.fullschema': 'Type: .schema',
  '.indices': 'Type: .indexes',
  '.open': 'Exit with .quit, then run: barista sql DATABASE',
  '.parameter': 'Write the values into the statement.',
  '.save': 'Use: .backup FILE',
  '.shell': 'Exit with .quit, or use another terminal.',
  '.show': 'Remove it, and set each setting explicitly with .mode, .headers and so on.',
  '.system': 'Exit with .quit, or use another terminal.',
  '.timeout': 'Remove it, or pass --timeout to barista sql.',
  '.width': 'Remove it: columns are sized to their values. .mode lines shows long values in full.',
};

/**
 * Returns a dot command that starts a line inside a statement, which suggests a missing semicolon; null if there is
 * none.
 */
export function commandWithin(statement: string): string | null {
  const words = statement.matchAll(/\n[ \t]*(\.[a-z]+)\b/g);
  return [...words].map(([, word]) => word).find((word) => NAMES.some((name) => name === word)) ?? null;
}

/** Finds a command by its name or a unique prefix. */
export function commandNamed(word: string): CommandName {
  const beginning = NAMES.filter((name) => name.startsWith(word));
  const found = NAMES.find((name) => name === word) ?? (beginning.length === 1 ? beginning[0] : undefined);
  if (found !== undefined) return found;
  const instead = INSTEAD[word];
  const near = instead !== undefined ? '' : didYouMean(word, NAMES);
  const advice = instead ?? '.help lists the commands.';
  throw new BaristaError('ERR_OPTION', `unknown command ${word}${near}`, { advice });
}
