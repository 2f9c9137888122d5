import { type Command, Option } from 'commander';
import { addCommand, handle, type Run } from '../kv/client-command.js';
import { age, oneOf } from '../option-values.js';
import { hubCaOption, hubOption, hubTokenOption } from './site-options.js';

const HELP = `
Run it at a replica of a site. It asks the hub about each key in the range, and
deletes the key only if the hub has had its present value for a week, so that
the hub's backups have it too. It is safe to run it again. The --hub options are
needed only at a replica that has none. See docs/operate/hub.md. Prints:
  dropped N      the keys that were deleted
  kept N         the keys that stay
  young N        how many of those have reached the hub too recently, if any
  attachments N  how many of those are attachments, if any

The hub has no content of attachments, so their keys stay. With --attachments
keep, that is no failure. --attachments discard deletes them and their content.

Exit status:
  0  no key of the range is left, apart from those of --attachments keep
  1  keys were kept, or the replica or the hub failed
  2  invalid option

Examples:
  barista drop --prefix sale/ --before sale/2027-03-01 --at 127.0.0.1:7070`;

export function addDropCommand(program: Command, run: Run): void {
  const hub = Object.assign(hubOption(), {
    description:
      "the hub's workers, as HOST:PORT or wss:// URLs, separated by commas; without it, the replica asks its hub",
  });
  const command = addCommand(program, 'drop', 'one', [10_000, '10s'])
    .summary('delete old keys of a site that its hub has')
    .description('Deletes the keys of a range whose values the hub has confirmed.')
    .requiredOption('--prefix <prefix>', 'only keys with this prefix')
    .requiredOption('--before <key>', 'only keys before this one, which begins with the prefix')
    .option('--min-age <duration>', 'how long the hub must have had a value (default: 7d)', age)
    .option('--dry-run', 'count the keys, and delete nothing')
    .addOption(
      new Option('--attachments <keep|discard>', 'what to do with the attachments in the range').argParser(
        oneOf(['keep', 'discard']),
      ),
    )
    .option('--json', 'print the result as one line of JSON')
    .addOption(hub)
    .addOption(hubTokenOption())
    .addOption(hubCaOption())
    .addHelpText('after', HELP);

  handle(command, run, async () => (await import('./drop-run.js')).handleDrop);
}
