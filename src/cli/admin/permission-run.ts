import { printable } from '../../base/printable.js';
import type { ClientTlsOptions } from '../../net/tls/options.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import type { StoredRecord } from '../../server/access/current-records.js';
import {
  changeUser,
  credentialsOf,
  limitReplica,
  listRecords,
  reissue,
} from '../../server/access/manage-permissions.js';
import { describeGrants, type Grants } from '../../server/access/record.js';
import type { ClientRequest } from '../kv/client-request.js';
import { withAny } from '../kv/connections.js';
import { printMessage } from '../print-message.js';
import { showLines } from '../standard-streams.js';
import {
  membershipWarning,
  type Surroundings,
  surroundingsOf,
  unknownIdWarning,
  unlinkedMembersWarning,
} from './permission-warnings.js';

/** Executes `barista user`. Returns the lines to print. */
export async function manageUsers(
  replica: ReplicaConnection,
  timeoutMs: number,
  task: UserTask,
  tls: ClientTlsOptions | null,
): Promise<readonly string[]> {
  if (task.subcommand === 'list' || task.subcommand === 'reissue') {
    const records = await listRecords(replica, timeoutMs, task.name, tls);
    if (task.subcommand === 'list') return records.map(task.json ? asJson : asLine);
    await reissue(replica, timeoutMs, task.authority, records, printMessage);
    return [];
  }
  const shown = printable(task.name);
  if (task.subcommand === 'remove') {
    await changeUser(replica, timeoutMs, task, tls);
    printMessage(`revoked all permissions of user ${shown}`);
    return [];
  }
  const grants = task.grants === null ? null : grantsOf(task.grants);
  const { record, token } = await changeUser(replica, timeoutMs, { ...task, grants }, tls);
  printMessage(`permissions of user ${shown}: ${describeGrants(record)}`);
  if (task.grants?.read?.includes('') === true && task.grants.write?.includes('') === false) {
    printMessage('--read without a prefix covers all keys; to restrict it, repeat the prefix after --read');
  }
  if (token === null) return [];
  printMessage('the token is shown only once; save it in a file for --token-file:');
  return [token];
}

function grantsOf({ read = [], write = [], replicate, admin, ...exact }: GrantFlags): Grants {
  const { readDatabase = [], writeDatabase = [], readTree = [], writeTree = [] } = exact;
  const named = {
    // A statement that changes rows can also return them, so writing includes reading.
    readDatabases: [...new Set([...readDatabase, ...writeDatabase])],
    writeDatabases: writeDatabase,
    readSubtrees: readTree,
    writeSubtrees: writeTree,
  };
  return {
    read,
    write,
    replicate: replicate === true ? [''] : [],
    admin: admin === true ? [''] : [],
    ...Object.fromEntries(Object.entries(named).filter(([, names]) => names.length > 0)),
  };
}

function asLine({ record, isTrusted }: StoredRecord): string {
  const note = record.note === null ? '' : ` (${printable(record.note)})`;
  const mark = isTrusted ? '' : ' [signed by an untrusted authority]';
  return `${record.kind} ${printable(record.name)}: ${describeGrants(record)}${note}${mark}`;
}

function asJson({ record: { kind, name, grants, expires, note }, isTrusted }: StoredRecord): string {
  return JSON.stringify({ kind, name, ...grants, expires, note, ...(isTrusted ? {} : { trusted: false }) });
}

export async function handleUser(request: ClientRequest, task: UserTask): Promise<number> {
  const { timeoutMs } = request;
  const tls = credentialsOf(task, request.tls);
  const status = await withAny({ ...request, tls }, async (replica) => {
    await showLines(await manageUsers(replica, timeoutMs, task, tls));
  });
  // The change is made, so a replica that has stopped since does not fail the command.
  if (task.subcommand !== 'list') warn(unlinkedMembersWarning(await survey(request, task).catch(() => UNSEEN)));
  return status;
}

export async function handleLimit(request: ClientRequest, task: LimitTask): Promise<number> {
  const { timeoutMs } = request;
  const surroundings = await survey(request, task);
  warn(membershipWarning(surroundings, task.replica, task.prefixes));
  const unknown = unknownIdWarning(surroundings, task.replica);
  const tls = credentialsOf(task, request.tls);
  return withAny({ ...request, tls }, async (replica) => {
    await limitReplica(replica, timeoutMs, task, tls, unknown, printMessage);
    warn(unlinkedMembersWarning(surroundings));
  });
}

const UNSEEN: Surroundings = { known: null, group: null };

async function survey(request: ClientRequest, task: { readonly authority: string }): Promise<Surroundings> {
  let surroundings = UNSEEN;
  // Only replicas and users with permissions may read a status. The CA itself has no permissions.
  await withAny({ ...request, tls: credentialsOf(task, request.tls, 'replica') }, async (replica) => {
    surroundings = await surroundingsOf(replica, request.timeoutMs);
  });
  return surroundings;
}

function warn(warning: string | null): void {
  if (warning !== null) printMessage(warning);
}

/** The permissions given on the command line. The empty prefix covers all keys. */
export interface GrantFlags {
  readonly read?: readonly string[] | undefined;
  readonly write?: readonly string[] | undefined;
  readonly replicate?: boolean | undefined;
  readonly admin?: boolean | undefined;
  readonly readDatabase?: readonly string[] | undefined;
  readonly writeDatabase?: readonly string[] | undefined;
  readonly readTree?: readonly string[] | undefined;
  readonly writeTree?: readonly string[] | undefined;
}

/** A permission change, which the CA signs. */
interface Signed {
  /** The directory with the CA key. */
  readonly authority: string;
  readonly note: string | null;
}

export type UserTask =
  /** Lists the permissions of one name, or of all (null). With `authority`, the command issues itself a certificate. */
  | {
      readonly kind: 'user';
      readonly subcommand: 'list';
      readonly name: string | null;
      readonly authority: string | null;
      readonly json: boolean;
    }
  | { readonly kind: 'user'; readonly subcommand: 'reissue'; readonly name: string | null; readonly authority: string }
  | ({ readonly kind: 'user'; readonly subcommand: 'remove'; readonly name: string } & Signed)
  | ({
      readonly kind: 'user';
      readonly subcommand: 'add' | 'change';
      readonly name: string;
      /** Null leaves the permissions unchanged. */
      readonly grants: GrantFlags | null;
      /** The validity period in milliseconds; null for no expiry. */
      readonly forMs: number | null;
      readonly newToken: boolean;
    } & Signed);

/** Limits the keys that a replica may write, by their prefixes. */
export type LimitTask = {
  readonly kind: 'limit';
  readonly replica: string;
  readonly prefixes: readonly string[];
} & Signed;
