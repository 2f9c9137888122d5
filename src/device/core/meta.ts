import type { Random } from '../../base/random.js';
import type { Cursor, WireOperation } from '../protocol/messages.js';

/** The version of the journal and outbox records. */
export const FORMAT = 1;

/** A write that did not take effect, or may not have. */
export interface StoredProblem {
  readonly id: string;
  readonly kind: 'refused' | 'lost' | 'unsure';
  /** Empty if the device no longer has the writes. */
  readonly parts: readonly (readonly [key: string, operation: WireOperation])[];
  readonly code: string;
  readonly message: string;
  /** When the device found the problem, by the server's clock. */
  readonly at: number;
  /** The number of a refused or unsure write. */
  readonly number?: number;
  /** The stamp of a write that lost a conflict. */
  readonly stamp?: string;
  readonly wonBy?: string | null;
}

/** All that a device stores besides its keys and its outbox. */
export interface Meta {
  readonly format: number;
  /** Identifies the storage. It changes only if that was erased. */
  readonly store: string;
  /** The device's ID, and the number of its first write. Earlier writes belong to a former ID, and are never sent. */
  readonly id: string;
  readonly first: number;
  readonly cluster: string | null;
  readonly follow: readonly string[];
  readonly denied: readonly string[];
  /** The prefixes of the stored state, its cursor, and a random name that changes with it. */
  readonly loaded: readonly string[];
  readonly cursor: Cursor | null;
  readonly version: string;
  /** The number and tag of the last write that the stored state includes. */
  readonly mark: number;
  readonly tag: number;
  /** The highest mark of any state so far. */
  readonly confirmed: number;
  /** When the writes up to each number were found stable; at most one entry for each day. */
  readonly stable: readonly (readonly [number: number, at: number])[];
  /** The refused writes in the outbox. A server that lacks their numbers gets them without their operations. */
  readonly refused: readonly number[];
  /** The writes up to this number have left the outbox. */
  readonly trimmed: number;
  /** The server's clock minus the device's, and the server's clock at the last stored contact; 0 before the first. */
  readonly offset: number;
  readonly contact: number;
  /** How far the clock by which marks expire was ahead of the server's clock then. */
  readonly ahead: number;
  readonly problems: readonly StoredProblem[];
}

export function randomHex(random: Random, digits: number): string {
  return Array.from({ length: digits / 4 }, () => (0x1_0000 + random.below(0x1_0000)).toString(16).slice(1)).join('');
}

export function newMeta(random: Random): Meta {
  const id = randomHex(random, 24);
  const state = { loaded: [], cursor: null, version: '', mark: 0, tag: 0, confirmed: 0, stable: [], trimmed: 0 };
  const rest = { cluster: null, follow: [], denied: [], refused: [], offset: 0, contact: 0, ahead: 0, problems: [] };
  return { format: FORMAT, store: id, id, first: 1, ...state, ...rest };
}

/** The highest number that is not pending. */
export function settledOf({ mark, first }: Meta): number {
  return Math.max(mark, first - 1);
}
