import { BaristaError } from '../../base/errors.js';
import { didYouMean } from '../../base/nearest.js';
import { MODES } from './modes.js';

/** A command, as `.help` shows it. */
interface Command {
  readonly name: string;
  /** The words behind it, those in brackets if they may be left out. They also say what completes them. */
  readonly words: string;
  readonly does: string;
}

/** The width of a command with its words, in `.help`. */
const WIDTH = 21;

const LIST = [
  { name: '.tables', words: '[LIKE]', does: "the tables and views, like 'order%'" },
  { name: '.schema', words: '[TABLE]', does: 'the statements that made them' },
  { name: '.indexes', words: '[TABLE]', does: 'the names of the indexes' },
  {
    name: '.import',
    words: 'FILE TABLE',
    does: `add the rows of a CSV file; --skip N leaves out lines,\n${' '.repeat(WIDTH + 2)}--decimal comma|point says how numbers are written`,
  },
  { name: '.read', words: 'FILE', does: 'carry out the statements of a file' },
  { name: '.mode', words: 'MODE', does: `how rows are printed:\n${' '.repeat(WIDTH + 2)}${MODES.join(', ')}` },
  { name: '.headers', words: 'on|off', does: 'print the names of the columns' },
  { name: '.nullvalue', words: 'TEXT', does: 'what is printed for NULL' },
  {
    name: '.separator',
    words: 'TEXT',
    does: 'what stands between values, also in files for .import',
  },
  { name: '.once', words: 'FILE', does: 'write the next rows to a file' },
  { name: '.output', words: '[FILE]', does: 'write all that follows to a file, or print it again' },
  { name: '.print', words: '[TEXT]', does: 'print a line' },
  { name: '.timer', words: 'on|off', does: 'say how long each statement took' },
  { name: '.bail', words: 'on', does: 'a text ends at its first error, also without this' },
  { name: '.dump', words: '[LIKE]', does: 'print statements that make the tables and their rows' },
  { name: '.backup', words: 'FILE', does: 'write a copy of the database, for sqlite3 too' },
  { name: '.restore', words: 'FILE', does: 'replace the whole database by that in a file of SQLite' },
  { name: '.databases', words: '', does: 'the databases of the group, with their sizes' },
  { name: '.drop', words: 'DATABASE', does: 'remove a whole database, for everybody' },
  { name: '.help', words: '', does: 'this' },
  { name: '.quit', words: '', does: 'leave; so do .exit and Ctrl-D' },
  { name: '.exit', words: '', does: '' },
] as const satisfies readonly Command[];

export type CommandName = (typeof LIST)[number]['name'];
export const COMMANDS: readonly Command[] = LIST;

const NAMES = LIST.map(({ name }) => name);

export const HELP = `Statements end with a semicolon, and may go over several lines.
Commands stand on a line of their own:
${COMMANDS.filter(({ does }) => does !== '')
  .map(({ name, words, does }) => `  ${`${name} ${words}`.padEnd(WIDTH)}${does}\n`)
  .join('')}`;

/** The advice for commands of sqlite3 that are not here. */
const INSTEAD: Readonly<Record<string, string>> = {
  '.cd': 'Name files with their folders.',
  '.changes':
    'Leave it out: the prompt says how many rows were changed. In a text: begin; update ...; select changes(); commit;',
  '.clone': 'Type: .backup FILE',
  '.echo': 'Leave it out, or print lines of your own with .print.',
  '.eqp': 'Type: explain query plan SELECT ...;',
  '.excel': 'Type .mode csv, and .once FILE before the statement.',
  '.explain': 'Type: explain SELECT ...; or: explain query plan SELECT ...;',
  '.fullschema': 'Type: .schema',
  '.indices': 'Type: .indexes',
  '.open': 'Leave with .quit, and type: barista sql DATABASE',
  '.parameter': 'Write the values into the statement.',
  '.save': 'Type: .backup FILE',
  '.shell': 'Leave with .quit, or use another terminal.',
  '.show': 'Leave it out: .mode, .headers and others say anew what holds.',
  '.system': 'Leave with .quit, or use another terminal.',
  '.timeout': 'Leave it out, or say --timeout to barista sql.',
  '.width': 'Leave it out: columns are as wide as their values. .mode lines shows long ones whole.',
};

/** Returns the command that stands on a line within a statement, which probably lacks its semicolon; null if none does. */
export function commandWithin(statement: string): string | null {
  const words = statement.matchAll(/\n[ \t]*(\.[a-z]+)\b/g);
  return [...words].map(([, word]) => word).find((word) => NAMES.some((name) => name === word)) ?? null;
}

/** Finds a command by its name, or by a beginning that no other one has. */
export function commandNamed(word: string): CommandName {
  const beginning = NAMES.filter((name) => name.startsWith(word));
  const found = NAMES.find((name) => name === word) ?? (beginning.length === 1 ? beginning[0] : undefined);
  if (found !== undefined) return found;
  const instead = INSTEAD[word];
  const near = instead !== undefined ? '' : didYouMean(word, NAMES);
  const advice = instead ?? '.help lists the commands.';
  throw new BaristaError('ERR_OPTION', `there is no command ${word}${near}`, { advice });
}
