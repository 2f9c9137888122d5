import type { BytesPart } from '../base/byte-codec.js';
import { BaristaError, messageOf, toBaristaError } from '../base/errors.js';
import { assert, type Done, fail, type Outcome, succeed } from '../base/outcome.js';
import type { LogDirectory, LogFile } from './log-directory.js';

/*
 * The format of a segment of a write-ahead log. All numbers are little-endian.
 *
 *     segment = header group*
 *     header  = magic(8) version(4) segment(4) previousLength(4) previousCheck(4) checksum(4)
 *     group   = BEGIN(1) length(4) payloadChecksum(4) headerChecksum(4) payload(length) END(1)
 *     payload = (recordLength(4) record)+
 *
 * A group holds the records that one flush made durable. Its header checksum also covers the segment number and the
 * group's offset, so that bytes from another offset or file are never mistaken for it. A segment header records the
 * length and the last group of the previous segment. This detects a segment that was truncated, or belongs to another
 * log.
 *
 * Torn writes after power loss
 *
 * A group is written only after the group before it was synced, and a segment is created only after the last group of
 * the segment before it was synced. So all data that is followed by other data was synced. Only the last group of the
 * last segment may be torn, with the header of the segment if it is the first group. This relies on the file system:
 * - Synced bytes persist.
 * - Any set of sectors with unsynced bytes may have been written, in any order. A sector is written whole or not at
 *   all.
 * - Bytes that were not written read as zeros or are beyond the end of the file. ext4 with data=ordered or
 *   data=journal, XFS, Btrfs, ZFS, APFS and NTFS guarantee this. ext4 with data=writeback may show older contents of
 *   the disk, and a torn group may then be rejected as corrupt: that risks availability, but never loses data.
 * - A file may have zeros after its last group in any case.
 *
 * So an invalid group counts as torn, and is dropped, if
 * - the file ends before the group does, or
 * - the group ends the file, and one of its sectors is all zeros. If that sector holds the header, the end of the group
 *   is unknown; then no valid header of a later group may follow.
 *
 * Anything else is corruption of synced data, and is rejected. BEGIN and END ensure that the parts of a group in its
 * first and last sector, however small, are never all zeros.
 *
 * One case is undecidable: the last group was synced and acknowledged, and then was truncated, or was corrupted while
 * one of its sectors was or became all zeros. It is treated as torn. So is a log whose tail, back to some group, was
 * zeroed or truncated. Nothing in the log itself distinguishes these cases from power loss.
 */

/** A function such as CRC-32 that returns an integer in [0, 2^32). */
export type Checksum = (bytes: Uint8Array) => number;

export const RECORD_BYTES_MAX = 64 * 1024 * 1024;
/** The largest payload of a group: its records, with four more bytes for each. */
export const GROUP_BYTES_MAX = 256 * 1024 * 1024;
const SEGMENT_NUMBER_MAX = 99_999_999;

export const SEGMENT_HEADER_BYTES = 28;
export const GROUP_HEADER_BYTES = 13;
const GROUP_END_BYTES = 1;
export const RECORD_HEADER_BYTES = 4;

const FORMAT_VERSION = 1;
const MAGIC = [0x42, 0x72, 0x73, 0x74, 0x61, 0x4c, 0x6f, 0x67] as const; // BrstaLog
// Both have more than one bit set, so that no flipped bit makes them zero.
const BEGIN = 0xb5;
const END = 0xa7;

/** The end of a segment, as the header of the next one records it. */
export interface SegmentEnd {
  readonly length: number;
  /** The header checksum of its last group. */
  readonly check: number;
}

/** The end that the first segment of a log records, because there is none before it. */
const NO_SEGMENT: SegmentEnd = { length: 0, check: 0 };

/** The first segment of a new log. */
export const FIRST_SEGMENT = 1;

const SEGMENT_BYTES_MAX = 16 * 1024 * 1024;

/** The maximum size of a buffer that is reused for the next flush. */
const BUFFER_KEPT_BYTES_MAX = 4 * 1024 * 1024;
const BUFFER_BYTES_MIN = 16 * 1024;

