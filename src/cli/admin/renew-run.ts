import type { X509Certificate } from 'node:crypto';
import type { Address } from '../../base/address.js';
import { messageOf, toBaristaError } from '../../base/errors.js';
import { baseIdOf, compareIds, isQuarantineId, replicaIdOf } from '../../base/ids.js';
import { printable } from '../../base/printable.js';
import { retiredPeersOf } from '../../kv/core/membership/retired-peers.js';
import type { Status } from '../../kv/core/messages/admin.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import { type Authority, authorityIn, endOf } from '../../net/tls/authority.js';
import { firstExpiry, issuersOf } from '../../net/tls/chain.js';
import { fileNameOf } from '../../net/tls/folder.js';
import { BEGINS_EARLIER_MS, certify } from '../../net/tls/issue.js';
import { timeText } from '../../net/tls/signer.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { issuedCertificates, ofNewestKey, publish, saveIssued } from '../../server/access/issued-certificates.js';
import { clusterOf, credentialsOf, listRecords } from '../../server/access/manage-permissions.js';
import { isEmpty } from '../../server/access/record.js';
import type { ClientRequest } from '../kv/client-request.js';
import { withReplica } from '../kv/connections.js';
import { printMessage } from '../print-message.js';
import { showLines } from '../standard-streams.js';
import { statusForAuthority } from './known-replicas.js';
import { awaitChange } from './permission-waits.js';

export interface RenewTask {
  readonly kind: 'certs';
  /** The directory with the CA key. */
  readonly authority: string;
  readonly days: number;
  /** How long to wait until all replicas have their certificates; null not to wait. */
  readonly waitMs: number | null;
}

interface Renewal {
  readonly id: string;
  readonly stamp: AcceptStamp;
  /** When the new certificate, or a CA above it, expires. */
  readonly ends: number;
  /** True if a certificate for a replaced key is still valid, so that the replica may be running with that key. */
  readonly hasOlderKey: boolean;
}

/** The number of replicas that are asked concurrently whether they have adopted their certificates. */
const ASKED_MAX = 32;

/** Executes `barista certs renew`. */
export async function handleRenew(request: ClientRequest, task: RenewTask): Promise<number> {
  const { timeoutMs } = request;
  const authority = authorityIn(task.authority);
  const status = await statusForAuthority(request, task);
  const tls = credentialsOf(task, request.tls);
  const problems: string[] = [];
  await withReplica({ ...request, at: [status.at], tls }, async (replica) => {
    const records = (await listRecords(replica, timeoutMs, null, tls)).map(({ record }) => record);
    const revoked = new Set(records.filter((it) => it.kind === 'replica' && isEmpty(it.grants)).map((it) => it.name));
    const issued = await issuedCertificates(task.authority, authority, replica, timeoutMs);
    const { members, retired } = membersOf(status);
    const renewals: Renewal[] = [];
    for (const id of [...new Set([...members, ...retired, ...issued.keys()])].sort(compareIds)) {
      const all = issued.get(id) ?? [];
      const earlier = ofNewestKey(all, Date.now());
      const absence = members.has(id) ? null : retired.has(id) ? 'retired' : 'not a member';
      const skipped = revoked.has(id) ? 'revoked' : absence;
      if (skipped !== null) await showLines([`skipped ${printable(id)}: ${skipped}`]);
      else if (earlier.length === 0) problems.push(unknownKeyProblem(id, task.authority));
      // It could not receive a renewal, which would only hide it from the next run of this command.
      else if (lastExpiry(earlier) < Date.now()) problems.push(expiredProblem(id, lastExpiry(earlier)));
      else {
        const hasOlderKey = lastExpiry(all.filter((one) => !earlier.includes(one))) > Date.now();
        renewals.push({ id, hasOlderKey, ...(await renew(replica, timeoutMs, task, authority, id, earlier)) });
      }
    }
    warnOfAuthority(authority, task.days);
    for (const problem of problems) printMessage(problem);
    const last = renewals.at(-1);
    if (last === undefined) return;
    if (task.waitMs === null) {
      for (const renewal of renewals) warnOfOlderKey(renewal);
      return printMessage('each replica adopts its certificate when it next syncs; --wait checks that');
    }
    await awaitChange(replica, { timeoutMs, waitMs: task.waitMs }, last.stamp, revoked, OFFLINE_ADVICE);
    const unadopted = await adoptionProblems(request, task, status, renewals);
    for (const problem of unadopted) printMessage(problem);
    problems.push(...unadopted);
    if (problems.length === 0) printMessage('all replicas have received their certificates');
  });
  return problems.length === 0 ? 0 : 1;
}

const OFFLINE_ADVICE =
  'Each adopts its certificate when it next syncs, which it must do before its present one expires.';

