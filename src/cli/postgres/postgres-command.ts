import type { Command } from 'commander';
import { connecting, handle, PRINTING_HELP, type Run } from '../kv/client-command.js';
import { addAction, addParent } from '../subcommands.js';

const HELP = `
Each action waits until it has taken effect, up to --timeout. barista group
status shows the roles.

Examples:
  barista postgres switchover 2 --at 127.0.0.1:7070
  barista postgres restart 1 --at 127.0.0.1:7070`;

/** Adds the command that operates the PostgreSQL of a group. */
export function addPostgresCommand(program: Command, run: Run): void {
  const description = 'Operates the PostgreSQL servers of a group whose members were started with --postgres.';
  const parent = addParent(program, 'postgres', 'manage the PostgreSQL servers of a group', description, HELP);
  const action = (syntax: string, summary: string, details?: string): Command =>
    connecting(addAction(parent, syntax, summary, details), 'each', [60_000, '1m']).addHelpText('after', PRINTING_HELP);
  const handlers = () => import('./postgres-run.js');

  const switchover = action('switchover <ID>', 'make this standby the primary, without losing a commit');
  handle(switchover, run, async () => (await handlers()).switchOver);

  const pause = action('pause', 'suspend automatic failover and rebuilds, for maintenance');
  handle(pause, run, async () => (await handlers()).pause);
  handle(action('resume', 'end the pause'), run, async () => (await handlers()).resume);

  const restart = action('restart <ID>', "restart this member's PostgreSQL in place", 'A primary stays the primary.');
  handle(restart, run, async () => (await handlers()).restart);

  const adopt = action(
    'adopt <ID>',
    "make this member's data directory the database of the group",
    'The other members set their data aside and copy it.',
  ).option('--yes', 'perform the change, instead of printing what would happen');
  handle(adopt, run, async () => (await handlers()).adopt);
}
