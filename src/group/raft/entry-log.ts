import { assert } from '../../base/outcome.js';
import type { Entry, Members, Position, SnapshotHead } from './entry.js';

/** The log entries that follow a member's snapshot, without gaps. */
export class EntryLog {
  #start: SnapshotHead;
  #entries: Entry[];
  /** The membership changes, by ascending index. */
  #changes: Entry[];

  constructor(start: SnapshotHead, entries: readonly Entry[] = []) {
    this.#start = start;
    this.#entries = [];
    this.#changes = [];
    this.append(entries);
  }

  /** The snapshot that precedes the first entry. */
  get start(): SnapshotHead {
    return this.#start;
  }

  get last(): Position {
    const { index, epoch } = this.#entries.at(-1) ?? this.#start;
    return { index, epoch };
  }

  get members(): Members {
    return this.#changes.at(-1)?.members ?? this.#start.members;
  }

  /** The membership before the last change. */
  get membersBefore(): Members {
    return this.#changes.at(-2)?.members ?? this.#start.members;
  }

  /** The index of the last membership change; 0 if there is none since the snapshot. */
  get changedAt(): number {
    return this.#changes.at(-1)?.index ?? 0;
  }

  /** The position at `index`; null if it lies before the snapshot, or beyond the end. */
  at(index: number): Position | null {
    if (index === this.#start.index) return { index, epoch: this.#start.epoch };
    const entry = this.#entries[index - this.#start.index - 1];
    return entry === undefined ? null : { index, epoch: entry.epoch };
  }

  has({ index, epoch }: Position): boolean {
    return this.at(index)?.epoch === epoch;
  }

  /**
   * The entries from `from` through `upTo`, limited to about `bytesMax` bytes. The first is returned even if it is
   * larger.
   */
  slice(from: number, upTo: number, bytesMax = Number.POSITIVE_INFINITY): readonly Entry[] {
    assert(from > this.#start.index, 'entries before the snapshot are compacted');
    const entries: Entry[] = [];
    let bytes = 0;
    for (let at = from - this.#start.index - 1; at < this.#entries.length; at++) {
      const entry = this.#entries[at] as Entry;
      bytes += entry.command?.length ?? 0;
      if (entry.index > upTo || (entries.length > 0 && bytes > bytesMax)) break;
      entries.push(entry);
    }
    return entries;
  }

  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const { index, epoch } = this.last;
      assert(
        entry.index === index + 1 && entry.epoch >= epoch,
        'log indexes are consecutive, and epochs never decrease',
      );
      this.#entries.push(entry);
      if (entry.members !== null) this.#changes.push(entry);
    }
  }

  /** Removes the entries from `from` on. */
  truncate(from: number): void {
    assert(from > this.#start.index, 'a snapshot is never truncated');
    this.#entries.length = Math.min(this.#entries.length, from - this.#start.index - 1);
    this.#changes = this.#changes.filter(({ index }) => index < from);
  }

  /** Discards the entries up to `index`, which a snapshot now covers. */
  compact(index: number): SnapshotHead {
    const position = this.at(index);
    assert(position !== null, 'the compaction index is in the log');
    const members = this.#changes.findLast((entry) => entry.index <= index)?.members ?? this.#start.members;
    this.#entries = this.#entries.slice(index - this.#start.index);
    this.#changes = this.#changes.filter((entry) => entry.index > index);
    this.#start = { ...position, members };
    return this.#start;
  }

  /** Discards the whole log in favour of a snapshot from the leader. */
  restart(start: SnapshotHead): void {
    this.#start = start;
    this.#entries = [];
    this.#changes = [];
  }
}
