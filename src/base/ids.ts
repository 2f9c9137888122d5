/** The operator's name for a replica. Replicas and clients share one namespace. */
export type ReplicaId = string & { readonly __brand: 'ReplicaId' };

/** The name of a client. A client that loses its counter must take a new id. */
export type ClientId = string & { readonly __brand: 'ClientId' };

/**
 * One incarnation of a replica's storage, written `id#incarnation`. Vectors, stamps and runs are keyed by origin, so a
 * replica that lost its disk and rejoined under its old id never reuses a stamp.
 */
export type Origin = string & { readonly __brand: 'Origin' };

/** The last origin of each replica. Every message names origins, and V8 compares a string with itself by address. */
const LAST_ORIGINS = /* @__PURE__ */ new Map<ReplicaId, { readonly incarnation: number; readonly origin: Origin }>();

export function originOf(id: ReplicaId, incarnation: number): Origin {
  const known = LAST_ORIGINS.get(id);
  if (known?.incarnation === incarnation) return known.origin;

  // V8 interns the name of a property, and then also tells it from other origins by address.
  const origin = Object.keys({ [`${id}#${incarnation}`]: true })[0] as Origin;
  if (LAST_ORIGINS.size >= REPLICA_IDS_MAX) LAST_ORIGINS.clear();
  LAST_ORIGINS.set(id, { incarnation, origin });
  return origin;
}

/** Caches the replica id of each origin, which is needed for every message. */
const REPLICA_IDS = new Map<Origin, ReplicaId>();
const REPLICA_IDS_MAX = 4_096;

export function replicaIdOf(origin: Origin): ReplicaId {
  let id = REPLICA_IDS.get(origin);
  if (id === undefined) {
    id = origin.slice(0, origin.lastIndexOf('#')) as ReplicaId;
    if (REPLICA_IDS.size >= REPLICA_IDS_MAX) REPLICA_IDS.clear();
    REPLICA_IDS.set(origin, id);
  }
  return id;
}

export function incarnationOf(origin: Origin): number {
  return Number(origin.slice(origin.lastIndexOf('#') + 1));
}

/** Separates a replica's configured id from the suffix that distinguishes machines with the same id. */
const SUFFIX_SEPARATOR = '~';
const SUFFIX_PATTERN = /~(\d{1,9})$/u;
/** The maximum length of an id before its suffix, in code points. It leaves room for the suffix. */
const BASE_ID_LENGTH_MAX = 60;

/** The id that a replica switches to when another machine uses the same one: `till`, then `till~2`, then `till~3`. */
export function nextSuffixedId(id: ReplicaId): ReplicaId {
  return withSuffix(id, Number(SUFFIX_PATTERN.exec(id)?.[1] ?? 1) + 1);
}

/** The id under which a replica quarantines writes with invalid stamps. No replica runs under it. */
export function quarantineIdOf(id: ReplicaId): ReplicaId {
  return withSuffix(id, 0);
}

export function isQuarantineId(id: ReplicaId): boolean {
  return id.endsWith(`${SUFFIX_SEPARATOR}0`);
}

function withSuffix(id: ReplicaId, number: number): ReplicaId {
  // Truncates between code points, which take at most four bytes each.
  const name = [...baseIdOf(id)].slice(0, BASE_ID_LENGTH_MAX).join('');
  return `${name}${SUFFIX_SEPARATOR}${number}` as ReplicaId;
}

/** The id that a replica was configured with, without any suffix. */
export function baseIdOf(id: ReplicaId): string {
  // Fast path: this runs for every call over TLS, and few ids have a suffix.
  return id.includes(SUFFIX_SEPARATOR) ? id.replace(SUFFIX_PATTERN, '') : id;
}

/** Orders ids by length, then by character, so that numbers compare as numbers: "9" < "10". */
export function compareIds(a: string, b: string): number {
  if (a === b) return 0;
  return a.length - b.length || (a < b ? -1 : 1);
}

/** Orders origins by replica id, then by incarnation. */
export function compareOrigins(a: Origin, b: Origin): number {
  if (a === b) return 0;
  return compareIds(replicaIdOf(a), replicaIdOf(b)) || incarnationOf(a) - incarnationOf(b);
}

/** Orders keys by Unicode code point, which is also the order of their UTF-8 bytes. */
export function compareKeys(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const x = a.charCodeAt(i);
    const y = b.charCodeAt(i);
    if (x !== y) return rankCodeUnit(x) - rankCodeUnit(y);
  }
  return a.length - b.length;
}

/** Orders keys in descending order. */
export function compareKeysDescending(a: string, b: string): number {
  return compareKeys(b, a);
}

/** Ranks surrogates above every other code unit, since they encode higher code points. */
function rankCodeUnit(unit: number): number {
  return unit >= 0xd800 && unit <= 0xdfff ? unit + 0x10000 : unit;
}

/** True if both origins are incarnations of one replica, under any of its derived ids. */
export function isSameReplica(a: Origin, b: Origin): boolean {
  return baseIdOf(replicaIdOf(a)) === baseIdOf(replicaIdOf(b));
}
