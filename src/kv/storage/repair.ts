import { BaristaError, messageOf } from '../../base/errors.js';
import { type Done, succeed } from '../../base/outcome.js';
import type { LogDirectory, LogFile } from '../../disk/log-directory.js';
import {
  type Checksum,
  FIRST_SEGMENT,
  type SegmentEnd,
  SegmentReader,
  segmentName,
  segmentOfName,
} from '../../disk/write-ahead-log.js';
import { decodeMeta, NO_CHECKPOINT } from './checkpoint-meta.js';
import { DurableStorage } from './durable.js';
import type { OperationCodec } from './record-format.js';
import type { Table } from './table.js';

/*
 * Finds the valid part of a replica's storage without modifying it. The log is valid up to its first corruption,
 * because each group depends on the earlier ones. Like a normal start, the check reads the segments, and then opens
 * storage over the table and the valid part of the log.
 */

/** The parts of a storage. */
export interface Stored<Op> {
  readonly directory: LogDirectory;
  readonly table: Table;
  readonly codec: OperationCodec<Op>;
  readonly checksum: Checksum;
}

export type TableFindings =
  | {
      readonly kind: 'sound';
      /** The first segment of the log whose changes the table lacks. */
      readonly segment: number;
      /**
       * The first segment whose changes the table's metadata lacks. It exceeds `segment` while a checkpoint is partly
       * stored.
       */
      readonly counted: number;
      readonly keys: number;
      readonly writes: number;
    }
  | { readonly kind: 'damaged'; readonly what: string };

export interface SegmentFindings {
  readonly segment: number;
  readonly name: string;
  readonly bytes: number;
  /** The number of bytes that are kept: all, unless this or an earlier segment is corrupt. */
  readonly soundBytes: number;
}

export interface Damage {
  readonly segment: number;
  /** The location and kind of the corruption: `log-00000003, offset 28: ...`. */
  readonly what: string;
}

export interface LogFindings {
  /** The segments in ascending order, without those whose changes the table has. */
  readonly segments: readonly SegmentFindings[];
  /** The first damage; null if there is none. */
  readonly damage: Damage | null;
}

const SECTOR_BYTES = 512;

/** Reads the whole table and checks its consistency. A table has no checksums, so a value may still be corrupt. */
export function inspectTable<Op>({ table, codec, checksum }: Omit<Stored<Op>, 'directory'>): TableFindings {
  try {
    const meta = table.meta();
    const { segment: counted, from: segment } = meta === undefined ? NO_CHECKPOINT : decodeMeta(meta);
    // Storage with an empty log holds exactly the data of the table.
    const log = new Map([[segmentName(segment), new Uint8Array()]]);
    const storage = new DurableStorage({ directory: new LogView(log), table, codec, checksum });
    let keys = 0;
    let writes = 0;
    for (const key of storage.keys()) {
      keys += 1;
      storage.base(key);
      writes += storage.history(key).length;
    }
    let runs = 0;
    for (const origin of storage.origins()) {
      const run = storage.run(origin, 0, Number.POSITIVE_INFINITY);
      while (run.next().done !== true) runs += 1;
    }
    storage.loadState();
    // While a checkpoint is partly stored, the counters in its metadata are ahead. The log from `segment` on covers the
    // difference.
    if (segment < counted) return { kind: 'sound', segment, counted, keys, writes };
    const { size, keyCount } = storage;
    if (keys !== keyCount) throw new RangeError(`it has ${keys} keys, but its metadata says ${keyCount}`);
    if (writes !== size) throw new RangeError(`it has ${writes} writes by key, but its metadata says ${size}`);
    if (runs !== size) throw new RangeError(`it has ${runs} writes by origin, but its metadata says ${size}`);
    return { kind: 'sound', segment, counted, keys, writes };
  } catch (thrown) {
    return { kind: 'damaged', what: messageOf(thrown) };
  }
}

/**
 * Reassesses the table given a corrupt log. While a checkpoint is partly stored, some keys and the metadata are ahead
 * of the log. Without the complete log up to the start of that checkpoint, the table is inconsistent.
 */
export function reassessTable(table: TableFindings, { damage }: LogFindings): TableFindings {
  if (table.kind === 'damaged' || damage === null || damage.segment >= table.counted) return table;
  return {
    kind: 'damaged',
    what: `it has a partial checkpoint, and the log needed to complete it is lost: ${damage.what}`,
  };
}

