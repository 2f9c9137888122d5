import { isSamePosition, type MemberNumber, type SnapshotHead } from './entry.js';
import type { LocalState } from './local-state.js';
import type { Append, SnapshotChunk } from './message.js';

/** The follower's side of replication: it takes the leader's entries and snapshots, and acknowledges them. */
export class LogReceiver {
  readonly #local: LocalState;
  readonly #isWaiting: () => boolean;
  /** The snapshot being received, and the offset of its next chunk. */
  #receiving: { readonly snapshot: SnapshotHead; offset: number } | null = null;

  /** `isWaiting` tells whether a local request waits for the commit index. */
  constructor(local: LocalState, isWaiting: () => boolean) {
    this.#local = local;
    this.#isWaiting = isWaiting;
  }

  handleAppend(from: MemberNumber, message: Append): void {
    const local = this.#local;
    const { before, entries, commitIndex: committed } = message;
    // The response waits for the disk. Meanwhile the leader must not count this follower as unreachable.
    if (local.isFlushing && !local.isDiskStalled) {
      local.send.push({ to: from, message: { kind: 'alive', epoch: local.epoch } });
    }
    // Committed entries are identical on all members.
    const isBelow = before.index < local.commitIndex;
    if (!isBelow && !local.log.has(before)) {
      return this.sendAppendResponse(from, message, false, this.#findConflictHint(before.index));
    }
    const rest = isBelow ? entries.filter(({ index }) => index > local.commitIndex) : entries;
    local.mergeEntries(rest);
    const upTo = Math.max(entries.at(-1)?.index ?? before.index, isBelow ? local.commitIndex : 0);
    local.commitIndex = Math.max(local.commitIndex, Math.min(committed, upTo));
    this.sendAppendResponse(from, message, true, upTo);
  }

  /** The highest index at which this log may match the leader's, given a conflict at `index`. */
  #findConflictHint(index: number): number {
    const local = this.#local;
    if (index > local.last.index) return local.last.index;
    const wrong = local.log.at(index)?.epoch;
    let at = index - 1;
    while (at > local.commitIndex && local.log.at(at)?.epoch === wrong) at -= 1;
    return Math.max(at, local.commitIndex);
  }

  sendAppendResponse(
    to: MemberNumber,
    { before, round }: { readonly before: { readonly index: number }; readonly round: number },
    isAccepted: boolean,
    index: number,
  ): void {
    const { epoch } = this.#local;
    const isWaiting = this.#isWaiting();
    const message = { kind: 'appended', epoch, isAccepted, index, before: before.index, round, isWaiting } as const;
    this.#local.responses.push({ to, message });
  }

  handleSnapshotChunk(from: MemberNumber, chunk: SnapshotChunk): void {
    const local = this.#local;
    const { snapshot, offset, bytes, isLast } = chunk;
    const answer = (taken: number): void => {
      local.responses.push({
        to: from,
        message: { kind: 'pieceTaken', epoch: local.epoch, index: snapshot.index, offset: taken },
      });
    };
    if (snapshot.index <= local.commitIndex || local.log.has(snapshot)) return answer(-1);
    if (this.#receiving === null || !isSamePosition(this.#receiving.snapshot, snapshot)) {
      this.#receiving = { snapshot, offset: 0 };
    }
    const receiving = this.#receiving;
    if (offset !== receiving.offset) return answer(receiving.offset);
    local.chunks.push(chunk);
    receiving.offset += bytes.length;
    if (!isLast) return answer(receiving.offset);
    this.#receiving = null;
    local.restart(snapshot);
    answer(-1);
  }
}
