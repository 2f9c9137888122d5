import type { ByteReader, ByteWriter } from './byte-codec.js';
import type { Origin } from './ids.js';
import { ORIGINS_MAX } from './limits.js';

/* The summary of a compacted value, and its encoding, which is the same on disk and on the wire. */

interface Stamp {
  readonly origin: Origin;
  readonly acceptTime: number;
}

/** No write has the stamp of an expiry, so no vector need ever cover it. */
export interface Anchor extends Stamp {
  /** For an expiry, the accept time of the last write of the expired value. That write has the same origin. */
  readonly written?: number;
}

/** Describes the writes that a base includes: all up to its anchor, and after that those in its shares. */
export interface Summary {
  /** The last put, delete or expiry; null if none is known. */
  readonly anchor: Anchor | null;
  readonly shares: readonly Share[];
  /** Later writes that are retries of included ones, and so have no effect. */
  readonly repeats: readonly Stamp[];
  /** The operations since the anchor: increments, additions to a set, or any that depend on their order. */
  readonly kind: 'none' | 'sum' | 'union' | 'other';
  /** True if a put-if-absent set the initial value. */
  readonly isSeeded: boolean;
  /** True if a write arrived too late to be applied at its position in the order. */
  readonly isInexact: boolean;
  /** The accept time of the opaque total, one without a summary, that the value began with; 0 if there is none. */
  readonly opaqueUpTo: number;
  /** The last operations of the base, for the replay of late writes. Absent in the bases of earlier editions. */
  readonly trail?: Trail;
}

export interface Trail {
  /** The accept time of the last operation, or of the value's expiry. */
  readonly upTo: number;
  /** The floor and the operations. They stay encoded, since only late writes and compaction read them. */
  readonly bytes: Uint8Array;
}

/** The operations of one origin in a base. The stamp is that of the last one. */
export interface Share extends Stamp {
  /** The accept time of the first one; 0 if that is in the opaque total, which `sum` leaves out. */
  readonly first: number;
  readonly sum: number;
  /** The last restarts of the origin among these operations, oldest first. A fork divides the share at one of them. */
  readonly restarts?: readonly Restart[];
}

export interface Restart {
  /** The accept times of the operations before and after the restart. */
  readonly last: number;
  readonly next: number;
  /** The sum up to the restart. */
  readonly sum: number;
}

/** The most restarts that a share remembers. */
export const RESTARTS_MAX = 2;

const KINDS = ['none', 'sum', 'union', 'other'] as const;
const [SEEDED, INEXACT, HAS_ANCHOR, IS_EXPIRY, FLAGS_END] = [4, 8, 16, 32, 64];

export function writeSummary(writer: ByteWriter, summary: Summary, writeOrigin: (origin: Origin) => void): void {
  const { anchor, shares, repeats, kind, isSeeded, isInexact, opaqueUpTo } = summary;
  const stamp = ({ origin, acceptTime }: Stamp): void => {
    writeOrigin(origin);
    writer.number(acceptTime);
  };
  const anchorFlags = anchor === null ? 0 : HAS_ANCHOR + (anchor.written === undefined ? 0 : IS_EXPIRY);
  writer.number(KINDS.indexOf(kind) + (isSeeded ? SEEDED : 0) + (isInexact ? INEXACT : 0) + anchorFlags);
  writer.number(opaqueUpTo);
  if (anchor !== null) stamp(anchor);
  if (anchor?.written !== undefined) writer.number(anchor.written);
  writer.number(shares.length);
  for (const share of shares) {
    stamp(share);
    writer.number(share.acceptTime - share.first);
    writer.number(Math.abs(share.sum));
    if (share.sum !== 0) writer.number(Number(share.sum < 0));
  }
  writer.number(repeats.length);
  for (const repeat of repeats) stamp(repeat);
}

/** Throws a RangeError if the bytes are not a valid summary. */
export function readSummary(reader: ByteReader, readOrigin: () => Origin): Summary {
  const below = (end: number): number => numberBelow(reader, end);
  const list = <T>(read: () => T): T[] => {
    const items: T[] = [];
    for (let left = below(ORIGINS_MAX + 1); left > 0; left--) items.push(read());
    return items;
  };
  const stamp = (): Stamp => ({ origin: readOrigin(), acceptTime: reader.number() });
  const flags = below(FLAGS_END);
  const opaqueUpTo = reader.number();
  let anchor: Anchor | null = (flags & HAS_ANCHOR) === 0 ? null : stamp();
  if ((flags & IS_EXPIRY) !== 0) {
    if (anchor === null) throw new RangeError('an expiry has no anchor');
    anchor = { ...anchor, written: reader.number() };
  }
  const shares = list((): Share => {
    const { origin, acceptTime } = stamp();
    const [first, amount] = [acceptTime - below(acceptTime + 1), reader.number()];
    return { origin, first, acceptTime, sum: amount !== 0 && below(2) === 1 ? -amount : amount };
  });
  const [isSeeded, isInexact] = [(flags & SEEDED) !== 0, (flags & INEXACT) !== 0];
  return {
    anchor,
    shares,
    repeats: list(stamp),
    kind: KINDS[flags % SEEDED] ?? 'other',
    isSeeded,
    isInexact,
    opaqueUpTo,
  };
}

/** True if the summary has fields that `writeSummary` omits, because edition 3 cannot read them. */
export function hasExtension({ trail, shares }: Summary): boolean {
  return trail !== undefined || shares.some(({ restarts }) => restarts !== undefined);
}

export function writeExtension(writer: ByteWriter, { trail, shares }: Summary): void {
  for (const { restarts = [], acceptTime } of shares) {
    writer.number(restarts.length);
    for (const { last, next, sum } of restarts) {
      for (const number of [acceptTime - next, next - last, Math.abs(sum), Number(sum < 0)]) writer.number(number);
    }
  }
  writer.number(trail?.upTo ?? 0);
  if (trail !== undefined) writer.bytes(trail.bytes);
}

/** Adds the fields that `writeExtension` wrote to the summary. Throws a RangeError if the bytes are not valid. */
export function readExtension(reader: ByteReader, summary: Summary): Summary {
  const shares = summary.shares.map((share): Share => {
    const restarts = Array.from({ length: numberBelow(reader, RESTARTS_MAX + 1) }, (): Restart => {
      const next = share.acceptTime - numberBelow(reader, share.acceptTime);
      const [last, amount] = [next - numberBelow(reader, next), reader.number()];
      return { last, next, sum: numberBelow(reader, 2) === 1 ? -amount : amount };
    });
    return restarts.length === 0 ? share : { ...share, restarts };
  });
  const upTo = reader.number();
  return upTo === 0 ? { ...summary, shares } : { ...summary, shares, trail: { upTo, bytes: reader.bytes() } };
}

function numberBelow(reader: ByteReader, end: number): number {
  const number = reader.number();
  if (number >= end) throw new RangeError(`expected a number below ${end}, got ${number}`);
  return number;
}

/** The origins that a summary names. */
export function originsOf({ anchor, shares, repeats }: Summary): readonly Origin[] {
  return [...(anchor === null ? [] : [anchor]), ...shares, ...repeats].map(({ origin }) => origin);
}