/** The configured IDs of the replicas that a status knows. Machines that share an ID have one certificate. */
function membersOf(status: Status): { readonly members: ReadonlySet<string>; readonly retired: ReadonlySet<string> } {
  const gone = retiredPeersOf(status);
  const origins = [status.origin, ...status.seen.sorted().map(([origin]) => origin), ...status.waitsFor];
  const ids = [...origins.map(replicaIdOf), ...status.links.map(({ peer }) => peer)];
  const members = new Set(ids.filter((id) => !gone.has(id) && !isQuarantineId(id)).map(baseIdOf));
  return { members, retired: new Set([...gone].map(baseIdOf)) };
}

async function renew(
  replica: ReplicaConnection,
  timeoutMs: number,
  task: RenewTask,
  authority: Authority,
  id: string,
  earlier: readonly X509Certificate[],
): Promise<Pick<Renewal, 'stamp' | 'ends'>> {
  const { publicKey, validFrom } = earlier[0] as X509Certificate;
  // A renewal that began before the key's first certificate would make the key older than one that it has replaced.
  const validity = { from: Math.max(Date.now() - BEGINS_EARLIER_MS, Date.parse(validFrom)), until: endOf(task.days) };
  const certificate = certify(clusterOf(authority), { kind: 'replica', name: id }, publicKey, validity, authority);
  const stamp = await publish(replica, timeoutMs, authority, id, certificate).catch((thrown) => {
    const error = toBaristaError(thrown);
    const advice = 'If the release of that replica lacks this command, upgrade it, or name another with --at.';
    throw error.code === 'ERR_DENIED' ? error.advised(advice) : error;
  });
  try {
    saveIssued(task.authority, authority, id, certificate);
  } catch (thrown) {
    // The key is unchanged, so a read-only directory lacks nothing that a later renewal needs.
    printMessage(`saved no copy of the certificate: ${messageOf(thrown)}`);
  }
  const [before, until] = [lastExpiry(earlier), Date.parse(certificate.validTo)];
  const longer = before > until ? `; it keeps the one that is valid until ${timeText(before)}` : '';
  await showLines([`renewed ${printable(id)} until ${timeText(until)}${longer}`]);
  return {
    stamp,
    ends: firstExpiry([certificate, ...(issuersOf([certificate], authority.trusted, Date.now()) ?? [])]),
  };
}

/** Names the replicas that have received a certificate, and yet do not use it. Only the asked one and its peers have known addresses. */
async function adoptionProblems(
  request: ClientRequest,
  task: RenewTask,
  { origin, at, links }: Status & { readonly at: Address },
  renewals: readonly Renewal[],
): Promise<readonly string[]> {
  const known = [{ peer: replicaIdOf(origin), address: at }, ...links];
  const problemOf = async (renewal: Renewal): Promise<readonly string[]> => {
    const address = known.find(({ peer }) => baseIdOf(peer) === renewal.id)?.address;
    const status = address && (await statusForAuthority({ ...request, at: [address] }, task).catch(() => undefined));
    if (status === undefined || baseIdOf(replicaIdOf(status.origin)) !== renewal.id) {
      warnOfOlderKey(renewal);
      return [];
    }
    const { certificatesEnd = 0 } = status;
    if (certificatesEnd >= renewal.ends) return [];
    const remedy = renewal.hasOlderKey
      ? 'Give it the newest invitation or certificate for its ID'
      : 'Upgrade it, or update its ca.crt';
    return [
      `replica ${renewal.id} has not adopted its renewal, and stops syncing on ${timeText(certificatesEnd)}. ${remedy}`,
    ];
  };
  const problems: string[] = [];
  for (let from = 0; from < renewals.length; from += ASKED_MAX) {
    problems.push(...(await Promise.all(renewals.slice(from, from + ASKED_MAX).map(problemOf))).flat());
  }
  return problems;
}

function warnOfOlderKey({ id, hasOlderKey }: Renewal): void {
  if (hasOlderKey)
    printMessage(`replica ${id} has had several keys. It must run with its newest invitation or certificate`);
}

function lastExpiry(certificates: readonly X509Certificate[]): number {
  return Math.max(...certificates.map(({ validTo }) => Date.parse(validTo)));
}

function unknownKeyProblem(id: string, folder: string): string {
  return `replica ${id} was not renewed: no certificate of it from this CA was found. Copy its .crt file to ${folder}/${fileNameOf('replica', id)}.crt and run the command again, or give it a new file with barista invite`;
}

function expiredProblem(id: string, at: number): string {
  return `replica ${id} was not renewed: its certificate expired on ${timeText(at)}. Give it a new file with barista invite`;
}

function warnOfAuthority({ certificate, intermediates }: Authority, days: number): void {
  const ends = firstExpiry([certificate, ...intermediates]);
  if (ends >= endOf(days)) return;
  printMessage(
    `the CA expires on ${timeText(ends)}, and these certificates with it. Rotate or renew the CA before then`,
  );
}
