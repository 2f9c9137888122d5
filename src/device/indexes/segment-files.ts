import { bytesOf, textOf } from '../../base/byte-codec.js';
import { hashText } from '../../base/hash.js';
import type { DeviceCore } from '../core/device-core.js';
import { isLoaded } from '../core/meta.js';
import type { PageName } from '../core/pages.js';
import { type BlobStorage, INDEXES, MANIFESTS } from '../core/storage.js';

const BLOB_BYTES_MAX = 1024 * 1024;

/** The part of an index that one page yields. Pages are never modified, so it is valid for as long as its page exists. */
export type Segment = readonly [
  page: string,
  listings: readonly string[],
  /** The keys that could not be listed. Each start tries them again. */
  invalid: readonly string[],
  expiring: readonly (readonly [key: string, at: number])[],
];

/** A line of JSON, and then the listings as lines if UTF-8 lines can hold them. Splitting is faster than parsing. */
function textOfSegment(segment: Segment): string {
  const [page, listings, ...rest] = segment;
  if (listings.some((listing) => /[\n\ud800-\udfff]/.test(listing))) return JSON.stringify(segment);
  return [JSON.stringify([page, [], ...rest]), ...listings].join('\n');
}

function segmentOf(text: string): Segment {
  const lines = text.split('\n');
  const [page, listings, ...rest] = JSON.parse(lines.shift() as string) as Segment;
  return [page, lines.length > 0 ? lines : listings, ...rest];
}

/** The ID changes with the index's declaration. */
export type Manifest = readonly [id: string, prefix: string, name: string];

export function manifestOf(prefix: string, name: string, declaration: string): Manifest {
  return [hashText(JSON.stringify([prefix, name, declaration])).toString(36), prefix, name];
}

/**
 * The stored indexes of a device. An index has copies of keys and fields, so a segment is deleted with its page, and the
 * whole index once the device no longer holds its prefix. No failure of the storage fails a query.
 */
export class SegmentFiles {
  readonly #core: DeviceCore;
  readonly #blobs: BlobStorage | undefined;
  readonly #manifests = new Map<string, Manifest>();
  readonly #opened: Promise<void>;
  /** The pages at the last sweep. */
  #names: readonly PageName[] = [];
  /** Set by a failed write. The space that is left is for the outbox. */
  #isFull = false;

  constructor(core: DeviceCore, blobs: BlobStorage | undefined) {
    this.#core = core;
    this.#blobs = blobs;
    let { loaded } = core.meta;
    core.subscribe(({ kind }) => {
      if (kind !== 'data') return;
      this.#sweep();
      // Another tab may have stored an index of a prefix that is gone.
      if (loaded !== core.meta.loaded && loaded.some((prefix) => !this.#holds(prefix))) void this.#readManifests();
      ({ loaded } = core.meta);
    });
    this.#opened = this.#readManifests();
  }

  /** Reads the segments of an index, and deletes those of its other declarations and of pages that are gone. */
  async load([id, prefix, name]: Manifest): Promise<Segment[]> {
    await this.#opened;
    for (const [other, ...rest] of this.#manifests.values())
      if (other !== id && rest[0] === prefix && rest[1] === name) this.erase(other);
    const segments = await this.#list(`${INDEXES}${id}/`, segmentOf);
    const pages = new Set(this.#names.map(([, page]) => page));
    for (const [page] of segments) if (!pages.has(page)) this.#delete(`${INDEXES}${id}/${page}/`);
    if (segments.length > 0) this.#manifests.set(id, [id, prefix, name]);
    return segments;
  }

  /** Resolves to false if the device does not hold the whole prefix. It stores nothing then. */
  async save(manifest: Manifest, segments: readonly Segment[]): Promise<boolean> {
    const [id, prefix] = manifest;
    if (!this.#holds(prefix)) return false;
    if (this.#isFull || this.#core.closed !== null) return true;
    const put = async (name: string, text: string): Promise<void> => {
      const bytes = bytesOf(text);
      if (bytes.length <= BLOB_BYTES_MAX) await this.#blobs?.put(name, bytes, false);
    };
    const current = segments.filter(([page]) => this.#names.some((name) => name[1] === page));
    this.#manifests.set(id, manifest);
    // The manifest is first, and is written each time, since another tab may have deleted it.
    const puts = [
      put(`${MANIFESTS}${id}/`, JSON.stringify(manifest)),
      ...current.map((it) => put(`${INDEXES}${id}/${it[0]}/`, textOfSegment(it))),
    ];
    if ((await Promise.allSettled(puts)).some(({ status }) => status === 'rejected')) {
      this.#isFull = true;
      this.erase(id);
    }
    return true;
  }

  erase(id: string): void {
    this.#manifests.delete(id);
    this.#delete(`${INDEXES}${id}/`);
    this.#delete(`${MANIFESTS}${id}/`);
  }

  async #readManifests(): Promise<void> {
    for (const manifest of await this.#list<Manifest>(MANIFESTS, JSON.parse))
      this.#manifests.set(manifest[0], manifest);
    this.#sweep();
  }

  /** Starts its deletions within the event, so that they precede a `close` that follows `unfollow`. */
  #sweep(): void {
    for (const [id, prefix] of this.#manifests.values()) if (!this.#holds(prefix)) this.erase(id);
    const sweep = (names: readonly PageName[]): void => {
      const before = this.#names;
      if (names === before) return;
      this.#names = names;
      const kept = new Set(names.map(([, page]) => page));
      for (const [, page] of before)
        if (!kept.has(page)) for (const id of this.#manifests.keys()) this.#delete(`${INDEXES}${id}/${page}/`);
    };
    this.#core.read(
      (view) => sweep(view.pages.names),
      () => undefined,
    );
  }

  #holds(prefix: string): boolean {
    return isLoaded(this.#core.meta, prefix);
  }

  /** A damaged blob makes all count as missing. They are then built and stored again. */
  async #list<T>(prefix: string, parse: (text: string) => T): Promise<T[]> {
    try {
      return ((await this.#blobs?.list(prefix)) ?? []).map((bytes) => parse(textOf(bytes) ?? ''));
    } catch {
      this.#delete(prefix === MANIFESTS ? INDEXES : prefix);
      return [];
    }
  }

  /** After a failure, the next start or the next load of the index deletes the blobs. */
  #delete(prefix: string): void {
    if (this.#core.closed === null) this.#blobs?.delete(prefix).catch(() => undefined);
  }
}
