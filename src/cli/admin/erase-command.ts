import { type Command, InvalidArgumentError, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { addCommand, handle, type Run } from '../kv/client-command.js';
import { duration } from '../option-values.js';

const HELP = `
Says what each argument matches, and asks. Then it deletes the keys, dismisses
their conflicts, removes the reasons of all refused writes of devices, waits for
compaction, removes the keys' attachments, and rewrites the files of each
replica that it can reach, also over a link. That takes two retry windows: 20
minutes by default. After an interruption, run it again. Progress, and the
outcome for each argument, go to standard error. Prints:
  erased ID    a replica whose files have no value of the keys
  purged ID    a replica whose files were rewritten, although no key matched
  remains ID   a member that was not verified; standard error says what to do

Devices, backups and a hub need further steps: see docs/operate/erasure.md.

Exit status:
  0  every member was verified
  1  a member remains, no argument matched, or the answer was no
  2  invalid option

Examples:
  barista erase customer/17 scan/17 --at 127.0.0.1:7070
  barista erase --prefix customer/17/ --yes --at 127.0.0.1:7070`;

export function addEraseCommand(program: Command, run: Run): void {
  const command = addCommand(program, 'erase', 'each', [10_000, '10s'])
    .summary('remove keys from the files of all replicas')
    .description('Deletes keys, and removes all their values from the files of every replica.')
    .argument('[KEY...]', 'the keys')
    .option('--prefix <prefix>', 'erase all keys with this prefix', onlyPrefix)
    .option('--yes', 'do not ask for confirmation')
    .addOption(
      new Option('--replication-timeout <duration>', 'how long to wait for an absent member')
        .argParser(duration)
        .default(60_000, '1m'),
    )
    .addHelpText('after', HELP);

  handle(command, run, async () => (await import('./erase-run.js')).handleErase, checkSelection);
}

function checkSelection(keys: readonly string[], { prefix }: { readonly prefix?: string }): void {
  if (keys.length > 0 === (prefix !== undefined))
    throw new BaristaError('ERR_OPTION', 'erase takes either keys or --prefix');
}

function onlyPrefix(text: string, before: string | undefined): string {
  if (text === '') throw new InvalidArgumentError('An empty prefix would erase all keys.');
  if (before !== undefined) throw new InvalidArgumentError('Only one prefix can be erased at a time.');
  return text;
}
