import { ByteReader, ByteWriter, concatBytes } from '../../base/byte-codec.js';
import { assert, type Done } from '../../base/outcome.js';
import type { LogDirectory } from '../../disk/log-directory.js';
import {
  type Checksum,
  corruptLog,
  FIRST_SEGMENT,
  GROUP_BYTES_MAX,
  WriteAheadLog,
  type WriteAheadLogOptions,
} from '../../disk/write-ahead-log.js';
import type { Entry, SnapshotHead } from '../raft/entry.js';
import { readEntry, readMembers, writeEntry, writeMembers } from '../raft/entry-codec.js';
import type { Batch } from '../raft/local-state.js';
import type { GroupRecords, MemberState } from '../raft/records.js';

/*
 * A member's Raft log on disk. It is a write-ahead log in its own directory, because the key-value store's checkpoints
 * delete segments that a slow follower would still need. Each record starts with a byte for its kind:
 *
 *     state    = epoch votedFor+1
 *     truncate = index                 discards the entries from this index on
 *     entry    = index epoch flags [command | members]
 *     start    = index epoch members state, then the snapshot in parts, then the entries after it
 *
 * A start supersedes all earlier records. It is written as one record group, which makes it atomic. The file
 * `start-SEGMENT` names the segment that begins with the last one. Older segments are removed once that file exists.
 *
 * A start that is too large for one group is staged: `stagedStart`, parts, `stagedEntry` records, and `commit`. It takes
 * effect only with the `commit`.
 */

const KINDS = ['state', 'truncate', 'entry', 'start', 'part', 'stagedStart', 'stagedEntry', 'commit'] as const;
/** A snapshot is split into records, of which this many fill a flush. */
const PARTS_PER_FLUSH = 8;
const START_FILE = /^start-(\d{8})$/;

/** An upper bound of the size of an entry's record without its command. */
const ENTRY_BYTES = 32;

/** The size limit of a group's snapshot. The limits of the state machine keep it smaller. */
export const SNAPSHOT_BYTES_MAX = 2 ** 31 - 1;

export interface GroupLogOptions extends WriteAheadLogOptions {
  /** Unflushed records beyond this many bytes start a new record group. Default: 128 MiB. */
  readonly pendingBytesMax?: number;
}

export class GroupLog {
  readonly #directory: LogDirectory;
  readonly #log: WriteAheadLog;
  readonly #pendingBytesMax: number;
  #started: number;
  #chunks: Uint8Array[] = [];
  readonly #writer = new ByteWriter(4 * 1024);

  private constructor(directory: LogDirectory, log: WriteAheadLog, started: number, pendingBytesMax: number) {
    this.#pendingBytesMax = pendingBytesMax;
    this.#directory = directory;
    this.#log = log;
    this.#started = started;
  }

  /** Opens and replays the log. `found` is null if no member was ever initialized here. */
  static open(
    directory: LogDirectory,
    checksum: Checksum,
    { pendingBytesMax = GROUP_BYTES_MAX / 2, ...options }: GroupLogOptions = {},
  ): { readonly log: GroupLog; readonly found: GroupRecords | null } {
    const starts = directory
      .list()
      .map((name) => START_FILE.exec(name)?.[1])
      .filter((number) => number !== undefined)
      .map(Number)
      .sort((a, b) => a - b);
    const first = starts.at(-1) ?? FIRST_SEGMENT;
    const replay = new Replay();
    const log = WriteAheadLog.open(directory, checksum, first, (record) => replay.take(record), options);
    for (const older of starts.slice(0, -1)) directory.remove(startFile(older));
    return { log: new GroupLog(directory, log, first, pendingBytesMax), found: replay.found };
  }

