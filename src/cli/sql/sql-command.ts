import { existsSync } from 'node:fs';
import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { addCommand, onAction, PRINTING_HELP, type Run } from '../kv/client-command.js';
import { oneOf, RepeatedOption } from '../option-values.js';
import { MODES, type Mode, NAMES_OF_SQLITE } from './modes.js';

/** The database that is meant if none is named. ReSqlite's clients work on it too. */
const DATABASE = 'main';

const modeOf = oneOf(MODES);
const MODE = Object.assign((text: string): Mode => NAMES_OF_SQLITE.get(text) ?? modeOf(text), { choices: MODES });

/** The beginning of a statement or a command, which sqlite3 takes where this shell takes a file. */
const TEXT =
  /^\s*(?:\.[a-z]|\/\*|(?:alter|analyze|begin|create|delete|drop|explain|insert|pragma|reindex|replace|select|update|vacuum|values|with)\b)/i;
/** The options of sqlite3 that -c takes for a text. */
const NOT_TEXTS = ['sv', 'md', 'olumn'];

const HELP = `
Without a FILE it reads statements from standard input: at a terminal with a prompt, history and completion. The text may be what sqlite3
writes with .dump. Its lines may also be commands, which .help lists: .tables, .schema, .import, .mode, .dump.

A text is carried out up to the first error, which names the line and the statement. Statements that stand in no transaction count one
by one; those between BEGIN and COMMIT all or not at all. If the group changes its leader meanwhile, a transaction begins again by itself.

The modes:
  table     columns side by side; a terminal cuts long values
  csv       with a header; NULL is an empty field, an empty text ""
  json      an array of objects for each statement
  lines     a line for each value
  list      values alone, with | between; tabs has tabs
  markdown  a table for a text
  insert    statements that add the rows to a table
A BLOB is printed as x'00ff'.
${PRINTING_HELP}
Examples:
  barista sql shop --at 127.0.0.1:7070
  barista sql shop 'select * from orders' --csv --at 127.0.0.1:7070
  sqlite3 shop.db .dump | barista sql shop --at 127.0.0.1:7070
  barista sql shop dump.sql --at 127.0.0.1:7070
  barista sql shop -c '.import orders.csv orders' --at 127.0.0.1:7070`;

/** Adds the shell for the SQL databases of a group. */
export function addSqlCommand(program: Command, run: Run): void {
  const sql = addCommand(program, 'sql', 'first', [5_000, '5s'])
    .summary('work on an SQL database of a group')
    .description('Carries out SQL on a database that every member of a group has (barista server --sql).')
    .argument('[DATABASE]', 'the name of the database, which the first statement makes', DATABASE)
    .argument('[FILE]', 'a file with statements; or a text of them, in quotes')
    .addOption(
      new RepeatedOption('-c, --command <text>', 'carry out this text instead; may be repeated').argParser(
        (text: string, before: readonly string[] = []) => [...before, text],
      ),
    )
    .addOption(
      new Option('--mode <mode>', `how rows are printed: ${MODES.join(', ')}`).argParser(MODE).default('table'),
    )
    .addOption(new Option('--json', 'the same as --mode json').implies({ mode: 'json' }))
    .addOption(new Option('--csv', 'the same as --mode csv').implies({ mode: 'csv' }))
    .addHelpText('after', HELP);
  onAction<readonly [string, string?]>(sql, 'first', run, ([database, path], options) => {
    const statements = (options['command'] as readonly string[] | undefined) ?? null;
    const [strange] = statements?.filter((text) => NOT_TEXTS.includes(text)) ?? [];
    if (strange !== undefined) {
      const advice = 'Say how rows are printed with --mode, and give a text with -c.';
      throw new BaristaError('ERR_OPTION', `sql has no option -c${strange}`, { advice });
    }
    if (statements !== null && path !== undefined) {
      const advice = `Leave one of them out, or type .read ${path} as the first line of the text.`;
      throw new BaristaError('ERR_OPTION', 'sql takes a FILE or --command, and not both', { advice });
    }
    if (path !== undefined && /\.[ct]sv$/i.test(path)) {
      const advice = `To add its rows to a table: barista sql ${database} -c ".import ${path} TABLE"`;
      throw new BaristaError('ERR_OPTION', `${path} has rows, and no statements`, { advice });
    }
    if (/\s/.test(database)) {
      const advice = 'Carry out a text with -c: barista sql -c TEXT';
      throw new BaristaError('ERR_OPTION', `${JSON.stringify(database)} is no name of a database`, { advice });
    }
    if (/[./\\]/.test(database) && existsSync(database)) {
      const advice = `Name the database first: barista sql DATABASE ${database}`;
      throw new BaristaError('ERR_OPTION', `${database} is a file, and no database of the group`, { advice });
    }
    const mode = options['mode'] as Mode;
    if (path !== undefined && TEXT.test(path) && !existsSync(path)) {
      return { kind: 'sql', database, path: null, statements: [path], mode };
    }
    return { kind: 'sql', database, path: path ?? null, statements, mode };
  });
}
