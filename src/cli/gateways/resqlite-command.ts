import type { Command } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { TlsOptions } from '../../net/tls/options.js';

const HELP = `
It speaks to a server that answers ReSqlite's clients, by default to localhost:50051. A statement ends with a line that ends with a
semicolon. Its output is that of ReSqlite's prompt, byte by byte; docs/reference/gateways/resqlite.md has more. For everything else there is barista sql.

Flags have one or two dashes, and a value behind = or a space (-interactive: behind = alone):
  -server=HOST:PORT   the server: any member of the group
  -batch=FILE         carry out the statements of a file, and print none of their rows
  -interactive=true   go on with the prompt after the file

Exit status:
  0  the input has ended, or the whole file was carried out
  1  a statement of the file failed, or the file or the input cannot be read
  2  a wrong flag

Examples:
  barista cluster 3 --group --sql --resqlite
  barista resqlite -server=localhost:50051
  barista resqlite -server=localhost:50051 -batch=chinook.txt -interactive=true`;

/** Adds ReSqlite's prompt. It takes any words, since its flags have forms of their own. */
export function addResqliteCommand(program: Command, run: (words: readonly string[]) => Promise<void>): void {
  program
    .command('resqlite')
    .summary("ReSqlite's prompt, for its scripts")
    .description(
      "Runs statements at ReSqlite's prompt against a server that answers its clients (barista server --resqlite).",
    )
    .usage('[-server=HOST:PORT] [-batch=FILE] [-interactive=true]')
    .argument('[words...]', 'the flags')
    .allowUnknownOption()
    .addHelpText('after', HELP)
    .action((words: readonly string[]) => run(words));
}

/** Throws if a replica cannot answer ReSqlite's clients as it is started. */
export function checkResqlite(hasSql: boolean, tls: TlsOptions | null): void {
  if (!hasSql) {
    const advice = "Say --group and --sql too: ReSqlite's clients work on a database of a group.";
    throw new BaristaError('ERR_OPTION', '--resqlite needs --sql', { advice });
  }
  if (tls !== null) {
    const advice = 'Leave one of them out: the clients of ReSqlite speak plain text, and show no certificate.';
    throw new BaristaError('ERR_OPTION', '--resqlite and --tls-cert exclude each other', { advice });
  }
}
