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
    .summary('check a recorded history for consistency violations')
    .description(
      "Checks a recorded history of client operations and replica states against Barista's guarantees. " +
        '`barista sim` and `barista master` record one with --record FILE. The format is in ' +
        'docs/internals/formats/recorded-history.md.',
    )
    .argument('<FILE>', 'the history; - for standard input')
    .addOption(proceduresOption())
    .addHelpText(
      'after',
      `
Prints one line per violation (the first 20 of each check), then a summary:
  violation CHECK: WHAT
  history READS reads, WRITES writes, STATES states
  check             looked at  violations
  ...
A check that examined nothing proves nothing: the history has no data for it.
"(N excused)" after a row counts the cases that a documented limit explains.
docs/internals/testing/checks.md describes each check. For group operations,
"linearizable" checks that they behaved like a single copy. "serializable"
checks that transactions took effect one at a time, each between its start and
its end. For a script, it also prints what barista master --anomalies does.

Exit status:
  0  no violations
  1  violations found, or nothing was judged
  2  the history cannot be read

Examples:
  barista check history.jsonl
  zcat history.jsonl.gz | barista check -`,
    )
    .action((path: string, { procedures }: Options) => run({ path, procedureFiles: procedures }));
}
