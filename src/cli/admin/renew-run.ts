import type { X509Certificate } from 'node:crypto';
import { messageOf, toBaristaError } from '../../base/errors.js';
import { baseIdOf, compareIds, isQuarantineId, replicaIdOf } from '../../base/ids.js';
import { printable } from '../../base/printable.js';
import { retiredPeersOf } from '../../kv/core/membership/retired-peers.js';
import type { Status } from '../../kv/core/messages/admin.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import { type Authority, authorityIn, endOf } from '../../net/tls/authority.js';
import { firstExpiry, issuersOf } from '../../net/tls/chain.js';
import { timeText } from '../../net/tls/expiry.js';
import { fileNameOf } from '../../net/tls/folder.js';
import { certify } from '../../net/tls/issue.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { issuedCertificates, ofNewestKey, publish, saveIssued } from '../../server/access/issued-certificates.js';
import { clusterOf, credentialsOf, listRecords } from '../../server/access/manage-permissions.js';
import { isEmpty } from '../../server/access/record.js';
import type { ClientRequest } from '../kv/client-request.js';
import { withReplica } from '../kv/connections.js';
import { printMessage } from '../print-message.js';
import { showLines } from '../standard-streams.js';
import { Adoptions, type Renewal } from './adoption.js';
import { membersOutsideStore, statusForAuthority } from './known-replicas.js';
import type { AuthorityFlags, WaitFlags } from './permission-flags.js';
import { awaitChange } from './permission-waits.js';

interface RenewFlags extends AuthorityFlags, WaitFlags {
  readonly days: number;
}

type Published = Renewal & { readonly stamp: AcceptStamp };

/** Executes `barista certs renew`. */
export async function handleRenew(request: ClientRequest, flags: RenewFlags): Promise<number> {
  const { timeoutMs } = request;
  const authority = authorityIn(flags.authority);
  const status = await statusForAuthority(request, flags);
  const tls = credentialsOf(flags, request.tls);
  const adoptions = new Adoptions(request, flags, status);
  const [inUse, outside] = await Promise.all([adoptions.reported(), membersOutsideStore(request, flags, status)]);
  const problems: string[] = [];
  await withReplica({ ...request, at: [status.at], tls }, async (replica) => {
    const records = (await listRecords(replica, timeoutMs, null, tls)).map(({ record }) => record);
    const revoked = new Set(records.filter((it) => it.kind === 'replica' && isEmpty(it.grants)).map((it) => it.name));
    const issued = await issuedCertificates(flags.authority, authority, replica, timeoutMs);
    const { members, retired } = membersOf(status);
    const renewals: Published[] = [];
    for (const id of [...new Set([...members, ...retired, ...issued.keys(), ...outside.map((it) => it.id)])].sort(
      compareIds,
    )) {
      const all = issued.get(id) ?? [];
      const earlier = ofNewestKey(all, Date.now());
      const absence = members.has(id) ? null : retired.has(id) ? 'retired' : 'not a member';
      const skipped = revoked.has(id) ? 'revoked' : absence;
      const link = revoked.has(id) ? undefined : outside.find((it) => it.id === id)?.link;
      if (link !== undefined)
        problems.push(`replica ${id} was not renewed: no link leads to it. Run \`${link}\`, and renew again`);
      else if (skipped !== null) await showLines([`skipped ${printable(id)}: ${skipped}`]);
      else if (earlier.length === 0) problems.push(unknownKeyProblem(id, flags.authority));
      // It could not receive a renewal, which would only hide it from the next run of this command.
      else if (lastExpiry(earlier) < Date.now()) problems.push(expiredProblem(id, lastExpiry(earlier)));
      else {
        const hasOlderKey = lastExpiry(all.filter((one) => !earlier.includes(one))) > Date.now();
        const renewal = { id, hasOlderKey, ...(await renew(replica, timeoutMs, flags, authority, id, earlier)) };
        const ends = inUse.get(id) ?? Number.POSITIVE_INFINITY;
        // The replica may have adopted an earlier renewal without reporting it, so its certificate is still renewed.
        if (ends < Date.now()) problems.push(lockedOutProblem(id, ends));
        else renewals.push(renewal);
      }
    }
    warnOfAuthority(authority, flags.days);
    for (const problem of problems) printMessage(problem);
    const last = renewals.at(-1);
    if (last === undefined) return;
    if (!flags.wait) {
      for (const renewal of renewals) warnOfOlderKey(renewal);
      return printMessage('each replica adopts its certificate when it next syncs; --wait checks that');
    }

    const deadline = performance.now() + flags.replicationTimeout;
    const unawaited = new Set([...revoked, ...[...members].filter((id) => !renewals.some((it) => it.id === id))]);
    await awaitChange(replica, { timeoutMs, waitMs: flags.replicationTimeout }, last.stamp, unawaited).catch(
      (thrown) => {
        // The next step names each replica that is late.
        if (toBaristaError(thrown).code !== 'ERR_TIMEOUT') throw thrown;
      },
    );
    const unadopted = await adoptions.problems(renewals, deadline);
    for (const problem of unadopted) printMessage(problem);
    problems.push(...unadopted);
    if (problems.length === 0) printMessage('all replicas have adopted their certificates');
  });
  return problems.length === 0 ? 0 : 1;
}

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
  flags: RenewFlags,
  authority: Authority,
  id: string,
  earlier: readonly X509Certificate[],
): Promise<Pick<Published, 'stamp' | 'ends'>> {
  const { publicKey, validFrom } = earlier[0] as X509Certificate;
  // A renewal that began before the key's first certificate would make the key older than one that it has replaced.
  // One that began later would be rejected by a peer whose clock is behind.
  const validity = { from: Date.parse(validFrom), until: endOf(flags.days) };
  const certificate = certify(clusterOf(authority), { kind: 'replica', name: id }, publicKey, validity, authority);
  const stamp = await publish(replica, timeoutMs, authority, id, certificate);
  try {
    saveIssued(flags.authority, authority, id, certificate);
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

function lockedOutProblem(id: string, at: number): string {
  return `replica ${id} is locked out: the last certificate that it reported expired on ${timeText(at)}. Give it a new file with barista invite`;
}

function warnOfAuthority({ certificate, intermediates }: Authority, days: number): void {
  const ends = firstExpiry([certificate, ...intermediates]);
  if (ends >= endOf(days)) return;
  printMessage(
    `the CA expires on ${timeText(ends)}, and these certificates with it. Rotate or renew the CA before then`,
  );
}
