import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { readStamp } from '../../client/session/stamp.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import type { RestoreFlags } from '../admin/backup-run.js';
import { SIGNED_CA_HELP, signedByOption } from '../admin/bundle-commands.js';
import { id, memory, RepeatedOption, stamp } from '../option-values.js';
import {
  addCommand,
  addWriteCommand,
  handle,
  localRequestOf,
  PRINTING_HELP,
  type Run,
  requestOf,
  SILENT_HELP,
} from './client-command.js';
import { addKeepOptions, KEPT_HELP } from './history-commands.js';

/** The options of `restore` that apply only to a backup. */
const BACKUP_FLAGS = [
  'dataDir',
  'id',
  'storeOnly',
  'clone',
  'tablespace',
  'memory',
  'decrypt',
  'signedBy',
  'signedCa',
] as const;

const handlers = () => import('./conflict-run.js');

/** Adds the commands that show the outcome of writes. */
export function addConflictCommands(program: Command, run: Run): void {
  const history = addCommand(program, 'history', 'nearest')
    .summary('list the writes on a key and their outcomes')
    .description('Prints the writes on a key that a replica still retains, in global write order.')
    .argument('[KEY]', 'the key')
    .option('--json', 'print one JSON line per write')
    .addHelpText(
      'after',
      `
Prints one line per write, with the operation as in "barista log":
  TIME@ID#INCARNATION CLIENT OPERATION KEY:VALUE; STAGE; FATE
If earlier writes were compacted, a first line with the stage "base" shows their
result.
  STAGE  received     not yet covered by the replica's version vector
         accepted
         stable       every member is known to have it
  FATE   stands       it contributes to the current value
         overwritten by TIME@ID#INCARNATION CLIENT
         expired
         no effect, with a reason and the write that caused it:
           repeat        a duplicate of a write that was already applied
           outdated      a later write of the same client came first
           anew          a replica of an earlier version accepted it again
           met           the set was already in the requested state
           inapplicable  the value has the wrong type
         unknown      it requires a merge procedure that the replica lacks
A write made by "barista dismiss" names the losing write, and has no fate:
  TIME@ID#INCARNATION CLIENT dismiss KEY:TIME@ID#INCARNATION; STAGE
A write that the same client overwrote is not retained, unless another write is
ordered between them. A put of more than 256 bytes loses its value when it is
overwritten at a replica that has it.

If a wrong clock has moved TIME away from the time of day, the line ends with
"; written DATE", in UTC, and the JSON has "date".

With --json:
  {"key": string, "time": number, "id": string, "incarnation": number,
   "client": string, "date"?: string,
   "operation": string, "value" | "by" | "member": string | number | null,
   "dismissed": {"time": number, "id": string, "incarnation": number},
   "replaced": true,
   "stage": "base" | "received" | "accepted" | "stable", "resubmitted": boolean,
   "fate": "stands" | "overwritten" | "expired" | "repeat" | "outdated" |
   "anew" | "met" | "inapplicable" | "unknown",
   "to": {"time": number, "id": string, "incarnation": number,
   "client": string, "date"?: string} | null}
"dismissed" is present only for a dismissal, and "replaced" only if the value of
a put was discarded. A merge also has its expected value and its procedure. A
value with a time to live has "ttlMs" and the timestamp "expires".
${KEPT_HELP}${PRINTING_HELP}
Example:
  barista history table-4 --at 127.0.0.1:7070`,
    );
  addKeepOptions(history);
  history.action(async (key: string | undefined, { prefix, keep }: { prefix?: string; keep?: number }) => {
    const request = await requestOf(history, async () =>
      prefix === undefined ? (await handlers()).handleHistory : (await import('./history-run.js')).handleKeep,
    );
    if ((key === undefined) === (prefix === undefined) || (key !== undefined && keep !== undefined))
      throw new BaristaError('ERR_OPTION', 'history takes either a key, or --prefix and optionally --keep');
    await run(request);
  });

  const conflicts = addCommand(program, 'conflicts', 'nearest')
    .summary('list writes that lost a conflict')
    .description('Prints the writes that lost a conflict, on keys that start with PREFIX.')
    .argument('[PREFIX]', 'the key prefix (default: all keys)', '')
    .option('--since <where>', '"start" for all; "now"; a write ID; or a cursor from --json', 'start')
    .option('--json', 'print one JSON line per conflict, then one with the cursor')
    .option('--count', 'print only the number of conflicts')
    .addHelpText(
      'after',
      `
Prints one line per losing write:
  TIME@ID#INCARNATION CLIENT OPERATION KEY:VALUE; RULE; concurrent: ANSWER
  OPERATION  as in "barista log"; "total" is the result of compacted writes
  RULE       overwritten by TIME@ID#INCARNATION CLIENT
               by another client's put or delete, or by a JSON merge patch that
               sets the same field differently
             inapplicable to what TIME@ID#INCARNATION CLIENT left
               for example, an increment of a value that is not a number
             late, applied after TIME@ID#INCARNATION CLIENT
               it arrived after later writes were compacted, and was applied
  ANSWER     yes: neither replica had seen the other write; no: the replica of
             the later write had; or unknown. See "Conflicts" in
             docs/reference/guarantees.md

An ordinary update, which overwrites the value that its replica returned, is not
a conflict. A conflict is listed for 30 days after compaction, or until "barista
dismiss KEY TIME@ID#INCARNATION". Beyond 10,000 conflicts or 32 MiB, the oldest
are dropped. "barista restore KEY TIME@ID#INCARNATION" re-applies a losing
write.

With a cursor, each conflict is printed at least once, at any replica. With a
write ID, the command prints the conflicts of writes ordered after it.

If a wrong clock has moved a TIME away from the time of day, the line ends with
"; written DATE" or "; winner written DATE", in UTC, and the JSON has "date".

With --json (the last line is {"cursor": string}):
  {"key": string, "time": number, "id": string, "incarnation": number,
   "client": string, "date"?: string,
   "operation": string, "value" | "by" | "member": string | number | null,
   "rule": "overwritten" | "inapplicable" | "late",
   "winner": {"time": number, "id": string, "incarnation": number,
   "client": string, "date"?: string} | null,
   "concurrent": "yes" | "no" | "unknown", "fields"?: string[],
   "cursor": string}
If JSON objects compete, "fields" has the JSON Pointers of the fields that lost.
${PRINTING_HELP}
Examples:
  barista conflicts table- --at 127.0.0.1:7070
  barista conflicts --json --since "$cursor" --at 127.0.0.1:7070 \\
      --at 127.0.0.1:7071`,
    );
  handle(conflicts, run, async () => (await handlers()).handleConflicts);

  const dismiss = addWriteCommand(program, 'dismiss', 'nearest')
    .summary('remove conflicts from the list')
    .description('Removes conflicts from the output of "conflicts", at every replica. No value changes.')
    .usage('[options] [KEY TIME@ID#INCARNATION]...')
    .argument('[KEY]', 'the key')
    .argument('[TIME@ID#INCARNATION]', 'the ID of the losing write', stamp)
    .argument('[MORE...]', 'further pairs of a key and a write ID')
    .option('--prefix <PREFIX>', 'dismiss all conflicts on keys that start with PREFIX, and print their number')
    .addHelpText(
      'after',
      `
A dismissal is a write on the key, and requires write permission. Once it is
compacted, the losing write cannot be restored. If the replica does not have a
given conflict, the command dismisses the others, and fails with ERR_GONE.
${SILENT_HELP}
Examples:
  barista dismiss table-4 3546816153600000@till-7#1 --at 127.0.0.1:7070
  barista dismiss --prefix table- --at 127.0.0.1:7070`,
    );
  handle(dismiss, run, async () => (await handlers()).handleDismiss);

  const restore: Command = addWriteCommand(program, 'restore', 'nearest')
    .summary('restore a backup, or re-apply an overwritten write')
    .description(
      'Re-applies an overwritten write; "history" and "conflicts" print its ID. With --data-dir, restores a ' +
        'backup to the data directory of a new replica.',
    )
    .argument('<KEY|FILE>', 'the key; or a file or directory written by "barista backup", or - for standard input')
    .argument('[TIME@ID#INCARNATION]', 'the ID of the write', (text): AcceptStamp | undefined =>
      restore.getOptionValue('dataDir') === undefined ? stamp(text) : (readStamp(text) ?? undefined),
    )
    .option('--data-dir <dir>', 'restore a backup to this directory, which must be empty or new')
    .addOption(new Option('--id <id>', 'with --data-dir: the replica ID (default: the ID in the backup)').argParser(id))
    .option(
      '--decrypt <FILE>',
      'with --data-dir: the file with the passphrase of an encrypted backup; - is standard input',
    )
    .option('--store-only', 'with --data-dir: restore the store and its permissions, without the group')
    .option('--clone', 'with --data-dir: restore the group as an independent copy, which never fences the original')
    .option(
      '--memory <size>',
      "with --data-dir: the memory budget, such as 256MB (default: the cgroup's limit)",
      memory,
    )
    .addOption(
      new RepeatedOption(
        '--tablespace <OLD=NEW>',
        "with --data-dir: restore PostgreSQL's tablespace at OLD to the directory NEW; may be repeated",
      ).argParser((text: string, before: readonly string[] = []) => [...before, text]),
    )
    .addOption(signedByOption())
    .option('--signed-ca <FILE>', SIGNED_CA_HELP)
    .addHelpText(
      'after',
      `
Restoring a write: if its conflict has "fields", only those are written. Any
other write that set a value becomes an unconditional put, with its time to
live. Any other operation, such as a patch or an increment, is repeated, unless
it is still in effect, as a "late" one is. If the write is neither in the log
nor listed by "conflicts", the command fails with ERR_GONE. The conflict of a
repeated increment, append or merge is dismissed, so that it counts once. Any
other stays listed until "barista dismiss". Prints a remark if the write has no
effect, or the value that it replaces if that was written after the winner.

Restoring a backup: of a directory or of several files, the latest complete
backup is used. The whole file is verified first. Afterwards, start a replica
with the directory and the printed ID. The original replica must no longer run
under that ID. The permissions are those of the backup, so repeat later
revocations first: see docs/operate/backup.md. The group in the backup stays
dormant until "barista group init" creates a new group from it. That group
fences the old one when they meet. Prints:
  replica ID#INCARNATION
  cluster NAME
  entries NUMBER          writes, and keys whose history was compacted
  file PATH
  taken TIME              in UTC, or "unknown"
and the contents, as "barista backup" does.
${SILENT_HELP}
Examples:
  barista restore table-4 3546816153600000@till-7#1 --at 127.0.0.1:7070
  barista restore monday.backup --data-dir /var/lib/barista
  barista restore /media/backups --data-dir /var/lib/barista`,
    );
  // A shell pattern may expand to several backups.
  restore.on('option:data-dir', () => restore.allowExcessArguments());
  restore.action(async (_word, stamp: AcceptStamp | undefined, flags: Partial<RestoreFlags>) => {
    if (flags.dataDir !== undefined && stamp === undefined) {
      const load = async () => (await import('../admin/backup-run.js')).handleRestoreData;
      return run(localRequestOf(restore, load, [restore.args]));
    }
    const advice =
      'Usage: barista restore KEY TIME@ID#INCARNATION, or for a backup: barista restore FILE --data-dir DIR';
    if (stamp === undefined) throw new BaristaError('ERR_OPTION', 'restore requires TIME@ID#INCARNATION', { advice });
    if (BACKUP_FLAGS.some((name) => flags[name] !== undefined))
      throw new BaristaError('ERR_OPTION', 'restore takes a write ID or --data-dir, but not both', { advice });
    await run(await requestOf(restore, async () => (await handlers()).handleRestore));
  });
}
