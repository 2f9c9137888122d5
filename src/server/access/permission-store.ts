import { createHash, timingSafeEqual, type X509Certificate } from 'node:crypto';
import { baseIdOf, compareKeys, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import type { Log } from '../../base/log.js';
import type { Principal } from '../../base/principal.js';
import { printable } from '../../base/printable.js';
import type { Clock } from '../../base/time.js';
import type { Write } from '../../kv/core/model/write.js';
import type { ReplicaStorage } from '../../kv/core/ports/storage.js';
import type { ReplicaRestrictions, SignedRecords, Trust } from '../../kv/core/restricted/trust.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { auditAuthorities, auditRecords, REISSUE_ADVICE } from './audit.js';
import { type CertificateRecord, type StoredCertificate, storedCertificate } from './certificate-record.js';
import { currentRecords, needsReissue, type StoredRecord, storedRecord, subjectKey } from './current-records.js';
import { covers, isWider } from './prefixes.js';
import {
  type AccessRecord,
  type Grants,
  isReserved,
  type Kind,
  matchesKey,
  NO_GRANTS,
  RESERVED,
  recordIn,
} from './record.js';
import { isForgedRevision, mayWrite } from './revisions.js';

/** How long new CA certificates may go unnoticed. */
const REFRESH_MS = 60_000;
/** The most users and replicas that a notice names. */
const NAMED_MAX = 8;

export interface PermissionStoreParts {
  readonly cluster: string;
  /** The id of this replica. */
  readonly self: () => ReplicaId;
  /** The certificates of the CAs that may sign records. */
  readonly authorities: () => readonly X509Certificate[];
  /** Signed records, by key, that apply until the store has them: those of the replica's invitation. */
  readonly invited?: ReadonlyMap<string, Uint8Array> | undefined;
  /** The same for the revocations that came with its credentials. A later record in the store replaces one of these. */
  readonly shipped?: ReadonlyMap<string, Uint8Array> | undefined;
  readonly storage: Pick<ReplicaStorage<KvOperation>, 'walk'>;
  readonly clock: Clock;
  readonly log: Log;
}

type Stored = StoredRecord | StoredCertificate;
type Keyed = readonly [key: string, stored: Stored | null];

/** The permissions of users and replicas, derived from the signed records in a replica's store. */
export class PermissionStore implements Trust<KvOperation> {
  readonly #parts: PermissionStoreParts;
  /** The record in effect for each subject; null before the first read. */
  #current: ReadonlyMap<string, StoredRecord> | null = null;
  /** The record under each reserved key; null if the value is invalid. */
  #known = new Map<string, Stored | null>();
  /** The records of the invitation and the credentials, once they are verified. */
  readonly #early = new Map<string, Stored | null>();
  #authorities: readonly X509Certificate[];
  #isStale = true;
  #isRefreshDue = false;
  #readAt = Number.NEGATIVE_INFINITY;

  /** The keys of the trusted records, ascending. */
  #signed: readonly string[] = [];

  readonly records: SignedRecords<KvOperation> = {
    all: () => {
      this.#records();
      return this.#signed;
    },
    on: (replica) => {
      const prefix = `${RESERVED}replica/${baseIdOf(replica)}/`;
      return this.records.all().filter((key) => key.startsWith(prefix));
    },
    isKey: isReserved,
    isSigned: (key, operation) => isReserved(key) && this.#stored(key, operation)?.isTrusted === true,
  };

  constructor(parts: PermissionStoreParts) {
    this.#parts = parts;
    this.#authorities = parts.authorities();
  }

  /** Notes that the records may have changed. They are read after the current step, so that the audit is not delayed. */
  refreshSoon(): void {
    this.#isStale = true;
    if (this.#isRefreshDue) return;
    this.#isRefreshDue = true;
    queueMicrotask(() => {
      this.#isRefreshDue = false;
      this.#isStale = true;
      try {
        this.#records();
      } catch {
        // The storage has failed. The next call reads the records again, and reports that.
      }
    });
  }

  /** A notice for the status if records need to be reissued; else null. */
  notice(): string | null {
    const all = [...this.#records().values()];
    const outdated = all.filter(({ isOutdated }) => isOutdated).map(({ record }) => printable(record.name));
    if (outdated.length > 0) {
      const names = outdated.slice(0, NAMED_MAX).join(', ');
      return `changes of permissions that no trusted CA signed are not applied, so revoked access may work: ${outdated.length} (${names}). Repeat them, or run barista user reissue with the old CA and the new one in --tls-ca`;
    }
    const count = all.filter(needsReissue).length;
    if (count === 0) return null;
    return `permission records that no trusted CA signed: ${count}. Their users are denied access, and their restrictions still apply. ${REISSUE_ADVICE}`;
  }

  /** The certificates that a trusted CA has published for this replica, oldest first. */
  ownCertificates(): readonly CertificateRecord[] {
    this.#records();
    return [...this.#known.values()].flatMap((stored) =>
      stored?.isTrusted === true && 'published' in stored && stored.published.name === this.self
        ? [stored.published]
        : [],
    );
  }

  /** The certificates that revoke earlier keys, from the store, the invitation and the credentials. */
  replacements(): readonly CertificateRecord[] {
    this.#records();
    return [...this.#known.values(), ...this.#earlyBeside(this.#known).map(([, stored]) => stored)].flatMap((stored) =>
      stored?.isTrusted === true && 'published' in stored && stored.published.replaces !== undefined
        ? [stored.published]
        : [],
    );
  }

  /** True if the store has signed records, and no trusted CA has signed any of them. */
  isOfAnotherAuthority(): boolean {
    this.#records();
    return this.#signed.length === 0 && [...this.#known.values()].some((stored) => stored !== null);
  }

  changing(key: string): void {
    if (isReserved(key)) this.refreshSoon();
  }

  /**
   * The grants of a user; null if there are none, or they have expired. A user authenticated by a token keeps them only
   * while that token is valid.
   */
  grantsOf({ name, token }: Extract<Principal, { kind: 'user' }>): Grants | null {
    const record = this.#recordOf('user', name);
    if (record === undefined || this.#hasExpired(record)) return null;
    return token === undefined || token === record.token ? record.grants : null;
  }

  /** The user that a token authenticates; null if it is invalid. */
  holderOf(token: string): Extract<Principal, { kind: 'user' }> | null {
    const name = nameInToken(token);
    const record = this.#recordOf('user', name);
    const given = Buffer.from(hashOfToken(token), 'hex');
    const due = Buffer.alloc(given.length);
    due.write(record?.token ?? '', 'hex');
    const isRight = timingSafeEqual(due, given);
    if (!isRight || record?.token == null || this.#hasExpired(record)) return null;
    return { kind: 'user', name, token: record.token };
  }

  isRevoked(replica: ReplicaId): boolean {
    return this.#prefixesOf(baseIdOf(replica)).length === 0;
  }

  isRestricted(replica: ReplicaId): boolean {
    return !covers(this.#prefixesOf(baseIdOf(replica)), '');
  }

  restrictionsOf(replica: ReplicaId): ReplicaRestrictions | null {
    const name = baseIdOf(replica);
    const prefixes = this.#prefixesOf(name);
    if (covers(prefixes, '') || isWider(prefixes, this.#prefixesOf(this.self))) return null;
    return this.#restrictionsFor(name, prefixes);
  }

  own(): ReplicaRestrictions | null {
    const prefixes = this.#prefixesOf(this.self);
    return covers(prefixes, '') ? null : this.#restrictionsFor(this.self, prefixes);
  }

  refusalOf(key: string, operation: KvOperation): string | null {
    if (isReserved(key)) {
      const stored = this.#stored(key, operation);
      if (stored === null)
        return 'keys that begin with "\\u0000access/" are reserved for permission records signed by the CA';
      return stored.isTrusted ? null : UNTRUSTED_SIGNER;
    }
    const prefixes = this.#prefixesOf(this.self);
    if (covers(prefixes, '') || mayWrite(key, prefixes, () => true)) return null;
    return `replica ${printable(this.self)} may not write this key: its permissions are ${describePrefixes(prefixes)}`;
  }

  isValid(key: string, operation: KvOperation): boolean {
    return matchesKey(key, operation);
  }

  /** This replica's configured id. */
  get self(): string {
    return baseIdOf(this.#parts.self());
  }

  #restrictionsFor(name: string, prefixes: readonly string[]): ReplicaRestrictions {
    const isTrustedFor = (origin: Origin): boolean => {
      const other = baseIdOf(replicaIdOf(origin));
      return other === name || isWider(prefixes, this.#prefixesOf(other));
    };
    return {
      isRevoked: prefixes.length === 0,
      // Permission records carry their own signature, so any replica may deliver them.
      mayWrite: (key) => isReserved(key) || mayWrite(key, prefixes, isTrustedFor),
      // Untrusted restrictions apply too, so a restricted replica could otherwise change its own, or those of others.
      isForged: (key, operation, acceptTime) =>
        key.startsWith(`${RESERVED}replica/`)
          ? this.#stored(key, operation as KvOperation)?.isTrusted !== true
          : isForgedRevision(key, operation as KvOperation, acceptTime),
      isTrustedFor,
    };
  }

  /** The keys that a replica may write. A replica without a record may write all. */
  #prefixesOf(name: string): readonly string[] {
    const record = this.#recordOf('replica', name);
    if (record === undefined) return ALL;
    return this.#hasExpired(record) ? NO_GRANTS.replicate : record.grants.replicate;
  }

  #hasExpired({ expires }: AccessRecord): boolean {
    return expires !== null && expires <= this.#parts.clock.now();
  }

  #recordOf(kind: Kind, name: string): AccessRecord | undefined {
    const stored = this.#records().get(subjectKey(kind, name));
    return stored?.isTrusted === true || kind === 'replica' ? stored?.record : undefined;
  }

  #records(): ReadonlyMap<string, StoredRecord> {
    const now = this.#parts.clock.now();
    if (this.#current !== null && !this.#isStale && Math.abs(now - this.#readAt) <= REFRESH_MS) return this.#current;
    const { log, storage } = this.#parts;
    const authorities = this.#parts.authorities();
    if (authorities !== this.#authorities) {
      auditAuthorities(log, this.#authorities, authorities);
      this.#authorities = authorities;
      this.#known.clear();
      this.#early.clear();
    }
    const known = new Map<string, Stored | null>();
    storage.walk(RESERVED, false, (key, { base, history }) => {
      if (!isReserved(key)) return false;
      const there = this.#known.get(key);
      // All valid writes to the key have the same value.
      const isRecord = ({ operation }: Write<KvOperation>): boolean =>
        there !== undefined || matchesKey(key, operation);
      const write = [...history, ...(base === null ? [] : [base])].find(isRecord);
      if (write !== undefined)
        known.set(key, there === undefined ? this.#stored(key, write.operation, authorities) : there);
      return true;
    });
    const current = currentRecords(this.#permissionsAmong(known));
    auditRecords(log, this.#current, current);
    this.#known = known;
    this.#signed = [...known].flatMap(([key, stored]) => (stored?.isTrusted === true ? [key] : []));
    this.#current = current;
    this.#isStale = false;
    this.#readAt = now;
    return current;
  }

  /** The permission records of the store, the invitation and the credentials, in key order. */
  #permissionsAmong(known: ReadonlyMap<string, Stored | null>): readonly StoredRecord[] {
    const subjectOf = ({ record }: StoredRecord): string => subjectKey(record.kind, record.name);
    const stored = [...known].filter(isPermission);
    const newest = new Map(stored.filter(([, it]) => it.isTrusted).map(([, it]) => [subjectOf(it), it.record.version]));
    const applies = ([key, early]: readonly [string, StoredRecord]): boolean => {
      if (this.#parts.invited?.has(key) === true) return true;
      const { kind, name, version } = early.record;
      const last = newest.get(subjectOf(early));
      // Such a record only takes access away, and a user without one in the store has none.
      if (kind === 'user') return last !== undefined && last < version;
      // Peers enforce this replica's own limits, and send them.
      return name !== this.self && (last ?? 0) < version;
    };
    const early = this.#earlyBeside(known).filter(isPermission).filter(applies);
    const all = early.length === 0 ? stored : [...stored, ...early].sort(([a], [b]) => compareKeys(a, b));
    return all.map(([, record]) => record);
  }

  /** The trusted records of the invitation and the credentials that the store lacks. */
  #earlyBeside(known: ReadonlyMap<string, Stored | null>): readonly Keyed[] {
    const { invited = [], shipped = [] } = this.#parts;
    return [...new Map([...invited, ...shipped])].flatMap(([key, value]): readonly Keyed[] => {
      if (known.has(key)) return [];
      if (!this.#early.has(key)) this.#early.set(key, this.#stored(key, { kind: 'put', value }, this.#authorities));
      const stored = this.#early.get(key);
      return stored?.isTrusted === true ? [[key, stored]] : [];
    });
  }

  #stored(key: string, operation: KvOperation, authorities = this.#parts.authorities()): Stored | null {
    const value = recordIn(operation);
    if (value === null) return null;
    const { cluster } = this.#parts;
    return storedCertificate(key, value, cluster, authorities) ?? storedRecord(key, value, cluster, authorities);
  }
}

function isPermission(keyed: Keyed): keyed is [string, StoredRecord] {
  return keyed[1] !== null && 'record' in keyed[1];
}

const ALL: readonly string[] = [''];

const UNTRUSTED_SIGNER =
  'this replica does not trust the CA that signed the record. An intermediate CA must have issued the ' +
  "replica's own certificate, or be listed in its ca.crt together with the root";

export function hashOfToken(token: string): string {
  return createHash('sha256').update(token).digest('hex');
}

function describePrefixes(prefixes: readonly string[]): string {
  return prefixes.length === 0
    ? 'revoked'
    : `restricted to ${prefixes.map((prefix) => JSON.stringify(prefix)).join(' and ')}`;
}

/** A token starts with the user name and a colon. Returns an empty string if it has no colon. */
export function nameInToken(token: string): string {
  return token.slice(0, Math.max(0, token.lastIndexOf(':')));
}
