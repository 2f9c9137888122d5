import { ByteReader, ByteWriter } from '../../../base/byte-codec.js';
import type { ClientId, Origin } from '../../../base/ids.js';
import type { StateMachine } from '../../../base/state-machine.js';
import { NO_WRITES } from '../keys/summary.js';
import type { Conflict } from '../messages/conflict.js';
import { VersionVector } from '../model/version-vector.js';
import { type AcceptStamp, stampOf, type Write } from '../model/write.js';

/*
 * The storage holds nothing but writes, so each entry of the archive is encoded as one (docs/internals/formats/data-directory.md).
 * The fields of such a write are only slots for the encoding, and it never leaves the archive.
 */

type Machine<Op> = Pick<StateMachine<Op, unknown>, 'total'>;

/** A trail that is kept for absent members. */
export interface HeldTrail {
  /** The last operation that it is kept for. */
  readonly last: AcceptStamp;
  readonly bytes: number;
}

export function encodeHeldTrail<Op>(key: string, { last, bytes }: HeldTrail, machine: Machine<Op>): Write<Op> {
  return { ...emptyEntry(key, last, machine), clientTime: bytes };
}

export function decodeHeldTrail(entry: Write<unknown>): HeldTrail {
  return { last: stampOf(entry), bytes: entry.clientTime };
}

/** Bytes under a name, or only the name. */
export interface ArchiveRecord {
  /** Any stamp of a known origin. The storage needs one for each entry. */
  readonly stamp: AcceptStamp;
  readonly bytes?: Uint8Array;
}

export function encodeRecord<Op>(key: string, { stamp, bytes }: ArchiveRecord, machine: Machine<Op>): Write<Op> {
  const entry = emptyEntry(key, stamp, machine);
  return bytes === undefined ? entry : { ...entry, summary: { ...NO_WRITES, trail: { upTo: 1, bytes } } };
}

export function decodeRecord(entry: Write<unknown>): Uint8Array | null {
  return entry.summary?.trail?.bytes ?? null;
}

/** A vector as the bytes of a record: each origin, followed by its accept time. */
export function encodeVector(vector: VersionVector): Uint8Array {
  const writer = new ByteWriter();
  for (const [origin, time] of vector.entries()) {
    writer.text(origin);
    writer.number(time);
  }
  return writer.take();
}

export function decodeVector(bytes: Uint8Array): VersionVector {
  const reader = new ByteReader(bytes);
  const entries: [Origin, number][] = [];
  while (reader.remaining > 0) entries.push([reader.text() as Origin, reader.number()]);
  return new VersionVector(entries);
}

export interface StoredConflict<Op> {
  readonly conflict: Conflict<Op>;
  /** The replica's uptime when it recorded the conflict, in milliseconds. */
  readonly at: number;
  /** True if its write lost to no other, but was set aside with an abandoned snapshot. A peer may still deliver it. */
  readonly isSetAside: boolean;
  /** Its name in the archive, which encodes all but its operation and its causes. */
  readonly label: string;
}

type Label<Op> = [at: number, conflict: Omit<Conflict<Op>, 'operation' | 'causes'>, isSetAside?: true];

export function labelled<Op>(conflict: Conflict<Op>, at: number, isSetAside: boolean): StoredConflict<Op> {
  const { operation: _operation, causes: _causes, ...rest } = conflict;
  const label: Label<Op> = isSetAside ? [at, rest, true] : [at, rest];
  return { conflict, at, isSetAside, label: JSON.stringify(label) };
}

export function encodeConflict<Op>(key: string, { lost, operation, causes = [] }: Conflict<Op>): Write<Op> {
  const entry = { ...lost.stamp, client: lost.client, clientTime: 0, key, operation };
  // The label is a key of the storage, and has no room for the causes. A write can name only stamps up to its own.
  const overToo = causes.filter(({ acceptTime }) => acceptTime <= entry.acceptTime);
  return overToo.length === 0 ? entry : { ...entry, overToo };
}

export function decodeConflict<Op>(label: string, { operation, overToo: causes }: Write<Op>): StoredConflict<Op> {
  const [at, rest, isSetAside = false] = JSON.parse(label) as Label<Op>;
  return { conflict: { ...rest, operation, ...(causes && { causes }) }, at, isSetAside, label };
}

function emptyEntry<Op>(key: string, { origin, acceptTime }: AcceptStamp, machine: Machine<Op>): Write<Op> {
  return { origin, acceptTime, client: '' as ClientId, clientTime: 0, key, operation: machine.total(undefined, null) };
}
