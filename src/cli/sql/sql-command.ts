import { existsSync } from 'node:fs';
import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { addCommand, handle, PRINTING_HELP, type Run } from '../kv/client-command.js';
import { oneOf, RepeatedOption } from '../option-values.js';
import { MODES, type Mode, NAMES_OF_SQLITE } from './modes.js';
import type { SqlFlags } from './run.js';

/** The default database. ReSqlite clients use it too. */
const DATABASE = 'main';

const modeOf = oneOf(MODES);
const MODE = Object.assign((text: string): Mode => NAMES_OF_SQLITE.get(text) ?? modeOf(text), { choices: MODES });

/** The remainders of sqlite3's options -csv, -cmd and -column, which would be parsed as the value of -c. */
const NOT_TEXTS = ['sv', 'md', 'olumn'];

const HELP = `
Without FILE, reads statements from standard input, with a prompt, history and
completion in a terminal. The output of sqlite3's .dump is valid input. Lines
may also be dot commands, such as .tables, .schema, .import, .mode and .dump;
.help lists them.

A script stops at its first error, and reports the line and statement.
Statements outside a transaction commit individually; those between BEGIN and
COMMIT commit atomically. If the leader changes, a transaction is retried
automatically.

Output modes:
  table     aligned columns; long values are truncated in a terminal
  csv       with a header; NULL is an empty field, and an empty string is ""
  json      an array of objects for each statement
  lines     one line per value
  list      values separated by |; the mode tabs uses tabs
  markdown  a Markdown table
  insert    INSERT statements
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
    .summary('run SQL on a database of a group')
    .description('Executes SQL on a database that is replicated across a group (barista server --sql).')
    .argument('[DATABASE]', 'the database name; the first write creates it', DATABASE)
    .argument('[FILE]', 'an SQL file, or quoted SQL statements')
    .addOption(
      new RepeatedOption('-c, --command <text>', 'execute these statements instead; may be repeated').argParser(
        (text: string, before: readonly string[] = []) => [...before, text],
      ),
    )
    .addOption(new Option('--mode <mode>', `the output mode: ${MODES.join(', ')}`).argParser(MODE).default('table'))
    .addOption(new Option('--json', 'the same as --mode json').implies({ mode: 'json' }))
    .addOption(new Option('--csv', 'the same as --mode csv').implies({ mode: 'csv' }))
    .addHelpText('after', HELP);
  handle(sql, run, async () => (await import('./run.js')).handleSql, checkWords);
}

function checkWords(database: string, path: string | undefined, { command: statements }: SqlFlags): void {
  const [misparsed] = statements?.filter((text) => NOT_TEXTS.includes(text)) ?? [];
  if (misparsed !== undefined) {
    const advice = 'Set the output mode with --mode, and pass statements with -c.';
    throw new BaristaError('ERR_OPTION', `sql has no option -c${misparsed}`, { advice });
  }
  if (statements !== undefined && path !== undefined) {
    const advice = `Remove one of them, or put .read ${path} on the first line of --command.`;
    throw new BaristaError('ERR_OPTION', 'sql takes FILE or --command, but not both', { advice });
  }
  if (path !== undefined && /\.[ct]sv$/i.test(path)) {
    const advice = `To import its rows into a table: barista sql ${database} -c ".import ${path} TABLE"`;
    throw new BaristaError('ERR_OPTION', `${path} contains rows, not SQL statements`, { advice });
  }
  if (/\s/.test(database)) {
    const advice = 'Pass statements with -c: barista sql -c TEXT';
    throw new BaristaError('ERR_OPTION', `${JSON.stringify(database)} is not a valid database name`, { advice });
  }
  if (/[./\\]/.test(database) && existsSync(database)) {
    const advice = `Specify the database first: barista sql DATABASE ${database}`;
    throw new BaristaError('ERR_OPTION', `${database} is a file, not a database of the group`, { advice });
  }
}
