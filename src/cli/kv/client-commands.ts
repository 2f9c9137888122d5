import { type Command, Option } from 'commander';
import { OPERATION_FORMS } from '../../../master/operation-words.js';
import { addBundleCommands } from '../admin/bundle-commands.js';
import { addRightsCommands } from '../admin/rights-commands.js';
import { addGroupCommands } from '../group/group-commands.js';
import { change, duration, id, type Peer, readsOption, singlePeer, ttl } from '../option-values.js';
import { addSqlCommand } from '../sql/sql-command.js';
import { addCommand, addWriteCommand, onAction, PRINTING_HELP, type Run, SILENT_HELP } from './client-command.js';
import type { ValueOrigin } from './client-request.js';
import { addConflictCommands } from './conflict-commands.js';
import { addFileCommands, addStoreCommands } from './store-commands.js';

const WRITES_HELP = `
Prints nothing. If a replica does not answer the command tries the next one, and the write takes effect at most once.
Running the command again is another write.

The command ends when a replica has accepted the write, and has it on disk if it was started with --data-dir. With
--replicated or --stable it waits until others have it, too. If they do not within --patience it ends with ERR_TIMEOUT and
status 1, and the write stands all the same.
`;

const TTL_HELP = `
A time to live begins when a replica accepts the write, and ends at all replicas together, as exactly as their clocks agree.
Commands that change the value, like increment, keep it; another put replaces it. With --clock logical each millisecond is one
accept time.
`;

const MERGE_HELP = `
Every replica has the procedures first-wins@1, keep-both@1, highest@1, lowest@1, json-merge-patch@1, add-to-list@1 and
first-free-slot@1; and if-there@1 and unless-there@1, which write the value if all keys of --reads are there, or none of them
is. json-merge-patch-existing@1 patches like json-merge-patch@1, but leaves an absent or deleted key absent. A server has
others with --procedures. docs/reference/guarantees.md describes each.
`;

const ORDER_HELP = `
The command changes the value where its write stands in the order of all writes, so one that arrives late from another
replica may change the result. If the value is not of the right kind, or the result would be too large, the write has no effect:
the command says so on standard error, and ends with status 0.
`;

const LOG_HELP = `
Prints a line for each write: TIME@ID#INCARNATION CLIENT:CLIENT_TIME OPERATION. An OPERATION is one of
  put KEY:VALUE                       put KEY:VALUE for 90000ms
  delete KEY                          putIfAbsent KEY:VALUE
  increment KEY:NUMBER                merge KEY:VALUE with PROCEDURE
  append KEY:VALUE                    total KEY:VALUE         (the result of folded operations)
  setAdd KEY:MEMBER                   setRemove KEY:MEMBER
`;

/** Adds the commands that speak to running replicas. */
export function addClientCommands(program: Command, run: Run): void {
  addDataCommands(program, run);
  addStoreCommands(program, run);
  addFileCommands(program, run);
  addChangeCommands(program, run);
  addConflictCommands(program, run);
  addOperatorCommands(program, run);
  addBundleCommands(program, run);
  addRightsCommands(program, run);
  addGroupCommands(program, run);
  addSqlCommand(program, run);
}

/** Returns the source of a value: the word itself, or standard input for `-`. */
function valueOrigin(word: string): ValueOrigin {
  return word === '-' ? { kind: 'standard-input' } : { kind: 'word', text: word };
}

function expectationOf(
  options: Readonly<Record<string, unknown>>,
): { kind: 'value'; text: string } | { kind: 'absent' } | null {
  if (options['expectsAbsent'] === true) return { kind: 'absent' };
  const { expects } = options;
  return typeof expects === 'string' ? { kind: 'value', text: expects } : null;
}

