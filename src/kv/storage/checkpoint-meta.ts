import { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import type { Origin } from '../../base/ids.js';
import { FIRST_SEGMENT } from '../../disk/write-ahead-log.js';

/** The on-disk format version. Increment it with every change. */
const FORMAT = 2;

/**
 * A stored part of a checkpoint. For the keys up to `upTo`, in UTF-16 order, the table includes the changes of all
 * segments below `segment`.
 */
export interface StoredPart {
  readonly segment: number;
  readonly upTo: string;
}

/** The metadata of a checkpoint. */
export interface CheckpointMeta {
  /** The first segment of the log whose changes the fields below do not include. */
  readonly segment: number;
  /** The first segment that is still needed. It is less than `segment` while the checkpoint is only partly stored. */
  readonly from: number;
  /** The parts of the checkpoint that are stored. */
  readonly parts: readonly StoredPart[];
  readonly size: number;
  readonly keyCount: number;
  readonly highestTime: number;
  /** The origins, in the order of their ordinals. */
  readonly origins: readonly Origin[];
  /** The ordinals of the origins that have, or had, writes. */
  readonly written: readonly number[];
  readonly seen: readonly (readonly [ordinal: number, acceptTime: number])[];
  /** The encoded state of the replica; empty if none was saved. */
  readonly state: Uint8Array;
}

/** The encoded state of a replica that has saved none. */
export const NO_STATE = new Uint8Array();

/** The metadata before the first checkpoint. */
export const NO_CHECKPOINT: CheckpointMeta = {
  segment: FIRST_SEGMENT,
  from: FIRST_SEGMENT,
  parts: [],
  size: 0,
  keyCount: 0,
  highestTime: 0,
  origins: [],
  written: [],
  seen: [],
  state: NO_STATE,
};

export function encodeMeta(meta: CheckpointMeta): Uint8Array {
  const writer = new ByteWriter();
  for (const number of [FORMAT, meta.segment, meta.from, meta.size, meta.keyCount, meta.highestTime])
    writer.number(number);
  writer.number(meta.parts.length);
  for (const { segment, upTo } of meta.parts) {
    writer.number(segment);
    writer.text(upTo);
  }
  writer.number(meta.origins.length);
  for (const origin of meta.origins) writer.text(origin);
  writer.number(meta.written.length);
  for (const ordinal of meta.written) writer.number(ordinal);
  writer.number(meta.seen.length);
  for (const [ordinal, acceptTime] of meta.seen) {
    writer.number(ordinal);
    writer.number(acceptTime);
  }
  writer.bytes(meta.state);
  return writer.take();
}

/** Throws ERR_CORRUPT for another format version, and a RangeError for malformed bytes. */
export function decodeMeta(bytes: Uint8Array): CheckpointMeta {
  const reader = new ByteReader(bytes);
  const format = reader.number();
  if (format !== FORMAT) {
    const message = `the data directory has format ${format}, but this version reads ${FORMAT}`;
    throw new BaristaError('ERR_CORRUPT', message);
  }
  const segment = reader.number();
  const from = reader.number();
  const size = reader.number();
  const keyCount = reader.number();
  const highestTime = reader.number();
  const list = <T>(one: () => T): T[] => {
    const items: T[] = [];
    for (let left = reader.number(); left > 0; left--) items.push(one());
    return items;
  };
  const parts = list(() => ({ segment: reader.number(), upTo: reader.text() }));
  const origins = list(() => reader.text() as Origin);
  const written = list(() => reader.number());
  const seen = list(() => [reader.number(), reader.number()] as const);
  const state = reader.bytes();
  return { segment, from, parts, size, keyCount, highestTime, origins, written, seen, state };
}
