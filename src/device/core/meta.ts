import { DEVICE_DIGITS } from '../../base/device-id.js';
import { countBefore } from '../../base/maps.js';
import { assert } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import type { Cursor, Filling, Walked, Writer } from '../protocol/messages.js';
import { isUnder } from '../protocol/values.js';

/** The version of the journal and outbox records. The next commit upgrades a storage of version 1 (editions.ts). */
export const FORMAT = 2;

const SERVERS_MAX = 32;

type NumberRange = readonly [first: number, last: number];

/** The new prefixes of which the state `version` has a part, and how much of them has arrived (filling.ts). */
export interface StoredFilling {
  readonly version: string;
  readonly prefixes: readonly Filling[];
  readonly keys: number;
  readonly bytes: number;
}

/** Where an incomplete download continues. */
export interface Bookmark extends Walked {
  /** Identifies the keys that its server sent changes of. */
  readonly scope: number;
  /** The number of connections in a row that have only repeated changes. */
  readonly stalls: number;
}

/** All that a device stores besides its keys, its outbox and its problems. */
export interface Meta {
  readonly format: number;
  /** Identifies the storage. It changes only if that was erased. */
  readonly store: string;
  readonly id: string;
  /** The latest writers that no record of the outbox names (writers.ts). */
  readonly writers: readonly Writer[];
  /** Writes before this number are never sent, because their marks cannot be trusted (identity.ts). It never falls. */
  readonly first: number;
  /** How often the device has stopped trusting a mark. */
  readonly renewals: number;
  readonly cluster: string | null;
  /** The last addresses at which a state was stored, oldest first. Absent: none, or release 0.8.0 has stored them all. */
  readonly servers?: readonly string[];
  /** Least recently requested first. */
  readonly follow: readonly string[];
  /** The followed prefixes that a call has added, and not only the option `follow`. */
  readonly called: readonly string[];
  readonly denied: readonly string[];
  /** The prefixes of the stored state, its cursor, and a random name that changes with it. */
  readonly loaded: readonly string[];
  readonly cursor: Cursor | null;
  readonly version: string;
  /** The pages that hold the changes of an incomplete download, in order. They apply to `version`. */
  readonly partial: readonly string[];
  /** It holds only for that `version` and number of pages, because an earlier release changes those without it. */
  readonly bookmark?: (Bookmark & { readonly version: string; readonly pages: number }) | null;
  readonly filling?: StoredFilling | null;
  /** See `LastSync`. Absent: never. */
  readonly syncedAt?: number;
  /**
   * The number and tag of the last write that the stored state includes. The number is a server's word: it falls after the
   * restore of a server. A renewal may reset it to 0.
   */
  readonly mark: number;
  readonly tag: number;
  /** The highest mark of any state so far. Only a renewal lowers it. */
  readonly confirmed: number;
  /** When the writes up to each number were found stable; at most one entry for each day. */
  readonly stable: readonly (readonly [number: number, at: number])[];
  /** The refused writes in the outbox. A server that lacks their numbers gets them without their operations. */
  readonly refusals: readonly NumberRange[];
  /** The drafts up to this number may have been sent (drafts.ts). It never falls. Absent: none. */
  readonly sendable?: number;
  /**
   * The writes up to this number have left the outbox. It never falls, and advances only over settled writes. It exceeds
   * `settledOf` if the mark has fallen since.
   */
  readonly trimmed: number;
  /** The servers' time of day minus the device's clock, and that time at the last stored contact; 0 before the first. */
  readonly offset: number;
  readonly contact: number;
  /** `MarkReport.ahead` at that contact. */
  readonly ahead: number;
  /** The last `StateEnd.droppable`. Absent: `contact`. */
  readonly droppable?: number;
  /** The last `StateEnd.disputed`. */
  readonly disputed?: true | undefined;
}

/** Adds the address of a server to `Meta.servers`. */
export function withServer({ servers = [] }: Meta, server: string): readonly string[] {
  return servers.includes(server) ? servers : [...servers, server].slice(-SERVERS_MAX);
}

export function randomHex(random: Random, digits: number): string {
  return Array.from({ length: digits / 4 }, () => (0x1_0000 + random.below(0x1_0000)).toString(16).slice(1)).join('');
}

export function newMeta(random: Random, first = 1): Meta {
  const id = randomHex(random, 24);
  const identity = { store: id, id, writers: [[id.slice(DEVICE_DIGITS), first] as const], first, renewals: 0 };
  const state = { follow: [], called: [], denied: [], loaded: [], cursor: null, version: '', partial: [] };
  const writes = { mark: 0, tag: 0, confirmed: 0, stable: [], refusals: [], trimmed: 0 };
  return { format: FORMAT, ...identity, ...state, ...writes, cluster: null, offset: 0, contact: 0, ahead: 0 };
}

/** The highest number that is not pending. */
export function settledOf({ mark, first }: Meta): number {
  return Math.max(mark, first - 1);
}

/**
 * Asserts the invariants of `first`, `confirmed` and `trimmed` for a change that this tab has decided. It checks only the
 * step, since `meta` may come from another release or a damaged storage, and a mark from any server. For the same reason,
 * it tests for violations: a value that is not a number fails every comparison.
 */
export function assertAdvances(meta: Meta, change: Partial<Meta>): void {
  const next = { ...meta, ...change };
  const losesConfirmed = next.confirmed < meta.confirmed && change.renewals === undefined;
  assert(!(next.first < meta.first || next.trimmed < meta.trimmed || losesConfirmed), 'marks advance');
  assert(!(next.trimmed > meta.trimmed && next.trimmed > settledOf(next)), 'pending writes stay');
}

/** True if the device has all keys with this prefix. */
export function isLoaded({ loaded, follow }: Meta, prefix: string): boolean {
  return isUnder(loaded, prefix) && isUnder(follow, prefix);
}

export function isRefused(refusals: Meta['refusals'], number: number): boolean {
  const range = refusals[countBefore(refusals.length, (at) => (refusals[at] as NumberRange)[1] < number)];
  return range !== undefined && range[0] <= number;
}

/** Adds the numbers of refused writes, and drops the ranges that end at or before `trimmed`. */
export function withRefusals(refusals: Meta['refusals'], numbers: readonly number[], trimmed: number): NumberRange[] {
  const ranges: [number, number][] = [];
  const all = [...refusals, ...numbers.map((number): NumberRange => [number, number])];
  for (const [first, last] of all.sort((a, b) => a[0] - b[0])) {
    const before = ranges.at(-1);
    if (before !== undefined && first <= before[1] + 1) before[1] = Math.max(before[1], last);
    else if (last > trimmed) ranges.push([first, last]);
  }
  return ranges;
}
