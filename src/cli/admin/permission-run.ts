import { BaristaError } from '../../base/errors.js';
import type { ReplicaId } from '../../base/ids.js';
import { printable } from '../../base/printable.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import { secureDialer } from '../../net/secure-dialer.js';
import type { ClientTlsOptions } from '../../net/tls/options.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { type StoredRecord, subjectKey } from '../../server/access/current-records.js';
import {
  changeUser,
  credentialsOf,
  limitReplica,
  listRecords,
  reissue,
} from '../../server/access/manage-permissions.js';
import { describeGrants, type Grants, isEmpty, RESERVED } from '../../server/access/record.js';
import { revocationsIn } from '../../server/access/revocations-file.js';
import type { ClientRequest } from '../kv/client-request.js';
import { withAny } from '../kv/connections.js';
import { printMessage } from '../print-message.js';
import { showLines } from '../standard-streams.js';
import { cutOffWarning, neighboursFrom, type PrefixesOf } from './cut-off.js';
import { updateAuthority } from './keep-revocations.js';
import { acceptWrites, awaitChange } from './permission-waits.js';
import {
  membershipWarning,
  type Surroundings,
  surroundingsOf,
  unknownIdWarning,
  unlinkedMembersWarning,
} from './permission-warnings.js';

/** Executes `barista user`. Returns the lines to print, and the write of a change. */
async function manageUsers(
  replica: ReplicaConnection,
  timeoutMs: number,
  task: UserTask,
  tls: ClientTlsOptions | null,
): Promise<{ readonly lines: readonly string[]; readonly stamp?: AcceptStamp }> {
  if (task.subcommand === 'list' || task.subcommand === 'reissue') {
    const records = await listRecords(replica, timeoutMs, task.name, tls);
    if (task.subcommand === 'list') return { lines: records.map(task.json ? asJson : asLine) };
    await reissue(replica, timeoutMs, task.authority, records, printMessage);
    return { lines: [] };
  }
  const shown = printable(task.name);
  if (task.subcommand === 'remove') {
    const { stamp } = await changeUser(replica, timeoutMs, task, tls);
    printMessage(`revoked all permissions of user ${shown}`);
    return { lines: [], stamp };
  }
  const grants = task.grants === null ? null : grantsOf(task.grants);
  const { record, token, stamp } = await changeUser(replica, timeoutMs, { ...task, grants }, tls);
  printMessage(`permissions of user ${shown}: ${describeGrants(record)}`);
  if (token !== null) printMessage('the token is shown only once; save it in a file for --token-file:');
  return { lines: token === null ? [] : [token], stamp };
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
    ...([...read, ...write].some((prefix) => prefix !== '') && { exactDatabases: true }),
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
  const { exactDatabases, ...shown } = grants;
  const isWide = exactDatabases !== true && [...grants.read, ...grants.write].some((prefix) => prefix !== '');
  return JSON.stringify({
    kind,
    name,
    ...shown,
    ...(isWide && { prefixesCoverDatabases: true }),
    expires,
    note,
    ...(isTrusted ? {} : { trusted: false }),
  });
}

export async function handleUser(request: ClientRequest, task: UserTask): Promise<number> {
  const { timeoutMs } = request;
  const tls = credentialsOf(task, request.tls);
  const change = (replica: ReplicaConnection) => manageUsers(replica, timeoutMs, task, tls);
  return changeAtAny({ ...request, tls }, change, async (replica, { lines, stamp }) => {
    await showLines(lines);
    if (task.subcommand !== 'list') await updateAuthority(task.authority, replica, timeoutMs);
    // The change is made, so a replica that has stopped since does not fail the command.
    if (task.subcommand !== 'list') warn(unlinkedMembersWarning(await survey(request, task).catch(() => UNSEEN)));
    if (stamp === undefined || !('waitMs' in task)) return;
    const granted = task.subcommand === 'remove' ? null : subjectKey('user', task.name);
    await confirm(replica, { ...request, tls }, task, stamp, granted);
  });
}

