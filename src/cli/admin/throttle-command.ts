import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { addCommand, handle, type Run, SILENT_HELP } from '../kv/client-command.js';
import { id } from '../option-values.js';
import { rate } from '../throttle-options.js';
import type { ThrottleFlags } from './replica-run.js';

export function addThrottleCommand(program: Command, run: Run): void {
  const command = addCommand(program, 'throttle', 'one')
    .summary('limit the rate of a link, or pause it')
    .description(
      'Limits the rate of the link to another replica or to the hub, or pauses it. Run it at one end: it applies to ' +
        'both directions at once, and to no other link.',
    )
    .argument('[ID]', 'the other replica', id)
    .option('--hub', 'the link to the hub, instead of a replica')
    .option('--rate <rate>', 'the most a second in each direction, such as 20kB or 512kbit, or off', (text) => ({
      bytesPerSecond: rate(text),
    }))
    .addOption(new Option('--pause', 'stop the link; writes are kept, and sync later').conflicts('resume'))
    .option('--resume', 'end a pause')
    .addHelpText(
      'after',
      `
The setting is stored in the replica's data directory, and its status shows it.
${SILENT_HELP}
Examples:
  barista throttle office --rate 20kB --at 127.0.0.1:7070
  barista throttle --hub --pause --at 127.0.0.1:7070`,
    );
  handle(command, run, async () => (await import('./replica-run.js')).handleThrottle, checkThrottle);
}

function checkThrottle(peer: string | undefined, { hub, rate, pause, resume }: ThrottleFlags): void {
  const advice = 'For example: barista throttle office --rate 20kB.';
  if ((peer === undefined) === (hub === undefined))
    throw new BaristaError('ERR_OPTION', 'throttle requires either the ID of a replica or --hub', { advice });
  if ((rate ?? pause ?? resume) === undefined)
    throw new BaristaError('ERR_OPTION', 'throttle requires --rate, --pause or --resume', { advice });
}
