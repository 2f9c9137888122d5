import type { Command } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { TlsOptions } from '../../net/tls/options.js';

const HELP = `
Connects to a server started with --resqlite, by default localhost:50051. A
statement ends at a line that ends with a semicolon. The output is
byte-identical to that of ReSqlite's prompt; see
docs/reference/gateways/resqlite.md. For other uses, prefer barista sql.

Flags take one or two dashes, and a value after = or a space (-interactive: only
after =):
  -server=HOST:PORT   the server: any member of the group
  -batch=FILE         execute a file without printing rows
  -interactive=true   open the prompt after the file

Exit status:
  0  the input ended, or the whole file was executed
  1  a statement of the file failed, or the file or the input cannot be read
  2  invalid flag

Examples:
  barista cluster 3 --group --sql --resqlite
  barista resqlite -server=localhost:50051
  barista resqlite -server=localhost:50051 -batch=chinook.txt -interactive=true`;

/** Adds ReSqlite's prompt. It accepts any arguments, since its flags have their own syntax. */
export function addResqliteCommand(program: Command, run: (words: readonly string[]) => Promise<void>): void {
  program
    .command('resqlite')
    .summary('run a ReSqlite-compatible prompt')
    .description('Runs a ReSqlite prompt against a server started with --resqlite.')
    .usage('[-server=HOST:PORT] [-batch=FILE] [-interactive=true]')
    .argument('[words...]', 'the flags')
    .allowUnknownOption()
    .addHelpText('after', HELP)
    .action((words: readonly string[]) => run(words));
}

/** Throws if the replica's options do not allow serving ReSqlite clients. */
export function checkResqlite(hasSql: boolean, tls: TlsOptions | null): void {
  if (!hasSql) {
    const advice = 'Add --group and --sql: ReSqlite clients use a database of a group.';
    throw new BaristaError('ERR_OPTION', '--resqlite requires --sql', { advice });
  }
  if (tls !== null) {
    const advice = 'Remove one of them: ReSqlite clients do not support TLS.';
    throw new BaristaError('ERR_OPTION', '--resqlite and --tls-cert cannot be used together', { advice });
  }
}
