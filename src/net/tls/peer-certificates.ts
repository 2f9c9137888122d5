import type { X509Certificate } from 'node:crypto';
import { baseIdOf, type ReplicaId } from '../../base/ids.js';
import { AUTHORITY_NAME } from '../../base/principal.js';
import { subjectOf } from './subject.js';

/** The number of names that each table holds. The one that connected longest ago is dropped first. */
const REPLICAS_MAX = 4_096;
/** The length at which a reason is cut off. It may quote a certificate that anybody has made. */
const REASON_CHARS_MAX = 512;
/** How long a rejection is reported, in milliseconds. A rejected peer tries again within half that time. */
const REJECTION_MS = 3_600_000;

/** Remembers the certificates that replicas and users have presented since the start, for the status. */
export class PeerCertificates {
  readonly #periods = new Map<string, { readonly begins: number; readonly ends: number }>();
  readonly #rejections = new Map<string, { readonly reason: string; readonly at: number }>();
  /** By name, the end of the certificate that each user presented last. */
  readonly users = new Map<string, number>();

  accepted(certificate: X509Certificate): void {
    const { principal } = subjectOf(certificate);
    if (principal?.kind === 'user' && principal.name !== AUTHORITY_NAME)
      remember(this.users, principal.name, Date.parse(certificate.validTo));
    if (principal?.kind !== 'replica') return;

    const id = baseIdOf(principal.id as ReplicaId);
    this.#rejections.delete(id);
    const period = { begins: Date.parse(certificate.validFrom), ends: Date.parse(certificate.validTo) };
    const known = this.#periods.get(id);
    // A command on the peer's machine may still present the certificate that the replica has replaced.
    const isOlder = known !== undefined && known.ends > period.ends;
    remember(this.#periods, id, isOlder && known.begins >= period.begins ? known : period);
  }

  rejected(certificate: X509Certificate, reason: string): void {
    const id = replicaIn(certificate);
    if (id === null) return;
    remember(this.#rejections, id, { reason: reason.slice(0, REASON_CHARS_MAX), at: performance.now() });
  }

  /** When the newest accepted certificate of the replica expires, in Unix milliseconds; null if it has presented none. */
  endOf(id: ReplicaId): number | null {
    return this.#periods.get(baseIdOf(id))?.ends ?? null;
  }

  /** Why the last connection in the name of the replica was rejected; null if it was accepted, or is long ago. */
  rejectionOf(id: ReplicaId): string | null {
    const rejection = this.#rejections.get(baseIdOf(id));
    return rejection !== undefined && performance.now() - rejection.at < REJECTION_MS ? rejection.reason : null;
  }
}

/** The replica that a certificate names; null if it names none. */
export function replicaIn(certificate: X509Certificate): string | null {
  const { principal } = subjectOf(certificate);
  return principal?.kind === 'replica' ? baseIdOf(principal.id as ReplicaId) : null;
}

export function remember<T>(table: Map<string, T>, id: string, value: T): void {
  table.delete(id);
  table.set(id, value);
  const [oldest] = table.keys();
  if (table.size > REPLICAS_MAX && oldest !== undefined) table.delete(oldest);
}
