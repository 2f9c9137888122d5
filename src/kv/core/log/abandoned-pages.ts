import type { KeyArchive } from '../bases/archive.js';
import { decodeVector, encodeVector } from '../bases/archive-format.js';
import type { Gap } from '../messages/gap.js';
import { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp } from '../model/write.js';

/** The name of the record. Those of staged pages are numbers. */
const NAME = 'abandoned';

/**
 * The writes that bases may include although no transfer will claim them: their sender was lost after some pages of its
 * snapshot. Reads show these bases, since they may be the only copy. A session that waited for their claim would be
 * refused for ever, so it depends on them as on writes in a gap.
 */
export class AbandonedPages<Op> {
  readonly #archive: KeyArchive<Op>;
  readonly #seen: VersionVector;
  readonly vector: VersionVector;

  constructor(archive: KeyArchive<Op>, seen: VersionVector) {
    const stored = archive.records === 0 ? null : archive.record('pageVectors', NAME);
    this.#archive = archive;
    this.#seen = seen;
    this.vector = stored === null ? new VersionVector() : decodeVector(stored);
  }

  has(stamp: AcceptStamp): boolean {
    return this.vector.includes(stamp) && !this.#seen.includes(stamp);
  }

  get ranges(): readonly Gap[] {
    return Array.from(this.#seen.missing(this.vector)?.entries() ?? [], ([origin, upTo]) => {
      return { origin, after: this.#seen.get(origin), upTo, awaited: new VersionVector() };
    });
  }

  /** Adds the unclaimed part of `paged`. The caller stores the replica's state. */
  add(paged: VersionVector): void {
    const [...added] = this.vector.join(this.#seen).missing(paged)?.entries() ?? [];
    const [first] = added;
    if (first === undefined) return;
    this.vector.merge(new VersionVector(added));
    const stamp = { origin: first[0], acceptTime: first[1] };
    this.#archive.setRecord('pageVectors', NAME, { stamp, bytes: encodeVector(this.vector) });
  }
}
