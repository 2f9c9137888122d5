import { type Command, Option } from 'commander';
import { OPERATION_FORMS } from '../../../master/parsing/operation-syntax.js';
import { change, readsOption, ttl } from '../option-values.js';
import { addCommand, addWriteCommand, handle, PRINTING_HELP, type Run, SILENT_HELP } from './client-command.js';
import { asOfOption } from './history-commands.js';

const WRITES_HELP = `
Prints nothing. If a replica does not respond, the command tries the next one,
and the write is applied at most once. Running the command again is a new write.

The command returns when one replica has accepted the write (on disk, if it has
a --data-dir). With --replicated or --stable it also waits for replication. If
--replication-timeout expires, it fails with ERR_TIMEOUT and status 1, but the
write remains accepted.
`;

const TTL_HELP = `
A time to live starts when a replica accepts the write, and expires by the time
of day that the replicas agree on. Commands that modify the value, such as
increment, keep it; another put replaces it. With --clock logical, each
millisecond is one clock tick.
`;

const MERGE_HELP = `
The built-in procedures are first-wins@1, keep-both@1, highest@1, lowest@1,
json-merge-patch@1, json-merge-patch-existing@1, add-to-list@1,
first-free-slot@1, if-there@1 and unless-there@1. The last two write the value
if all keys of --reads exist, or if none does. json-merge-patch-existing@1
leaves an absent or deleted key absent. A server loads more with --procedures.
See docs/reference/guarantees.md.
`;

const ORDER_HELP = `
The operation is applied at its position in the global write order, so a write
that arrives late from another replica may change the result. If the value has
the wrong type or the result would be too large, the write has no effect: the
command prints a warning on standard error and exits with status 0.
`;

const handlers = () => import('./value-run.js');

/** Adds the commands that modify the current value. */
export function addChangeCommands(program: Command, run: Run): void {
  const increment = addWriteCommand(program, 'increment')
    .summary('add to a number')
    .description('Adds an integer to the decimal number stored under a key. An absent key counts as 0.')
    .argument('<KEY>', 'the key of the number')
    .argument('[N]', 'an integer', change, 1)
    .addHelpText('after', WRITES_HELP + ORDER_HELP + SILENT_HELP)
    .addHelpText('after', '\nExamples:\n  barista increment stock/espresso 12\n  barista increment stock/espresso -1');
  handle(increment, run, async () => (await handlers()).increment);

  const append = addWriteCommand(program, 'append')
    .summary('append to a value')
    .description('Appends bytes to the value of a key. An absent key counts as empty.')
    .argument('<KEY>', 'the key of the value')
    .argument('<VALUE>', 'the text to append; "-" reads standard input')
    .addHelpText('after', WRITES_HELP + ORDER_HELP + SILENT_HELP)
    .addHelpText('after', "\nExample:\n  barista append table-4 ', one ristretto'");
  handle(append, run, async () => (await handlers()).append);

  const merge = addWriteCommand(program, 'merge')
    .summary('write a value, or merge it with the current one')
    .description(
      'Writes a value if the key has the expected value. Otherwise a merge procedure combines both values, ' +
        'with the same result at every replica. Without --expects or --expects-absent, the procedure always ' +
        'runs.',
    )
    .argument('<KEY>', 'the key to write')
    .argument('<VALUE>', 'the value; "-" reads standard input')
    .requiredOption('--with <procedure>', 'the merge procedure, such as keep-both@1')
    .option('--expects <value>', 'the expected current value')
    .addOption(new Option('--expects-absent', 'expect the key to be absent').conflicts('expects'))
    .addOption(readsOption())
    .addHelpText('after', MERGE_HELP + WRITES_HELP + ORDER_HELP + SILENT_HELP)
    .addHelpText(
      'after',
      `
Examples:
  barista merge table-4/bill 12.50 --with highest@1
  barista merge table-4 'window seat' --expects 'two espressos' \\
      --with keep-both@1
  barista merge room/atlas '{"who": "ana", "slots": ["mon-9", "mon-10"]}' \\
      --with first-free-slot@1
  barista merge order/7 'two espressos' --with if-there@1 --reads table/4`,
    );
  handle(merge, run, async () => (await handlers()).merge);

  const addToSet = addWriteCommand(program, 'add-to-set')
    .summary('add a member to a set')
    .description(
      'Adds a member to the set stored under a key: a sorted JSON array of unique strings. An absent key ' +
        'counts as the empty set.',
    )
    .argument('<KEY>', 'the set')
    .argument('<MEMBER>', 'the member to add')
    .addHelpText('after', WRITES_HELP + ORDER_HELP + SILENT_HELP)
    .addHelpText('after', '\nExample:\n  barista add-to-set waiting table-4');
  handle(addToSet, run, async () => (await handlers()).addToSet);

  const removeFromSet = addWriteCommand(program, 'remove-from-set')
    .summary('remove a member from a set')
    .description('Removes a member from the set stored under a key. A missing member is not an error.')
    .argument('<KEY>', 'the set')
    .argument('<MEMBER>', 'the member to remove')
    .addHelpText('after', WRITES_HELP + ORDER_HELP + SILENT_HELP)
    .addHelpText('after', '\nExample:\n  barista remove-from-set waiting table-4');
  handle(removeFromSet, run, async () => (await handlers()).removeFromSet);
}