/** Adds the commands that change the present value. */
function addChangeCommands(program: Command, run: Run): void {
  const increment = addWriteCommand(program, 'increment')
    .summary('add to a number')
    .description('Adds to the decimal number that a key holds at a replica; a key that is absent counts as 0.')
    .argument('<KEY>', 'the key of the number')
    .argument('[N]', 'a whole number', change, 1)
    .addHelpText('after', WRITES_HELP + ORDER_HELP + SILENT_HELP)
    .addHelpText('after', '\nExamples:\n  barista increment stock/espresso 12\n  barista increment stock/espresso -1');
  onAction<readonly [string, number]>(increment, 'first', run, ([key, by]) => ({ kind: 'increment', key, by }));

  const append = addWriteCommand(program, 'append')
    .summary('add to the end of a value')
    .description('Puts bytes after those of a value at a replica; a key that is absent counts as empty.')
    .argument('<KEY>', 'the key of the value')
    .argument('<VALUE>', 'the text to add; "-" adds the bytes of standard input')
    .addHelpText('after', WRITES_HELP + ORDER_HELP + SILENT_HELP)
    .addHelpText('after', "\nExample:\n  barista append table-4 ', one ristretto'");
  onAction(append, 'first', run, ([key = '', value = '']) => ({ kind: 'append', key, value: valueOrigin(value) }));

  const merge = addWriteCommand(program, 'merge')
    .summary('write a value, or merge it with the present one')
    .description(
      'Writes a value if the key holds the expected one. Else a merge procedure makes one value of both, at every replica alike. ' +
        'Without --expects and --expects-absent the procedure always decides.',
    )
    .argument('<KEY>', 'the key to write')
    .argument('<VALUE>', 'the value; "-" takes the bytes of standard input')
    .requiredOption('--with <procedure>', 'the merge procedure, like keep-both@1')
    .option('--expects <value>', 'the value that the key is expected to hold')
    .addOption(new Option('--expects-absent', 'the key is expected to be absent').conflicts('expects'))
    .addOption(readsOption())
    .addHelpText('after', MERGE_HELP + WRITES_HELP + ORDER_HELP + SILENT_HELP)
    .addHelpText(
      'after',
      `
Examples:
  barista merge table-4/bill 12.50 --with highest@1
  barista merge table-4 'window seat' --expects 'two espressos' --with keep-both@1
  barista merge room/atlas '{"who": "ana", "slots": ["mon-9", "mon-10"]}' --with first-free-slot@1
  barista merge order/7 'two espressos' --with if-there@1 --reads table/4`,
    );
  onAction(merge, 'first', run, ([key = '', value = ''], options) => ({
    kind: 'merge',
    key,
    value: valueOrigin(value),
    procedure: String(options['with']),
    expects: expectationOf(options),
    reads: options['reads'] as readonly string[],
  }));

  const addToSet = addWriteCommand(program, 'add-to-set')
    .summary('add a member to a set')
    .description(
      'Adds a member to the set that a key holds at a replica: a JSON array of strings, ascending, each once. An absent key ' +
        'counts as the empty set.',
    )
    .argument('<KEY>', 'the set')
    .argument('<MEMBER>', 'the member to add')
    .addHelpText('after', WRITES_HELP + ORDER_HELP + SILENT_HELP)
    .addHelpText('after', '\nExample:\n  barista add-to-set waiting table-4');
  onAction(addToSet, 'first', run, ([key = '', member = '']) => ({ kind: 'add-to-set', key, member }));

  const removeFromSet = addWriteCommand(program, 'remove-from-set')
    .summary('remove a member from a set')
    .description('Removes a member from the set that a key holds at a replica, whether it is there or not.')
    .argument('<KEY>', 'the set')
    .argument('<MEMBER>', 'the member to remove')
    .addHelpText('after', WRITES_HELP + ORDER_HELP + SILENT_HELP)
    .addHelpText('after', '\nExample:\n  barista remove-from-set waiting table-4');
  onAction(removeFromSet, 'first', run, ([key = '', member = '']) => ({ kind: 'remove-from-set', key, member }));
}

function addBatch(program: Command, run: Run): void {
  const batch = addWriteCommand(program, 'batch')
    .summary('write several keys at once')
    .description('Writes several keys at a replica as one atomic write: readers see all of it or nothing.')
    .argument('[OPERATION...]', 'an operation; without any, each line of standard input is one')
    .addHelpText(
      'after',
      `
An operation is written as in a script of barista master, without its client:
  ${OPERATION_FORMS.map(({ usage }) => usage).join('\n  ')}
Values and members are the rest of the line; words with spaces, and values that begin or end with one, stand in quotes: a
JSON string in "", anything in ''. Blank lines, and lines that begin with #, are passed over. A batch writes 1 to 128 keys, each
once, and takes at most 1 MiB.
${WRITES_HELP}${SILENT_HELP}
Examples:
  barista batch 'put order/7 two espressos' 'increment stock/espresso -2' --at 127.0.0.1:7070
  barista batch --replicated 2 < order.txt`,
    );
  onAction<readonly [readonly string[]]>(batch, 'first', run, ([operations]) => ({ kind: 'batch', operations }));
}

