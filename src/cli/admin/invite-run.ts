import type { X509Certificate } from 'node:crypto';
import { accessSync, constants, lstatSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { type Address, formatAddress } from '../../base/address.js';
import { BaristaError, messageOf, toBaristaError } from '../../base/errors.js';
import { newFileError, systemCodeOf } from '../../base/file-error.js';
import { baseIdOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { printable } from '../../base/printable.js';
import { flushName } from '../../disk/node/flush-output.js';
import { retiredPeersOf } from '../../kv/core/membership/retired-peers.js';
import type { Status } from '../../kv/core/messages/admin.js';
import { isLoopback } from '../../net/local-network.js';
import { type Authority, authorityIn, endOf } from '../../net/tls/authority.js';
import { loadCredentials } from '../../net/tls/credentials.js';
import { timeText } from '../../net/tls/expiry.js';
import { BEGINS_EARLIER_MS, issue } from '../../net/tls/issue.js';
import type { ClientTlsOptions } from '../../net/tls/options.js';
import { hashOfKey } from '../../net/tls/replica-keys.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import {
  issuedCertificates,
  ofNewestKey,
  publish,
  replacementRecords,
  saveIssued,
} from '../../server/access/issued-certificates.js';
import {
  clusterOf,
  credentialsOf,
  type Listed,
  limitReplica,
  listRecords,
} from '../../server/access/manage-permissions.js';
import { describeGrants, isEmpty, keyOf, partsOfValue, readRecord } from '../../server/access/record.js';
import { linesForKey } from '../../server/access/revocations-file.js';
import { barista } from '../../server/greeting.js';
import { type Invitation, invitationText } from '../../server/invitation/file.js';
import type { ClientRequest } from '../kv/client-request.js';
import { withReplica } from '../kv/connections.js';
import type { Peer } from '../option-values.js';
import { printMessage } from '../print-message.js';
import { shellWord } from './certs-run.js';
import { updateAuthority } from './keep-revocations.js';
import { statusForAuthority, warnOfUnenforced } from './known-replicas.js';
import type { AuthorityFlags } from './permission-flags.js';

interface InviteFlags extends AuthorityFlags {
  readonly out: string;
  /** The prefixes under which the replica may write. Without them, its permissions are unchanged. */
  readonly to?: readonly string[];
  /** Empty: the replicas that the command connects to. */
  readonly peer: readonly Peer[];
  readonly days: number;
  readonly replace?: true;
}

export async function handleInvite(request: ClientRequest, id: string, flags: InviteFlags): Promise<number> {
  checkOutput(flags.out);
  const authority = authorityIn(flags.authority);
  const statuses = await Promise.all(request.at.map((at) => statusForAuthority({ ...request, at: [at] }, flags)));
  const { terms } = statuses[0] as Status;
  const { protocol: _, history = 'pruned', ...shared } = terms;
  const invited = { settings: { id, ...shared, history }, peers: peersOf(request, statuses, id, flags.peer) };
  const tls = credentialsOf(flags, request.tls) as ClientTlsOptions;
  warnIfUnlinked(statuses, id as ReplicaId);
  if (flags.replace) await warnOfUnenforced(request, id, flags, statuses[0] as Status & { readonly at: Address });
  return withReplica({ ...request, at: request.at.slice(0, 1), tls }, (replica) =>
    invite(replica, { ...request, tls }, id, flags, authority, invited),
  );
}

async function invite(
  replica: ReplicaConnection,
  { timeoutMs, tls }: ClientRequest & { readonly tls: ClientTlsOptions },
  id: string,
  flags: InviteFlags,
  authority: Authority,
  invited: Omit<Invitation, 'records'>,
): Promise<void> {
  const { out } = flags;
  const earlier = (await issuedCertificates(flags.authority, authority, replica, timeoutMs)).get(id) ?? [];
  // The restriction comes first, so that the file is never valid without it.
  const restrictions = await restrict(replica, timeoutMs, id, flags, tls);
  const records = new Map([...restrictions, ...(await replacementRecords(authority, replica, timeoutMs))]);
  // The asked replica may have been restored, and know less than the CA's directory.
  const kept = linesForKey(flags.authority, records).text;
  const holder = { kind: 'replica', name: id } as const;
  const { certificate, key } = issue(
    clusterOf(authority),
    holder,
    endOf(flags.days),
    authority,
    beginningAfter(earlier),
  );
  const trusted = [
    authority.certificate,
    ...authority.trusted.filter(({ ca }) => ca),
    ...loadCredentials(tls).authorities,
  ];
  const authorities = [...new Map(trusted.map((one) => [one.fingerprint256, one])).values()];
  writeSecret(out, invitationText({ ...invited, records }, { certificate, key, authorities }) + kept);
  try {
    saveIssued(flags.authority, authority, id, certificate, flags.replace ? 'replacement' : 'invitation');
  } catch (thrown) {
    // The CA could not renew a certificate that it has no record of.
    rmSync(out, { force: true });
    throw thrown;
  }
  const replaced = flags.replace ? [...new Set(earlier.map(hashOfKey))] : undefined;
  await publish(replica, timeoutMs, authority, id, certificate, replaced).catch((thrown) => {
    if (flags.replace) {
      rmSync(out, { force: true });
      throw toBaristaError(thrown).advised('The earlier keys may still be admitted. Run the command again.');
    }
    printMessage(`only ${flags.authority} has the new certificate, so renew it from there: ${messageOf(thrown)}`);
  });
  await updateAuthority(flags.authority, replica, timeoutMs);
  if (flags.replace) {
    const doubt = earlier.length > 0 ? '' : '. This CA has no record of any, so check the ID';
    printMessage(`revoked the earlier keys of replica ${id}, at each replica as soon as it syncs${doubt}`);
    if ((replaced?.length ?? 0) > 1)
      printMessage(`a machine that has replaced ${id} before is locked out too, until it runs with the new file`);
  } else if (earlier.length > 0) {
    printMessage(
      `replica ${id} already had a certificate. That stays valid until it expires, but is no longer renewed. --replace revokes it`,
    );
  }
  printMessage(`created ${out} for replica ${id}, valid until ${timeText(Date.parse(certificate.validTo))}`);
  printMessage(`keep it secret, and on that machine run: ${barista()} server --join ${shellWord(out)} --data-dir DIR`);
}

/** Applies the flags's restriction. Returns the records that the replica needs before its first sync. */
async function restrict(
  replica: ReplicaConnection,
  timeoutMs: number,
  id: string,
  { to: prefixes, authority }: InviteFlags,
  tls: ClientTlsOptions,
): Promise<Invitation['records']> {
  const list = async (): Promise<readonly Listed[]> =>
    (await listRecords(replica, timeoutMs, null, tls)).filter(({ record }) => record.kind === 'replica');
  let listed = await list();
  const before = listed.find(({ record }) => record.name === id)?.record;
  if (before !== undefined && isEmpty(before.grants)) {
    const advice = `Invite another ID. To lift the revocation, which also readmits its old certificates: barista limit ${shellWord(id)} --lift.`;
    throw new BaristaError('ERR_DENIED', `replica ${printable(id)} is revoked`, { advice });
  }
  if (prefixes !== undefined) {
    await limitReplica(replica, timeoutMs, { replica: id, prefixes, authority, note: null }, tls, null, printMessage);
    listed = await list();
  } else if (before !== undefined) printMessage(`replica ${id} keeps its permissions: ${describeGrants(before)}`);
  const values = listed.flatMap(({ record, values }) => (record.name === id || isEmpty(record.grants) ? values : []));
  return new Map(
    values.flatMap((value) => {
      const record = readRecord(partsOfValue(value)?.text ?? '');
      return record === null ? [] : [[keyOf(record, value), value] as const];
    }),
  );
}

function peersOf(
  { at }: ClientRequest,
  statuses: readonly Status[],
  invited: string,
  given: readonly Peer[],
): readonly Peer[] {
  const reached = at.map((address, index) => ({ id: replicaIdOf((statuses[index] as Status).origin), ...address }));
  const peers = (given.length > 0 ? given : reached).filter(
    ({ id }, index, all) => baseIdOf(id as ReplicaId) !== invited && all.findIndex((one) => one.id === id) === index,
  );
  if (peers.length === 0) {
    const advice = 'Choose another ID, or name another replica with --at or --peer.';
    throw new BaristaError('ERR_OPTION', `replica ${printable(invited)} cannot be its own peer`, { advice });
  }
  for (const peer of peers.filter(({ host }) => host === 'localhost' || isLoopback(host))) {
    printMessage(
      `other machines cannot reach replica ${peer.id} at ${formatAddress(peer)}. If the new replica runs on one, invite it with --peer ${shellWord(`${peer.id}=HOST:${peer.port}`)}`,
    );
  }
  return peers;
}

/** A status does not list unlinked peers. But a retired replica keeps its link until an operator removes that. */
function warnIfUnlinked(statuses: readonly Status[], id: ReplicaId): void {
  for (const status of statuses) {
    if (!retiredPeersOf(status).has(id) || status.links.some(({ peer }) => peer === id)) continue;
    const at = replicaIdOf(status.origin);
    printMessage(
      `if replica ${id} was unlinked at ${at}, it joins only after you run there: barista link ${shellWord(`${id}=HOST:PORT`)}`,
    );
  }
}

/** The order of a replica's keys is that of their certificates' beginnings, which count whole seconds. */
function beginningAfter(earlier: readonly X509Certificate[]): number {
  const now = Date.now();
  const beginnings = ofNewestKey(earlier, now).map(({ validFrom }) => Date.parse(validFrom) + 1_000);
  return Math.min(now, Math.max(now - BEGINS_EARLIER_MS, ...beginnings));
}

/** Fails before anything is changed if the file cannot be created. */
function checkOutput(out: string): void {
  if (out === '' || out === '-')
    throw new BaristaError('ERR_OPTION', '--out requires a file, since an invitation is a secret');
  try {
    accessSync(dirname(out), constants.W_OK);
    if (lstatSync(out, { throwIfNoEntry: false }) === undefined) return;
  } catch (thrown) {
    throw newFileError('ERR_OUTPUT', thrown, out);
  }
  const advice = 'Choose another name, or remove the file.';
  throw new BaristaError('ERR_OPTION', `${out} already exists; nothing was changed`, { advice });
}

function writeSecret(path: string, text: string): void {
  try {
    writeFileSync(path, text, { mode: 0o600, flag: 'wx', flush: true });
    flushName(path);
  } catch (thrown) {
    if (systemCodeOf(thrown) !== 'EEXIST') rmSync(path, { force: true });
    throw newFileError('ERR_OUTPUT', thrown, path);
  }
}
