import type { Command } from 'commander';

export interface RepairRequest {
  readonly path: string;
  readonly apply: boolean;
}

export function addRepairCommand(program: Command, run: (request: RepairRequest) => Promise<void>): Command {
  return program
    .command('repair')
    .summary('check or repair a data directory')
    .description('Checks the data directory of a stopped replica without changing it. With --apply, repairs it.')
    .argument('<DIR>', 'the --data-dir of the server')
    .option('--apply', 'keep the data before the first corruption, and set the rest aside')
    .addHelpText(
      'after',
      `
Prints one fact per line:
  replica ID#INCARNATION
  table KEYS keys, WRITES writes    or "table damaged: WHY"
  segment NAME BYTES bytes          one line per log segment; "SOUND of BYTES
                                    bytes" shows how much --apply keeps
  damage FILE, offset OFFSET: WHY   the first corruption in the log
and with --apply, if there was damage:
  aside FILE                        one line per file that was set aside;
                                    nothing is removed
  renewed ID#INCARNATION            the new incarnation of the replica

Writes after the corruption may be lost from this replica, including
acknowledged ones. It therefore continues under a new incarnation, and fetches
all data from its peers.

A corrupt table is set aside entirely. The log contains only later writes, so
unless it was never compacted, the replica starts empty and fetches all data
from its peers. The table has no checksums: corruption within a value is not
detected.

Exit status:
  0  no corruption
  1  corrupt; with --apply: repaired
  2  cannot be checked or repaired: it is in use, is not a data directory, or
     replica.json is corrupt

Examples:
  barista repair /var/lib/barista
  barista repair /var/lib/barista --apply`,
    )
    .action(async (path: string, options: { readonly apply?: true }) => {
      await run({ path, apply: options.apply === true });
    });
}