export async function handleLimit(request: ClientRequest, task: LimitTask): Promise<number> {
  const { timeoutMs } = request;
  const surroundings = await survey(request, task);
  warn(membershipWarning(surroundings, task.replica, task.prefixes));
  // A replica that only the CA's directory has revoked cannot have joined.
  const isKept = revocationsIn(task.authority)
    .keys()
    .some((key) => key.startsWith(`${RESERVED}replica/${task.replica}/`));
  const unknown = isKept ? null : unknownIdWarning(surroundings, task.replica);
  const tls = credentialsOf(task, request.tls);
  const change = async (replica: ReplicaConnection) => {
    const limits = await limitsAt(replica, timeoutMs, tls);
    return { limits, ...(await limitReplica(replica, timeoutMs, task, tls, unknown, printMessage)) };
  };
  return changeAtAny({ ...request, tls }, change, async (replica, { limits, stamp }) => {
    await updateAuthority(task.authority, replica, timeoutMs);
    warn(unlinkedMembersWarning(surroundings));
    const neighbours = await neighboursFrom(request.at, secureDialer(credentialsOf(task, request.tls, 'replica')));
    const before: PrefixesOf = (id) => limits.get(id) ?? [''];
    warn(cutOffWarning(neighbours, before, (id) => (id === task.replica ? task.prefixes : before(id))));
    const granted = task.prefixes.length === 0 ? null : subjectKey('replica', task.replica);
    await confirm(replica, { ...request, tls }, task, stamp, granted);
  });
}

export async function handleAccept(request: ClientRequest, task: AcceptTask): Promise<number> {
  const tls = credentialsOf(task, request.tls);
  // An unreachable peer must not make the next address accept its writes too.
  const reach = (replica: ReplicaConnection) => limitsAt(replica, request.timeoutMs, tls);
  return changeAtAny({ ...request, tls }, reach, async (replica, limits) => {
    if (limits.get(task.replica)?.includes('') !== false) {
      const message = `this replica knows of no limits on replica ${printable(task.replica)}, so it takes all its writes`;
      throw new BaristaError('ERR_UNKNOWN_ID', message, { advice: 'Check the ID with barista user list.' });
    }
    await acceptWrites(replica, request.timeoutMs, task.replica as ReplicaId);
    printMessage(`accepted all writes that replica ${printable(task.replica)} has; its limits are unchanged`);
  });
}

/** The prefixes of the replicas that have a record. */
async function limitsAt(
  replica: ReplicaConnection,
  timeoutMs: number,
  tls: ClientTlsOptions | null,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const records = (await listRecords(replica, timeoutMs, null, tls)).map(({ record }) => record);
  return new Map(records.filter(({ kind }) => kind === 'replica').map((it) => [it.name, it.grants.replicate]));
}

/** Waits for all replicas, if the command was asked to. `granted` is the subject that must then have permissions. */
async function confirm(
  replica: ReplicaConnection,
  { timeoutMs, tls }: ClientRequest,
  { waitMs }: Signed,
  stamp: AcceptStamp,
  granted: string | null,
): Promise<void> {
  if (waitMs === null) return;
  const limits = await limitsAt(replica, timeoutMs, tls);
  const revoked = new Set([...limits].filter(([, prefixes]) => prefixes.length === 0).map(([id]) => id));
  await awaitChange(replica, { timeoutMs, waitMs }, stamp, revoked);
  const records = (await listRecords(replica, timeoutMs, null, tls)).map(({ record }) => record);
  if (records.some(({ kind, name, grants }) => subjectKey(kind, name) === granted && isEmpty(grants))) {
    const advice = 'If the access is intended, grant it again.';
    throw new BaristaError('ERR_DENIED', 'the change has no effect: a removal at another replica wins', { advice });
  }
  printMessage('all replicas have the change');
}

/** Runs `change` at the first reachable replica. A failure of `then` does not repeat the change at the next one. */
async function changeAtAny<T>(
  request: ClientRequest,
  change: (replica: ReplicaConnection) => Promise<T>,
  then: (replica: ReplicaConnection, changed: T) => Promise<void>,
): Promise<number> {
  const failures: unknown[] = [];
  const status = await withAny(request, async (replica) => {
    await then(replica, await change(replica)).catch((thrown) => failures.push(thrown));
  });
  if (failures.length > 0) throw failures[0];
  return status;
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
  /** How long to wait until all replicas have the change; null not to wait. */
  readonly waitMs: number | null;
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
      /** The validity period in milliseconds; null leaves it unchanged. */
      readonly forMs: number | 'never' | null;
      readonly newToken: boolean;
    } & Signed);

/** Accepts the stranded writes of a restricted replica. */
export interface AcceptTask {
  readonly kind: 'limit';
  readonly replica: string;
  readonly authority: string;
}

/** Limits the keys that a replica may write, by their prefixes. */
export type LimitTask = {
  readonly kind: 'limit';
  readonly replica: string;
  readonly prefixes: readonly string[];
} & Signed;
