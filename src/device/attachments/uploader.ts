import { BLOCK_BYTES } from '../../attachments/hashing.js';
import { referenceIn } from '../../attachments/reference.js';
import { upload } from '../../attachments/upload.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { promised } from '../../base/outcome.js';
import type { DeviceCore } from '../core/device-core.js';
import type { Shown } from '../core/view.js';
import { isUnder } from '../protocol/values.js';
import type { Contents, Held } from './contents.js';
import type { ContentHttp } from './http.js';
import { UPLOADS } from './module.js';

/** The pause between two looks at the queue. After failures it doubles up to the maximum. */
const PAUSE_MS = 250;
const PAUSE_MS_MAX = 30_000;
/** How long one upload runs before the others have their turn. */
const TURN_MS = 20_000;
/** How long content waits for a reference that was never written. */
const UNREFERENCED_MS = 7 * 86_400_000;

/** Uploads queued content once a server has accepted its reference. Every tab counts the queue, and the leader sends. */
export class Uploader {
  /** The number of queued uploads, and the last failure of one. */
  count = 0;
  error: BaristaError | null = null;
  readonly #core: DeviceCore;
  readonly #contents: Contents;
  readonly #http: ContentHttp;
  readonly #changed: () => void;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isRunning = false;
  #isDue = false;
  #pauseMs = PAUSE_MS;
  /** True if a server lacks writes of the device, and so may lack content that was uploaded before. */
  #offersAgain = false;
  /** The prefixes for which the cache was last evicted. */
  #evictedFor = '';