function addDataCommands(program: Command, run: Run): void {
  const put = addWriteCommand(program, 'put')
    .alias('set')
    .summary('write a value')
    .description('Writes the value of a key at a replica.')
    .argument('<KEY>', 'the key to write')
    .argument('<VALUE>', 'its value; "-" takes the bytes of standard input')
    .option('--if-absent', 'write only if the key is absent; else the write has no effect, which is no failure')
    .option('--ttl <duration>', 'how long the value stays, like 90s or 24h; default: until another write', ttl)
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
  onAction(put, 'first', run, ([key = '', value = ''], options) => ({
    kind: 'put',
    key,
    value: valueOrigin(value),
    ifAbsent: options['ifAbsent'] === true,
    ttlMs: typeof options['ttl'] === 'number' ? options['ttl'] : null,
  }));

  const get = addCommand(program, 'get', 'first')
    .summary('read a value')
    .description('Reads the value of a key at a replica, and prints it with a line end after it.')
    .argument('<KEY>', 'the key to read')
    .option('--raw', 'print the bytes of the value and nothing else')
    .addOption(new Option('--json', 'print the key and the value as a line of JSON').conflicts('raw'))
    .addHelpText(
      'after',
      `
A terminal shows control characters as \\u001b, and a value that is not UTF-8 as 0x and hexadecimal digits. Files and pipes
get the value as it is, and a line end; with --raw without it.

With --json: {"key": string, "value": string}. Bytes that are no UTF-8 text are "base64" instead of "value"; "until" is the moment at
which the value expires, like "2030-01-31T08:00:00.000Z", if it does.

Each command is a session of its own: after a read at one replica, another one may still show an older value.

If the key is absent the command says ERR_KEY on standard error, and ends with status 1.
${PRINTING_HELP}
Examples:
  barista get table-4 --at 127.0.0.1:7070
  barista get photo --raw --at 127.0.0.1:7070 > photo.jpg
  BARISTA_AT=127.0.0.1:7070,127.0.0.1:7071 barista get table-4`,
    );
  onAction(get, 'first', run, ([key = ''], options) => ({
    kind: 'get',
    key,
    form: options['json'] === true ? 'json' : options['raw'] === true ? 'raw' : 'text',
  }));

  const remove = addWriteCommand(program, 'delete')
    .alias('del')
    .summary('delete a key')
    .description('Deletes a key at a replica, whether it is there or not.')
    .argument('<KEY>', 'the key to delete')
    .addHelpText('after', WRITES_HELP + SILENT_HELP)
    .addHelpText('after', '\nExample:\n  barista delete table-4 --at 127.0.0.1:7070');
  onAction(remove, 'first', run, ([key = '']) => ({ kind: 'delete', key }));
  addBatch(program, run);
  addWatch(program, run);
}

function addWatch(program: Command, run: Run): void {
  const watch = addCommand(program, 'watch', 'nearest')
    .summary('print changes as they come')
    .description('Prints each change to the keys that begin with PREFIX, as it reaches a replica, until you end it.')
    .argument('[PREFIX]', 'the beginning of the keys; without it all keys', '')
    .option('--from <where>', '"now"; "start", to print all keys first; or a cursor that --json printed', 'now')
    .option('--json', 'a line of JSON for each change')
    .addHelpText(
      'after',
      `
Prints the present value of the key for each change: KEY:VALUE, or KEY:ERR_KEY if the key is absent. A value that is not UTF-8
is printed as 0x and hexadecimal digits, control characters as \\n, \\u001b, ... Each change is printed once. A value that expires
is no change.

If the replica does not answer, the watch goes on at another one that has as much, or when the replica is back. It ends after
a minute in vain.

With --json the first line is {"cursor": string}: where the watch began. Then for each change:
  {"key": string, "value": string | null, "time": number, "id": string, "incarnation": number, "client": string,
   "stands": boolean, "standing": {"time": number, "id": string, "incarnation": number}, "reordered": boolean,
   "lost": string | null, "expires": number | null, "cursor": string}
  value      the present value; null if the key is absent. Bytes that are no UTF-8 text are 0x and hexadecimal digits, and
             "base64" has them, too
  expires    the accept time from which on the value is gone; null if it stays
  time, id, incarnation, client
             the stamp of the write, and the client that wrote
  stands     false if a later write overwrote it: "standing", which the value comes from
  reordered  true if it came late, and stands before a write on its key that was printed already
  lost       the value that it set, if it does not stand
  cursor     goes on after this change with --from, here or at another replica, without a gap or a repeat
${PRINTING_HELP}
Examples:
  barista watch table- --at 127.0.0.1:7070
  barista watch --json --from start --at 127.0.0.1:7070 --at 127.0.0.1:7071`,
    );
  onAction(watch, 'nearest', run, ([prefix = ''], options) => ({
    kind: 'watch',
    prefix,
    from: String(options['from']),
    json: options['json'] === true,
  }));
}

