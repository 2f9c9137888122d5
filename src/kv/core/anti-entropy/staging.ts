import type { Origin } from '../../../base/ids.js';
import { decodeVector, encodeVector } from '../bases/archive-format.js';
import { nameOf } from '../keys/outcomes.js';
import { stampsOf } from '../keys/summary.js';
import { decodeWrites, encodeWrites, NO_REFERENCE } from '../keys/write-codec.js';
import type { WriteLog } from '../log/write-log.js';
import type { SnapshotPage } from '../messages/messages.js';
import type { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import type { StagedSnapshot } from '../ports/state.js';
import { joinEntries } from './snapshot-merge.js';

/**
 * Holds back the parts of batches until a snapshot has arrived whole. Pages come in key order, so the parts of one
 * batch may be in different pages, and the sender may be lost between them (invariant 10).
 */
export class Staging<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  /** Oldest first. Only the last one can continue. */
  snapshots: readonly StagedSnapshot[];

  constructor(log: WriteLog<Op, Value>, stored: readonly StagedSnapshot[] = []) {
    this.#log = log;
    this.snapshots = stored;
  }

  /** True while the entries of a complete snapshot are being merged. Until then, a batch may be visible in part. */
  get isInstalling(): boolean {
    return this.snapshots.length > 0 && this.snapshots.some(({ isComplete }) => isComplete);
  }

  /** The vectors of the interrupted snapshots that other peers than `from` have sent. */
  partialOfOthers(from: Origin): readonly VersionVector[] {
    return this.snapshots.filter((it) => !it.isComplete && it.from !== from).map(({ vector }) => vector);
  }

  /** Stores the entries of a page that must wait, and returns the others. */
  stage(page: SnapshotPage<Op>, from: Origin, target: VersionVector, vector: VersionVector): readonly Write<Op>[] {
    const { archive, rules, seen } = this.#log;
    // The sender has begun again, and will send the same keys.
    if (page.after === null) for (const old of this.snapshots) if (old.from === from) this.#discard(old);
    const last = this.snapshots.at(-1);
    const end = last?.end ?? 0;
    const first = page.after !== null && last !== undefined ? last.first : end;
    // A tombstone does not say whether its delete was a part.
    const waits = (entry: Write<Op>): boolean =>
      (entry.part === true || rules.machine.isDelete(entry.operation)) &&
      !stampsOf(entry).every((it) => seen.includes(it));
    const staged = page.upTo === null ? [] : page.entries.filter(waits);
    const [stamp] = staged;
    if (stamp !== undefined) {
      archive.setRecord('pages', `${end}`, { stamp, bytes: encodeWrites(staged, rules.machine.bytes, NO_REFERENCE) });
      archive.setRecord('pageVectors', `${end}`, { stamp, bytes: encodeVector(target) });
    }
    const snapshot = {
      from,
      target,
      vector,
      first,
      end: end + Number(stamp !== undefined),
      isComplete: page.upTo === null,
    };
    const others = page.after === null ? this.snapshots : this.snapshots.slice(0, -1);
    this.snapshots = snapshot.isComplete && snapshot.end === first ? others : [...others, snapshot];
    return stamp === undefined ? page.entries : page.entries.filter((entry) => !waits(entry));
  }

  /** Merges some entries of a complete snapshot. True if more remain. */
  install(): boolean {
    const { limits } = this.#log;
    const snapshot = this.snapshots.find(({ isComplete }) => isComplete);
    if (snapshot === undefined) return false;
    let { first } = snapshot;
    let entries = 0;
    let bytes = 0;
    for (; first < snapshot.end && entries < limits.basePageEntriesMax && bytes < limits.compactionBytes; first++) {
      // A sends a page with a delete, and then receives a put that loses to it. The vector of A's last page covers that
      // put, but the page lacked the conflict. With that vector, this replica would leave the listing to A.
      const target = this.#vectorOfPage(first) ?? snapshot.target;
      const staged = this.#take(first);
      const judged = { ours: this.#log.seen, theirs: target, partial: this.partialOfOthers(snapshot.from) };
      joinEntries(this.#log, staged, snapshot.vector, judged);
      entries += staged.length;
      bytes += staged.reduce((sum, entry) => sum + this.#log.bytesOf(entry), 0);
    }
    const rest = first < snapshot.end ? [{ ...snapshot, first }] : [];
    this.snapshots = this.snapshots.flatMap((other) => (other === snapshot ? rest : [other]));
    return this.isInstalling;
  }

  /**
   * Ends the incomplete snapshots that are no longer needed, or whose sender `isGone`. Entries that no replica will
   * deliver again are listed as conflicts, since they may be the last copy. True if there was any such snapshot.
   */
  abandon(isGone: (snapshot: StagedSnapshot) => boolean): boolean {
    const { seen, ledger, rules } = this.#log;
    const ended = this.snapshots.filter((it) => !it.isComplete && (seen.dominates(it.vector) || isGone(it)));
    for (const snapshot of ended) {
      for (let number = snapshot.first; number < snapshot.end && !seen.dominates(snapshot.vector); number++) {
        for (const entry of this.#take(number)) {
          const { key, operation } = entry;
          if (rules.machine.isDelete(operation) || stampsOf(entry).every((it) => seen.includes(it))) continue;
          ledger.add({
            key,
            lost: nameOf(entry),
            operation,
            rule: 'inapplicable',
            winner: null,
            concurrent: 'unknown',
          });
        }
      }
      this.#discard(snapshot);
    }
    return ended.length > 0;
  }

  /** Discards the incomplete snapshots, whose senders will send them again. */
  reset(): void {
    for (const snapshot of this.snapshots) if (!snapshot.isComplete) this.#discard(snapshot);
  }

  #discard(snapshot: StagedSnapshot): void {
    for (let number = snapshot.first; number < snapshot.end; number++) this.#remove(number);
    this.snapshots = this.snapshots.filter((other) => other !== snapshot);
  }

  #take(number: number): readonly Write<Op>[] {
    const { archive, rules } = this.#log;
    const bytes = archive.record('pages', `${number}`);
    this.#remove(number);
    return bytes === null ? [] : decodeWrites(bytes, rules.machine.bytes, NO_REFERENCE);
  }

  /** The sender's vector when it sent the page; null if the page was stored without one. */
  #vectorOfPage(number: number): VersionVector | null {
    const bytes = this.#log.archive.record('pageVectors', `${number}`);
    return bytes && decodeVector(bytes);
  }

  #remove(number: number): void {
    const { archive } = this.#log;
    archive.setRecord('pages', `${number}`, null);
    archive.setRecord('pageVectors', `${number}`, null);
  }
}
