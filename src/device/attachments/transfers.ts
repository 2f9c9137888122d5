import { type Attachment, attachmentOf, type TransferOptions } from '../../attachments/attachment.js';
import { type AttachmentSource, BLOCK_BYTES, blocksOf, Hasher, hexOf } from '../../attachments/hashing.js';
import { type AttachmentReference, checkedType, REFERENCES } from '../../attachments/reference.js';
import { concatBytes } from '../../base/byte-codec.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { checkedMs, checkOptions, fullKey } from '../../client/session/arguments.js';
import type {
  AttachmentSupport,
  AttachmentWrite,
  DeviceAttachments,
  DevicePutOptions,
  DeviceWrite,
  WaitOptions,
} from '../api.js';
import { WAIT_OPTIONS } from '../calls.js';
import type { DeviceCore } from '../core/device-core.js';
import { Contents, type Held } from './contents.js';
import { ContentHttp, REQUEST_MS } from './http.js';
import type { AttachmentModule, AttachmentParts, AttachmentStarter } from './module.js';
import { Uploader } from './uploader.js';

/** The default limit of the content that a device keeps besides its pending uploads. */
const CACHE_BYTES = 256 * 1024 * 1024;
/** The pause before a download is tried again, or the end of an upload is looked for again. */
const POLL_MS = 250;
const UPLOADED_MS = 3_600_000;

/**
 * Returns the option `attachments` of `openDevice`. `cacheBytes` limits the content that the device keeps for reading
 * offline, besides its pending uploads. Default: 256 MiB.
 */
export function withAttachments(options: { readonly cacheBytes?: number } = {}): AttachmentSupport {
  checkOptions(options, { cacheBytes: true }, 'withAttachments');
  const { cacheBytes = CACHE_BYTES } = options;
  if (!(cacheBytes >= 0)) throw new BaristaError('ERR_OPTION', 'cacheBytes must be a number from 0');
  const starter: AttachmentStarter = {
    cacheBytes,
    start: async (parts) => {
      const transfers = new Transfers(parts, cacheBytes);
      await transfers.uploads.queued();
      transfers.uploads.wake();
      return transfers;
    },
  };
  return starter;
}

/** Stores, uploads, fetches and caches the content of a device's attachments. */
class Transfers implements AttachmentModule {
  readonly uploads: Uploader;
  readonly #core: DeviceCore;
  readonly #device: AttachmentParts['device'];
  readonly #servers: readonly string[];
  readonly #contents: Contents;
  readonly #http: ContentHttp;