function addVerify(program: Command, run: Run): void {
  const verify = addCommand(program, 'verify', 'each', [30_000, '30s'])
    .summary('check that replicas hold the same')
    .description(
      'Compares all keys and values of replicas, while they serve: of those named, and of all that they are linked with.',
    )
    .addOption(
      new Option('--patience <duration>', 'how long to wait until each replica has what others had at the beginning')
        .argParser(duration)
        .default(10_000, '10s'),
    )
    .option('--json', 'a line of JSON')
    .addHelpText(
      'after',
      `
Replicas send digests of their keys and values, and no values. Prints a fact a line:
  replica ID#INCARNATION           a line for each replica that was compared
  lacks ID#INCARNATION ORIGIN after TIME
                                   a replica lacks later writes of ORIGIN, which did not reach it within --patience
  moving NUMBER                    keys that were not compared, since writes on them had not reached all replicas yet
  keys NUMBER                      keys of the first replica
  traffic NUMBER                   bytes that the command has sent and received
and then, unless it cannot be told,
  equal up to TIME                 no key differs, and all replicas have all writes up to then
  equal but for what some lack     no key differs where all replicas have the same writes
or the first key that differs though they have, and the last write on it at each replica:
  different KEY
  shown ID#INCARNATION TIME@ID#INCARNATION|absent

With --json:
  {"result": "equal" | "different" | "unknown", "replicas": [string], "upTo": number | null,
   "lacks": [{"replica": string, "origin": string, "after": number}], "moving": number, "keys": number,
   "sent": number, "received": number,
   "different": {"key": string, "shown": [{"replica": string, "stamp": {"time": number, "id": string,
                 "incarnation": number} | null}]} | null}

Exit status:
  0  equal
  1  different
  2  it cannot be told: a replica cannot be reached, is of an earlier version, or takes over what it missed; or a wrong option

Environment:
  BARISTA_AT  the replicas, if there is no --at; several addresses have commas between

Example:
  barista verify --at 127.0.0.1:7070`,
    );
  onAction(verify, 'each', run, (_words, options) => ({
    kind: 'verify',
    json: options['json'] === true,
    patienceMs: Number(options['patience']),
  }));
}

