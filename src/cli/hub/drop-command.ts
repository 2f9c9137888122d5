import type { Command } from 'commander';
import { addCommand, onAction, type Run } from '../kv/client-command.js';
import { handledBy } from '../kv/client-request.js';
import { hubCaOption, hubOption, hubTokenOption, type SiteFlags } from './site-options.js';

const HELP = `
Run it at a site, with the --hub options of its replicas. It asks the hub about
each key in the range, and deletes the key only if the hub has its present value
and archives it. It is safe to run it again. See docs/operate/hub.md. Prints:
  dropped N    the keys that were deleted
  kept N       the keys that stay, because the hub lacks their values

Exit status:
  0  no key of the range is left
  1  keys were kept, or the replica or the hub failed
  2  invalid option

Examples:
  barista drop --prefix sale/ --before sale/2027-03-01 --at 127.0.0.1:7070 \\
    --hub hub-1:7080 --hub-ca hub-ca.crt --hub-token-file shop-17.token`;

export function addDropCommand(program: Command, run: Run): void {
  const hub = Object.assign(hubOption(), {
    description: "the hub's workers, as HOST:PORT or wss:// URLs, separated by commas",
  });
  const command = addCommand(program, 'drop', 'one', [10_000, '10s'])
    .summary('delete old keys of a site that its hub has')
    .description('Deletes the keys of a range whose values the hub has confirmed.')
    .requiredOption('--prefix <prefix>', 'only keys with this prefix')
    .requiredOption('--before <key>', 'only keys before this one, which begins with the prefix')
    .option('--dry-run', 'count the keys, and delete nothing')
    .addOption(hub)
    .addOption(hubTokenOption())
    .addOption(hubCaOption())
    .addHelpText('after', HELP);

  onAction(command, 'one', run, (_words, { prefix, before, dryRun }) =>
    handledBy(async () => (await import('./drop-run.js')).handleDrop, {
      kind: 'drop',
      range: { prefix: prefix as string, before: before as string, dryRun: dryRun === true },
      flags: command.opts<SiteFlags>(),
    }),
  );
}
