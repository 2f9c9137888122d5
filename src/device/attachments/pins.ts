import type { TransferOptions } from '../../attachments/attachment.js';
import { BLOCK_BYTES } from '../../attachments/hashing.js';
import type { AttachmentReference } from '../../attachments/reference.js';
import type { BaristaError } from '../../base/errors.js';
import { promised } from '../../base/outcome.js';
import { isUnder } from '../protocol/values.js';
import type { Contents } from './core/contents.js';
import type { Keys } from './core/keys.js';
import type { Reader } from './reader.js';
import { run } from './waits.js';

/** The pause before the content of a pinned key is fetched again after a failure, and if it did not fit. */
const RETRY_MS = 30_000;
const FULL_RETRY_MS = 3_600_000;
/** The most pinned keys that are fetched at once in the background. */
const FETCHES_MAX = 4;

interface PinsParts {
  readonly contents: Contents;
  readonly keys: Keys;
  readonly reader: Reader;
  /** Reads the reference of a full key. */
  referenceOf(key: string): Promise<AttachmentReference | undefined>;
  changed(): void;
}

/** Keeps the current content of pinned keys on the device. */
export class Pins {
  /** Why the content of a pinned key is not on the device. */
  error: BaristaError | null = null;
  readonly #parts: PinsParts;
  /** The keys that may show other content than the device has. */
  readonly #due = new Set<string>();
  readonly #running = new Set<string>();
  /** For each key whose fetch has failed, the pause before the next one. */
  readonly #failed = new Map<string, number>();
  /** By the length of the pause, so that a key whose content does not fit delays no key that lost its connection. */
  readonly #timers = new Map<number, ReturnType<typeof setTimeout>>();
  #isActive = false;
  #readable = '';

  constructor(parts: PinsParts) {
    const { keys, contents } = parts;
    const { pins } = contents.ledger;
    this.#parts = parts;
    keys.subscribe((event) => {
      if (event.kind === 'changed' && this.#isActive) {
        const readable = JSON.stringify(keys.readable);
        const changed = readable === this.#readable ? event.keys : null;
        this.#readable = readable;
        for (const key of changed ?? pins.keys()) if (pins.has(key)) this.#due.add(key);
      }
      this.#start();
    });
  }

  /** Starts or stops fetching in the background. */
  activate(isActive: boolean): void {
    if (isActive === this.#isActive) return;
    this.#isActive = isActive;
    for (const timer of this.#timers.values()) clearTimeout(timer);
    this.#timers.clear();
    if (isActive) for (const key of this.#parts.contents.ledger.pins.keys()) this.#due.add(key);
    this.#start();
  }

  /** Another tab has pinned the key, and may be closed before it has the content. */
  watch(key: string): void {
    this.#retryLater(key);
  }

  /**
   * Pins the key, and fetches its content. If the network fails, the pin stays, and the content is fetched later. If the
   * call is aborted or the content does not fit, only a pin that existed before stays.
   */
  async pin(key: string, options: TransferOptions): Promise<void> {
    const { contents, referenceOf } = this.#parts;
    const reference = await referenceOf(key);
    const isNew = !contents.ledger.pins.has(key);
    await run(contents.pin({ key, hash: reference?.hash ?? '' }));
    await this.#fetch(key, reference, options).catch(async (thrown) => {
      const { code } = thrown as BaristaError;
      if (code === 'ERR_DENIED' || (isNew && (code === 'ERR_STORAGE' || code === 'ERR_ABORTED'))) await this.unpin(key);
      else this.#retryLater(key);
      throw thrown;
    });
  }

  async unpin(key: string): Promise<void> {
    await promised((done) => this.#parts.contents.ledger.unpin(key, done));
    this.#succeeded(key);
  }

  #start(): void {
    if (this.#due.size === 0 || !this.#isActive || !this.#parts.keys.link.isCaughtUp) return;
    for (const key of this.#due) {
      if (this.#running.size >= FETCHES_MAX) return;
      if (this.#running.has(key)) continue;
      this.#due.delete(key);
      this.#running.add(key);
      void this.#update(key)
        .then(
          () => this.#succeeded(key),
          (thrown) => {
            this.error = thrown;
            this.#retryLater(key, thrown.code === 'ERR_STORAGE' ? FULL_RETRY_MS : RETRY_MS);
            this.#parts.changed();
          },
        )
        .then(() => {
          this.#running.delete(key);
          this.#start();
        });
    }
  }

  async #update(key: string): Promise<void> {
    const { contents, keys, referenceOf } = this.#parts;
    const { pins } = contents.ledger;
    // The device has unfollowed the prefix, or a server has denied it. The cache never evicts pinned content, so the
    // content would stay on the device for ever.
    if (!isUnder(keys.readable, key)) return this.unpin(key);
    const reference = await referenceOf(key);
    const hash = reference?.hash ?? '';
    if (!pins.has(key)) return;
    if (pins.get(key) !== hash) await run(contents.pin({ key, hash }));
    else if (reference === undefined || (await this.#hasEnd(reference))) return;
    await this.#fetch(key, reference, {}).catch((thrown) => {
      // A part of the content is of no use, and would keep the storage full.
      const part = contents.ledger.entries.get(hash);
      if (thrown.code === 'ERR_STORAGE' && part !== undefined) contents.ledger.evict(part, Date.now());
      throw thrown;
    });
  }

  /** The reader stores the last block only after all others, so it shows that an earlier run has finished. */
  async #hasEnd({ hash, size }: AttachmentReference): Promise<boolean> {
    const { ledger } = this.#parts.contents;
    for (const entry of ledger.withHash(hash)) {
      if (await run(ledger.block(entry, Math.ceil(size / BLOCK_BYTES) - 1))) return true;
    }
    return false;
  }

  async #fetch(key: string, reference: AttachmentReference | undefined, options: TransferOptions): Promise<void> {
    const { reader, contents } = this.#parts;
    const pieces = reference && reader.open(key, reference, true).stream(options).getReader();
    while (pieces !== undefined && !(await pieces.read()).done) {
      if (contents.ledger.pins.get(key) !== reference?.hash) return pieces.cancel();
    }
  }

  #succeeded(key: string): void {
    if (!this.#failed.delete(key) || this.#failed.size > 0) return;
    this.error = null;
    this.#parts.changed();
  }

  #retryLater(key: string, ms = RETRY_MS): void {
    this.#failed.set(key, ms);
    if (!this.#isActive || this.#timers.has(ms)) return;
    const retry = (): void => {
      this.#timers.delete(ms);
      for (const [failed, pauseMs] of this.#failed) if (pauseMs === ms) this.#due.add(failed);
      this.#start();
    };
    this.#timers.set(ms, setTimeout(retry, ms));
  }
}
