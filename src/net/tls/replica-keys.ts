import { createHash, type X509Certificate } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import { AUTHORITY_NAME } from '../../base/principal.js';
import { printable } from '../../base/printable.js';
import { isSameKey } from './chain.js';
import { remember, replicaIn } from './peer-certificates.js';

/** The most keys that are remembered for one ID. */
const KEYS_MAX = 4;
/** How long two keys of one ID are reported after the last use of the earlier one, in milliseconds. */
const SHARED_MS = 24 * 3_600_000;

/** The CA's statement that a certificate replaces the earlier keys of its replica. */
export interface Replacement {
  readonly by: X509Certificate;
  /** The hashes of the keys that the CA knew of. */
  readonly keys: readonly string[];
}

interface Use {
  readonly certificate: X509Certificate;
  /** When it was last used although another key had appeared since. */
  returnedAt: number;
}

export function hashOfKey({ publicKey }: X509Certificate): string {
  return createHash('sha256')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .digest('base64url');
}

/** Knows which keys of replicas were revoked, and which IDs are in use with several keys. */
export class ReplicaKeys {
  /** Called after keys were revoked. */
  readonly watchers = new Set<() => void>();
  #replacements = new Map<string | null, Replacement[]>();
  /** By ID, in the order of their first use. */
  readonly #uses = new Map<string, readonly Use[]>();

  replace(all: readonly Replacement[]): void {
    this.#replacements = new Map();
    for (const one of all) {
      const id = replicaIn(one.by);
      this.#replacements.set(id, [...(this.#replacements.get(id) ?? []), one]);
    }
    if (all.length > 0) for (const watcher of this.watchers) watcher();
  }

  /** The error for a revoked key; otherwise null. A replica admits its `own` key, so that its data can be backed up. */
  refusalOf(shown: X509Certificate, own: X509Certificate | null): BaristaError | null {
    const id = this.#replacements.size === 0 ? null : replicaIn(shown);
    if (id === null || (own !== null && isSameKey(shown, own))) return null;

    // A key from another copy of the CA's directory is not listed, but its certificate began earlier.
    const revokes = ({ by, keys }: Replacement): boolean =>
      !isSameKey(shown, by) &&
      (keys.includes(hashOfKey(shown)) || Date.parse(shown.validFrom) < Date.parse(by.validFrom));
    if (this.#replacements.get(id)?.some(revokes) !== true) return null;
    const message = `the certificate of replica ${printable(id)} was revoked by barista invite --replace. Only the newest invitation for that ID is admitted.`;
    return new BaristaError('ERR_TLS', message);
  }

  /**
   * Records a handshake. Returns a function to call while its connection is open, which returns false once a further key
   * of the ID has appeared. Only a new handshake then tells a machine with a new file from a second machine.
   */
  use(certificate: X509Certificate, own: X509Certificate | null): () => boolean {
    const [id, self] = [replicaIn(certificate), own && replicaIn(own)];
    if (id === null || self === null || id === self || id === AUTHORITY_NAME) return () => true;

    const known = this.#uses.get(id) ?? [];
    const use = known.find((it) => isSameKey(it.certificate, certificate)) ?? {
      certificate,
      returnedAt: Number.NEGATIVE_INFINITY,
    };
    const uses = known.includes(use) ? known : [...known, use].slice(-KEYS_MAX);
    remember(this.#uses, id, uses);

    const renew = (): boolean => {
      if (use !== uses.at(-1)) use.returnedAt = performance.now();
      return (this.#uses.get(id) ?? uses) === uses;
    };
    renew();
    return renew;
  }

  /** The IDs under which two admitted keys are in use. */
  shared(): readonly string[] {
    const hasReturned = ({ returnedAt }: Use): boolean => performance.now() - returnedAt < SHARED_MS;
    const isAdmitted = ({ certificate }: Use): boolean => this.refusalOf(certificate, null) === null;
    return [...this.#uses]
      .filter(([, uses]) => uses.some(hasReturned) && uses.filter(isAdmitted).slice(0, -1).some(hasReturned))
      .map(([id]) => id)
      .sort();
  }
}