/** The size of the headers, the longest payload and the end of a group. */
const BUFFER_BYTES_MAX = SEGMENT_HEADER_BYTES + GROUP_HEADER_BYTES + GROUP_BYTES_MAX + GROUP_END_BYTES;

/** The offset of the payload in a buffer. It leaves room for both headers. */
const PAYLOAD = SEGMENT_HEADER_BYTES + GROUP_HEADER_BYTES;

export interface WriteAheadLogOptions {
  /** The segment length at which the next flush starts a new segment. The last group of a segment may exceed it. */
  readonly segmentBytesMax?: number;
  /** The disk's atomic write size, or a divisor of it. */
  readonly sectorBytes?: number;
}

/**
 * An append-only log of records in segments. Records appended between two flushes become durable atomically, as one
 * group. At most one flush is in flight, so only the last group can be in doubt. Opening the log keeps that group if it
 * is complete (see above).
 *
 * The owner must
 * - use the result of `replay` only after `open` has returned, because `open` may throw after a partial replay;
 * - acknowledge a record only when a flush that was requested after its append has succeeded;
 * - after a failed flush, close and reopen the log to learn what is stored before continuing;
 * - checkpoint in this order: capture its state and call `flushAndRotate` in one step; when that completes, durably
 *   save the state and the segment number; then call `dropBefore`.
 */
export class WriteAheadLog {
  readonly #directory: LogDirectory;
  readonly #checksum: Checksum;
  readonly #segmentBytesMax: number;

  #segment: number;
  #file: LogFile;
  /** The end of the synced part of the current segment. */
  #end: SegmentEnd;
  /** The end of the segment before the current one. It is not needed any more once that segment is gone. */
  #previous: SegmentEnd;
  /** The lowest number of a segment that may exist. */
  #oldest: number;

  /** The batch to which records are added. */
  #batch = newBatch(newBuffer(BUFFER_BYTES_MIN));
  /** Records that follow those of the batch, and have not been copied into it yet. */
  #deferred: { readonly bytes: Uint8Array; readonly start: number; end: number } | null = null;
  /** Earlier batches that wait to be written. Each ends its segment. */
  readonly #sealed: Batch[] = [];
  /** The batch that is being written; null if there is none. */
  #inFlight: Batch | null = null;
  /** A buffer to fill while another one is being written; null if there is none. */
  #spare: RecordBuffer | null = null;

  #broken: BaristaError | null = null;
  #isClosed = false;
  /** Callers of `close` that wait for the flush in flight. */
  #closing: Done<void>[] | null = null;

  private constructor(
    directory: LogDirectory,
    checksum: Checksum,
    segmentBytesMax: number,
    found: {
      readonly segment: number;
      readonly file: LogFile;
      readonly end: SegmentEnd;
      readonly previous: SegmentEnd;
    },
    oldest: number,
  ) {
    this.#directory = directory;
    this.#checksum = checksum;
    this.#segmentBytesMax = segmentBytesMax;
    this.#segment = found.segment;
    this.#file = found.file;
    this.#end = found.end;
    this.#previous = found.previous;
    this.#oldest = oldest;
  }

