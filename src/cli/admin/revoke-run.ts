import type { X509Certificate } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import { printable } from '../../base/printable.js';
import { type Authority, authorityIn, readAuthorityFile } from '../../net/tls/authority.js';
import { hasIssued, isSameKey } from '../../net/tls/chain.js';
import { timeText } from '../../net/tls/expiry.js';
import { replicaIn } from '../../net/tls/peer-certificates.js';
import { hashOfKey } from '../../net/tls/replica-keys.js';
import { storedCertificate } from '../../server/access/certificate-record.js';
import {
  issuedCertificates,
  ofNewestKey,
  publish,
  replacementRecords,
} from '../../server/access/issued-certificates.js';
import { clusterOf, credentialsOf } from '../../server/access/manage-permissions.js';
import type { ClientRequest } from '../kv/client-request.js';
import { withReplica } from '../kv/connections.js';
import { printMessage } from '../print-message.js';
import { showLines } from '../standard-streams.js';
import { statusForAuthority, warnOfUnenforced } from './known-replicas.js';

export interface RevokeTask {
  readonly kind: 'certs';
  readonly replica: string;
  /** The directory with the CA key. */
  readonly authority: string;
  /** The invitation or certificate whose key stays admitted; null for the newest. */
  readonly keep: string | null;
}

/** Executes `barista certs revoke`. It signs the record of `invite --replace` for a key that exists already. */
export async function handleRevoke(request: ClientRequest, task: RevokeTask): Promise<number> {
  const { timeoutMs } = request;
  const { replica: id } = task;
  const authority = authorityIn(task.authority);
  const chosen = task.keep === null ? null : certificateIn(task.keep, id, authority);
  const status = await statusForAuthority(request, task);
  await warnOfUnenforced(request, task, status);

  return withReplica({ ...request, at: [status.at], tls: credentialsOf(task, request.tls) }, async (replica) => {
    const issued = (await issuedCertificates(task.authority, authority, replica, timeoutMs)).get(id) ?? [];
    const kept = chosen ?? ofNewestKey(issued, Date.now()).at(-1);
    const keys = firstOfEachKey(kept === undefined ? issued : [...issued, kept]);
    const position = keys.findIndex((one) => kept !== undefined && isSameKey(one, kept));
    // A single key may be the stolen one, if its replacement was invited from another copy of the CA's directory.
    if (kept === undefined || (position === 0 && chosen === null)) throw nothingToRevoke(id, keys.length);

    const records = await replacementRecords(authority, replica, timeoutMs);
    if (isListed(kept, records, authority))
      throw new BaristaError('ERR_DENIED', `the key of replica ${printable(id)} that would be kept is revoked`, {
        advice: 'Nothing was changed. Name the invitation that is in use with --keep.',
      });

    await publish(replica, timeoutMs, authority, id, kept, keys.slice(0, position).map(hashOfKey));
    await showLines(
      keys.map((one, at) => {
        const from = timeText(Date.parse(one.validFrom));
        return `${at < position ? 'revoked' : 'kept'} ${printable(id)} key ${hashOfKey(one).slice(0, 12)} from ${from}`;
      }),
    );
    printMessage(`each replica refuses the earlier keys of replica ${id} as soon as it syncs`);
  });
}

/** The first certificate of each key, oldest first. */
function firstOfEachKey(certificates: readonly X509Certificate[]): readonly X509Certificate[] {
  return certificates
    .toSorted((a, b) => Date.parse(a.validFrom) - Date.parse(b.validFrom))
    .filter((one, at, all) => all.findIndex((other) => isSameKey(one, other)) === at);
}

/** True if one of the records revokes the certificate's key by name. */
function isListed(
  certificate: X509Certificate,
  records: ReadonlyMap<string, Uint8Array>,
  authority: Authority,
): boolean {
  return [...records].some(([key, value]) =>
    storedCertificate(key, value, clusterOf(authority), authority.trusted)?.published.replaces?.includes(
      hashOfKey(certificate),
    ),
  );
}

function certificateIn(path: string, id: string, authority: Authority): X509Certificate {
  const found = readAuthorityFile(path).certificates.find(
    (one) => replicaIn(one) === id && hasIssued(authority.certificate, one),
  );
  if (found !== undefined) return found;
  throw new BaristaError('ERR_OPTION', `${path} has no certificate of replica ${printable(id)} from this CA`);
}

function nothingToRevoke(id: string, count: number): BaristaError {
  const message = `this CA knows of ${count === 0 ? 'no key' : 'only one key'} of replica ${printable(id)}`;
  const advice =
    "Nothing was changed. Check the ID. Name the replacement's invitation with --keep, or create one with `barista invite --replace`.";
  return new BaristaError('ERR_UNKNOWN_ID', message, { advice });
}
