import { assert } from '../../base/outcome.js';
import type { Entry, Members, Position, SnapshotHead } from './entry.js';

/** The entries of a member since its snapshot, without holes. */
export class EntryLog {
  #start: SnapshotHead;
  #entries: Entry[];
  /** The entries that changed the members, ascending. */
  #changes: Entry[];

  constructor(start: SnapshotHead, entries: readonly Entry[] = []) {
    this.#start = start;
    this.#entries = [];
    this.#changes = [];
    this.append(entries);
  }

  /** The snapshot that stands for the entries before the first one here. */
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

  /** The members before the last change of them. */
  get membersBefore(): Members {
    return this.#changes.at(-2)?.members ?? this.#start.members;
  }

  /** The index of the last entry that changed the members; 0 if there is none since the snapshot. */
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

  /** The entries from `from` on, up to `upTo`, of about `bytesMax` bytes: at least one if there is any. */
  slice(from: number, upTo: number, bytesMax = Number.POSITIVE_INFINITY): readonly Entry[] {
    assert(from > this.#start.index, 'entries before the snapshot are gone');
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
      assert(entry.index === index + 1 && entry.epoch >= epoch, 'a log has no holes, and its epochs never fall');
      this.#entries.push(entry);
      if (entry.members !== null) this.#changes.push(entry);
    }
  }

  /** Removes the entries from `from` on. */
  truncate(from: number): void {
    assert(from > this.#start.index, 'a snapshot is never taken back');
    this.#entries.length = Math.min(this.#entries.length, from - this.#start.index - 1);
    this.#changes = this.#changes.filter(({ index }) => index < from);
  }

  /** Lets a snapshot of the state at `index` stand for the entries up to there. */
  compact(index: number): SnapshotHead {
    const position = this.at(index);
    assert(position !== null, 'a snapshot stands for entries that are here');
    const members = this.#changes.findLast((entry) => entry.index <= index)?.members ?? this.#start.members;
    this.#entries = this.#entries.slice(index - this.#start.index);
    this.#changes = this.#changes.filter((entry) => entry.index > index);
    this.#start = { ...position, members };
    return this.#start;
  }

  /** Begins again after a snapshot that came from another member. */
  restart(start: SnapshotHead): void {
    this.#start = start;
    this.#entries = [];
    this.#changes = [];
  }
}