function addOperatorCommands(program: Command, run: Run): void {
  const status = addCommand(program, 'status', 'each')
    .summary('show what a replica is, holds and is linked with')
    .description('Shows what replicas are, hold and are linked with.')
    .option('--json', 'a line of JSON for each replica')
    .addHelpText(
      'after',
      `
Prints a fact a line, its name first; several replicas have a blank line between them:
  replica ID#INCARNATION
  cluster NAME
  protocol VERSION
  tie-break higher, or lower
  clock logical, or hybrid
  retry-window DURATION           for how long a client may send an operation again
  history pruned|whole            whether merges may read other keys: see --history of the server
  horizon DURATION|never          how long compaction waits for absent members: see --horizon of the server
  writes NUMBER                   live ones in its log
  base TIME                       writes up to here are folded into its store, and left the log; 0: none are
  stable TIME                     every member holds all writes up to here, as far as it knows; 0: it cannot tell
  waits-for ID#INCARNATION        a line for each member whose report keeps writes from being stable
  unmet PEER                      a line for each peer, by id or address, that was never reached. Until then no write is stable,
                                  unless some were folded already
  retired ID#INCARNATION          a line for each retired replica
  lacks NAME@VERSION              a line for each merge procedure that writes here wait for: see --procedures
  seen ID#INCARNATION:TIME        a line for each member: the last of its writes that the replica knows
  link ID=HOST:PORT CODE          a line for each link: why the last pull from there failed, or "-"
  one-way ID out|in               for each link that only one side can connect over: this replica, or the other; that side
                                  carries the writes of both
  progress ID DONE of TOTAL writes, NUMBER/s
                                  for each pull of several batches that is under way
  drift ID ID#INCARNATION MS      for each pull that waits: from where, whose clock is ahead, and by how much
  access anyone                   it listens beyond its machine without certificates: anyone who reaches it may read and write
  certificates-end TIME           when the first of its certificates ends, like 2030-01-31T08:00:00.000Z
  notice TEXT                     why writes that were accepted here do not reach other replicas, and what to do

With --json:
  {"id": string, "incarnation": number, "cluster": string, "protocol": number, "tieBreak": "higher" | "lower",
   "clock": "logical" | "hybrid", "retryWindowMs": number, "history": "pruned" | "whole", "horizonMs": number | null,
   "writes": number, "base": number, "stable": number, "waitsFor": [{"id": string, "incarnation": number}], "unmet": [string],
   "retired": [{"id": string, "incarnation": number}],
   "lacks": [string],
   "seen": [{"id": string, "incarnation": number, "time": number}],
   "links": [{"id": string, "host": string, "port": number, "lastError": string | null,
              "drift": {"id": string, "incarnation": number, "aheadMs": number} | null,
              "progress": {"done": number, "total": number, "perSecond": number} | null,
              "oneWay": "out" | "in", absent unless only one side can connect}],
   "notices": [string],            left out if there are none
   "open": true,                   left out unless anyone who reaches it may read and write
   "certificatesEnd": number}      in Unix milliseconds; left out without certificates
${PRINTING_HELP}
Examples:
  barista status --at 127.0.0.1:7070 --at 127.0.0.1:7071
  barista status --json --at 127.0.0.1:7070`,
    );
  onAction(status, 'each', run, (_words, options) => ({ kind: 'status', json: options['json'] === true }));

  addVerify(program, run);

  const link = addCommand(program, 'link', 'one')
    .summary('link a replica with another')
    .description(
      'Links a replica with another, so that they exchange writes both ways; or gives a link another address. One command at ' +
        'either of the two is enough, and only one of them must be able to connect to the other.',
    )
    .argument('<ID=HOST:PORT>', 'the other replica', singlePeer)
    .addHelpText(
      'after',
      `
The link is kept with the replica's data (--data-dir), until "barista unlink". If the replica at the address has another id,
nothing is linked. If nobody answers there yet, the command says so on standard error and ends with status 0: the link works as
soon as the other replica runs.
${SILENT_HELP}
Example:
  barista link hub=127.0.0.1:7071 --at 127.0.0.1:7070`,
    );
  onAction<readonly [Peer]>(link, 'one', run, ([peer]) => ({ kind: 'link', peer }));

  const unlink = addCommand(program, 'unlink', 'one')
    .summary('cut the link of a replica with another')
    .description('Cuts the link of a replica with another, until "barista link". It is no failure if there is none.')
    .argument('<ID>', 'the other replica', id)
    .addHelpText('after', `${SILENT_HELP}\nExample:\n  barista unlink hub --at 127.0.0.1:7070`);
  onAction(unlink, 'one', run, ([peer = '']) => ({ kind: 'unlink', peer }));

  const retire = addCommand(program, 'retire', 'one')
    .summary('say that a replica will not return')
    .description(
      'Tells a replica, and through it all others, that another one will not return. Nobody waits for it any more, so the logs ' +
        'let go of the writes that they kept for it.',
    )
    .argument('<ID>', 'the replica that is gone', id)
    .addHelpText(
      'after',
      `
Without this command the others stop waiting after the horizon (--horizon of the server). If the replica returns, it takes a
new incarnation and sends the writes that only it has. They keep their timestamps, so they do not overwrite later writes.
${SILENT_HELP}
Example:
  barista retire till-7 --at 127.0.0.1:7070`,
    );
  onAction<readonly [string]>(retire, 'one', run, ([id]) => ({ kind: 'retire', id }));

  const compact = addCommand(program, 'compact', 'one')
    .summary('shorten the log of a replica')
    .description('Shortens the log of a replica: folds the writes that every member holds into its store.')
    .addHelpText(
      'after',
      `
Replicas do this by themselves, every ten seconds. Writes stay in the log while a client may send them again (--retry-window
of the server), and while a member lacks them, up to the --horizon: "barista status" names it. Prints two lines:
  base BEFORE AFTER     writes up to this accept time are folded into the store
  writes BEFORE AFTER   live ones in the log
${PRINTING_HELP}
Example:
  barista compact --at 127.0.0.1:7070`,
    );
  onAction(compact, 'one', run, () => ({ kind: 'compact' }));

  const log = addCommand(program, 'log', 'one')
    .summary('print the write log of a replica')
    .description('Prints the write log of a replica, in the order of all writes.')
    .addHelpText('after', `${LOG_HELP}${PRINTING_HELP}\nExample:\n  barista log --at 127.0.0.1:7070 | tail`);
  onAction(log, 'one', run, () => ({ kind: 'log' }));
}
