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
  type UserChange,
} from '../../server/access/manage-permissions.js';
import { describeGrants, isEmpty, RESERVED } from '../../server/access/record.js';
import { revocationsIn } from '../../server/access/revocations-file.js';
import type { ClientRequest, JsonFlags } from '../kv/client-request.js';
import { withAny } from '../kv/connections.js';
import { printMessage } from '../print-message.js';
import { showLines } from '../standard-streams.js';
import { cutOffWarning, neighboursFrom, type PrefixesOf } from './cut-off.js';
import { updateAuthority } from './keep-revocations.js';
import {
  type AuthorityFlags,
  type ChangeFlags,
  grantsOf,
  hasGrants,
  type LimitFlags,
  type UserFlags,
  type WaitFlags,
} from './permission-flags.js';
import { acceptWrites, awaitChange } from './permission-waits.js';
import {
  membershipWarning,
  type Surroundings,
  surroundingsOf,
  unknownIdWarning,
  unlinkedMembersWarning,
} from './permission-warnings.js';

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

export function listUsers(
  request: ClientRequest,
  name: string | undefined,
  { authority, json }: Partial<AuthorityFlags> & JsonFlags,
): Promise<number> {
  const tls = credentialsOf({ authority: authority ?? null }, request.tls);
  const list = (replica: ReplicaConnection) => listRecords(replica, request.timeoutMs, name ?? null, tls);
  return changeAtAny({ ...request, tls }, list, (_replica, records) => showLines(records.map(json ? asJson : asLine)));
}

export function reissueUsers(request: ClientRequest, name: string | undefined, flags: AuthorityFlags): Promise<number> {
  const { timeoutMs } = request;
  const tls = credentialsOf(flags, request.tls);
  const sign = async (replica: ReplicaConnection) => {
    const records = await listRecords(replica, timeoutMs, name ?? null, tls);
    await reissue(replica, timeoutMs, flags.authority, records, printMessage);
  };
  return changeAtAny({ ...request, tls }, sign, (replica) => afterUserChange(replica, request, flags));
}

export const addUser = (request: ClientRequest, name: string, flags: UserFlags) =>
  writeUser(request, flags, { ...grantOf(name, flags), subcommand: 'add', newToken: flags.token !== false });

export const changeGrants = (request: ClientRequest, name: string, flags: UserFlags) =>
  writeUser(request, flags, { ...grantOf(name, flags), subcommand: 'change', newToken: flags.newToken === true });

export const removeUser = (request: ClientRequest, name: string, flags: ChangeFlags) =>
  writeUser(request, flags, { ...signedBy(flags), name, subcommand: 'remove' });

const signedBy = ({ authority, note }: ChangeFlags) => ({ authority, note: note ?? null });

function grantOf(name: string, flags: UserFlags) {
  return { ...signedBy(flags), name, grants: hasGrants(flags) ? grantsOf(flags) : null, forMs: flags.for ?? null };
}

async function writeUser(request: ClientRequest, flags: ChangeFlags, change: UserChange): Promise<number> {
  const tls = credentialsOf(flags, request.tls);
  const write = (replica: ReplicaConnection) => changeUser(replica, request.timeoutMs, change, tls);
  return changeAtAny({ ...request, tls }, write, async (replica, { record, token, stamp }) => {
    const isRemoved = change.subcommand === 'remove';
    const user = `user ${printable(change.name)}`;
    printMessage(
      isRemoved ? `revoked all permissions of ${user}` : `permissions of ${user}: ${describeGrants(record)}`,
    );
    if (token !== null) {
      printMessage('the token is shown only once; save it in a file for --token-file:');
      await showLines([token]);
    }
    await afterUserChange(replica, request, flags);
    await confirm(replica, { ...request, tls }, flags, stamp, isRemoved ? null : subjectKey('user', change.name));
  });
}

async function afterUserChange(
  replica: ReplicaConnection,
  request: ClientRequest,
  flags: AuthorityFlags,
): Promise<void> {
  await updateAuthority(flags.authority, replica, request.timeoutMs);
  // The change is made, so a replica that has stopped since does not fail the command.
  warn(unlinkedMembersWarning(await survey(request, flags).catch(() => UNSEEN)));
}

export async function handleLimit(request: ClientRequest, limited: string, flags: LimitFlags): Promise<number> {
  if (flags.accept) return accept(request, limited, flags);

  const prefixes = flags.to ?? (flags.lift ? [''] : []);
  const { timeoutMs } = request;
  const surroundings = await survey(request, flags);
  warn(membershipWarning(surroundings, limited, prefixes));
  // A replica that only the CA's directory has revoked cannot have joined.
  const isKept = revocationsIn(flags.authority)
    .keys()
    .some((key) => key.startsWith(`${RESERVED}replica/${limited}/`));
  const unknown = isKept ? null : unknownIdWarning(surroundings, limited);
  const tls = credentialsOf(flags, request.tls);
  const change = async (replica: ReplicaConnection) => {
    const limits = await limitsAt(replica, timeoutMs, tls);
    return {
      limits,
      ...(await limitReplica(
        replica,
        timeoutMs,
        { ...signedBy(flags), replica: limited, prefixes },
        tls,
        unknown,
        printMessage,
      )),
    };
  };
  return changeAtAny({ ...request, tls }, change, async (replica, { limits, stamp }) => {
    await updateAuthority(flags.authority, replica, timeoutMs);
    warn(unlinkedMembersWarning(surroundings));
    const neighbours = await neighboursFrom(request.at, secureDialer(credentialsOf(flags, request.tls, 'replica')));
    const before: PrefixesOf = (id) => limits.get(id) ?? [''];
    warn(cutOffWarning(neighbours, before, (id) => (id === limited ? prefixes : before(id))));
    const granted = prefixes.length === 0 ? null : subjectKey('replica', limited);
    await confirm(replica, { ...request, tls }, flags, stamp, granted);
  });
}

/** Accepts the stranded writes of a restricted replica. */
async function accept(request: ClientRequest, limited: string, flags: AuthorityFlags): Promise<number> {
  const tls = credentialsOf(flags, request.tls);
  // An unreachable peer must not make the next address accept its writes too.
  const reach = (replica: ReplicaConnection) => limitsAt(replica, request.timeoutMs, tls);
  return changeAtAny({ ...request, tls }, reach, async (replica, limits) => {
    if (limits.get(limited)?.includes('') !== false) {
      const message = `this replica knows of no limits on replica ${printable(limited)}, so it takes all its writes`;
      throw new BaristaError('ERR_UNKNOWN_ID', message, { advice: 'Check the ID with barista user list.' });
    }
    await acceptWrites(replica, request.timeoutMs, limited as ReplicaId);
    printMessage(`accepted all writes that replica ${printable(limited)} has; its limits are unchanged`);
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
  { wait, replicationTimeout: waitMs }: WaitFlags,
  stamp: AcceptStamp,
  granted: string | null,
): Promise<void> {
  if (!wait) return;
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

async function survey(request: ClientRequest, flags: AuthorityFlags): Promise<Surroundings> {
  let surroundings = UNSEEN;
  // Only replicas and users with permissions may read a status. The CA itself has no permissions.
  await withAny({ ...request, tls: credentialsOf(flags, request.tls, 'replica') }, async (replica) => {
    surroundings = await surroundingsOf(replica, request.timeoutMs);
  });
  return surroundings;
}

function warn(warning: string | null): void {
  if (warning !== null) printMessage(warning);
}
