import { DialError } from '../../base/dial-error.js';
import { type BaristaError, type ErrorCode, isUnsent } from '../../base/errors.js';
import { quoted } from '../../base/printable.js';
import { mayBeAccepted } from '../../base/retry/failures.js';
import type { ClientRequest, ClientTask } from './client-request.js';

/*
 * Advice on failures for the user of a particular command. The error catalogue has the advice that holds wherever a
 * code occurs: for programs, scripts, peers and clients in other languages.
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

/** Commands that may be repeated without harm. */
const ORDERS: readonly Kind[] = ['link', 'unlink', 'retire', 'compact', 'import', 'backup'];

const NO_MEMBER =
  'Name members of a group with --at. To begin one, start replicas with --group NAME, and then type `barista group found`.';

const OF_COMMANDS: Readonly<Record<string, Readonly<Partial<Record<ErrorCode, string>>>>> = {
  batch: {
    ERR_SYNTAX: 'Nothing was written. `barista batch --help` lists the operations.',
    ERR_INVALID_KEY: 'Nothing was written. Keys are 1 to 4,096 bytes of UTF-8.',
  },
  merge: {
    ERR_PROCEDURE:
      'Check its name and version: `barista merge --help` lists those that every replica has. A server is given others with --procedures.',
    ERR_PRUNED: 'Leave out --reads, or found a cluster whose servers are all started with --history whole.',
  },
  watch: {
    ERR_TOKEN: 'Give --from "now", "start", or a cursor, copied whole as --json printed it.',
    ERR_FOLDED:
      'Begin again: --from start tells all that is there and then what changes; --from now only what changes.',
  },
  conflicts: {
    ERR_TOKEN: 'Give --since "start", "now", a stamp like 12@s1#1, or a cursor, copied whole as --json printed it.',
    ERR_FOLDED: 'Begin again, without --since.',
  },
  dismiss: {
    ERR_DEP: 'Copy the stamp from `barista conflicts`. If it is right, the write has not reached this replica yet.',
    ERR_GONE:
      'Copy the key and the first stamp from `barista conflicts`. If they are not listed, nothing is left to do.',
  },
  restore: {
    ERR_DEP: 'Copy the stamp from `barista history KEY`. If it is right, the write has not come to this replica yet.',
    ERR_GONE:
      'Copy the stamp from `barista conflicts` or `barista history KEY`. If neither has it, put the value again.',
  },
  'restore-data': {
    ERR_STORAGE: 'Make room on the disk, or name a folder on another one. Then run this again: nothing was kept.',
  },
  group: { ERR_GROUP: NO_MEMBER },
  tree: {
    ERR_GROUP: NO_MEMBER,
    ERR_INVALID_KEY: 'Paths are written like /locks/printer: names of up to 4,096 bytes together, each after one /.',
  },
  sql: {
    ERR_GROUP:
      'Start every member with --group NAME --sql, and found the group once: barista group found. Or name other members with --at.',
    ERR_CLOSED: '`barista group status` says what ails the member. Or name others with --at.',
    ERR_SQL_BUSY: 'Try again in a moment, or wait longer, as with --timeout 60s.',
    ERR_OUTCOME: 'Look whether it is there before you repeat it. `barista group status` says whom the group waits for.',
  },
  link: { ERR_IDENTITY: 'Name the other replica, and say with --at which one is to be linked with it.' },
  retire: {
    ERR_IDENTITY: 'Say --at with the address of another one.',
    ERR_UNKNOWN_ID: 'The lines "seen" of `barista status` name the members.',
  },
  import: {
    ERR_CLUSTER_MISMATCH: 'Nothing was taken from it. Import it at a replica of its own cluster.',
    ERR_IDENTITY: 'Start the replica with --new-incarnation, and import the bundle then.',
  },
  server: {
    ERR_COPIED:
      'To go on with this data, start it with --new-incarnation; and if the original is still in use, with another --id too.',
    ERR_LOCKED: 'End the other process, or name another --data-dir.',
    ERR_CORRUPT:
      '`barista repair DIR` says what is damaged, and with --apply makes the directory usable: the replica then fetches from its peers what they hold.',
  },
  master: {
    ERR_DEP:
      'Have the replicas exchange their writes first: stabilize. Or link the client with one that has them: createConnection.',
    ERR_CONN:
      'If a server is paused, resume it, or link the client with another: createConnection. The write may have taken effect: look before you repeat one that adds to what is there.',
    ERR_NO_MAJORITY:
      'Bring back enough of its members: createConnection, resume or restartServer. The change may have taken effect: look before you make it again.',
    ERR_PROCEDURE:
      'Check its name and version, or run the script with the module that exports it: barista master --procedures FILE',
    ERR_PRUNED: 'Run the script with: barista master --history whole',
  },
  repair: { ERR_LOCKED: 'End the replica first: only a directory that nobody uses can be checked.' },
};

/** Adds advice to the failure of a command that speaks to no replica. */
export function advisedAt(command: string, error: BaristaError): BaristaError {
  const advice = OF_COMMANDS[command]?.[error.code];
  return advice === undefined ? error : error.advised(advice);
}

/** Adds advice to the failure of a command that speaks to replicas. */
export function advisedFor({ task, at }: ClientRequest, error: BaristaError): BaristaError {
  const advice = OF_COMMANDS[task.kind]?.[error.code] ?? (mayBeAccepted(error.code) ? doubt(task, at, error) : null);
  return advice === null ? error : error.advised(advice);
}

function doubt(task: ClientTask, at: ClientRequest['at'], error: BaristaError): string {
  const [address] = at;
  // A command may speak to other replicas than those of --at.
  if (at.length === 1 && address !== undefined && isUnsent(error) && DialError.isFor(error, address)) {
    const isHere = ['127.0.0.1', '::1', 'localhost'].includes(address.host);
    const start = isHere
      ? `start one there: barista server --id NAME --port ${address.port}`
      : 'start a replica there.';
    return `Nothing was done. Check the address, or ${start}`;
  }
  if (task.kind === 'tree' || task.kind === 'group-keys') {
    const change = ['create', 'set', 'remove', 'put', 'delete'].includes(task.deed);
    const look = `The change may stand all the same: look with \`barista ${task.kind} get ${quoted(task.path)}\`.`;
    return `\`barista group status\` says whom the group waits for.${change ? ` ${look}` : ''}`;
  }
  const first =
    error.code === 'ERR_STORAGE'
      ? 'Make room on the disk of the replica, or mend it.'
      : 'Check that a replica runs there.';
  if (ORDERS.includes(task.kind)) return `${first} Then run this again: to do it twice does no harm.`;
  if (!WRITES.includes(task.kind)) return `${first} If it needs longer, say so with --timeout.`;
  const look = 'key' in task ? `\`barista history ${quoted(task.key)}\`` : '`barista log`';
  return `${first} The write may stand all the same: look with ${look} before you run this again, which would be another write.`;
}
