import { DialError } from '../../base/dial-error.js';
import { type BaristaError, type ErrorCode, isUnsent } from '../../base/errors.js';
import { quoted } from '../../base/printable.js';
import { mayBeAccepted } from '../../base/retry/failures.js';
import { hasOwnAdvice, STEP_ADVICE, StepError } from '../../base/step-error.js';
import type { ClientRequest, ClientTask } from './client-request.js';

/*
 * Command-specific advice on failures. The error catalogue has the general advice, which also applies to programs,
 * scripts, peers and clients in other languages.
 */

type Kind = ClientTask['kind'];

const WRITES: readonly Kind[] = [
  'put',
  'delete',
  'increment',
  'append',
  'add-to-set',
  'remove-from-set',
  'merge',
  'batch',
  'restore',
  'dismiss',
];

/** Idempotent commands. */
const IDEMPOTENT: readonly Kind[] = ['link', 'unlink', 'throttle', 'retire', 'compact', 'import', 'backup'];

const NO_MEMBER =
  'Specify group members with --at. To create a group, start replicas with --group NAME, then run ' +
  '`barista group init`.';

const BY_COMMAND: Readonly<Record<string, Readonly<Partial<Record<ErrorCode, string>>>>> = {
  batch: {
    ERR_SYNTAX: 'Nothing was written. `barista batch --help` lists the operations.',
    ERR_INVALID_KEY: 'Nothing was written. Keys are 1 to 4,096 bytes of UTF-8.',
  },
  merge: {
    ERR_PROCEDURE:
      'Check its name and version: `barista merge --help` lists the built-in procedures. A server loads ' +
      'others with --procedures.',
    ERR_PRUNED: 'Omit --reads, or create a cluster whose servers are all started with --history whole.',
  },
  watch: {
    ERR_TOKEN: '--from takes "now", "start", or a complete cursor as printed by --json.',
    ERR_FOLDED: 'Restart the watch: --from start prints all keys and then changes; --from now prints only changes.',
  },
  conflicts: {
    ERR_TOKEN: '--since takes "start", "now", a write ID such as 12@s1#1, or a complete cursor as printed by --json.',
    ERR_FOLDED: 'Run the command again without --since.',
  },
  dismiss: {
    ERR_DEP:
      'Copy the write ID from `barista conflicts`. If it is correct, the write has not reached this replica yet.',
    ERR_GONE:
      'Copy the key and the first write ID from `barista conflicts`. If they are not listed, no action is needed.',
  },
  restore: {
    ERR_DEP:
      'Copy the write ID from `barista history KEY`. If it is correct, the write has not reached this replica yet.',
    ERR_GONE:
      'Copy the write ID from `barista conflicts` or `barista history KEY`. If neither lists it, put the value again.',
  },
  group: { ERR_GROUP: NO_MEMBER },
  tree: {
    ERR_GROUP: NO_MEMBER,
    ERR_INVALID_KEY: 'A path looks like /locks/printer: each name follows one /, up to 4,096 bytes in total.',
  },
  sql: {
    ERR_GROUP:
      'Start every member with --group NAME --sql, then run barista group init once. Or specify other members with --at.',
    ERR_CLOSED: 'Check the member with `barista group status`, or specify other members with --at.',
    ERR_SQL_BUSY: 'Retry shortly, or wait longer, for example with --timeout 60s.',
    ERR_OUTCOME:
      'Check whether it was applied before you retry it. `barista group status` shows which members are unavailable.',
  },
  link: { ERR_IDENTITY: 'Pass the other replica as the argument, and the replica to link it with as --at.' },
  retire: {
    ERR_IDENTITY: 'Use --at with the address of another replica.',
    ERR_UNKNOWN_ID: 'The "seen" lines of `barista status` list the members.',
  },
  import: {
    ERR_CLUSTER_MISMATCH: 'Nothing was imported. Import the bundle at a replica of its own cluster.',
    ERR_IDENTITY: 'Start the replica with --new-incarnation, then import the bundle.',
  },
  server: {
    ERR_COPIED:
      'To use this data, start it with --new-incarnation. If the original is still in use, also choose another --id.',
    ERR_LOCKED: 'Stop the other process, or choose another --data-dir.',
    ERR_CORRUPT:
      'Run `barista repair DIR` to see the damage. With --apply it keeps the data before the damage, and ' +
      'the replica fetches the rest from its peers.',
  },
  master: {
    ERR_CONN:
      'If a server is paused, resume it, or link the client to another with createConnection. The write may ' +
      'have been applied: check before you retry one that is not idempotent.',
    ERR_NO_MAJORITY:
      'Restore a quorum with createConnection, resume or restartServer. The write may have been applied: ' +
      'check before you retry it.',
    ERR_PROCEDURE:
      'Check its name and version, or run the script with the module that exports it: barista master --procedures FILE',
    ERR_PRUNED: 'Run the script with: barista master --history whole',
  },
  repair: { ERR_LOCKED: 'Stop the replica first: a directory that is in use cannot be checked.' },
};

/** Adds advice to the failure of a local command. */
export function advisedAt(command: string, error: BaristaError): BaristaError {
  const advice = BY_COMMAND[command]?.[error.code];
  return advice === undefined ? error : error.advised(advice);
}

/** Adds advice to the failure of a command that connects to replicas. */
export function advisedFor({ task, at }: ClientRequest, error: BaristaError): BaristaError {
  if (at.length === 0) return error;
  const advice =
    BY_COMMAND[task.kind]?.[error.code] ?? (mayBeAccepted(error.code) ? unknownOutcomeAdvice(task, at, error) : null);
  return advice === null ? error : error.advised(advice);
}

function unknownOutcomeAdvice(task: ClientTask, at: ClientRequest['at'], error: BaristaError): string {
  const [address] = at;
  // A command may also connect to replicas other than those of --at.
  if (at.length === 1 && address !== undefined && isUnsent(error) && DialError.isFor(error, address)) {
    const isHere = ['127.0.0.1', '::1', 'localhost'].includes(address.host);
    const start = isHere
      ? `start a replica there: barista server --id NAME --port ${address.port}`
      : 'start a replica there.';
    return `Nothing was done. Check the address, or ${start}`;
  }
  if (task.kind === 'tree' || task.kind === 'group-keys') {
    const change = ['create', 'set', 'remove', 'put', 'delete'].includes(task.subcommand ?? '');
    const check = `The write may still have been applied: check with \`barista ${task.kind} get ${quoted(task.key ?? '')}\`.`;
    return `\`barista group status\` shows which members are unavailable.${change ? ` ${check}` : ''}`;
  }
  const first = remedyOf(error);
  if (IDEMPOTENT.includes(task.kind)) return `${first} Then run the command again; it is idempotent.`;
  if (!WRITES.includes(task.kind)) return `${first} To wait longer, use --timeout.`;
  const check = task.key !== undefined ? `\`barista history ${quoted(task.key)}\`` : '`barista log`';
  return `${first} The write may still have been applied: check with ${check} before you retry, because a retry is a new write.`;
}

function remedyOf(error: BaristaError): string {
  if (error.code === 'ERR_STORAGE') return "Free space on the replica's disk, or repair it.";
  const step = StepError.stepOf(error);
  return hasOwnAdvice(step) ? STEP_ADVICE[step] : 'Check that a replica is running there.';
}