  constructor({ core, device, servers, credentials, blobs, changed }: AttachmentParts, cacheBytes: number) {
    [this.#core, this.#device, this.#servers] = [core, device, servers];
    this.#contents = new Contents(blobs, cacheBytes);
    this.#http = new ContentHttp(credentials);
    this.uploads = new Uploader(core, this.#contents, this.#http, changed);
  }

  under(prefix: string): DeviceAttachments {
    const references = this.#device.collection(prefix, REFERENCES);
    const open = (key: string, { hash, size, type }: AttachmentReference): Attachment => {
      const held = { id: hash, key: fullKey(prefix, key), hash, size, at: Date.now() };
      const discard = (): Promise<void> => this.#contents.evict((other) => other.hash !== hash);
      return attachmentOf(
        { hash, size, type },
        (start, end, options) => this.#read(held, start, end, options),
        discard,
      );
    };
    return {
      prefix,
      references,
      open,
      put: async (key, content, options = {}) => {
        checkOptions(options, { type: true, ttlMs: true, signal: true }, 'put');
        const [held, reference] = await this.#store(fullKey(prefix, key), content, options);
        const { ttlMs } = options;
        const write = await references
          .put(key, reference, ttlMs === undefined ? {} : { ttlMs })
          .catch(async (thrown) => {
            await this.#contents.remove(held).catch(() => undefined);
            this.uploads.wake(true);
            throw thrown;
          });
        // Without this record, content whose key was overwritten only stays longer.
        await this.#contents.queue({ ...held, stage: 'written' }).catch(() => undefined);
        return Object.assign(write, {
          uploaded: (limits = {}) => this.#uploaded(write, held, limits),
        }) satisfies AttachmentWrite;
      },
      upload: async (key, content, options = {}) => {
        checkOptions(options, { type: true, signal: true }, 'upload');
        return (await this.#store(fullKey(prefix, key), content, options))[1];
      },
      get: async (key, options) => {
        const reference = await references.get(key, options);
        return reference && open(key, reference);
      },
      delete: (key) => references.delete(key),
    };
  }

  async #store(
    key: string,
    source: AttachmentSource,
    { type, signal }: DevicePutOptions,
  ): Promise<[Held, AttachmentReference]> {
    const contents = this.#contents;
    const checked = checkedType(type ?? (source instanceof Blob ? source.type : undefined));
    const id = hexOf(crypto.getRandomValues(new Uint8Array(12)));
    let held: Held = { id, key, hash: '', size: 0, at: Date.now(), stage: 'storing' };
    const hasher = new Hasher();
    this.#check(signal);
    await contents.queue(held);
    try {
      for await (const block of blocksOf(source)) {
        this.#check(signal);
        const store = (): Promise<void> => contents.putBlock(held, hasher.size / BLOCK_BYTES, block);
        // If the storage is full, the cache yields.
        await store().catch(() => this.uploads.evict(0).then(store));
        await hasher.add(block);
      }
      const content = await hasher.content();
      held = { ...held, ...content, stage: 'stored' };
      await contents.queue(held);
      await contents.enter(held, true);
      await this.uploads.queued();
      this.uploads.wake();
      return [held, { ...content, type: checked }];
    } catch (thrown) {
      await contents.remove(held).catch(() => undefined);
      throw thrown;
    }
  }

  async #uploaded(write: DeviceWrite, { id }: Held, options: WaitOptions): Promise<void> {
    checkOptions(options, WAIT_OPTIONS, 'uploaded');
    const { timeoutMs = UPLOADED_MS } = options;
    const until = performance.now() + timeoutMs;
    await write.accepted({ ...options, timeoutMs });
    while ((await this.uploads.queued()).some((held) => held.id === id)) {
      if (performance.now() > until) {
        throw new BaristaError('ERR_TIMEOUT', `the upload took more than ${timeoutMs} ms`, { advice: 'It continues.' });
      }
      await pause();
      this.#check(options.signal);
    }
  }

  async *#read(wanted: Held, start: number, end: number, options: TransferOptions): AsyncGenerator<Uint8Array> {
    const contents = this.#contents;
    const ignore = (): void => undefined;
    this.#check(options.signal);
    // Content that the device wrote is complete, whereas a download may not be.
    const found = await contents.list(`e/${wanted.hash}/`);
    const held = { ...(found.find(({ stage }) => stage !== undefined) ?? wanted), at: Date.now() };
    if (found.length > 0) await contents.enter(held).catch(ignore);
    for (let offset = start; offset < end; ) {
      const index = Math.floor(offset / BLOCK_BYTES);
      const first = index * BLOCK_BYTES;
      const last = Math.min(first + BLOCK_BYTES, end);
      const cached = found.length === 0 ? undefined : await contents.block(held, index);
      const isKept = offset === first && (last < end || end === wanted.size) && wanted.size <= contents.cacheBytes;
      const pieces: Uint8Array[] = [];
      while (offset < last) {
        this.#check(options.signal);
        const piece =
          cached?.subarray(offset - first, last - first) ?? (await this.#fetch(wanted, offset, last, options));
        offset = cached === undefined ? offset + piece.length : last;
        pieces.push(piece);
        if (offset === last && isKept && cached === undefined) {
          // A cache that cannot be written does not fail the read.
          await contents
            .enter(held)
            .then(() => (index === 0 ? this.uploads.evict() : undefined))
            .then(() => contents.list(`e/${held.hash}/${held.id}`))
            .then(([entry]) => entry && contents.putBlock(held, index, concatBytes(pieces)))
            .catch(ignore);
        }
        // The caller may change or transfer the bytes that it receives.
        yield isKept && offset < last ? piece.slice() : piece;
      }
    }
  }

  /** Fetches the next piece of a range. It tries every server, until it has made no progress for the timeout. */
  async #fetch(held: Held, offset: number, end: number, options: TransferOptions): Promise<Uint8Array> {
    const { timeoutMs = REQUEST_MS, signal } = options;
    const core = this.#core;
    let error = new BaristaError('ERR_CONN', 'the device has no server');
    const reports = new Set<string>();
    for (let until = performance.now() + checkedMs('timeoutMs', timeoutMs); ; await pause()) {
      for (const server of new Set([core.linkState.server ?? [], this.#servers].flat())) {
        try {
          return await this.#http.pace.run(async (bytesMax) => {
            this.#check(signal);
            const length = Math.min(bytesMax, end - offset);
            const headers = { range: `bytes=${offset}-${offset + length - 1}` };
            const bytes = await this.#http.send(server, held, { method: 'GET', headers }, timeoutMs, signal);
            if (bytes.length === length) return [bytes, length];
            throw new BaristaError('ERR_PROTOCOL', `${server} sent an invalid reply`);
          });
        } catch (thrown) {
          this.#check(signal);
          error = toBaristaError(thrown);
          if (error.code === 'ERR_DENIED') throw error;
          // The message says how much of the content has reached the server, so a new one is progress.
          if (error.code === 'ERR_NO_CONTENT' && reports.size < reports.add(error.message).size)
            until = performance.now() + timeoutMs;
        }
      }
      const isOffline = offset === 0 && error.code === 'ERR_CONN' && core.linkState.link === 'offline';
      if (isOffline || performance.now() > until) throw error;
    }
  }

  #check(signal: AbortSignal | undefined): void {
    if (this.#core.closed !== null) throw this.#core.closed;
    if (signal?.aborted) throw new BaristaError('ERR_ABORTED', 'the caller aborted', { cause: signal.reason });
  }
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, POLL_MS));
}