/** Finds the first damage in the log that follows a valid table. `first` is the segment with which that log begins. */
export function inspectLog<Op>(stored: Stored<Op>, first: number): LogFindings {
  const { directory, checksum } = stored;
  const numbers = directory
    .list()
    .map(segmentOfName)
    .filter((segment) => segment !== undefined)
    .filter((segment) => segment >= first)
    .sort((a, b) => a - b);
  const files = new Map(numbers.map((segment) => [segment, directory.read(segmentName(segment))]));
  const findings = (kept: (segment: number) => number, damage: Damage | null): LogFindings => ({
    segments: numbers.map((segment) => {
      return { segment, name: segmentName(segment), bytes: sizeOf(files, segment), soundBytes: kept(segment) };
    }),
    damage,
  });
  const upTo = (last: number, soundBytes: number, what: string): LogFindings => {
    const kept = (segment: number): number => {
      if (segment < last) return sizeOf(files, segment);
      return segment === last ? soundBytes : 0;
    };
    return findings(kept, { segment: last, what });
  };

  if (numbers.length === 0 && first === FIRST_SEGMENT) return findings(() => 0, null);
  let previous: SegmentEnd | null = null;
  const last = numbers.at(-1) ?? first;
  for (let segment = first; segment <= last; segment++) {
    const bytes = files.get(segment);
    if (bytes === undefined) {
      return upTo(segment, 0, `${segmentName(segment)}, offset 0: this log segment is missing`);
    }
    try {
      previous = readSegment(segment, bytes, previous, segment === last, checksum);
    } catch (thrown) {
      return upTo(segment, soundLength(segment, bytes, previous, checksum), corruption(thrown).message);
    }
  }
  const wrong = faultOf(stored, files);
  if (wrong === null) return findings((segment) => sizeOf(files, segment), null);
  const { segment, soundBytes } = lastThatOpens(stored, files);
  const what = `${segmentName(segment)}, offset ${soundBytes}: ${wrong.message}`;
  return upTo(segment, soundBytes, what);
}

function sizeOf(files: ReadonlyMap<number, Uint8Array>, segment: number): number {
  return files.get(segment)?.length ?? 0;
}

function readSegment(
  segment: number,
  bytes: Uint8Array,
  previous: SegmentEnd | null,
  isLast: boolean,
  checksum: Checksum,
): SegmentEnd {
  return new SegmentReader(segment, bytes, checksum, SECTOR_BYTES).read(previous, isLast, () => undefined);
}

/** The length of the part of a damaged segment that ends with a valid group. */
function soundLength(segment: number, bytes: Uint8Array, previous: SegmentEnd | null, checksum: Checksum): number {
  const end = (length: number): SegmentEnd | null => {
    try {
      return readSegment(segment, bytes.subarray(0, length), previous, true, checksum);
    } catch (thrown) {
      corruption(thrown);
      return null;
    }
  };
  // A file truncated before the corruption ends with a complete or torn group, and is readable.
  const length = highest(bytes.length, (length) => end(length) !== null);
  return end(length)?.length ?? 0;
}

/** Finds the end of the last group before records that pass their checksum but cannot be decoded or applied. */
function lastThatOpens<Op>(
  stored: Stored<Op>,
  files: ReadonlyMap<number, Uint8Array>,
): { readonly segment: number; readonly soundBytes: number } {
  const numbers = [...files.keys()];
  const before = (count: number): Map<number, Uint8Array> => new Map([...files].slice(0, count));
  const whole = highest(numbers.length, (count) => count === 0 || faultOf(stored, before(count)) === null);
  const segment = numbers[whole] as number;
  const bytes = files.get(segment) as Uint8Array;
  const cut = (length: number): Map<number, Uint8Array> => before(whole).set(segment, bytes.subarray(0, length));
  const length = highest(bytes.length, (length) => length === 0 || faultOf(stored, cut(length)) === null);
  // `length` ends inside the bad group, because a truncated group counts as torn and does not fail the open. Opening
  // the view drops that group, which leaves the offset at which it begins.
  const view = viewOf(cut(length));
  open(stored, view);
  return { segment, soundBytes: view.read(segmentName(segment)).length };
}

/** The error with which storage fails to open over the table and these segments; null if it opens. */
function faultOf<Op>(stored: Stored<Op>, files: ReadonlyMap<number, Uint8Array>): BaristaError | null {
  try {
    open(stored, viewOf(files));
    return null;
  } catch (thrown) {
    return corruption(thrown);
  }
}

function open<Op>({ table, codec, checksum }: Stored<Op>, directory: LogDirectory): void {
  new DurableStorage({ directory, table, codec, checksum });
}

function viewOf(files: ReadonlyMap<number, Uint8Array>): LogView {
  return new LogView(new Map(Array.from(files, ([segment, bytes]) => [segmentName(segment), bytes])));
}

/** The highest number up to `max` that passes. All lower numbers must pass too, and 0 always does. */
function highest(max: number, passes: (n: number) => boolean): number {
  let low = 0;
  let high = max;
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (passes(middle)) low = middle;
    else high = middle - 1;
  }
  return low;
}

function corruption(thrown: unknown): BaristaError {
  if (thrown instanceof BaristaError && thrown.code === 'ERR_CORRUPT') return thrown;
  throw thrown;
}

/** Holds the files of a log in memory, so that opening the log changes nothing on disk. */
class LogView implements LogDirectory {
  readonly #files: Map<string, Uint8Array>;

  constructor(files: ReadonlyMap<string, Uint8Array>) {
    this.#files = new Map(files);
  }

  list(): readonly string[] {
    return [...this.#files.keys()];
  }

  read(name: string): Uint8Array {
    return this.#files.get(name) ?? new Uint8Array();
  }

  open(name: string): LogFile {
    const nothing = (done: Done<void>): void => done(succeed(undefined));
    return {
      length: this.read(name).length,
      append: (_bytes, done) => nothing(done),
      sync: nothing,
      close: () => undefined,
    };
  }

  truncate(name: string, length: number): void {
    this.#files.set(name, this.read(name).subarray(0, length));
  }

  remove(name: string): void {
    this.#files.delete(name);
  }
}