function addBatch(program: Command, run: Run): void {
  const batch = addWriteCommand(program, 'batch')
    .summary('write several keys atomically')
    .description('Writes several keys atomically: readers see all of the batch or none of it.')
    .argument('[OPERATION...]', 'an operation (default: one per line of standard input)')
    .addHelpText(
      'after',
      `
Operations are written as in a barista master script, without the client:
  ${OPERATION_FORMS.map(({ usage }) => usage).join('\n  ')}
A value or member is the rest of the line. Quote arguments that contain spaces,
and values with leading or trailing spaces: "..." is a JSON string, and '...' is
literal. Blank lines and lines that start with # are skipped. A batch writes 1
to 128 keys, each once, and is at most 1 MiB.
${WRITES_HELP}${SILENT_HELP}
Examples:
  barista batch 'put order/7 two espressos' 'increment stock/espresso -2' \\
      --at 127.0.0.1:7070
  barista batch --replicated 2 < order.txt`,
    );
  handle(batch, run, async () => (await handlers()).batch);
}

export function addDataCommands(program: Command, run: Run): void {
  const put = addWriteCommand(program, 'put')
    .alias('set')
    .summary('write a value')
    .description('Writes the value of a key at a replica.')
    .argument('<KEY>', 'the key to write')
    .argument('<VALUE>', 'its value; "-" reads standard input')
    .option('--if-absent', 'write only if the key is absent; an existing key is not an error')
    .option('--ttl <duration>', 'the time to live, such as 90s or 24h (default: no expiry)', ttl)
    .addHelpText('after', TTL_HELP + WRITES_HELP + SILENT_HELP)
    .addHelpText(
      'after',
      `
Examples:
  barista put table-4 'two espressos' --at 127.0.0.1:7070
  barista put lock/till ana --if-absent --ttl 30s
  barista put photo - --at 127.0.0.1:7070 < photo.jpg
  barista put --at 127.0.0.1:7070 -- -key -value`,
    );
  handle(put, run, async () => (await handlers()).put);

  const get = addCommand(program, 'get', 'first')
    .summary('read a value')
    .description('Prints the value of a key, followed by a newline.')
    .argument('<KEY>', 'the key to read')
    .option('--raw', 'print the exact bytes, without a newline')
    .addOption(new Option('--json', 'print the key and the value as a line of JSON').conflicts('raw'))
    .addOption(asOfOption())
    .addHelpText(
      'after',
      `
In a terminal, control characters are shown as \\u001b, and a value that is not
UTF-8 as 0x and hexadecimal digits. Files and pipes receive the exact value and
a newline, which --raw omits.

With --json: {"key": string, "value": string}. A value that is not UTF-8 is in
"base64" instead of "value". If the value expires, "until" has the time, such as
"2030-01-31T08:00:00.000Z".

Each command is a separate session: after a read at one replica, another replica
may still return an older value.

If the key is absent, the command prints ERR_KEY on standard error and exits
with status 1.
${PRINTING_HELP}
Examples:
  barista get table-4 --at 127.0.0.1:7070
  barista get photo --raw --at 127.0.0.1:7070 > photo.jpg
  BARISTA_AT=127.0.0.1:7070,127.0.0.1:7071 barista get table-4`,
    );
  handle(get, run, async () => (await handlers()).get);

  const remove = addWriteCommand(program, 'delete')
    .alias('del')
    .summary('delete a key')
    .description('Deletes a key. A missing key is not an error.')
    .argument('<KEY>', 'the key to delete')
    .addHelpText('after', WRITES_HELP + SILENT_HELP)
    .addHelpText('after', '\nExample:\n  barista delete table-4 --at 127.0.0.1:7070');
  handle(remove, run, async () => (await handlers()).remove);
  addBatch(program, run);
  addWatch(program, run);
}

function addWatch(program: Command, run: Run): void {
  const watch = addCommand(program, 'watch', 'nearest')
    .summary('stream changes to keys')
    .description('Prints each change to the keys that start with PREFIX as it reaches a replica, until interrupted.')
    .argument('[PREFIX]', 'the key prefix (default: all keys)', '')
    .option('--from <where>', '"now"; "start", to print all keys first; or a cursor from --json', 'now')
    .option('--json', 'print one JSON line per change')
    .addHelpText(
      'after',
      `
Prints the current value of the key for each change: KEY:VALUE, or KEY:ERR_KEY
if it is absent. A value that is not UTF-8 is printed as 0x and hexadecimal
digits, and control characters are escaped. Each change is printed once. Expiry
of a value is not reported.

If the replica stops responding, the watch resumes at another replica that is up
to date, or when the replica returns. It fails after a minute without one.

With --json, the first line is {"cursor": string}, the starting position. Then,
for each change:
  {"key": string, "value": string | null, "time": number, "id": string,
   "incarnation": number, "client": string, "date"?: string,
   "stands": boolean, "standing": {"time": number, "id": string,
   "incarnation": number}, "reordered": boolean,
   "lost": string | null, "expires": number | null, "cursor": string}
  value      the current value; null if the key is absent. A value that is not
             UTF-8 is in hexadecimal (0x...), and also in "base64"
  expires    the timestamp at which the value expires; null if it does not
  time, id, incarnation, client
             the ID of the write, and the client that made it
  date       when the write was made, in UTC; only if "time" does not give that,
             because a clock was wrong
  stands     false if a later write overwrote it; "standing" is the write that
             determines the value
  reordered  true if it arrived late and is ordered before a write on its key
             that was already printed, or skipped as overwritten or as a retry
  lost       the value that it wrote, if it was overwritten
  cursor     pass to --from to resume after this change at any replica, without
             gaps or duplicates
${PRINTING_HELP}
Examples:
  barista watch table- --at 127.0.0.1:7070
  barista watch --json --from start --at 127.0.0.1:7070 --at 127.0.0.1:7071`,
    );
  handle(watch, run, async () => (await import('./watch-run.js')).handleWatch);
}