  /**
   * Reads the log from `firstSegment` on, and calls `replay` for each record in order. A record is a view of the
   * segment's bytes, so the owner must copy what it keeps. Everything replayed is durable when this returns. If
   * `firstSegment` is FIRST_SEGMENT and there is no segment, creates a new log. Removes segments before `firstSegment`.
   *
   * Throws ERR_CORRUPT with the file and offset, without changing anything. Throws ERR_STORAGE on I/O errors.
   */
  static open(
    directory: LogDirectory,
    checksum: Checksum,
    firstSegment: number,
    replay: (record: Uint8Array, segment: number) => void,
    options: WriteAheadLogOptions = {},
  ): WriteAheadLog {
    const { segmentBytesMax = SEGMENT_BYTES_MAX, sectorBytes = 512 } = options;
    assert(
      firstSegment >= FIRST_SEGMENT && firstSegment <= SEGMENT_NUMBER_MAX,
      `invalid segment number ${firstSegment}`,
    );
    assert(
      segmentBytesMax > 0 && segmentBytesMax <= GROUP_BYTES_MAX,
      'segmentBytesMax must be between 1 and GROUP_BYTES_MAX',
    );
    const numbers = stored('read the log', () => directory.list())
      .map(segmentOfName)
      .filter((segment) => segment !== undefined)
      .sort((a, b) => a - b);
    const older = numbers.filter((segment) => segment < firstSegment);
    const segments = numbers.slice(older.length);
    const isNew = numbers.length === 0 && firstSegment === FIRST_SEGMENT;
    if (isNew) segments.push(FIRST_SEGMENT);

    let previous: SegmentEnd | null = null;
    let end: SegmentEnd | null = null;
    let length = 0;
    const last = segments.at(-1) ?? firstSegment;
    for (let segment = firstSegment; segment <= last; segment++) {
      const name = segmentName(segment);
      if (segments[segment - firstSegment] !== segment) throw corruptLog(name, 0, 'this log segment is missing');
      if (isNew) break;
      const bytes = stored(`read ${name}`, () => directory.read(name));
      previous = end;
      length = bytes.length;
      const reader = new SegmentReader(segment, bytes, checksum, sectorBytes);
      end = reader.read(previous, segment === last, (record) => replay(record, segment));
    }

    const name = segmentName(last);
    const whole = end ?? NO_SEGMENT;
    // Drops a torn group. Also syncs complete but possibly unsynced data, because the owner builds on it and replicates
    // it.
    if (length > 0) stored(`truncate ${name}`, () => directory.truncate(name, whole.length));
    for (const segment of older) stored(`remove ${segmentName(segment)}`, () => directory.remove(segmentName(segment)));
    const file = stored(`open ${name}`, () => directory.open(name));
    assert(file.length === whole.length, `${name} is ${file.length} bytes long, not ${whole.length}`);
    const found = { segment: last, file, end: whole, previous: previous ?? NO_SEGMENT };
    return new WriteAheadLog(directory, checksum, segmentBytesMax, found, firstSegment);
  }

  /** The segment of the next group, unless that group starts a new one. */
  get segment(): number {
    return this.#segment;
  }

  /** The number of bytes that wait for a flush. The owner must keep it below GROUP_BYTES_MAX. */
  get pendingBytes(): number {
    const { start = 0, end = 0 } = this.#deferred ?? {};
    return this.#batch.filled - PAYLOAD + end - start;
  }

  /** The error that fails every flush until the log is reopened; null if the log is healthy. */
  get broken(): BaristaError | null {
    return this.#broken;
  }

