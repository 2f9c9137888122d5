import { type Origin, replicaIdOf } from '../../../base/ids.js';
import { VersionVector } from '../../../kv/core/model/version-vector.js';
import { type AcceptStamp, hasSameStamp } from '../../../kv/core/model/write.js';
import type { SimMachine } from '../sim-machine.js';

/** A write that a client of the story has made. */
export interface StoryWrite {
  readonly stamp: AcceptStamp;
  /** Its key, or the first of its batch. */
  readonly key: string;
  /** True if the story only ever puts lasting values to the key. The key then shows this write, or a later one. */
  readonly isPut: boolean;
  readonly isDelete: boolean;
  /** About its size on the wire. */
  readonly bytes: number;
  /** The virtual time at which it was acknowledged. */
  readonly at: number;
}

/** The writes of a story by origin, each in the order of their stamps. */
export type Story = ReadonlyMap<Origin, readonly StoryWrite[]>;

export function describeWrite({ key, stamp, at }: StoryWrite): string {
  return `the write of ${key} that ${replicaIdOf(stamp.origin)} accepted at ${at} ms`;
}

/** True if a new session at the replica reads the write, or one that has replaced it. */
export function isReadable(machine: SimMachine, write: StoryWrite): boolean {
  if (!write.isPut) return servesReaderOf(machine, write);
  const reply = machine.replica?.read({ key: write.key, needs: null }, machine.wallMs);
  return reply?.kind === 'found' && reply.stamp.acceptTime >= write.stamp.acceptTime;
}

/**
 * True if a write that has arrived is no longer hidden. The snapshot of a lost sender is shown without a claim, and its parts
 * of batches are listed as conflicts, since the other parts may be missing.
 */
export function hasAppeared(machine: SimMachine, write: StoryWrite): boolean {
  const { replica, wallMs } = machine;
  const reply = replica?.read({ key: write.key, needs: null }, wallMs);
  if (reply?.kind === 'found' ? hasSameStamp(reply.stamp, write.stamp) : reply?.kind === 'absent' && write.isDelete)
    return true;
  const isListed = replica?.status.retainedConflicts.some(({ lost }) => hasSameStamp(lost.stamp, write.stamp));
  return isListed === true || isReadable(machine, write);
}

/** True if the replica serves a session that has read the write elsewhere. */
function servesReaderOf({ replica, wallMs }: SimMachine, { key, stamp }: StoryWrite): boolean {
  const reply = replica?.read({ key, needs: new VersionVector([[stamp.origin, stamp.acceptTime]]) }, wallMs);
  return reply?.kind === 'found' || reply?.kind === 'absent';
}

/** Follows which writes of the story one data directory shows. It learns that only by reading. */
export class Showing {
  /** The writes in the order in which they were first shown, and their total size. */
  readonly writes: StoryWrite[] = [];
  bytes = 0;
  readonly #machine: SimMachine;
  readonly #shown = new Set<StoryWrite>();
  /** For each origin, the number of its writes that are shown. */
  readonly #counts = new Map<Origin, number>();
  /** The accept time of the last delete that is shown on each key. */
  readonly #deletedAt = new Map<string, number>();

  constructor(machine: SimMachine) {
    this.#machine = machine;
  }

  readonly has = (write: StoryWrite): boolean => this.#shown.has(write);

  /** True if it shows a later delete of the key. Nothing then tells whether the write itself is still hidden. */
  hasDeleted({ key, stamp }: StoryWrite): boolean {
    return (this.#deletedAt.get(key) ?? 0) > stamp.acceptTime;
  }

  /** Reads the next writes of each origin. Returns those that are shown for the first time. */
  look(story: Story): readonly StoryWrite[] {
    const fresh: StoryWrite[] = [];
    for (const [origin, writes] of story) {
      let count = this.#counts.get(origin) ?? 0;
      for (let next = writes[count]; next !== undefined && this.#shows(next); next = writes[++count]) fresh.push(next);
      this.#counts.set(origin, count);
    }

    fresh.sort((a, b) => a.stamp.acceptTime - b.stamp.acceptTime);
    for (const write of fresh) {
      this.#shown.add(write);
      this.writes.push(write);
      this.bytes += write.bytes;
      if (write.isDelete) this.#deletedAt.set(write.key, write.stamp.acceptTime);
    }
    return fresh;
  }

  #shows(write: StoryWrite): boolean {
    return servesReaderOf(this.#machine, write) && isReadable(this.#machine, write);
  }
}
