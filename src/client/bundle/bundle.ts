import { BaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import { type Done, fail, promised, succeed } from '../../base/outcome.js';
import { PERMISSION_KEYS } from '../../base/principal.js';
import type { BundleEnd, BundleHead, BundlePart, BundleSignature } from '../../kv/core/messages/bundle.js';
import { PROTOCOL_VERSION, type SnapshotPage } from '../../kv/core/messages/messages.js';
import { VersionVector } from '../../kv/core/version-vector.js';
import { areOneBatch } from '../../kv/core/write.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { Codec } from '../../rpc/codec.js';
import { bundleEnd, bundleHead, bundlePart, decoded } from '../../rpc/kv/bundle-codec.js';
import { type BlockKind, type BundleBytes, damaged, type Place, readBlock, readStart } from './format.js';
import { type Section, SectionIndex } from './section-index.js';

export type Part = BundlePart<KvOperation>;

/** A bundle that was checked from end to end: it is complete, and each part continues the one before. */
export interface Bundle {
  readonly head: BundleHead;
  readonly end: BundleEnd;
  /** Identifies the base store in the first parts; null if the bundle has none. */
  readonly store: Pick<SnapshotPage<KvOperation>, 'time' | 'vector'> | null;
  readonly bytes: BundleBytes;
  readonly firstPart: Place;
  /** Null if the bundle is not signed. The signature has yet to be checked. */
  readonly signed: Signed | null;
  /** The number of users and replicas for which it has a record of permissions. */
  readonly principals: number;
  /** The sections of a backup, by name. */
  readonly sections: ReadonlyMap<string, Section>;
}

/** A signature, with what it is about. */
export interface Signed {
  readonly signature: BundleSignature;
  /** The signature covers the bytes before it, */
  readonly at: number;
  /** and the content of the last block, which comes after it. */
  readonly end: Buffer;
}

/**
 * Checks a whole bundle, with one part in memory at a time. Fails with ERR_BUNDLE, which says what is wrong, or with
 * ERR_VERSION_MISMATCH if the bundle is of another version and cannot be read.
 */
export function openBundle(bytes: BundleBytes, done: Done<Bundle>): void {
  readStart(bytes, (start) => {
    if (!start.ok) return done(start);
    readStruct(bytes, start.value, 'head', bundleHead, (outcome) => {
      if (!outcome.ok) return done(outcome);
      const { value: head, next: firstPart } = outcome.value;
      new Inspection(bytes, head, firstPart, done).go(firstPart);
    });
  });
}

/**
 * Reads the part at a place; null at the end block. If the bundle is of another `protocol` than this version's, a part
 * that cannot be decoded fails with ERR_VERSION_MISMATCH.
 */
export function readPart(
  bytes: BundleBytes,
  place: Place,
  protocol: number,
  done: Done<{ readonly part: Part | null; readonly next: Place }>,
): void {
  readBlock(bytes, place, (outcome) => {
    if (!outcome.ok) return done(outcome);
    const { kind, content, next } = outcome.value;
    if (kind === 'end') return done(succeed({ part: null, next }));
    if (kind === 'head') return done(fail(damaged(place.at, 'it has a second head')));
    const part = decoded(bundlePart, content);
    if (typeof part !== 'string') return done(succeed({ part, next }));
    done(fail(protocol === PROTOCOL_VERSION ? damaged(place.at, part) : foreign(protocol)));
  });
}

/** Yields the bytes of a section, one chunk at a time. */
export async function* readSection(
  { bytes, head }: Bundle,
  { name, length, first }: Section,
): AsyncGenerator<Uint8Array> {
  for (let [place, offset] = [first, 0]; offset < length; ) {
    const { part, next } = await promised<{ readonly part: Part | null; readonly next: Place }>((done) =>
      readPart(bytes, place, head.terms.protocol, done),
    );
    if (part?.chunk?.name !== name) throw damaged(place.at, 'it was changed while it was read');
    yield part.chunk.bytes;
    offset += part.chunk.bytes.length;
    place = next;
  }
}

function foreign(protocol: number): BaristaError {
  const message = `the bundle is of protocol ${protocol}, this version reads ${PROTOCOL_VERSION}`;
  return new BaristaError('ERR_VERSION_MISMATCH', message);
}

/** Checks a bundle once, from its first part to its end. */
class Inspection {
  readonly #bytes: BundleBytes;
  readonly #head: BundleHead;
  readonly #firstPart: Place;
  readonly #done: Done<Bundle>;
  /** Covers the writes of the parts that were read. */
  readonly #brought = new VersionVector();
  #store: Bundle['store'] = null;
  /**
   * The last key of the range that the last page covers; null if that page covers all remaining keys, or there was no
   * page.
   */
  #upTo: string | null = null;
  #entries = 0;
  #hasWrites = false;
  readonly #principals = new Set<string>();
  readonly #sections = new SectionIndex();
  #signature: Omit<Signed, 'end'> | null = null;

  constructor(bytes: BundleBytes, head: BundleHead, firstPart: Place, done: Done<Bundle>) {
    this.#bytes = bytes;
    this.#head = head;
    this.#firstPart = firstPart;
    this.#done = done;
  }

  go(place: Place): void {
    readPart(this.#bytes, place, this.#head.terms.protocol, (outcome) => {
      if (!outcome.ok) return this.#done(outcome);
      const { part, next } = outcome.value;
      if (part === null) return this.#end(place);
      const wrong = this.#take(part, place);
      if (wrong !== null) return this.#done(fail(damaged(place.at, wrong)));
      this.go(next);
    });
  }

  #take(part: Part, place: Place): string | null {
    // The signature does not cover parts after it.
    if (this.#signature !== null) return 'a part stands behind the signature';
    const { writes, store, signature, chunk } = part;
    const hasStoreData = writes.length > 0 || store !== null;
    if (signature !== undefined) {
      if (hasStoreData || chunk !== undefined) return 'a part has a signature, and more';
      this.#signature = { signature, at: place.at };
    }
    if (hasStoreData && (chunk !== undefined || !this.#sections.isEmpty)) return 'writes follow a section';
    if (chunk !== undefined) return this.#sections.add(chunk, place);
    for (const { key } of store?.entries ?? writes) {
      if (key.startsWith(PERMISSION_KEYS)) this.#principals.add(key.slice(0, key.lastIndexOf('/')));
    }
    return store === null ? this.#takeWrites(part) : this.#takePage(part, store);
  }

  #takePage({ writes }: Part, { time, vector, after, entries, upTo }: SnapshotPage<KvOperation>): string | null {
    if (writes.length > 0 || this.#hasWrites) return 'a part of the base store stands among writes';
    const goesOn = this.#store === null ? after === null : this.#upTo !== null && after === this.#upTo;
    const isSame = this.#store === null || (this.#store.time === time && this.#store.vector.equals(vector));
    if (!goesOn || !isSame) return 'a part of the base store does not go on from the one before';
    if (upTo !== null && after !== null && compareKeys(upTo, after) <= 0) return 'a part of the base store goes back';
    this.#store = { time, vector };
    this.#brought.merge(vector);
    this.#upTo = upTo;
    this.#entries += entries.length;
    return null;
  }

  #takeWrites({ writes }: Part): string | null {
    if (this.#upTo !== null) return 'the base store ends too early';
    this.#hasWrites = true;
    this.#entries += writes.length;
    for (const [i, write] of writes.entries()) {
      const before = writes[i - 1];
      if (before !== undefined && areOneBatch(before, write)) continue;
      const { origin, acceptTime } = write;
      if (this.#head.since.covers(origin, acceptTime) || !this.#brought.raise(origin, acceptTime)) {
        return 'a write does not go on from those before';
      }
    }
    return null;
  }

  #end(place: Place): void {
    readStruct(this.#bytes, place, 'end', bundleEnd, (outcome) => {
      if (!outcome.ok) return this.#done(outcome);
      const { value: end, next, content } = outcome.value;
      const wrong = this.#wrongEnd(end) ?? (next.at < this.#bytes.size ? 'there are bytes after its end' : null);
      if (wrong !== null) return this.#done(fail(damaged(place.at, wrong)));
      const signed = this.#signature === null ? null : { ...this.#signature, end: content };
      const [head, store, bytes, firstPart] = [this.#head, this.#store, this.#bytes, this.#firstPart];
      this.#done(
        succeed({
          head,
          end,
          store,
          bytes,
          firstPart,
          signed,
          principals: this.#principals.size,
          sections: this.#sections.complete,
        }),
      );
    });
  }

  #wrongEnd({ seen, entries }: BundleEnd): string | null {
    if (this.#upTo !== null) return 'the base store ends too early';
    if (this.#sections.unfinished !== null) return this.#sections.unfinished;
    if (entries !== this.#entries) return `it holds ${this.#entries} entries, and says ${entries}`;
    return seen.dominates(this.#brought) ? null : 'it holds writes that its vector does not cover';
  }
}

function readStruct<T>(
  bytes: BundleBytes,
  place: Place,
  kind: BlockKind,
  codec: Codec<T>,
  done: Done<{ readonly value: T; readonly next: Place; readonly content: Buffer }>,
): void {
  readBlock(bytes, place, (outcome) => {
    if (!outcome.ok) return done(outcome);
    const { content, next } = outcome.value;
    if (outcome.value.kind !== kind) return done(fail(damaged(place.at, `it has no ${kind} there`)));
    const value = decoded(codec, content);
    done(typeof value === 'string' ? fail(damaged(place.at, value)) : succeed({ value, next, content }));
  });
}
