import { randomBytes, randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { BaristaError } from '../../base/errors.js';
import type { ClientId } from '../../base/ids.js';
import { endOfPrefix } from '../../base/key-prefix.js';
import { assert, promised } from '../../base/outcome.js';
import { AUTHORITY_NAME } from '../../base/principal.js';
import { printable } from '../../base/printable.js';
import type { WriteReply } from '../../kv/core/messages/messages.js';
import type { ScanReply } from '../../kv/core/messages/read.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import { authorityIn } from '../../net/tls/authority.js';
import { loadCredentials } from '../../net/tls/credentials.js';
import { type Issued, issue } from '../../net/tls/issue.js';
import type { ClientTlsOptions } from '../../net/tls/options.js';
import { subjectOf } from '../../net/tls/subject.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { currentRecords, type StoredRecord, storedRecord, subjectKey } from './current-records.js';
import { changedRecord, mergeRecords } from './merge-records.js';
import { hashOfToken } from './permission-store.js';
import {
  type AccessRecord,
  describeGrants,
  type Field,
  type Grants,
  isEmpty,
  type Kind,
  keyOf,
  NO_GRANTS,
  RECORD_BYTES_MAX,
  RESERVED,
} from './record.js';
import { signRecord, verifyRecord } from './signature.js';

/** The record in effect for a subject, with the signed values of all its records. */
export type Listed = StoredRecord & { readonly values: readonly Uint8Array[] };

/** A record that a replica has accepted. */
interface Written {
  readonly record: AccessRecord;
  readonly stamp: AcceptStamp;
}

const REISSUE_ADVICE =
  'Run barista user reissue with --tls-ca FILE, where FILE contains both the old CA and the new one.';
const PAGE_ENTRIES = 1_000;
const NAMES_SHOWN_MAX = 10;
const SECRET_BYTES = 24;
/** The lifetime of the temporary certificate. */
const CERTIFICATE_MS = 3_600_000;

/**
 * Returns the TLS credentials for a command that changes permissions: a temporary certificate signed by the CA. It may
 * only read and write permission records.
 */
export function credentialsOf(
  task: { readonly authority: string | null },
  tls: ClientTlsOptions | null,
  kind: Kind = 'user',
): ClientTlsOptions | null {
  if (task.authority === null) return tls;
  const authority = authorityIn(task.authority);
  const holder = { kind, name: AUTHORITY_NAME };
  const { certificate, key } = issue(clusterOf(authority), holder, Date.now() + CERTIFICATE_MS, authority);
  return {
    cert: [certificate, ...authority.intermediates].join(''),
    key: key.export({ type: 'pkcs8', format: 'pem' }).toString(),
    ca: tls?.ca ?? authority.trusted.filter(({ ca }) => ca).join(''),
  };
}

/** A change of permissions. */
export interface SignedChange {
  /** The directory with the CA key, which signs the change. */
  readonly authority: string;
  /** Null: the note is unchanged. */
  readonly note: string | null;
}

export type UserChange = SignedChange & { readonly name: string } & (
    | { readonly subcommand: 'remove' }
    | {
        readonly subcommand: 'add' | 'change';
        /** Null: the permissions are unchanged. */
        readonly grants: Grants | null;
        /** The validity period in milliseconds; null: it is unchanged. */
        readonly forMs: number | 'never' | null;
        readonly newToken: boolean;
      }
  );

/** Restricts the keys that a replica may write to some prefixes. */
export interface ReplicaLimit extends SignedChange {
  readonly replica: string;
  readonly prefixes: readonly string[];
}

/** Returns the permission records with a name, or all of them for null. */
export async function listRecords(
  replica: ReplicaConnection,
  timeoutMs: number,
  name: string | null,
  tls: ClientTlsOptions | null,
): Promise<readonly Listed[]> {
  const records = await readRecords(replica, timeoutMs, tls);
  const named = [...records.values()].filter(({ record }) => name === null || record.name === name);
  if (name === null || named.length > 0) return named;
  throw new BaristaError('ERR_OPTION', `no user or replica named ${printable(name)} has a permission record`, {
    advice: 'To list users, run: barista user list.',
  });
}

/** Adds, changes or removes a user. Returns the new record, and the token if one was created. */
export async function changeUser(
  replica: ReplicaConnection,
  timeoutMs: number,
  task: UserChange,
  tls: ClientTlsOptions | null,
): Promise<Written & { readonly token: string | null }> {
  const records = await readRecords(replica, timeoutMs, tls);
  const { name } = task;
  const stored = records.get(subjectKey('user', name));
  const before = stored?.isTrusted === true ? stored.record : undefined;
  const exists = before !== undefined && !isEmpty(before.grants);
  const shown = printable(name);
  if (task.subcommand === 'add' && exists) {
    const advice = `Run barista user change ${shown}, or remove the user first.`;
    throw new BaristaError('ERR_OPTION', `user ${shown} already has permissions: ${describeGrants(before)}`, {
      advice,
    });
  }
  // Replicas may still trust the CA that signed it, so such a user can be removed.
  const isUnverified = stored?.isTrusted === false;
  if (task.subcommand === 'change' && isUnverified) {
    const message = `the permissions of user ${shown} were signed by another CA`;
    throw new BaristaError('ERR_OPTION', message, { advice: REISSUE_ADVICE });
  }
  if (task.subcommand !== 'add' && !exists && !isUnverified) {
    const advice = `To list users, run: barista user list. To add this one: barista user add ${shown}.`;
    throw new BaristaError('ERR_OPTION', `user ${shown} has no permissions`, { advice });
  }
  if (task.subcommand === 'remove') {
    return { ...(await write(replica, timeoutMs, task, 'user', name, before, { grants: NO_GRANTS })), token: null };
  }
  const { grants, forMs } = task;
  const token = task.newToken ? `${name}:${randomBytes(SECRET_BYTES).toString('base64url')}` : null;
  const written = await write(replica, timeoutMs, task, 'user', name, before, {
    ...(grants !== null && { grants }),
    ...(token !== null && { token: hashOfToken(token) }),
    ...(forMs !== null && { expires: forMs === 'never' ? null : Date.now() + forMs }),
  });
  return { ...written, token };
}

/** Re-signs the records with the CA in `folder`, except those that it has already signed. */
export async function reissue(
  replica: ReplicaConnection,
  timeoutMs: number,
  folder: string,
  records: readonly Listed[],
  notify: (text: string) => void,
): Promise<void> {
  const authority = authorityIn(folder);
  const trusted = records.filter(({ isTrusted }) => isTrusted);
  const due = trusted.filter(({ record, values }) => {
    const own = values.flatMap((value) => verifyRecord(value, [authority.certificate]) ?? []);
    return own.length === 0 || !isDeepStrictEqual({ ...mergeRecords(own), version: record.version }, record);
  });
  // The fields keep the versions that set them, so a concurrent change wins.
  for (const { record } of due) await submit(replica, timeoutMs, authority, { ...record, version: record.version + 1 });
  notify(`reissued ${due.length} of ${records.length} permission records`);
  const unverified = records
    .filter(({ isTrusted }) => !isTrusted)
    .map(({ record }) => subjectKey(record.kind, record.name));
  if (unverified.length === 0) return;
  const names = `${unverified.slice(0, NAMES_SHOWN_MAX).join(', ')}${unverified.length > NAMES_SHOWN_MAX ? ', ...' : ''}`;
  throw new BaristaError('ERR_OPTION', `no trusted CA signed the records of ${names}, so they were not reissued`, {
    advice: `${REISSUE_ADVICE} Or replace them: barista user add, barista user remove, barista limit.`,
  });
}

/** Changes a replica's restrictions. `unknownMessage` is the message for an unknown replica id; null if the id is known. */
export async function limitReplica(
  replica: ReplicaConnection,
  timeoutMs: number,
  task: ReplicaLimit,
  tls: ClientTlsOptions | null,
  unknownMessage: string | null,
  notify: (text: string) => void,
): Promise<Written> {
  const stored = (await readRecords(replica, timeoutMs, tls)).get(subjectKey('replica', task.replica));
  const before = stored?.isTrusted === true ? stored.record : undefined;
  if (unknownMessage !== null && stored === undefined) {
    const isRevoked = task.prefixes.length === 0;
    if (isRevoked || task.prefixes.includes('')) {
      const advice = `Nothing was changed. Check the ID.${isRevoked ? ' To lock out a replica that has not joined yet, limit it first: --to PREFIX.' : ''}`;
      throw new BaristaError('ERR_UNKNOWN_ID', unknownMessage, { advice });
    }
    notify(`${unknownMessage}; the limits apply when it joins`);
  }
  const grants = { ...NO_GRANTS, replicate: task.prefixes };
  const written = await write(replica, timeoutMs, task, 'replica', task.replica, before, { grants });
  notify(`permissions of replica ${printable(task.replica)}: ${describeGrants(written.record)}`);
  return written;
}

/** Reads the records in effect, by kind and name. */
async function readRecords(
  replica: ReplicaConnection,
  timeoutMs: number,
  tls: ClientTlsOptions | null,
): Promise<ReadonlyMap<string, Listed>> {
  if (tls === null) {
    const advice = 'Specify --authority DIR or --tls-cert FILE. Replicas without certificates have no access control.';
    throw new BaristaError('ERR_OPTION', 'users require replicas with certificates', { advice });
  }
  const { token: _, ...files } = tls;
  const { signers } = loadCredentials(files);
  const records: StoredRecord[] = [];
  const values = new Map<string, Uint8Array[]>();
  for await (const { key, value } of reservedEntries(replica, timeoutMs)) {
    const stored = storedRecord(key, value, null, signers);
    if (stored === null) continue;
    records.push(stored);
    const subject = subjectKey(stored.record.kind, stored.record.name);
    values.set(subject, [...(values.get(subject) ?? []), value]);
  }
  const current = [...currentRecords(records)];
  return new Map(current.map(([subject, stored]) => [subject, { ...stored, values: values.get(subject) ?? [] }]));
}

/** Yields every signed record of a replica, unverified and in key order. */
export async function* reservedEntries(
  replica: ReplicaConnection,
  timeoutMs: number,
): AsyncGenerator<{ readonly key: string; readonly value: Uint8Array }> {
  const range = { from: RESERVED, before: endOfPrefix(RESERVED) };
  const position = { range, reverse: false, entriesMax: PAGE_ENTRIES, hold: false, snapshot: null, needs: null };
  for (let after: string | null = null; ;) {
    const request = { ...position, after };
    const page: ScanReply<Uint8Array> = await promised((done) => replica.scan(request, timeoutMs, done));
    if (page.kind === 'missing')
      throw new BaristaError('ERR_DEP', 'the replica is missing writes that an earlier read returned');
    yield* page.entries;
    after = page.upTo;
    if (after === null) return;
  }
}

async function write(
  replica: ReplicaConnection,
  timeoutMs: number,
  { authority: folder, note }: SignedChange,
  kind: Kind,
  name: string,
  before: AccessRecord | undefined,
  fields: Partial<Pick<AccessRecord, Field>>,
): Promise<Written> {
  const authority = authorityIn(folder);
  const subject = { cluster: clusterOf(authority), kind, name };
  const record = changedRecord(subject, before, { ...fields, ...(note !== null && { note }) }, Date.now());
  return { record, stamp: await submit(replica, timeoutMs, authority, record) };
}

async function submit(
  replica: ReplicaConnection,
  timeoutMs: number,
  authority: Issued,
  record: AccessRecord,
): Promise<AcceptStamp> {
  const value = signRecord(record, authority.key);
  if (value.length > RECORD_BYTES_MAX) {
    const message = `the permissions take ${value.length} bytes; the limit is ${RECORD_BYTES_MAX}`;
    throw new BaristaError('ERR_OPTION', message, { advice: 'Use fewer prefixes, or shorten the note.' });
  }
  return writeSigned(replica, timeoutMs, keyOf(record, value), value);
}

export async function writeSigned(
  replica: ReplicaConnection,
  timeoutMs: number,
  key: string,
  value: Uint8Array,
): Promise<AcceptStamp> {
  const request = {
    client: randomUUID() as ClientId,
    clientTime: 1,
    key,
    operation: { kind: 'put', value } as const,
    after: 0,
    needs: null,
  };
  const reply = await promised<WriteReply>((done) => replica.write(request, timeoutMs, done));
  assert(reply.kind === 'accepted', 'a write without needs misses none');
  return reply.stamp;
}

export function clusterOf({ certificate }: Issued): string {
  return subjectOf(certificate).cluster ?? 'default';
}