  /** Makes a batch durable. A snapshot from the leader takes effect with its last chunk. */
  persist(batch: Batch, state: MemberState, done: Done<void>): void {
    let complete: Pick<GroupRecords, 'snapshot' | 'data'> | null = null;
    // A lagging member may receive several snapshots in one batch. The entries follow the last one.
    for (const { snapshot, offset, bytes, isLast } of batch.chunks) {
      if (offset === 0) this.#chunks = [];
      this.#chunks.push(bytes);
      if (!isLast) continue;
      complete = { snapshot, data: concatBytes(this.#chunks) };
      this.#chunks = [];
    }
    if (complete !== null) return this.begin({ state, ...complete, entries: batch.entries }, done);
    if (batch.state !== null) this.#append('state', (writer) => writeState(writer, state));
    const { truncateFrom } = batch;
    if (truncateFrom !== null) this.#append('truncate', (writer) => writer.number(truncateFrom));
    for (const entry of batch.entries) this.#append('entry', (writer) => writeEntry(writer, entry));
    this.#log.flush(done);
  }

  /** Writes a new start record, which supersedes all earlier records. */
  begin({ state, snapshot, data, entries }: GroupRecords, done: Done<void>): void {
    assert(data.length <= SNAPSHOT_BYTES_MAX, 'the state machine keeps its snapshot within the limit');
    let segment = 0;
    // The callback runs before the following records, which begin that segment, are flushed.
    this.#log.flushAndRotate((rotated) => {
      if (rotated.ok) segment = rotated.value;
    });
    const partBytes = this.#pendingBytesMax / PARTS_PER_FLUSH;
    const bytes = entries.reduce((sum, { command }) => sum + ENTRY_BYTES + (command?.length ?? 0), data.length);
    const isStaged = bytes > this.#pendingBytesMax - partBytes;
    this.#append(isStaged ? 'stagedStart' : 'start', (writer) => {
      writer.number(snapshot.index);
      writer.number(snapshot.epoch);
      writeMembers(writer, snapshot.members);
      writeState(writer, state);
    });
    for (let at = 0; at < data.length; at += partBytes) {
      this.#append('part', (writer) => writer.raw(data.subarray(at, at + partBytes)));
    }
    for (const entry of entries)
      this.#append(isStaged ? 'stagedEntry' : 'entry', (writer) => writeEntry(writer, entry));
    if (isStaged) this.#append('commit', () => undefined);
    this.#log.flush((flushed) => {
      // A later start may have been marked by now.
      if (flushed.ok && segment > this.#started) this.#mark(segment);
      done(flushed);
    });
  }

  #mark(segment: number): void {
    this.#directory.open(startFile(segment)).close();
    this.#directory.remove(startFile(this.#started));
    this.#started = segment;
    this.#log.dropBefore(segment);
  }

  close(done: Done<void>): void {
    this.#log.close(done);
  }

  #append(kind: (typeof KINDS)[number], write: (writer: ByteWriter) => void): void {
    // The entries of a large change span several record groups.
    if (this.#log.pendingBytes > this.#pendingBytesMax) this.#log.flushAndRotate(() => undefined);
    const writer = this.#writer;
    writer.number(KINDS.indexOf(kind));
    write(writer);
    this.#log.append(writer.take());
  }
}

/** Rebuilds a member's durable state from the records of its log. */
class Replay {
  #state: MemberState | null = null;
  #snapshot: SnapshotHead | null = null;
  #parts: Uint8Array[] = [];
  #entries: Entry[] = [];
  /** The staged start that is being read; null if there is none. */
  #staged: Replay | null = null;

  get found(): GroupRecords | null {
    if (this.#state === null || this.#snapshot === null) return null;
    return { state: this.#state, snapshot: this.#snapshot, data: concatBytes(this.#parts), entries: this.#entries };
  }

  take(record: Uint8Array): void {
    const reader = new ByteReader(record);
    const kind = KINDS[reader.number()];
    if (kind === 'start') this.#staged = null;
    switch (kind) {
      case 'state':
        this.#state = readState(reader);
        return;
      case 'truncate':
        return this.#truncate(reader.number());
      case 'entry': {
        const entry = readEntry(reader);
        // A start record may already include the entries of a batch that is written after it.
        if (entry.index <= (this.#entries.at(-1)?.index ?? 0)) this.#truncate(entry.index);
        this.#entries.push(entry);
        return;
      }
      case 'start':
        return this.#start(reader);
      case 'part':
        (this.#staged ?? this).#parts.push(record.slice(1));
        return;
      case 'stagedStart':
        this.#staged = new Replay();
        return this.#staged.#start(reader);
      case 'stagedEntry':
        this.#stagedStart().#entries.push(readEntry(reader));
        return;
      case 'commit': {
        const staged = this.#stagedStart();
        this.#state = staged.#state;
        this.#snapshot = staged.#snapshot;
        this.#parts = staged.#parts;
        this.#entries = staged.#entries;
        this.#staged = null;
        return;
      }
      case undefined:
        throw corruptLog('the log of the group', 0, 'unknown record kind');
    }
  }

  #start(reader: ByteReader): void {
    const [index, epoch] = [reader.number(), reader.number()];
    this.#snapshot = { index, epoch, members: readMembers(reader) };
    this.#state = readState(reader);
    this.#parts = [];
    this.#entries = [];
  }

  #stagedStart(): Replay {
    if (this.#staged === null) throw corruptLog('the log of the group', 0, 'a staged record has no start');
    return this.#staged;
  }

  #truncate(from: number): void {
    this.#entries = this.#entries.filter(({ index }) => index < from);
  }
}

function startFile(segment: number): string {
  return `start-${String(segment).padStart(8, '0')}`;
}

function writeState(writer: ByteWriter, { epoch, votedFor }: MemberState): void {
  writer.number(epoch);
  writer.number(votedFor === null ? 0 : votedFor + 1);
}

function readState(reader: ByteReader): MemberState {
  const [epoch, votedFor] = [reader.number(), reader.number()];
  return { epoch, votedFor: votedFor === 0 ? null : votedFor - 1 };
}
