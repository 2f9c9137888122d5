import type { X509Certificate } from 'node:crypto';
import { bytesOf } from '../../base/byte-codec.js';
import { baseIdOf, compareKeys, type ReplicaId } from '../../base/ids.js';
import type { SitePermissions } from '../../hub/site/revocations.js';
import type { RecordRules, Verdicts } from '../../hub/worker/revocations.js';
import { ReplicaKeys } from '../../net/tls/replica-keys.js';
import type { AccessControl } from '../access-control.js';
import { type CertificateRecord, chainOf, type StoredCertificate, storedCertificate } from './certificate-record.js';
import { currentRecords, type StoredRecord, storedRecord, subjectKey } from './current-records.js';
import { keyOf, partsOfValue, RECORD_BYTES_MAX, RESERVED } from './record.js';

/* The signed records that restrict or revoke replicas or their keys, as a site and its hub exchange them: each value as a text. */

interface Read {
  readonly key: string;
  readonly text: string;
  readonly version: number;
  readonly stored: StoredRecord | StoredCertificate;
}

export const RECORD_RULES: RecordRules = {
  valid: (texts, cluster, signers) =>
    texts.filter((text) => {
      const read = readOf(text, cluster, signers ?? []);
      return read !== null && (signers === null || read.stored.isTrusted);
    }),
  sorted: (records) =>
    allOf(records)
      .sort((a, b) => b.version - a.version)
      .map(({ text }) => text),
  verdicts: verdictsOf,
};

/** Gives the uplink of a replica its revocations. */
export function sitePermissions(control: AccessControl): SitePermissions {
  let cached: { readonly keys: readonly string[]; readonly records: readonly string[] } | null = null;
  const signed = control.signedRecords;
  return {
    isRevoked: (replica) => control.isRevoked(replica),
    records(textOf) {
      const keys = signed.all();
      if (cached?.keys === keys) return cached.records;
      const texts = keys.filter((key) => !key.startsWith(`${RESERVED}user/`)).map((key) => textOf(key) ?? '');
      const records = RECORD_RULES.sorted(aboutLimited(allOf(texts)));
      // A record applies from its arrival, but can be read only once its sync has claimed it.
      cached = texts.includes('') ? null : { keys, records };
      return records;
    },
    liftAmong(records, replica) {
      if (control.isRevoked(replica)) return null;
      const name = baseIdOf(replica as ReplicaId);
      const own = allOf(records).filter(({ stored }) => 'record' in stored && stored.record.name === name);
      const wasRevoked = own.some(({ stored }) => 'record' in stored && stored.record.grants.replicate.length === 0);
      return wasRevoked ? (own.at(-1)?.text ?? null) : null;
    },
    newKeyOf(text) {
      const key = readOf(text, null, [])?.key;
      const isNew = key !== undefined && !signed.all().includes(key);
      return isNew && signed.isSigned(key, { kind: 'put', value: bytesOf(text) }) ? key : null;
    },
  };
}

/** Omits the replicas that could always write all keys. The later records of the others may lift their limits. */
function aboutLimited(all: readonly Read[]): readonly string[] {
  const limited = new Set(
    all.flatMap(({ stored }) =>
      'record' in stored && !stored.record.grants.replicate.includes('') ? stored.record.name : [],
    ),
  );
  return all.filter(({ stored }) => !('record' in stored) || limited.has(stored.record.name)).map(({ text }) => text);
}

/** The hub has verified the records when it took them, so they still apply after the site has rotated its CA. */
function verdictsOf(records: readonly string[]): Verdicts {
  const all = allOf(records).map(({ stored }) => stored);
  const current = currentRecords(all.filter((stored) => 'record' in stored));
  const published = all.flatMap((stored) => ('published' in stored ? [stored.published] : []));
  const ofId = (id: string): readonly number[] => {
    if (current.get(subjectKey('replica', id))?.record.grants.replicate.length !== 0) return [];
    const own = all.flatMap((stored) => ('record' in stored && stored.record.name === id ? [stored.record] : []));
    const removals = own.filter(({ grants }) => grants.replicate.length === 0).map(({ version }) => version);
    // A revocation that is repeated after a restore counts from the first time. One that was lifted does not count.
    const liftedAt = Math.max(...own.map(({ version }) => (removals.includes(version) ? 0 : version)));
    return [Math.max(...removals), ...removals.filter((version) => version > liftedAt)];
  };
  const ofKey = (id: string, certificate: X509Certificate | 'unknown'): readonly number[] =>
    published
      .filter((record) => record.name === id && (certificate === 'unknown' || revokes(record, certificate)))
      .map(({ version }) => version);
  return {
    revokedAt(id, certificate) {
      const times = [...ofId(id), ...(certificate === null ? [] : ofKey(id, certificate))];
      return times.length === 0 ? null : Math.min(...times);
    },
    prefixesOf(id) {
      const prefixes = current.get(subjectKey('replica', id))?.record.grants.replicate;
      return prefixes === undefined || prefixes.includes('') ? null : prefixes;
    },
  };
}

function revokes(record: CertificateRecord, certificate: X509Certificate): boolean {
  const by = chainOf(record)?.[0];
  const keys = new ReplicaKeys();
  keys.replace(by === undefined ? [] : [{ by, keys: record.replaces ?? [] }]);
  return keys.refusalOf(certificate, null) !== null;
}

/** Returns the records in key order, without verifying them. */
function allOf(texts: readonly string[]): Read[] {
  return texts.flatMap((text) => readOf(text, null, []) ?? []).sort((a, b) => compareKeys(a.key, b.key));
}

/** Null unless the text is a replica's permissions, or a certificate that revokes keys, of `cluster` (null: of any). */
function readOf(text: string, cluster: string | null, signers: readonly X509Certificate[]): Read | null {
  const value = bytesOf(text);
  const fields = value.length > RECORD_BYTES_MAX ? null : fieldsOf(value);
  if (fields === null) return null;

  const key = keyOf(fields, value);
  const certificate = storedCertificate(key, value, cluster ?? fields.cluster, signers);
  const stored = certificate ?? storedRecord(key, value, cluster, signers);
  const isRelevant = certificate === null ? fields.kind === 'replica' : certificate.published.replaces !== undefined;
  return stored !== null && isRelevant ? { key, text, version: fields.version, stored } : null;
}

function fieldsOf(value: Uint8Array): { kind: string; name: string; version: number; cluster: string } | null {
  try {
    const { kind, name, version, cluster } = JSON.parse(partsOfValue(value)?.text ?? '');
    return { kind: `${kind}`, name: `${name}`, version: Number(version), cluster: `${cluster}` };
  } catch {
    return null;
  }
}
