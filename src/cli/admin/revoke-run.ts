import type { X509Certificate } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import { printable } from '../../base/printable.js';
import { type Authority, authorityIn, readAuthorityFile } from '../../net/tls/authority.js';
import { hasIssued, isSameKey } from '../../net/tls/chain.js';
import { timeText } from '../../net/tls/expiry.js';
import { replicaIn } from '../../net/tls/peer-certificates.js';
import { hashOfKey } from '../../net/tls/replica-keys.js';
import { type CertificateRecord, chainOf, storedCertificate } from '../../server/access/certificate-record.js';
import {
  issuedAs,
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
import { updateAuthority } from './keep-revocations.js';
import { statusForAuthority, warnOfUnenforced } from './known-replicas.js';
import type { AuthorityFlags } from './permission-flags.js';

interface RevokeFlags extends AuthorityFlags {
  /** The invitation or certificate whose key stays admitted; by default the last replacement. */
  readonly keep?: string;
}

/** Executes `barista certs revoke`. It signs the record of `invite --replace` for a key that exists already. */
export async function handleRevoke(request: ClientRequest, id: string, flags: RevokeFlags): Promise<number> {
  const { timeoutMs } = request;
  const authority = authorityIn(flags.authority);
  const chosen = flags.keep === undefined ? null : certificateIn(flags.keep, id, authority);
  const status = await statusForAuthority(request, flags);
  await warnOfUnenforced(request, id, flags, status);

  return withReplica({ ...request, at: [status.at], tls: credentialsOf(flags, request.tls) }, async (replica) => {
    const issued = (await issuedCertificates(flags.authority, authority, replica, timeoutMs)).get(id) ?? [];
    const records = recordsIn(await replacementRecords(authority, replica, timeoutMs), authority);
    const kept = chosen ?? keptByDefault(id, flags.authority, issued, records);
    const keys = firstOfEachKey(kept === undefined ? issued : [...issued, kept]);
    const position = keys.findIndex((one) => kept !== undefined && isSameKey(one, kept));
    // A single key may be the stolen one, if its replacement was invited from another copy of the CA's directory.
    if (kept === undefined || (position === 0 && chosen === null)) throw nothingToRevoke(id, keys.length);

    if (records.some(({ replaces }) => replaces?.includes(hashOfKey(kept))))
      throw new BaristaError('ERR_DENIED', `the key of replica ${printable(id)} that would be kept is revoked`, {
        advice: 'Nothing was changed. Name the invitation that is in use with --keep.',
      });

    await publish(replica, timeoutMs, authority, id, kept, keys.slice(0, position).map(hashOfKey));
    await updateAuthority(flags.authority, replica, timeoutMs);
    await showLines(keys.map((one, at) => `${at < position ? 'revoked' : 'kept'} ${printable(id)} ${describe(one)}`));
    if (chosen === null && position < keys.length - 1)
      printMessage('the later invitations were made without --replace. If one of them is in use, name it with --keep');
    printMessage(`each replica refuses the earlier keys of replica ${id} as soon as it syncs`);
  });
}

/** The first certificate of each key, oldest first. */
function firstOfEachKey(certificates: readonly X509Certificate[]): readonly X509Certificate[] {
  return certificates
    .toSorted((a, b) => Date.parse(a.validFrom) - Date.parse(b.validFrom))
    .filter((one, at, all) => all.findIndex((other) => isSameKey(one, other)) === at);
}

/**
 * Chooses the key of the last `invite --replace`. The CA cannot tell whether any other invitation was ever used, and
 * keeping an unused one would lock out the running machine.
 */
function keptByDefault(
  id: string,
  folder: string,
  issued: readonly X509Certificate[],
  records: readonly CertificateRecord[],
): X509Certificate | undefined {
  const isAmong = (some: readonly X509Certificate[], one: X509Certificate): boolean =>
    some.some((other) => isSameKey(one, other));
  const replacements = [...issuedAs(folder, 'replacement'), ...records.flatMap((it) => chainOf(it)?.slice(0, 1) ?? [])];
  const lastOf = (some: readonly X509Certificate[]): X509Certificate | undefined =>
    ofNewestKey(some, Date.now()).at(-1);
  const [replacement, newest] = [lastOf(issued.filter((one) => isAmong(replacements, one))), lastOf(issued)];
  const keys = firstOfEachKey(issued);
  if (newest === undefined || keys.length === 1) return newest;

  // An earlier release has not recorded the purpose of an invitation. A second key is then taken for the replacement.
  const later = keys.slice(1 + keys.findIndex((one) => replacement !== undefined && isSameKey(one, replacement)));
  const invitations = issuedAs(folder, 'invitation');
  if (replacement !== undefined && later.every((one) => isAmong(invitations, one))) return replacement;
  if (replacement === undefined && keys.length === 2 && !isAmong(invitations, newest)) return newest;

  const message = `this CA cannot tell which key of replica ${printable(id)} is in use: ${keys.map(describe).join('; ')}`;
  const advice = "Nothing was changed. Name the running machine's invitation or certificate with --keep.";
  throw new BaristaError('ERR_OPTION', message, { advice });
}

function describe(certificate: X509Certificate): string {
  return `key ${hashOfKey(certificate).slice(0, 12)} from ${timeText(Date.parse(certificate.validFrom))}`;
}

function recordsIn(stored: ReadonlyMap<string, Uint8Array>, authority: Authority): readonly CertificateRecord[] {
  return [...stored].flatMap(
    ([key, value]) => storedCertificate(key, value, clusterOf(authority), authority.trusted)?.published ?? [],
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
