import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { AcceptStamp } from '../../kv/core/write.js';
import { SIGNED_CA_HELP, signedByOption } from '../admin/bundle-commands.js';
import { id, stamp } from '../option-values.js';
import { type TlsWords, tlsOf } from '../tls-options.js';
import {
  addCommand,
  addWriteCommand,
  onAction,
  PRINTING_HELP,
  type Run,
  runAt,
  SILENT_HELP,
} from './client-command.js';
import type { BundleReadingWords } from './client-request.js';

/** Adds the commands that show the outcome of writes. */
export function addConflictCommands(program: Command, run: Run): void {
  const history = addCommand(program, 'history', 'nearest')
    .summary('print the writes on a key, and what became of each')
    .description('Prints the writes on a key that a replica still holds, in the order of all writes.')
    .argument('<KEY>', 'the key')
    .option('--json', 'a line of JSON for each write')
    .addHelpText(
      'after',
      `
A line for each write, its operation as "barista log" has it:
  TIME@ID#INCARNATION CLIENT OPERATION KEY:VALUE; STAGE; FATE
and before them one with the stage "base", if some were folded into the store and left the log: the value that they came to.
  STAGE  received, but not claimed yet; accepted; or stable: every member is known to hold it
  FATE   stands
         overwritten by TIME@ID#INCARNATION CLIENT
         expired
         no effect, and the write that is the reason:
           repeat        the same write took effect already
           outdated      a later write of its client came first
           anew          a replica of an earlier version accepted it again, there
           met           the set is already as wanted
           inapplicable  the value is not of the right kind
         unknown: it takes a merge procedure that the replica lacks
A write of "barista dismiss" names the losing write, and has no fate:
  TIME@ID#INCARNATION CLIENT dismiss KEY:TIME@ID#INCARNATION; STAGE
Writes that their own client overwrote are not kept, unless another write stood between. A put of more than 256 bytes loses its
value when a client that had seen it overwrites it.

With --json:
  {"key": string, "time": number, "id": string, "incarnation": number, "client": string,
   "operation": string, "value" | "by" | "member": string | number | null,   (a merge also has what it expects, and the procedure;
   a value with a time to live has "ttlMs", and the accept time at which it "expires")
   "dismissed": {"time": number, "id": string, "incarnation": number} if the operation is "dismiss",
   "replaced": true if the value of a put is gone,
   "stage": "base" | "received" | "accepted" | "stable", "resubmitted": boolean,
   "fate": "stands" | "overwritten" | "expired" | "repeat" | "outdated" | "anew" | "met" | "inapplicable" | "unknown",
   "to": {"time": number, "id": string, "incarnation": number, "client": string} | null}
${PRINTING_HELP}
Example:
  barista history table-4 --at 127.0.0.1:7070`,
    );
  onAction(history, 'nearest', run, ([key = ''], options) => ({
    kind: 'history',
    key,
    json: options['json'] === true,
  }));

  const conflicts = addCommand(program, 'conflicts', 'nearest')
    .summary('print which writes lost, and to which')
    .description('Prints the writes that lost to others, on keys that begin with PREFIX.')
    .argument('[PREFIX]', 'the beginning of the keys; without it all keys', '')
    .option('--since <where>', '"start", for all; "now"; a stamp; or a cursor that --json printed', 'start')
    .option('--json', 'a line of JSON for each conflict, and one with the cursor')
    .addHelpText(
      'after',
      `
A line for each write that lost:
  TIME@ID#INCARNATION CLIENT OPERATION KEY:VALUE; RULE; concurrent: yes, no or unknown
  OPERATION   as in "barista log"; "total" is a value that several compacted writes had produced
  RULE        overwritten by TIME@ID#INCARNATION CLIENT      a put or a delete of another client, or a JSON
                                                             merge patch that sets the same field differently
              inapplicable to what TIME@ID#INCARNATION CLIENT left
                                                             such as an increment of a text
              late, applied after TIME@ID#INCARNATION CLIENT
                                                             it arrived after later writes were compacted; it still counts
  concurrent  yes: they were written apart; no: the later one's replica had the other; unknown: it cannot be told
              (docs/reference/guarantees.md, "Conflicts")
An ordinary update, which overwrites what its replica showed, is no conflict.
A conflict is listed for 30 days after compaction, or until "barista dismiss KEY TIME@ID#INCARNATION". Beyond 10,000 conflicts
or 32 MiB the oldest are dropped. "barista restore KEY TIME@ID#INCARNATION" puts back what was lost.

With a cursor each conflict is printed once, at this replica or another. With a stamp it prints the conflicts of writes that
are ordered after it.

With --json, and at the end {"cursor": string}:
  {"key": string, "time": number, "id": string, "incarnation": number, "client": string,
   "operation": string, "value" | "by" | "member": string | number | null, "rule": "overwritten" | "inapplicable" | "late",
   "winner": {"time": number, "id": string, "incarnation": number, "client": string} | null,
   "concurrent": "yes" | "no" | "unknown", "cursor": string}
${PRINTING_HELP}
Examples:
  barista conflicts table- --at 127.0.0.1:7070
  barista conflicts --json --since "$cursor" --at 127.0.0.1:7070 --at 127.0.0.1:7071`,
    );
  onAction(conflicts, 'nearest', run, ([prefix = ''], options) => ({
    kind: 'conflicts',
    prefix,
    since: String(options['since']),
    json: options['json'] === true,
  }));

  const dismiss = addWriteCommand(program, 'dismiss', 'nearest')
    .summary('remove a conflict from the list')
    .description(
      'Removes a conflict from the output of "conflicts", at every replica. The value of the key is unchanged.',
    )
    .argument('<KEY>', 'the key')
    .argument('<TIME@ID#INCARNATION>', 'the stamp of the write that lost', stamp)
    .addHelpText(
      'after',
      `
A dismissal is a write on the key, and needs the permission to write it. Once it is compacted, the losing write cannot be
restored. If the replica no longer has that write the command ends with ERR_GONE.
${SILENT_HELP}
Example:
  barista dismiss table-4 3546816153600000@till-7#1 --at 127.0.0.1:7070`,
    );
  onAction<readonly [string, AcceptStamp]>(dismiss, 'nearest', run, ([key, stamp]) => ({
    kind: 'dismiss',
    key,
    stamp,
  }));

  const restore = addWriteCommand(program, 'restore', 'nearest')
    .summary('make a lost write again; or a data directory of a backup')
    .description(
      'Makes a lost write on a key again; "history" and "conflicts" print its stamp. With --data-dir, makes the data directory of a ' +
        'new replica from a backup.',
    )
    .argument('<KEY|FILE>', 'the key; or the backup, which "barista backup" made')
    .argument('[TIME@ID#INCARNATION]', 'the stamp of the write', stamp)
    .option('--data-dir <dir>', 'restore a backup to this folder, which must be empty or new')
    .addOption(
      new Option(
        '--id <id>',
        'with --data-dir: the id of the replica (default: that of the one which was backed up)',
      ).argParser(id),
    )
    .option(
      '--decrypt <FILE>',
      'with --data-dir: the file with the passphrase of an encrypted backup; - is standard input',
    )
    .option('--store-only', 'with --data-dir: restore the store and its permissions, without the group')
    .addOption(signedByOption())
    .option('--signed-ca <FILE>', SIGNED_CA_HELP)
    .addHelpText(
      'after',
      `
A lost write: if it set a value it becomes a put, without its condition. A JSON merge patch is applied again. Any other
change is made again, unless it still counts, as a "late" one does. If the write is neither in the log nor listed by "conflicts",
the command ends with ERR_GONE. Its conflict stays listed until "barista dismiss". Prints nothing.

A backup: it is checked from end to end first. Then start a replica with the directory and that id. The replica that
was backed up must no longer run under the same id. The group in the backup stays dormant until "barista group found"
creates a new group from it. Prints:
  replica ID#INCARNATION
  cluster NAME
  entries NUMBER          writes, and keys whose history was compacted
and the contents, as "barista backup" does.
${SILENT_HELP}
Examples:
  barista restore table-4 3546816153600000@till-7#1 --at 127.0.0.1:7070
  barista restore monday.backup --data-dir /var/lib/barista`,
    );
  restore.action(async () => {
    const [word, stamp] = restore.processedArgs as [string, AcceptStamp | undefined];
    const { dataDir, id, storeOnly, timeout: timeoutMs, ...reading } = restore.opts<RestoreOptions>();
    const { decrypt, signedBy, signedCa } = reading;
    if (dataDir !== undefined && stamp === undefined) {
      const task = { path: word, dataDir, id: id ?? null, isStoreOnly: storeOnly === true, reading };
      return run({ at: [], timeoutMs, tls: tlsOf(reading), goal: null, task: { kind: 'restore-data', ...task } });
    }
    const advice =
      'Type: barista restore KEY TIME@ID#INCARNATION; or for a backup: barista restore FILE --data-dir DIR';
    if (stamp === undefined) throw new BaristaError('ERR_OPTION', 'restore lacks its TIME@ID#INCARNATION', { advice });
    if ([dataDir, id, storeOnly, decrypt, signedBy, signedCa].some((one) => one !== undefined)) {
      throw new BaristaError('ERR_OPTION', 'restore takes a stamp, or --data-dir, and not both', { advice });
    }
    await runAt(restore, 'nearest', run, () => ({ kind: 'restore', key: word, stamp }));
  });
}

interface RestoreOptions extends TlsWords, BundleReadingWords {
  readonly dataDir?: string;
  readonly id?: string;
  readonly storeOnly?: boolean;
  readonly timeout: number;
}
