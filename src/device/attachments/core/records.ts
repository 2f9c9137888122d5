import { bytesOf, textOf } from '../../../base/byte-codec.js';
import type { Done } from '../../../base/outcome.js';
import { type Task, until } from '../../../base/task.js';

/*
 * The blobs of a device's content. All tabs share them, also those of earlier releases:
 *
 *   b/ID/INDEX/  a block of the content
 *   e/HASH/ID    its record
 *   q/ID         its record while it awaits its upload; this one has precedence
 *   p/KEY/       a pin
 *   r/           room that is kept for a commit
 *
 * An upload ends by a deletion, so that it needs no free space.
 */
export const ENTRIES = 'e/';
export const UPLOADS = 'q/';
export const PINS = 'p/';
export const RESERVE = 'r/';

/** `BlobStorage` with callbacks, which a simulation can replay. */
export interface BlobPort {
  put(name: string, bytes: Uint8Array, isDurable: boolean, done: Done<void>): void;
  list(prefix: string, done: Done<readonly Uint8Array[]>): void;
  delete(prefix: string, done: Done<void>): void;
}

/** Why content has not reached a server. */
export interface ContentProblem {
  readonly kind: 'refused' | 'lost' | 'unsure';
  readonly code: string;
  readonly message: string;
}

/** The record of content on the device. */
export interface Held {
  /** Random for content that the device wrote, and the hash for content that it fetched. */
  readonly id: string;
  readonly key: string;
  readonly hash: string;
  readonly size: number;
  readonly type?: string;
  /** When it was written, last read, or evicted. */
  readonly at: number;
  /** Of content that the device wrote: `storing` until all blocks are stored, then what is known of its reference. */
  readonly stage?: 'storing' | 'stored' | 'written' | 'refused';
  /** Set if the call that stores the content also writes its reference. Before that, no caller relies on it. */
  readonly isPut?: boolean;
  /** The incarnations of the servers that have the content, or do not need it. Any other is asked once. */
  readonly holders?: readonly string[];
  /** Set once the content no longer depends on the one server that received it. */
  readonly isReplicated?: boolean;
  /** Set if the blocks are gone. The record stays for a while, so that a loss at the servers is noticed. */
  readonly isEvicted?: boolean;
  readonly problem?: ContentProblem | undefined;
}

/** Keeps the content of a key on the device. */
export interface Pin {
  readonly key: string;
  readonly hash: string;
}

export function entryOf({ hash, id }: Held): string {
  return `${ENTRIES}${hash}/${id}`;
}

export function blockOf({ id }: Held, index?: number): string {
  return index === undefined ? `b/${id}/` : `b/${id}/${index}/`;
}

export function encoded(record: Held | Pin): Uint8Array {
  return bytesOf(JSON.stringify(record));
}

export function* listed<T = Held>(blobs: BlobPort, prefix: string): Task<T[]> {
  const all = yield* until<readonly Uint8Array[]>((done) => blobs.list(prefix, done));
  return all.map((bytes) => JSON.parse(textOf(bytes) as string) as T);
}

/** Deletes the blocks of cached content. The record goes or changes last, so that an interrupted eviction is repeated. */
export function* evict(blobs: BlobPort, held: Held, now: number): Task<void> {
  yield* until((done) => blobs.delete(blockOf(held), done));
  if (held.stage === undefined) return yield* until((done) => blobs.delete(entryOf(held), done));
  // If this fails, the missing blocks are noticed when they are read.
  yield* until((done) =>
    blobs.put(entryOf(held), encoded({ ...held, at: now, isEvicted: true }), false, () =>
      done({ ok: true, value: null }),
    ),
  );
}
