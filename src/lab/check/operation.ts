import type { ChangeName, GuaranteeName, Reading } from './history.js';
import { namePlace, type Place } from './place.js';

/** A client that reads and writes in one session. */
export interface Client {
  readonly id: string;
  guarantees: ReadonlySet<GuaranteeName>;
  /** True if the history says which guarantees it asked for. */
  hasSession: boolean;
  /** The client's operations, in order. */
  readonly steps: Step[];
}

/** One operation, identified by (client, client time), with all its places in the total order. */
export interface Operation {
  readonly client: Client;
  readonly clientTime: number;
  readonly key: string;
  readonly value: string | null;
  /** Null: a put or a delete. */
  readonly change: ChangeName | null;
  /** The time to live, in accept time; null if the value stays. */
  readonly ttl: number | null;
  /** The answer that the client got; null if the history has the write only from logs. */
  outcome: 'accepted' | 'missing' | 'failed' | 'unknown' | null;
  /** The time at which the client sent it; before everything else if the history does not say. */
  begin: number;
  /** The time at which the client learned that it was accepted; after everything else if it did not. */
  acceptedAt: number;
  /** The stamp that the client was told. */
  accepted: Place | null;
  /** True if more than one replica may have accepted it. */
  repeated: boolean;
  /** The highest place, in total order, that its client had read or written before. */
  after: Place | null;
  /** Every stamp of the operation that the history shows. */
  readonly places: Place[];
  /** True for a part of a batch. The other parts have the same client and client time, and other keys. */
  readonly isPart: boolean;
}

/** True if both are parts of one batch. */
export function areOneBatch(a: Operation, b: Operation): boolean {
  return a.isPart && b.isPart && a.client === b.client && a.clientTime === b.clientTime;
}

/** Returns the name that the client gave the operation. The parts of a batch share it. */
export function nameOperation({ client, clientTime }: Operation): string {
  return `${clientTime} ${client.id}`;
}

export function mayBeWritten(outcome: Operation['outcome']): boolean {
  return outcome !== 'missing' && outcome !== 'failed';
}

export interface WriteStep {
  readonly kind: 'write';
  readonly operation: Operation;
  /**
   * False if the client had sent the operation before. It may then be ordered before the client's operations in
   * between.
   */
  readonly isFirst: boolean;
  /** The stamp that answered this attempt; null if it was not accepted. */
  readonly accepted: Place | null;
  readonly begin: number;
  readonly end: number | null;
  readonly replica: string | null;
}

export interface ReadStep {
  readonly kind: 'read';
  readonly client: Client;
  readonly key: string;
  readonly begin: number;
  readonly end: number | null;
  readonly replica: string | null;
  readonly outcome: 'found' | 'absent';
  /** The place of the value that was found; null if the key was absent. */
  readonly found: Place | null;
  /** The value that was found. */
  readonly value: string | null;
  /**
   * The accept time at which the value expires. If the key was absent: the accept time at which a value had expired, as
   * the replica told it.
   */
  readonly expires: number | null;
  readonly asOf: Reading;
  readonly seen: readonly number[] | null;
  /** The number of the read of several keys that this one belongs to; null if it stands alone. */
  readonly together: number | null;
}

export type Step = WriteStep | ReadStep;

export function describeOperation(operation: Operation): string {
  const { client, clientTime, places } = operation;
  const what = `the ${describeChange(operation)}`;
  const where = places.length === 0 ? '' : `, stamped ${places.map(namePlace).join(' and ')}`;
  return `${what} (${client.id}:${clientTime}${where})`;
}

export function describeChange({ key, value, change }: Pick<Operation, 'key' | 'value' | 'change'>): string {
  if (change !== null) return `${change} of ${key} by ${quoted(value)}`;
  return value === null ? `delete of ${key}` : `put of ${key} = ${quoted(value)}`;
}

export function describePlace(place: Place): string {
  if (place.operation !== null) return `${describeOperation(place.operation)} at ${namePlace(place)}`;
  return `${place.key} = ${quoted(place.value)}, stamped ${namePlace(place)}`;
}

export function describeRead({ client, key, begin, end, replica, found, value }: ReadStep): string {
  const what = found === null ? 'nothing' : `${quoted(value)} of ${namePlace(found)}`;
  return `the read of ${key} by ${client.id}, ${begin} to ${end ?? '?'} ms, at ${replica ?? '?'}, which returned ${what}`;
}

const QUOTED_MAX = 60;

/** Formats a value for a message; null: deleted. */
export function quoted(value: string | null): string {
  if (value === null) return 'deleted';
  return JSON.stringify(value.length > QUOTED_MAX ? `${value.slice(0, QUOTED_MAX)}…` : value);
}