  constructor(core: DeviceCore, contents: Contents, http: ContentHttp, changed: () => void) {
    [this.#core, this.#contents, this.#http, this.#changed] = [core, contents, http, changed];
    let wasBehind = false;
    core.subscribe(({ kind }) => {
      if (kind === 'closed') {
        clearTimeout(this.#timer);
        return http.close();
      }
      const isBehind = core.meta.mark < core.meta.confirmed || core.linkState.link === 'behind';
      this.#offersAgain ||= isBehind && !wasBehind;
      wasBehind = isBehind;
      this.wake();
    });
  }

  /** Looks at the queue after the pause, or with `isUrgent` now. */
  wake(isUrgent = false): void {
    this.#isDue = true;
    if (this.#isRunning || this.#core.closed !== null || (this.#timer !== undefined && !isUrgent)) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.#run(), isUrgent ? 0 : this.#pauseMs);
  }

  /** Reads the queue, smallest first, and updates `count`. */
  async queued(): Promise<readonly Held[]> {
    const queued = await this.#contents.list(UPLOADS);
    this.count = queued.filter(({ stage }) => stage !== 'storing').length;
    this.#changed();
    return queued.sort((a, b) => a.size - b.size);
  }

  /** Removes cached content beyond the limit, and that of keys which the device no longer holds. */
  evict(bytesMax?: number): Promise<void> {
    return this.#contents.evict(({ key }) => isUnder(this.#readable, key), bytesMax);
  }

  get #readable(): readonly string[] {
    const { follow, denied } = this.#core.meta;
    return follow.filter((prefix) => !denied.includes(prefix));
  }

  async #run(): Promise<void> {
    [this.#isRunning, this.#isDue, this.#timer] = [true, false, undefined];
    let error: BaristaError | null = null;
    const failed = (thrown: unknown): void => {
      error = toBaristaError(thrown, 'ERR_STORAGE');
    };
    try {
      if (this.#offersAgain && this.#core.isLeader) await this.#queueAgain();
      for (const held of await this.queued()) {
        // One upload that fails must not hold up the others.
        if (this.#core.isLeader) await this.#send(held).catch(failed);
      }
      const readable = JSON.stringify(this.#readable);
      if (this.count > 0 || readable !== this.#evictedFor) await this.evict();
      this.#evictedFor = readable;
      if (this.count > 0) await this.queued();
    } catch (thrown) {
      failed(thrown);
    }
    [this.#isRunning, this.error] = [false, error];
    this.#pauseMs = error === null ? PAUSE_MS : Math.min(2 * this.#pauseMs, PAUSE_MS_MAX);
    this.#changed();
    // No event reports the end of another tab's upload.
    const isPolling = this.count > 0 && !this.#core.isLeader && this.#core.linkState.link === 'online';
    if (this.#isDue || error !== null || isPolling) this.wake();
  }

  /** Queues the cached content that the device wrote. A server that has it ends its upload at the first piece. */
  async #queueAgain(): Promise<void> {
    this.#offersAgain = false;
    const queued = await this.queued();
    for (const held of await this.#contents.list('e/')) {
      if (held.stage === undefined || queued.some(({ id }) => id === held.id)) continue;
      await this.#contents.queue({ ...held, stage: 'written' });
    }
  }

  async #send(held: Held): Promise<void> {
    const [core, contents] = [this.#core, this.#contents];
    const { key, hash, stage } = held;
    const isOld = Date.now() - held.at > UNREFERENCED_MS;
    if (stage === 'storing') return isOld ? contents.remove(held) : undefined;
    // The tab that queued the content may have written its reference since the last refresh.
    await promised((done) => core.refresh(done));
    const mentions = (operations: unknown): boolean => JSON.stringify(operations ?? '').includes(hash);
    const problems = core.problems
      .on(key)
      .filter(({ parts }) => parts.some((part) => part[0] === key && mentions(part)));
    if (problems.some(({ kind }) => kind !== 'lost')) {
      // The content stays for a retry of the write.
      return stage === 'refused' ? undefined : contents.queue({ ...held, stage: 'refused' });
    }
    const isPending = mentions(core.pendingOn(key));
    // Null if the device does not hold the key.
    const shown = await promised<readonly Shown[]>((done) => core.read((view) => view.getMany([key]), done)).catch(
      () => null,
    );
    const isCurrent = shown?.[0] !== undefined && referenceIn(shown[0].value)?.hash === hash;
    if (stage === 'stored' && (isPending || isCurrent || problems.length > 0)) {
      this.#isDue = true;
      return contents.queue({ ...held, stage: 'written' });
    }
    const { link, server, caughtUp } = core.linkState;
    const isUnwritten = stage === 'stored' && shown !== null && !isOld;
    if (isPending || isUnwritten || link !== 'online' || !caughtUp) return;
    try {
      if (await this.#transfer(held, server as string)) await contents.dequeue(held);
      else this.#isDue = true;
    } catch (thrown) {
      const { code } = toBaristaError(thrown);
      // ERR_GONE: the server has no such reference. A proxy may have chosen one that lags, so the device checks too.
      const isGone = code === 'ERR_GONE' && !isCurrent && (isOld || shown !== null);
      const isDismissed = code === 'ERR_DENIED' && stage === 'refused';
      if (isGone || isDismissed || code === 'ERR_NO_CONTENT') await contents.remove(held);
      if (!isGone && !isDismissed) throw thrown;
    }
  }

  #transfer(held: Held, server: string): Promise<boolean> {
    const until = performance.now() + TURN_MS;
    const { count } = this;
    let [index, block]: [number, Uint8Array | undefined] = [-1, undefined];
    return upload({
      pace: this.#http.pace,
      start: 0,
      end: held.size,
      read: async (offset, length) => {
        if (length === 0) return new Uint8Array();
        const wanted = Math.floor(offset / BLOCK_BYTES);
        if (wanted !== index) [index, block] = [wanted, await this.#contents.block(held, wanted)];
        if (block === undefined) throw new BaristaError('ERR_NO_CONTENT', `the storage has lost a part of ${held.key}`);
        return block.subarray(offset % BLOCK_BYTES, (offset % BLOCK_BYTES) + length);
      },
      send: async (offset, body) => {
        const reply = await this.#http.send(server, held, {
          method: 'PATCH',
          headers: { 'upload-offset': `${offset}` },
          body,
        });
        const { received } = JSON.parse(new TextDecoder().decode(reply));
        if (Number.isInteger(received)) return received;
        throw new BaristaError('ERR_PROTOCOL', `${server} sent an invalid reply`);
      },
      // A new upload may be a smaller one.
      onProgress: () => performance.now() < until && this.count <= count && this.#core.closed === null,
    });
  }
}
