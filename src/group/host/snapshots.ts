import { concatBytes } from '../../base/byte-codec.js';
import type { Timers } from '../../base/time.js';
import type { GroupState } from '../machine/group-state.js';
import type { MemberNumber, SnapshotHead } from '../raft/entry.js';
import type { Member } from '../raft/member.js';
import type { SnapshotChunk } from '../raft/message.js';
import type { GroupRecords } from '../raft/records.js';
import type { GroupLimits } from './limits.js';
import type { GroupDatabases } from './ports.js';

/** The approximate size of an entry without its command. */
const ENTRY_BYTES = 100;

/** While a snapshot is being sent, the log may grow to this multiple of its usual limit. */
const SNAPSHOT_SEND_FACTOR = 4;

/** If more than this fraction of `bytesKept` is appended while a snapshot is encoded, a second snapshot is taken. */
const TAIL_SHARE = 1 / 8;

/** Deletes trigger a snapshot only after freeing this fraction of `bytesKept`. */
const FREED_SHARE = 1 / 8;

interface Encoding {
  readonly index: number;
  readonly epoch: number;
  readonly bytes: number;
  readonly steps: Generator<void, Uint8Array, void>;
  /** True if it replaces a snapshot whose log tail grew too long. */
  readonly isSecond: boolean;
}

interface SnapshotsParts {
  readonly member: Member;
  readonly state: GroupState;
  readonly limits: GroupLimits;
  readonly timers: Timers;
  readonly databases: GroupDatabases | undefined;
  /** The index and the epoch of the last applied entry. */
  readonly applied: () => number;
  readonly appliedEpoch: () => number;
  readonly isRunning: () => boolean;
  /** Replaces the log on disk. */
  readonly store: (records: GroupRecords) => void;
}

/** A member's snapshot: decides when to take the next, encodes it in steps, and sends and receives it in chunks. */
export class Snapshots {
  readonly #parts: SnapshotsParts;
  /** The snapshot that is sent to lagging followers. */
  #snapshot: Pick<GroupRecords, 'snapshot' | 'data'>;
  #chunks: Uint8Array[] = [];
  #bytesSince = 0;
  /** The largest size of the tree and the keys since the last snapshot began. */
  #nodeBytesPeak = 0;
  /** The snapshot being encoded; null if there is none. */
  #encoding: Encoding | null = null;

  constructor({ snapshot, data }: GroupRecords, parts: SnapshotsParts) {
    this.#parts = parts;
    this.#snapshot = { snapshot, data };
  }

  get data(): Uint8Array {
    return this.#snapshot.data;
  }

  /** Counts an entry towards the next snapshot. Call it before the entry is applied. */
  countEntry(command: Uint8Array | null): void {
    this.#bytesSince += command?.length ?? 0;
    this.#nodeBytesPeak = Math.max(this.#nodeBytesPeak, this.#parts.state.nodeBytes);
  }

  /** Gives a chunk for a follower its bytes. Returns null if its snapshot has been replaced since. */
  fill(to: MemberNumber, chunk: SnapshotChunk): SnapshotChunk | null {
    const { snapshot, data } = this.#snapshot;
    if (this.#parts.member.members.get(to)?.part === 'witness') return chunk;
    if (snapshot.index !== chunk.snapshot.index) return null;
    const bytes = data.subarray(chunk.offset, chunk.offset + this.#parts.limits.chunkBytes);
    return { ...chunk, bytes, isLast: chunk.offset + bytes.length === data.length };
  }

  /** Collects a chunk from the leader. Returns the snapshot's data after the last chunk, and null before. */
  collect({ offset, bytes, isLast }: SnapshotChunk): Uint8Array | null {
    if (offset === 0) this.#chunks = [];
    this.#chunks.push(bytes);
    if (!isLast) return null;

    const data = concatBytes(this.#chunks);
    this.#chunks = [];
    return data;
  }

  /** Takes the leader's snapshot, and abandons one that is being encoded. */
  replace(snapshot: SnapshotHead, data: Uint8Array): void {
    this.#snapshot = { snapshot, data };
    this.#bytesSince = 0;
    this.#nodeBytesPeak = 0;
    this.#encoding = null;
  }

  /**
   * Starts a snapshot once the log is about as large as the last snapshot, which amortizes the cost. It also starts one
   * when deletes have halved the data, to free their disk space.
   */
  compactIfDue(): void {
    const { entriesKept, bytesKept } = this.#parts.limits;
    const { snapshot, data } = this.#snapshot;
    const entries = this.#parts.applied() - snapshot.index;
    const bytes = this.#bytesSince + ENTRY_BYTES * entries;
    const { nodeBytes } = this.#parts.state;
    const hasShrunk = this.#nodeBytesPeak - nodeBytes >= Math.max(nodeBytes, FREED_SHARE * bytesKept);
    const isDue = hasShrunk || ((entries >= entriesKept || bytes >= bytesKept) && bytes >= data.length);
    if (!isDue || this.#encoding !== null) return;
    if (this.#parts.member.isSendingSnapshot && bytes < SNAPSHOT_SEND_FACTOR * Math.max(bytesKept, data.length)) return;
    this.#beginSnapshot(false);
  }

  #beginSnapshot(isSecond: boolean): void {
    this.#nodeBytesPeak = 0;
    this.#encoding = {
      index: this.#parts.applied(),
      epoch: this.#parts.appliedEpoch(),
      bytes: this.#bytesSince,
      steps: this.#parts.state.encode(),
      isSecond,
    };
    this.#encode();
  }

  /** Encodes one step of the snapshot, and schedules the next behind pending input. */
  #encode(): void {
    const encoding = this.#encoding;
    if (encoding === null || !this.#parts.isRunning()) return;
    const { done, value } = encoding.steps.next();
    if (done !== true) {
      this.#parts.timers.after(0, () => this.#encode());
      return;
    }
    const { databases } = this.#parts;
    if (databases === undefined) this.#installSnapshot(encoding, value);
    else databases.flush(encoding.index, encoding.epoch, () => this.#installSnapshot(encoding, value));
  }

  /** Compacts the log up to the encoded snapshot, unless one from the leader has replaced it meanwhile. */
  #installSnapshot(encoding: Encoding, value: Uint8Array): void {
    if (this.#encoding !== encoding || !this.#parts.isRunning()) return;
    // The entries after a snapshot are rewritten with it, which blocks the log. The tail of a large database change
    // would take seconds.
    const isTailLong =
      this.#bytesSince - encoding.bytes > Math.max(TAIL_SHARE * this.#parts.limits.bytesKept, value.length);
    if (isTailLong && !encoding.isSecond) return this.#beginSnapshot(true);
    this.#encoding = null;
    const compacted = this.#parts.member.compact(encoding.index);
    if (compacted === null) return;
    this.#bytesSince -= encoding.bytes;
    this.#snapshot = { snapshot: compacted.snapshot, data: value };
    this.#parts.store({ ...compacted, data: value });
  }
}
