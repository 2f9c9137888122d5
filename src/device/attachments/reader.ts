import { type Attachment, attachmentOf, type TransferOptions } from '../../attachments/attachment.js';
import { BLOCK_BYTES } from '../../attachments/hashing.js';
import { passiveBlob } from '../../attachments/passive-type.js';
import type { AttachmentReference } from '../../attachments/reference.js';
import { concatBytes } from '../../base/byte-codec.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { promised } from '../../base/outcome.js';
import { checkedMs } from '../../client/session/deadline.js';
import type { DeviceCore } from '../core/device-core.js';
import type { Contents } from './core/contents.js';
import type { Entry } from './core/ledger.js';
import type { Held } from './core/records.js';
import { type ContentHttp, REQUEST_MS } from './http.js';
import { checkLive, pause, run } from './waits.js';

/** The pause before a download is tried again. It grows by half up to the maximum. */
const RETRY_MS = 250;
const RETRY_MS_MAX = 2_000;

/** Reads content from the device, or else from a server, and caches it. */
export class Reader {
  readonly #core: DeviceCore;
  readonly #servers: readonly string[];
  readonly #contents: Contents;
  readonly #http: ContentHttp;

  constructor(core: DeviceCore, servers: readonly string[], contents: Contents, http: ContentHttp) {
    this.#core = core;
    this.#servers = servers;
    this.#contents = contents;
    this.#http = http;
  }

  /** With `mustKeep`, reading fails unless the content is stored durably on the device. */
  open(key: string, { hash, size, type }: AttachmentReference, mustKeep = false): Attachment {
    const { ledger } = this.#contents;
    const discard = async (): Promise<void> => {
      for (const entry of [...ledger.withHash(hash)].filter(({ isQueued }) => !isQueued)) {
        await promised((done) => ledger.evict(entry, Date.now(), done));
      }
    };
    const read = (start: number, end: number, options: TransferOptions): AsyncGenerator<Uint8Array> =>
      this.#read({ id: hash, key, hash, size, at: Date.now() }, start, end, options, mustKeep);
    const attachment = attachmentOf({ hash, size, type }, read, discard);
    return { ...attachment, blob: (options) => attachment.blob(options).then(passiveBlob) };
  }

  async *#read(
    wanted: Held,
    start: number,
    end: number,
    options: TransferOptions,
    mustKeep: boolean,
  ): AsyncGenerator<Uint8Array> {
    const { ledger, cache } = this.#contents;
    checkLive(this.#core, options.signal);
    const [used] = this.#copiesOf(wanted);
    if (used !== undefined && !used.isQueued) ledger.save({ ...used, at: wanted.at });
    const fits = mustKeep || ledger.isPinned(wanted) || wanted.size <= cache.bytesMax;
    // A player reads the end of a video first. If that cached the last block, a pin would take the content for complete.
    let hasEarlierBlocks = start === 0;
    let hasFetched = false;
    for (let offset = start; offset < end;) {
      const index = Math.floor(offset / BLOCK_BYTES);
      const first = index * BLOCK_BYTES;
      const last = Math.min(first + BLOCK_BYTES, end);
      let cached: Uint8Array | undefined;
      for (const copy of this.#copiesOf(wanted)) cached ??= await run(ledger.block(copy, index));
      // Only a whole block is cached. A later read would take the part that a range has fetched for the whole block.
      const isKept = offset === first && (last < end || (end === wanted.size && hasEarlierBlocks)) && fits;
      const pieces: Uint8Array[] = [];
      while (offset < last) {
        checkLive(this.#core, options.signal);
        const piece =
          cached?.subarray(offset - first, last - first) ??
          (await this.#fetch(wanted, offset, last, options, hasFetched));
        hasFetched ||= cached === undefined;
        offset = cached === undefined ? offset + piece.length : last;
        pieces.push(piece);
        if (offset === last && isKept && cached === undefined) {
          // A cache that cannot be written does not fail the read.
          await this.#keep(wanted, index, concatBytes(pieces), mustKeep).catch((thrown) => {
            if (mustKeep) throw thrown;
            hasEarlierBlocks = false;
          });
        }
        // The caller may change or transfer the bytes that it receives.
        yield isKept && offset < last ? piece.slice() : piece;
      }
    }
  }

  /** Content that the device wrote comes first. It is complete, whereas a download may not be. */
  #copiesOf({ hash }: Held): readonly Entry[] {
    const { ledger } = this.#contents;
    const fetched = ledger.entries.get(hash);
    const copies = fetched === undefined ? [] : [fetched];
    for (const entry of ledger.withHash(hash)) {
      if (entry.stage !== undefined && entry.isEvicted !== true) return [entry, ...copies];
    }
    return copies;
  }

  async #keep(held: Held, index: number, bytes: Uint8Array, isDurable: boolean): Promise<void> {
    const contents = this.#contents;
    const { ledger } = contents;
    if (!ledger.entries.has(held.id)) await run(contents.enter(held));
    if (!ledger.entries.has(held.id)) return;
    await run(contents.putBlock(held, index, bytes, isDurable));
    // The entry was evicted meanwhile, perhaps to make room for this block, which no eviction would find.
    if (!ledger.entries.has(held.id)) await promised((done) => ledger.remove(held, done));
  }

  /** Fetches the next piece of a range. It tries every server, until it has made no progress for the timeout. */
  async #fetch(
    held: Held,
    offset: number,
    end: number,
    options: TransferOptions,
    hasFetched: boolean,
  ): Promise<Uint8Array> {
    const { timeoutMs = REQUEST_MS, signal } = options;
    const core = this.#core;
    const http = this.#http;
    let error = new BaristaError('ERR_CONN', 'the device has no server');
    const reports = new Set<string>();
    let until = performance.now() + checkedMs('timeoutMs', timeoutMs);
    for (let pauseMs = RETRY_MS; ; pauseMs = Math.min(1.5 * pauseMs, RETRY_MS_MAX)) {
      if (core.isPaused) throw new BaristaError('ERR_CONN', 'the device is paused, and does not have the content');
      const { server: connected } = core.linkState;
      const servers = connected === null ? this.#servers : [connected, ...this.#servers];
      for (const server of new Set(servers)) {
        try {
          checkLive(core, signal);
          // A server has the reference, but not the content yet. Repeated downloads would occupy the window that all
          // downloads share, and shrink the pieces of content that is available.
          if (reports.size > 0) return await http.poll(server, held, offset, options);
          return await http.download(server, held, offset, end, options);
        } catch (thrown) {
          checkLive(core, signal);
          error = toBaristaError(thrown);
          if (error.code === 'ERR_DENIED') throw error;
          // The message says how much of the content has reached the server, so a new one is progress.
          if (error.code === 'ERR_NO_CONTENT' && reports.size < reports.add(error.message).size)
            until = performance.now() + timeoutMs;
        }
      }
      // An offline device fails a read without waiting. But if the read has fetched a piece, the connection has dropped
      // during a long download, which gets the timeout to resume.
      const isOffline = !hasFetched && error.code === 'ERR_CONN' && core.linkState.link === 'offline';
      if (isOffline || performance.now() > until) throw error;
      await pause(Math.min(pauseMs, until - performance.now() + 1), signal, (end) =>
        core.subscribe(({ kind }) => kind === 'closed' && end()),
      );
    }
  }
}
