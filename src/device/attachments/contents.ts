import type { Content } from '../../attachments/reference.js';
import { bytesOf, textOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import type { BlobStorage } from '../core/storage.js';
import { UPLOADS } from './module.js';

/** Describes content on the device, whose blocks of 1 MiB are the blobs `b/ID/INDEX`. */
export interface Held extends Content {
  /** Random for content that the device wrote, and the hash for content that it fetched. */
  readonly id: string;
  readonly key: string;
  /** When it was written, or last read. */
  readonly at: number;
  /** Of an upload: `storing` until all blocks are stored, then what is known about the write of its reference. */
  readonly stage?: 'storing' | 'stored' | 'written' | 'refused';
}

/** The content on a device. `q/ID` queues an upload, and `e/HASH/ID` makes content readable. All tabs share it. */
export class Contents {
  readonly #blobs: BlobStorage | undefined;
  readonly cacheBytes: number;

  constructor(blobs: BlobStorage | undefined, cacheBytes: number) {
    this.#blobs = blobs;
    this.cacheBytes = cacheBytes;
  }

  async list(prefix: string): Promise<Held[]> {
    return ((await this.#blobs?.list(prefix)) ?? []).map((bytes) => JSON.parse(textOf(bytes) as string) as Held);
  }

  queue(held: Held): Promise<void> {
    return this.#put(`${UPLOADS}${held.id}`, bytesOf(JSON.stringify(held)), true);
  }

  dequeue({ id }: Held): Promise<void> | undefined {
    return this.#blobs?.delete(`${UPLOADS}${id}`);
  }

  enter(held: Held, isDurable = false): Promise<void> {
    return this.#put(`e/${held.hash}/${held.id}`, bytesOf(JSON.stringify(held)), isDurable);
  }

  async block({ id }: Held, index: number): Promise<Uint8Array | undefined> {
    return (await this.#blobs?.list(`b/${id}/${index}/`))?.[0];
  }

  putBlock({ id, stage }: Held, index: number, bytes: Uint8Array): Promise<void> {
    return this.#put(`b/${id}/${index}/`, bytes, stage !== undefined);
  }

  /** The records go last, so that an interrupted removal is repeated. */
  async remove({ id, hash }: Held): Promise<void> {
    for (const prefix of [`b/${id}/`, `e/${hash}/${id}`, `${UPLOADS}${id}`]) await this.#blobs?.delete(prefix);
  }

  /** Removes unwanted content, and the least recently read beyond the limit. Content that awaits its upload stays. */
  async evict(isWanted: (held: Held) => boolean, bytesMax = this.cacheBytes): Promise<void> {
    // An upload is queued before its entry is made, so this order sees every queued entry as queued.
    const entries = await this.list('e/');
    const queued = entries.length === 0 ? [] : await this.list(UPLOADS);
    let bytes = 0;
    for (const held of entries.sort((a, b) => b.at - a.at)) {
      if (queued.some(({ id }) => id === held.id)) continue;
      if (isWanted(held) && bytes + held.size <= bytesMax) bytes += held.size;
      else await this.remove(held);
    }
  }

  async #put(name: string, bytes: Uint8Array, isDurable: boolean): Promise<void> {
    if (this.#blobs === undefined) throw new BaristaError('ERR_OPTION', 'attachments need a storage with `blobs`');
    return this.#blobs.put(name, bytes, isDurable);
  }
}
