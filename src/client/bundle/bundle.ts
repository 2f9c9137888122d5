import { BaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import { type Done, fail, promised, succeed } from '../../base/outcome.js';
import { PERMISSION_KEYS } from '../../base/principal.js';
import type { BundleEnd, BundlePart, BundleSignature } from '../../kv/core/messages/bundle.js';
import { PROTOCOL_VERSION, type SnapshotPage } from '../../kv/core/messages/messages.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import { areOneBatch } from '../../kv/core/model/write.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { Codec } from '../../rpc/codec.js';
import { bundleEnd, bundleHead, bundlePart, decoded, type FileHead } from '../../rpc/kv/bundle-codec.js';
import {
  type BlockKind,
  type BlockPosition,
  type BundleBytes,
  damaged,
  findEnd,
  readBlock,
  readStart,
} from './format.js';
import { type Section, SectionIndex } from './section-index.js';

export type Part = BundlePart<KvOperation>;

/** A fully validated bundle: it is complete, and each part continues the previous one. */
export interface Bundle {
  readonly head: FileHead;
  readonly end: BundleEnd;
  /** Identifies the snapshot in the first parts; null if the bundle has none. */
  readonly store: Pick<SnapshotPage<KvOperation>, 'time' | 'vector'> | null;
  readonly bytes: BundleBytes;
  readonly firstPart: BlockPosition;
  /** Null if the bundle is not signed. The signature is not verified yet. */
  readonly signed: Signed | null;
  /** The number of users and replicas that have a permission record in the bundle. */
  readonly principals: number;
  /** The sections of a backup, by name. */
  readonly sections: ReadonlyMap<string, Section>;
}

/** A signature and the data that it covers. */
export interface Signed {
  readonly signature: BundleSignature;
  /** The offset of the signature, which covers all bytes before it. */
  readonly at: number;
  /** The content of the end block, which follows the signature and is covered too. */
  readonly end: Buffer;
}

/**
 * Validates a whole bundle, with one part in memory at a time. Fails with ERR_BUNDLE, or with ERR_VERSION_MISMATCH if
 * the bundle is from another version and cannot be read.
 */
export function openBundle(bytes: BundleBytes, done: Done<Bundle>): void {
  readStart(bytes, (start) => {
    if (!start.ok) return done(start);
    readStruct(bytes, start.value, 'head', bundleHead, (outcome) => {
      if (!outcome.ok) return done(outcome);
      const { value: head, next: firstPart } = outcome.value;
      new Validation(bytes, head, firstPart, done).validateFrom(firstPart);
    });
  });
}

/** Reads only the end block of a bundle. Its parts are not validated. */
export async function readEnd(bytes: BundleBytes): Promise<BundleEnd> {
  const start = await promised<BlockPosition>((done) => readStart(bytes, done));
  const last = await promised<BlockPosition>((done) => findEnd(bytes, start, done));
  return (await promised<{ readonly value: BundleEnd }>((done) => readStruct(bytes, last, 'end', bundleEnd, done)))
    .value;
}

/**
 * Reads the part at a position; null at the end block. If `protocol` differs from this version's, a part that cannot be
 * decoded fails with ERR_VERSION_MISMATCH.
 */
export function readPart(
  bytes: BundleBytes,
  position: BlockPosition,
  protocol: number,
  done: Done<{ readonly part: Part | null; readonly next: BlockPosition }>,
): void {
  readBlock(bytes, position, (outcome) => {
    if (!outcome.ok) return done(outcome);
    const { kind, content, next } = outcome.value;
    if (kind === 'end') return done(succeed({ part: null, next }));
    if (kind === 'head') return done(fail(damaged(position.at, 'it has a second header')));
    const part = decoded(bundlePart, content);
    if (typeof part !== 'string') return done(succeed({ part, next }));
    done(fail(protocol === PROTOCOL_VERSION ? damaged(position.at, part) : protocolMismatch(protocol)));
  });
}

/** Yields the bytes of a section, one chunk at a time. */
export async function* readSection(
  { bytes, head }: Bundle,
  { name, length, first }: Section,
): AsyncGenerator<Uint8Array> {
  for (let [position, offset] = [first, 0]; offset < length;) {
    const { part, next } = await promised<{ readonly part: Part | null; readonly next: BlockPosition }>((done) =>
      readPart(bytes, position, head.terms.protocol, done),
    );
    if (part?.chunk?.name !== name) throw damaged(position.at, 'it changed while it was being read');
    yield part.chunk.bytes;
    offset += part.chunk.bytes.length;
    position = next;
  }
}

function protocolMismatch(protocol: number): BaristaError {
  const message = `the bundle uses protocol ${protocol}, but this version reads protocol ${PROTOCOL_VERSION}`;
  return new BaristaError('ERR_VERSION_MISMATCH', message);
}

/** One validation pass over a bundle, from its first part to its end. */
class Validation {
  readonly #bytes: BundleBytes;
  readonly #head: FileHead;
  readonly #firstPart: BlockPosition;
  readonly #done: Done<Bundle>;
  /** Covers the writes of the parts that were read. */
  readonly #covered = new VersionVector();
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

  constructor(bytes: BundleBytes, head: FileHead, firstPart: BlockPosition, done: Done<Bundle>) {
    this.#bytes = bytes;
    this.#head = head;
    this.#firstPart = firstPart;
    this.#done = done;
  }

  validateFrom(position: BlockPosition): void {
    readPart(this.#bytes, position, this.#head.terms.protocol, (outcome) => {
      if (!outcome.ok) return this.#done(outcome);
      const { part, next } = outcome.value;
      if (part === null) return this.#end(position);
      const problem = this.#checkPart(part, position);
      if (problem !== null) return this.#done(fail(damaged(position.at, problem)));
      this.validateFrom(next);
    });
  }

  #checkPart(part: Part, position: BlockPosition): string | null {
    // The signature does not cover parts after it.
    if (this.#signature !== null) return 'a part follows the signature';
    const { writes, store, signature, chunk } = part;
    const hasStoreData = writes.length > 0 || store !== null;
    if (signature !== undefined) {
      if (hasStoreData || chunk !== undefined) return 'the signature part contains other data';
      this.#signature = { signature, at: position.at };
    }
    if (hasStoreData && (chunk !== undefined || !this.#sections.isEmpty)) return 'writes follow a section';
    if (chunk !== undefined) return this.#sections.add(chunk, position);
    for (const { key } of store?.entries ?? writes) {
      if (key.startsWith(PERMISSION_KEYS)) this.#principals.add(key.slice(0, key.lastIndexOf('/')));
    }
    return store === null ? this.#checkWrites(part) : this.#checkPage(part, store);
  }

  #checkPage({ writes }: Part, { time, vector, after, entries, upTo }: SnapshotPage<KvOperation>): string | null {
    if (writes.length > 0 || this.#hasWrites) return 'a snapshot page appears among the writes';
    const continues = this.#store === null ? after === null : this.#upTo !== null && after === this.#upTo;
    const isSame = this.#store === null || (this.#store.time === time && this.#store.vector.equals(vector));
    if (!continues || !isSame) return 'a snapshot page does not continue the previous one';
    if (upTo !== null && after !== null && compareKeys(upTo, after) <= 0)
      return 'the keys of a snapshot page are out of order';
    this.#store = { time, vector };
    this.#covered.merge(vector);
    this.#upTo = upTo;
    this.#entries += entries.length;
    return null;
  }

  #checkWrites({ writes }: Part): string | null {
    if (this.#upTo !== null) return 'the snapshot is incomplete';
    this.#hasWrites = true;
    this.#entries += writes.length;
    for (const [i, write] of writes.entries()) {
      const before = writes[i - 1];
      if (before !== undefined && areOneBatch(before, write)) continue;
      const { origin, acceptTime } = write;
      if (this.#head.since.covers(origin, acceptTime) || !this.#covered.raise(origin, acceptTime)) {
        return 'a write is out of order';
      }
    }
    return null;
  }

  #end(position: BlockPosition): void {
    readStruct(this.#bytes, position, 'end', bundleEnd, (outcome) => {
      if (!outcome.ok) return this.#done(outcome);
      const { value: end, next, content } = outcome.value;
      const problem = this.#endProblem(end) ?? (next.at < this.#bytes.size ? 'there are bytes after its end' : null);
      if (problem !== null) return this.#done(fail(damaged(position.at, problem)));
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

  #endProblem({ seen, entries }: BundleEnd): string | null {
    if (this.#upTo !== null) return 'the snapshot is incomplete';
    if (this.#sections.unfinished !== null) return this.#sections.unfinished;
    if (entries !== this.#entries) return `it contains ${this.#entries} entries, but declares ${entries}`;
    return seen.dominates(this.#covered) ? null : 'it contains writes that its version vector does not cover';
  }
}

function readStruct<T>(
  bytes: BundleBytes,
  position: BlockPosition,
  kind: BlockKind,
  codec: Codec<T>,
  done: Done<{ readonly value: T; readonly next: BlockPosition; readonly content: Buffer }>,
): void {
  readBlock(bytes, position, (outcome) => {
    if (!outcome.ok) return done(outcome);
    const { content, next } = outcome.value;
    if (outcome.value.kind !== kind) return done(fail(damaged(position.at, `the ${kind} block is missing`)));
    const value = decoded(codec, content);
    done(typeof value === 'string' ? fail(damaged(position.at, value)) : succeed({ value, next, content }));
  });
}
