import { type Command, Option } from 'commander';
import { age } from '../option-values.js';
import { addCommand, handle, type Run } from './client-command.js';
import { pastTime } from './past-time.js';

const TIME_HELP = `A TIME is a duration ago, such as 2h, or a date and time, such as
2027-03-02T14:30. It is local time unless it ends with Z or an offset.`;

const UNDO_HELP = `
Lists what it would do on standard error, and asks. The history of the prefix
must be kept: see "barista history --help". Writes are selected by the time at
which they were made.
${TIME_HELP}

Prints one line for each key with selected writes: OUTCOME KEY
  undone          it has the value that it would have without them
  partly-undone   the same, but some parts of batches stay
  already-undone  an earlier undo has covered them
  superseded      unchanged: later writes decide its value
  batch           unchanged: another part of their batch cannot be undone
  unknown         unchanged: some of its writes have no revision

It is safe to run it again, also at another replica.

Exit status:
  0  success
  1  the request failed, or the answer was no
  2  invalid option

Example:
  barista undo --prefix report/ --since 2h --user ben --at 127.0.0.1:7070`;

export const KEPT_HELP = `
With --prefix, the command prints the periods for which history is kept there,
and with --keep it sets one. The history of such a key has all writes of the
period, and each line ends with "; by USER; made DATE; accepted DATE; value
VALUE". The JSON then has "user", "madeAt", "acceptedAt" and "result", the value
after the write. See docs/guide/history.md.
`;

export function asOfOption(): Option {
  const description = 'read the kept value of a past time, such as 2h (ago) or 2027-03-02T14:30';
  return new Option('--as-of <time>', description).argParser(pastTime);
}

/** Adds the options of `history` that show and change the settings. */
export function addKeepOptions(history: Command): void {
  history
    .option('--prefix <prefix>', 'show for how long the history of these keys is kept')
    .option('--keep <duration>', 'with --prefix, keep it for this long; 0 stops that', (it) =>
      it === '0' ? 0 : age(it),
    );
}

export function addUndoCommand(program: Command, run: Run): void {
  const command = addCommand(program, 'undo', 'first', [10_000, '10s'])
    .summary('undo the writes of a time range')
    .description('Gives each key the value that it would have without the selected writes. Later writes stay.')
    .requiredOption('--prefix <prefix>', 'select the keys with this prefix')
    .requiredOption('--since <time>', 'select the writes from this time on', pastTime)
    .option('--until <time>', 'select the writes up to this time (default: now)', pastTime)
    .option('--user <name>', 'select the writes of this user (default: all writes)')
    .option('--dry-run', 'print the outcomes, and change nothing')
    .option('--yes', 'do not ask for confirmation')
    .option('--json', 'print {"key": string, "outcome": string} for each key')
    .addHelpText('after', UNDO_HELP);

  handle(command, run, async () => (await import('./history-run.js')).handleUndo);
}
