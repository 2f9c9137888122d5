import type { Command } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { addCommand, onAction, PRINTING_HELP, type Run } from '../kv/client-command.js';
import { handledBy } from '../kv/client-request.js';
import { oneOf } from '../option-values.js';
import { restrictOptions } from '../subcommand-options.js';

const ACTIONS = ['switchover', 'pause', 'resume', 'restart', 'adopt'] as const;

const HELP = `
Each action waits until it has taken effect, up to --timeout. barista group
status shows the roles.

  switchover ID   make this standby the primary, without losing a commit
  pause           suspend automatic failover and automatic rebuilds, for
                  maintenance
  resume          end the pause
  restart ID      restart the PostgreSQL of this member in place; a primary
                  stays the primary
  adopt ID        make the data directory of this member the database of the
                  group. The other members set their data aside and copy it.
                  Without --yes it only prints what would happen
${PRINTING_HELP}
Examples:
  barista postgres switchover 2 --at 127.0.0.1:7070
  barista postgres restart 1 --at 127.0.0.1:7070`;

/** Adds the command that operates the PostgreSQL of a group. */
export function addPostgresCommand(program: Command, run: Run): void {
  const command = addCommand(program, 'postgres', 'each', [60_000, '1m'])
    .summary('manage the PostgreSQL servers of a group')
    .description('Operates the PostgreSQL servers of a group whose members were started with --postgres.')
    .argument(`<${ACTIONS.join('|')}>`, 'the action', oneOf(ACTIONS))
    .argument('[ID]', 'a replica ID')
    .option('--yes', 'for adopt: perform the change')
    .addHelpText('after', HELP);
  restrictOptions(command, { yes: ['adopt'] });
  onAction<readonly [(typeof ACTIONS)[number], string?]>(command, 'each', run, ([action, member], options) => {
    const takesMember = action !== 'pause' && action !== 'resume';
    if (takesMember === (member === undefined)) {
      throw new BaristaError('ERR_OPTION', `postgres ${action} takes ${takesMember ? 'ID' : 'no more arguments'}`, {
        advice: 'See barista postgres --help.',
      });
    }
    return handledBy(async () => (await import('./postgres-run.js')).handlePostgres, {
      kind: 'postgres',
      action,
      member: member ?? null,
      isConfirmed: options['yes'] === true,
    });
  });
}
