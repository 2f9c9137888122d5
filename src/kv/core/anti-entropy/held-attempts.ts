import type { Origin } from '../../../base/ids.js';
import type { Archive } from '../bases/archive.js';
import { decodeVector, encodeVector } from '../bases/archive-format.js';
import { VersionVector } from '../model/version-vector.js';

const NAME = 'attempts';
/** After this many restarts have discarded a sender's snapshot, its pages are merged as they arrive. */
const ATTEMPTS_MAX = 2;

/**
 * Counts, for each sender, the runs of this replica that held its snapshot without completing it. A van that is switched
 * off between short visits would otherwise begin again at each visit, and never sync.
 */
export class HeldAttempts<Op> {
  readonly #archive: Archive<Op>;
  readonly #counts: Map<Origin, number>;
  /** The senders that this run has counted. */
  readonly #current = new Set<Origin>();

  constructor(archive: Archive<Op>) {
    const stored = archive.records === 0 ? null : archive.record('pageVectors', NAME);
    this.#archive = archive;
    this.#counts = new Map(stored === null ? [] : decodeVector(stored).entries());
  }

  isExhausted(sender: Origin): boolean {
    return !this.#current.has(sender) && (this.#counts.get(sender) ?? 0) >= ATTEMPTS_MAX;
  }

  /** True if the record has changed. The caller then stores the replica's state. */
  begin(sender: Origin): boolean {
    if (this.#current.has(sender)) return false;
    this.#current.add(sender);
    this.#counts.set(sender, (this.#counts.get(sender) ?? 0) + 1);
    this.#store(sender);
    return true;
  }

  /** Like `begin`, once a transfer from the sender is claimed. */
  complete(sender: Origin): boolean {
    if (!this.#counts.delete(sender)) return false;
    this.#current.delete(sender);
    this.#store(sender);
    return true;
  }

  #store(origin: Origin): void {
    const record = { stamp: { origin, acceptTime: 1 }, bytes: encodeVector(new VersionVector(this.#counts)) };
    this.#archive.setRecord('pageVectors', NAME, this.#counts.size === 0 ? null : record);
  }
}
