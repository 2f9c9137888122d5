import type { Command } from 'commander';
import { proceduresOption } from '../option-values.js';

export interface CheckRequest {
  /** The path of the history; `-`: standard input. */
  readonly path: string;
  /** Modules that export merge procedures. */
  readonly procedureFiles: readonly string[];
}

interface Options {
  readonly procedures: readonly string[];
}

export function addCheckCommand(program: Command, run: (request: CheckRequest) => Promise<void>): Command {
  return program
    .command('check')
    .summary('check a recorded history against all that Barista promises')
    .description(
      'Checks a record of what clients did and replicas showed, and says where it breaks a promise. `barista sim --record FILE` records one; ' +
        'docs/reference/formats/recorded-history.md says how to record your own.',
    )
    .argument('<FILE>', 'the history; - for standard input')
    .addOption(proceduresOption())
    .addHelpText(
      'after',
      `
Prints a line for each violation (the first 20 of each check), then how much each check looked at and found:
  violation CHECK: WHAT
  history READS reads, WRITES writes, STATES states
  check             looked at  violations
  ...
A check that looked at nothing has shown nothing: the history lacks what it needs. docs/reference/guarantees.md describes each check.
For what clients asked of a group, "linearizable" says whether there was one copy, and one operation at a time;
"serializable" says of transactions whether they took effect one after the other, each between its begin and its end.

Exit status:
  0  nothing is wrong
  1  something is wrong
  2  the history cannot be read

Examples:
  barista check history.jsonl
  zcat history.jsonl.gz | barista check -`,
    )
    .action((path: string, { procedures }: Options) => run({ path, procedureFiles: procedures }));
}