  /** Copies a record into the next flush. A broken log drops it, because no flush will succeed. */
  append(record: Uint8Array): void {
    assert(!this.#isClosed, 'append to a closed log');
    const { length } = record;
    if (length > RECORD_BYTES_MAX) assert(false, `record too large: ${length} bytes`);
    if (this.#broken !== null) return;
    this.#copyDeferred();
    const at = this.#reserve(RECORD_HEADER_BYTES + length);
    const { bytes, view } = this.#batch.buffer;
    view.setUint32(at, length, true);
    bytes.set(record, at + RECORD_HEADER_BYTES);
  }

  /**
   * Appends a record, deferring the copy. In memory it must be preceded by its length, in `RECORD_HEADER_BYTES`, and it
   * must not change before the next flush. Adjacent records are copied together.
   */
  appendDeferred({ bytes, start, end }: BytesPart): void {
    assert(!this.#isClosed, 'append to a closed log');
    if (this.#broken !== null) return;
    const deferred = this.#deferred;
    const from = start - RECORD_HEADER_BYTES;
    if (deferred !== null && deferred.bytes === bytes && deferred.end === from) {
      deferred.end = end;
      return;
    }
    this.#copyDeferred();
    this.#deferred = { bytes, start: from, end };
  }

  #copyDeferred(): void {
    const deferred = this.#deferred;
    if (deferred === null) return;
    this.#deferred = null;
    const at = this.#reserve(deferred.end - deferred.start);
    this.#batch.buffer.bytes.set(deferred.bytes.subarray(deferred.start, deferred.end), at);
  }

  /** Reserves `length` bytes in the batch, and returns their offset. */
  #reserve(length: number): number {
    const batch = this.#batch;
    const from = batch.filled;
    const to = from + length;
    if (to - PAYLOAD > GROUP_BYTES_MAX) assert(false, `group too large: ${to - PAYLOAD} bytes`);
    if (to + GROUP_END_BYTES > batch.buffer.bytes.length) grow(batch, to + GROUP_END_BYTES);
    batch.filled = to;
    return from;
  }

  /**
   * Makes all appended records durable with one write and one sync. Calls made during an earlier flush share the next
   * one (group commit). May complete synchronously. After a failure, this and every later flush fails with ERR_STORAGE,
   * and unacknowledged records may or may not be stored. If `isAwaited` is true, it minimizes latency, even by blocking
   * this thread. Otherwise it may take longer, unless another caller awaits it.
   */
  flush(done: Done<void>, isAwaited = true): void {
    const refusal = this.#refusal();
    if (refusal !== null) return done(fail(refusal));
    if (this.pendingBytes > 0) {
      this.#batch.flushes.push(done);
      this.#batch.isAwaited ||= isAwaited;
      this.#startIfIdle();
      return;
    }
    // Every record is durable, or in a batch that is queued or in flight.
    const last = this.#sealed.at(-1) ?? this.#inFlight;
    if (last === null) done(succeed(undefined));
    else last.flushes.push(done);
  }

  /**
   * Flushes and ends the segment. Completes with the number of the next segment, which then durably exists. Records
   * appended before the call are durable in lower segments; later ones go to that segment or above. An empty segment
   * stays current. Completes after all earlier flushes.
   */
  flushAndRotate(done: Done<number>): void {
    const refusal = this.#refusal();
    if (refusal !== null) return done(fail(refusal));
    if (this.pendingBytes > 0) {
      this.#batch.rotations.push(done);
      this.#sealed.push(this.#takeBatch());
      this.#startIfIdle();
      return;
    }
    const last = this.#sealed.at(-1) ?? this.#inFlight;
    if (last !== null) last.rotations.push(done);
    else if (this.#beginSegment()) done(succeed(this.#segment));
    else done(fail(this.#refusal() ?? closedError()));
  }

  /**
   * Removes the segments below `segment`. The owner must first save `segment` durably, because afterwards the log
   * cannot be opened with a lower `firstSegment`. If the removal fails, the log stays usable, and the next call or
   * `open` retries it.
   */
  dropBefore(segment: number): Outcome<void> {
    if (this.#isClosed) return fail(closedError());
    assert(segment <= this.#segment, `cannot drop segments before ${segment}: it does not exist yet`);
    try {
      for (; this.#oldest < segment; this.#oldest++) {
        const name = segmentName(this.#oldest);
        stored(`remove ${name}`, () => this.#directory.remove(name));
      }
    } catch (thrown) {
      return fail(toBaristaError(thrown, 'ERR_STORAGE'));
    }
    return succeed(undefined);
  }

  /**
   * Completes when no I/O is in flight; only then may the log be reopened. A flush in flight completes normally, queued
   * flushes fail with ERR_CLOSED, and unflushed records are dropped.
   */
  close(done: Done<void> = () => undefined): void {
    if (this.#isClosed && this.#closing === null) return done(succeed(undefined));
    if (this.#closing !== null) {
      this.#closing.push(done);
      return;
    }
    this.#isClosed = true;
    this.#closing = [done];
    this.#failWaiting(closedError());
    if (this.#inFlight === null) this.#finishClose();
  }

  #finishClose(): void {
    const closing = this.#closing;
    if (closing === null) return;
    this.#closing = null;
    this.#file.close();
    for (const done of closing) done(succeed(undefined));
  }

  /** The error that prevents flushing, or null. */
  #refusal(): BaristaError | null {
    if (this.#isClosed) return closedError();
    return this.#broken === null ? null : brokenError(this.#broken);
  }

  #startIfIdle(): void {
    if (this.#inFlight !== null || this.#isClosed || this.#broken !== null) return;
    const sealed = this.#sealed.shift();
    if (sealed !== undefined) {
      this.#write(sealed);
    } else if (this.#batch.flushes.length > 0) {
      this.#write(this.#takeBatch());
    }
  }

  #write(batch: Batch): void {
    this.#inFlight = batch;
    if (this.#end.length >= this.#segmentBytesMax && !this.#beginSegment()) return;
    const { bytes } = batch.buffer;
    const groupEnd = batch.filled + GROUP_END_BYTES;
    // The header of a segment is written together with its first group.
    const isFirst = this.#end.length === 0;
    if (isFirst) writeSegmentHeader(bytes, this.#segment, this.#previous, this.#checksum);
    const offset = isFirst ? SEGMENT_HEADER_BYTES : this.#end.length;
    const group = bytes.subarray(SEGMENT_HEADER_BYTES, groupEnd);
    const check = sealGroup(group, this.#segment, offset, this.#checksum);
    const end: SegmentEnd = { length: offset + group.length, check };
    this.#file.append(isFirst ? bytes.subarray(0, groupEnd) : group, (appended) => {
      if (!appended.ok) return this.#break(appended.error);
      this.#file.sync((synced) => {
        if (!synced.ok) return this.#break(synced.error);
        this.#end = end;
        this.#settle(batch);
      }, batch.isAwaited);
    });
  }

  #settle(batch: Batch): void {
    this.#inFlight = null;
    if (batch.buffer.bytes.length <= BUFFER_KEPT_BYTES_MAX) this.#spare = batch.buffer;
    // Rotate before running the callbacks, so that records they append go to the next segment.
    if (batch.rotations.length > 0) this.#beginSegment();
    const segment = this.#segment;
    const refusal = this.#broken === null ? null : brokenError(this.#broken);
    for (const done of batch.flushes) done(succeed(undefined));
    for (const done of batch.rotations) done(refusal === null ? succeed(segment) : fail(refusal));
    if (this.#inFlight !== null) return;
    this.#finishClose();
    this.#startIfIdle();
  }

  /**
   * Starts the next segment. The current one must be fully synced, because the existence of the next one implies that.
   * On failure, marks the log as broken and returns false.
   */
  #beginSegment(): boolean {
    if (this.#end.length === 0) return true;
    const name = segmentName(this.#segment + 1);
    assert(this.#segment < SEGMENT_NUMBER_MAX, `segment numbers are exhausted at ${name}`);
    try {
      const file = stored(`create ${name}`, () => this.#directory.open(name));
      this.#file.close();
      this.#file = file;
    } catch (thrown) {
      this.#break(toBaristaError(thrown, 'ERR_STORAGE'));
      return false;
    }
    this.#segment += 1;
    this.#previous = this.#end;
    this.#end = NO_SEGMENT;
    return true;
  }

  #break(cause: BaristaError): void {
    this.#broken = cause;
    const failed = this.#inFlight;
    this.#inFlight = null;
    this.#spare = null;
    if (failed !== null) refuse(failed, brokenError(cause));
    this.#failWaiting(brokenError(cause));
    this.#finishClose();
  }

  /** Drops the unwritten records, and fails the callers that wait for them. */
  #failWaiting(error: BaristaError): void {
    const waiting = [...this.#sealed.splice(0), this.#batch];
    this.#batch = newBatch(newBuffer(0));
    this.#deferred = null;
    for (const batch of waiting) refuse(batch, error);
  }

  /** Returns the current batch and begins the next. */
  #takeBatch(): Batch {
    this.#copyDeferred();
    const batch = this.#batch;
    this.#batch = newBatch(this.#spare ?? newBuffer(BUFFER_BYTES_MIN));
    this.#spare = null;
    return batch;
  }
}

/** Records that are written as one group. */
interface Batch {
  /** Room for the headers, then the payload, then room for the end of the group. */
  buffer: RecordBuffer;
  /** The offset at which the payload ends. */
  filled: number;
  readonly flushes: Done<void>[];
  isAwaited: boolean;
  /** Callers that want the segment to end after this group. */
  readonly rotations: Done<number>[];
}

function newBatch(buffer: RecordBuffer): Batch {
  return { buffer, filled: PAYLOAD, flushes: [], isAwaited: false, rotations: [] };
}

function grow(batch: Batch, bytesMin: number): void {
  const buffer = newBuffer(
    Math.max(bytesMin, BUFFER_BYTES_MIN, Math.min(2 * batch.buffer.bytes.length, BUFFER_BYTES_MAX)),
  );
  buffer.bytes.set(batch.buffer.bytes.subarray(0, batch.filled));
  batch.buffer = buffer;
}

function refuse(batch: Batch, error: BaristaError): void {
  for (const done of batch.flushes) done(fail(error));
  for (const done of batch.rotations) done(fail(error));
}

interface RecordBuffer {
  readonly bytes: Uint8Array;
  readonly view: DataView;
}

function newBuffer(length: number): RecordBuffer {
  const bytes = new Uint8Array(length);
  return { bytes, view: new DataView(bytes.buffer) };
}

/** Runs a directory operation, wrapping system errors as ERR_STORAGE. */
function stored<T>(what: string, call: () => T): T {
  try {
    return call();
  } catch (thrown) {
    if (thrown instanceof BaristaError) throw thrown;
    const reason = messageOf(thrown);
    throw new BaristaError('ERR_STORAGE', `cannot ${what}: ${reason}`, { cause: thrown });
  }
}

function brokenError(cause: BaristaError): BaristaError {
  return new BaristaError('ERR_STORAGE', `the log rejects appends because an earlier write failed: ${cause.message}`, {
    cause,
  });
}

function closedError(): BaristaError {
  return new BaristaError('ERR_CLOSED', 'the log is closed');
}

export function segmentName(segment: number): string {
  return `log-${String(segment).padStart(8, '0')}`;
}

/** The number of the segment with this file name; undefined if it is not the name of a segment. */
export function segmentOfName(name: string): number | undefined {
  return /^log-\d{8}$/.test(name) ? Number(name.slice(4)) : undefined;
}

export function corruptLog(name: string, offset: number, what: string): BaristaError {
  return new BaristaError('ERR_CORRUPT', `${name}, offset ${offset}: ${what}`);
}

/** Writes the header of `segment` to the start of `target`. */
function writeSegmentHeader(target: Uint8Array, segment: number, previous: SegmentEnd, checksum: Checksum): void {
  const view = new DataView(target.buffer, target.byteOffset, SEGMENT_HEADER_BYTES);
  target.set(MAGIC);
  view.setUint32(8, FORMAT_VERSION, true);
  view.setUint32(12, segment, true);
  view.setUint32(16, previous.length, true);
  view.setUint32(20, previous.check, true);
  view.setUint32(24, checksum(target.subarray(0, 24)), true);
}

/**
 * Writes the header and the end of the group that fills `target`. The payload must already be there, and the group must
 * go to `offset` of `segment`. Returns the header checksum of the group.
 */
function sealGroup(target: Uint8Array, segment: number, offset: number, checksum: Checksum): number {
  const view = new DataView(target.buffer, target.byteOffset, target.byteLength);
  const end = target.length - GROUP_END_BYTES;
  const payloadChecksum = checksum(target.subarray(GROUP_HEADER_BYTES, end));
  const check = headerCheck(segment, offset, end - GROUP_HEADER_BYTES, payloadChecksum, checksum);
  view.setUint8(0, BEGIN);
  view.setUint32(1, end - GROUP_HEADER_BYTES, true);
  view.setUint32(5, payloadChecksum, true);
  view.setUint32(9, check, true);
  view.setUint8(end, END);
  return check;
}

/**
 * The fields that the header checksum covers. The buffer is reused, because allocation costs more than the checksum.
 */
const CHECKED = new Uint8Array(16);
const CHECKED_FIELDS = new DataView(CHECKED.buffer);

function headerCheck(
  segment: number,
  offset: number,
  length: number,
  payloadChecksum: number,
  checksum: Checksum,
): number {
  CHECKED_FIELDS.setUint32(0, segment, true);
  CHECKED_FIELDS.setUint32(4, offset, true);
  CHECKED_FIELDS.setUint32(8, length, true);
  CHECKED_FIELDS.setUint32(12, payloadChecksum, true);
  return checksum(CHECKED);
}

interface GroupHeader {
  readonly length: number;
  readonly payloadChecksum: number;
  readonly check: number;
}

/** Reads the bytes of a segment from front to back. */
export class SegmentReader {
  readonly #segment: number;
  readonly #name: string;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #checksum: Checksum;
  readonly #sectorBytes: number;

  constructor(segment: number, bytes: Uint8Array, checksum: Checksum, sectorBytes: number) {
    this.#segment = segment;
    this.#name = segmentName(segment);
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#checksum = checksum;
    this.#sectorBytes = sectorBytes;
  }

  /**
   * Calls `replay` for each record, and returns where the valid part ends. The records of a group are replayed only
   * after the whole group was checked. `previous` is null if the segment before does not exist any more. Only the last
   * segment may be empty, or end with a torn write. Throws ERR_CORRUPT.
   */
  read(previous: SegmentEnd | null, isLast: boolean, replay: (record: Uint8Array) => void): SegmentEnd {
    if (isLast && this.#bytes.length === 0) return NO_SEGMENT;
    const headerFault = this.#headerFault(previous);
    if (headerFault !== undefined) {
      const { offset, what, mayBeTorn } = headerFault;
      if (isLast && mayBeTorn && this.#isTornHeader(0, SEGMENT_HEADER_BYTES, SEGMENT_HEADER_BYTES)) return NO_SEGMENT;
      throw corruptLog(this.#name, offset, what);
    }
    let end: SegmentEnd = NO_SEGMENT;
    let offset = SEGMENT_HEADER_BYTES;
    do {
      // The header of a segment is written together with its first group.
      const written = end.length;
      const group = this.#groupHeader(offset);
      if (group === undefined) {
        if (isLast && this.#isTornHeader(written, offset + GROUP_HEADER_BYTES, offset)) return end;
        throw corruptLog(this.#name, offset, 'the group header is missing or corrupt');
      }
      const next = offset + GROUP_HEADER_BYTES + group.length + GROUP_END_BYTES;
      const payload = this.#bytes.subarray(offset + GROUP_HEADER_BYTES, next - GROUP_END_BYTES);
      const isComplete = next <= this.#bytes.length && this.#bytes[next - GROUP_END_BYTES] === END;
      if (!isComplete || this.#checksum(payload) !== group.payloadChecksum) {
        const endsFile = next >= this.#bytes.length;
        if (isLast && endsFile && (next > this.#bytes.length || this.#hasZeroSector(written, written, next)))
          return end;
        throw corruptLog(this.#name, offset, `checksum mismatch in a group of ${group.length} bytes`);
      }
      this.#replayGroup(payload, offset + GROUP_HEADER_BYTES, replay);
      end = { length: next, check: group.check };
      offset = next;
    } while (offset < this.#bytes.length);
    return end;
  }

  #headerFault(
    previous: SegmentEnd | null,
  ): { readonly offset: number; readonly what: string; readonly mayBeTorn: boolean } | undefined {
    const bytes = this.#bytes;
    const view = this.#view;
    if (bytes.length < SEGMENT_HEADER_BYTES) {
      return { offset: bytes.length, what: 'the segment header is truncated', mayBeTorn: true };
    }
    if (MAGIC.some((byte, i) => bytes[i] !== byte)) {
      return { offset: 0, what: 'not a Barista log segment', mayBeTorn: true };
    }
    if (this.#checksum(bytes.subarray(0, 24)) !== view.getUint32(24, true)) {
      return { offset: 0, what: 'checksum mismatch in the segment header', mayBeTorn: true };
    }
    const version = view.getUint32(8, true);
    if (version !== FORMAT_VERSION) {
      const what = `the segment has format version ${version}, and this version of Barista reads ${FORMAT_VERSION}`;
      return { offset: 8, what, mayBeTorn: false };
    }
    const segment = view.getUint32(12, true);
    if (segment !== this.#segment) {
      return {
        offset: 12,
        what: `the header says segment ${segment}, which does not match the file name`,
        mayBeTorn: false,
      };
    }
    const length = view.getUint32(16, true);
    if (previous !== null && length !== previous.length) {
      const what = `the previous segment should be ${length} bytes long, but is ${previous.length}`;
      return { offset: 16, what, mayBeTorn: false };
    }
    if (previous !== null && view.getUint32(20, true) !== previous.check) {
      return {
        offset: 20,
        what: 'the previous segment does not match the checksum recorded in this one',
        mayBeTorn: false,
      };
    }
    return undefined;
  }

  /** The header of the group at `offset`; undefined if no valid header is there. */
  #groupHeader(offset: number): GroupHeader | undefined {
    if (offset + GROUP_HEADER_BYTES > this.#bytes.length || this.#bytes[offset] !== BEGIN) return undefined;
    const length = this.#view.getUint32(offset + 1, true);
    if (length < RECORD_HEADER_BYTES || length > GROUP_BYTES_MAX) return undefined;
    const payloadChecksum = this.#view.getUint32(offset + 5, true);
    const check = this.#view.getUint32(offset + 9, true);
    if (headerCheck(this.#segment, offset, length, payloadChecksum, this.#checksum) !== check) return undefined;
    return { length, payloadChecksum, check };
  }

  /**
   * True if the headers between `written` and `headersEnd` may be invalid because their write was torn. That write
   * began at `written`, and its group begins at `group`.
   */
  #isTornHeader(written: number, headersEnd: number, group: number): boolean {
    if (this.#bytes.length < headersEnd) return true;
    if (!this.#hasZeroSector(written, written, headersEnd)) return false;
    const own = this.#groupHeader(group);
    if (own !== undefined && group + GROUP_HEADER_BYTES + own.length + GROUP_END_BYTES < this.#bytes.length) {
      return false;
    }
    const last = this.#bytes.length - GROUP_HEADER_BYTES;
    for (let offset = this.#bytes.indexOf(BEGIN, group + 1); offset !== -1 && offset <= last;) {
      if (this.#groupHeader(offset) !== undefined) return false;
      offset = this.#bytes.indexOf(BEGIN, offset + 1);
    }
    return true;
  }

  /** True if a sector that overlaps [from, to) is all zeros. Bytes before `written` do not count. */
  #hasZeroSector(written: number, from: number, to: number): boolean {
    const size = this.#sectorBytes;
    for (let sector = from - (from % size); sector < to; sector += size) {
      const end = Math.min(sector + size, this.#bytes.length);
      let at = Math.max(sector, written);
      while (at < end && this.#bytes[at] === 0) at++;
      if (at === end) return true;
    }
    return false;
  }

  #replayGroup(payload: Uint8Array, offset: number, replay: (record: Uint8Array) => void): void {
    const view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength);
    let at = 0;
    while (at < payload.length) {
      const from = at + RECORD_HEADER_BYTES;
      const to = from <= payload.length ? from + view.getUint32(at, true) : Number.POSITIVE_INFINITY;
      if (to > payload.length) throw corruptLog(this.#name, offset + at, 'a record extends beyond its group');
      replay(payload.subarray(from, to));
      at = to;
    }
  }
}
