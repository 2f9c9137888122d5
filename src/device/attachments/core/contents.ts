import { BaristaError } from '../../../base/errors.js';
import { type Done, succeed } from '../../../base/outcome.js';
import { runTask, type Task, until } from '../../../base/task.js';
import type { Budget, Use } from './budget.js';
import { Cache } from './cache.js';
import { type Entry, evicted, Ledger, type LedgerEvent, pinOf } from './ledger.js';
import { type BlobPort, blockOf, encoded, entryOf, type Held, type Pin, UPLOADS } from './records.js';
import { Uploader, type UploaderParts } from './uploader.js';

const DISCARDED_MAX = 10_000;

/** What tabs tell each other about content. Tabs of different versions meet here, so kinds may be added, but not changed. */
export type ContentEvent =
  | LedgerEvent
  | { readonly kind: 'progress'; readonly id: string; readonly bytes: number }
  | { readonly kind: 'error'; readonly error: Pick<BaristaError, 'code' | 'message' | 'advice'> | null }
  /** The user has discarded an upload. */
  | { readonly kind: 'discarded'; readonly id: string }
  /** The sender has begun to upload. Its predecessor may have ended between a change and its notice. */
  | { readonly kind: 'reload' };

export interface ContentsParts extends Omit<UploaderParts, 'ledger' | 'progressed' | 'changed'> {
  readonly blobs: BlobPort;
  readonly budget: Budget;
  readonly cacheBytes: number;
  /** Something has changed, perhaps about one entry. */
  changed(id?: string): void;
  /** Sends a notice to the other tabs. */
  tell(notice: ContentEvent): void;
}

/** The content on a device, without I/O of its own. Each tab has one, on a shared storage. */
export class Contents {
  readonly ledger: Ledger;
  readonly cache: Cache;
  /** The number of uploads, and their bytes that no server has yet. */
  count = 0;
  bytesLeft = 0;
  /** The entries with a problem, oldest first. */
  readonly problems = new Map<string, Entry>();
  /** The IDs of the latest uploads that the user has discarded. */
  readonly discarded = new Set<string>();
  readonly #parts: ContentsParts;
  readonly #uploader: Uploader;
  /** The number of bytes that a server has of each upload in progress. */
  readonly #sent = new Map<string, number>();
  #error: BaristaError | null = null;
  #isUploader = false;

  constructor(parts: ContentsParts) {
    const { blobs, budget, keys, clock, tell, changed } = parts;
    const ledger = new Ledger(blobs, tell);
    this.#parts = parts;
    this.ledger = ledger;
    // This listener is the first, so it sees each change before another one answers it with the next.
    ledger.subscribe((before, after) => {
      const { id } = (after ?? before ?? { id: '' }) as Held;
      this.#count(before, -1);
      if (after?.isQueued !== true) this.#sent.delete(id);
      this.#count(after, 1);
      if (after?.problem === undefined) this.problems.delete(id);
      else this.problems.set(id, after);
      changed(id);
    });
    this.cache = new Cache(ledger, keys, parts);
    this.#uploader = new Uploader({
      ...parts,
      ledger,
      progressed: (id, bytes) => this.#share({ kind: 'progress', id, bytes }),
      changed: () => {
        const { error } = this.#uploader;
        if (!this.#isUploader || error?.message === this.#error?.message) return changed();
        this.#share({
          kind: 'error',
          error: error && { code: error.code, message: error.message, advice: error.advice },
        });
      },
    });
    budget.isQueued = ({ id }) => ledger.entries.get(id)?.isQueued === true;
    budget.onEvicted = (held) => ledger.announce(evicted(ledger.entries.get(held.id) ?? held, clock.now()));
  }

  /** Why uploads are delayed. */
  get error(): BaristaError | null {
    return this.#error;
  }

  /** True while this tab has requests to make, which may show that a server lacks content. */
  get isBusy(): boolean {
    return this.#isUploader && this.#uploader.isBusy;
  }

  /** True while a failure has left it open whether a server has some content. */
  get isRetrying(): boolean {
    return this.#isUploader && this.#uploader.isRetrying;
  }

  sentOf({ id, isQueued, size }: Entry): number {
    return isQueued ? (this.#sent.get(id) ?? 0) : size;
  }

  /** Makes this tab the one that uploads, or ends that. */
  lead(isUploader: boolean): void {
    if (isUploader === this.#isUploader) return;
    this.#isUploader = isUploader;
    this.#uploader.activate(isUploader);
    if (isUploader) this.#share({ kind: 'reload' });
  }

  receive(notice: ContentEvent): void {
    const { ledger } = this;
    if (notice.kind === 'entry' || notice.kind === 'pin') ledger.receive(notice);
    else if (notice.kind === 'discarded') {
      const [oldest = ''] = this.discarded.add(notice.id);
      if (this.discarded.size > DISCARDED_MAX) this.discarded.delete(oldest);
    } else if (notice.kind === 'reload') {
      this.#error = null;
      runTask(ledger.load(), () => undefined);
    } else if (notice.kind === 'error') {
      const { error } = notice;
      this.#error = error && BaristaError.of(error.code, error.message, { advice: error.advice });
    } else if (notice.kind === 'progress') {
      const entry = ledger.entries.get(notice.id);
      if (entry?.isQueued !== true) return;
      this.#count(entry, -1);
      this.#sent.set(entry.id, notice.bytes);
      this.#count(entry, 1);
    }
    this.#parts.changed('id' in notice ? notice.id : undefined);
  }

  /** Deletes content at the user's request. */
  discard(id: string, done: Done<void>): void {
    const entry = this.ledger.entries.get(id);
    if (entry === undefined) return done(succeed(undefined));
    this.#share({ kind: 'discarded', id });
    this.ledger.remove(entry, done);
  }

  /** Deletes the content that its key no longer shows, with its record. Uploads and the content of problems stay. */
  *purge(): Task<void> {
    const { ledger } = this;
    const { keys } = this.#parts;
    yield* ledger.load();

    // Pins follow their keys in the background, so one may still hold the content of a deleted key.
    for (const [key, pinned] of [...ledger.pins]) {
      const hash = (yield* keys.shown(key)) ?? '';
      if (hash !== pinned && ledger.pins.get(key) === pinned) yield* this.pin({ key, hash });
    }

    for (const { id, key, hash } of [...ledger.entries.values()]) {
      const shown = yield* keys.shown(key);
      const entry = ledger.entries.get(id);
      if (shown === hash || entry === undefined || entry.isQueued || entry.problem || ledger.isPinned(entry)) continue;

      const { isChanging, problem } = keys.reference(key, hash);
      // A key that the device does not follow may still refer to content that only one server has.
      const isNeeded = shown === undefined && entry.stage !== undefined && entry.isReplicated !== true;
      if (!isChanging && problem === null && !isNeeded) yield* until<void>((done) => ledger.remove(entry, done));
    }
  }

  /** Records new content durably: with the stage `storing` before its first block, and `stored` after its last. */
  *queue(held: Held): Task<void> {
    yield* this.#put(UPLOADS + held.id, encoded(held), true);
    if (held.stage !== 'storing') {
      yield* this.#put(entryOf(held), encoded(held), true);
      // An erased storage accepts the remaining blocks. The caller still has the content, and must learn of the loss.
      if (held.size > 0 && (yield* this.ledger.block(held, 0)) === undefined)
        throw new BaristaError('ERR_STORAGE', 'the storage was erased while it received the content');
    }
    this.ledger.announce({ kind: 'entry', id: held.id, entry: { ...held, isQueued: true } });
  }

  /** Records fetched content, before its first block. */
  *enter(held: Held): Task<void> {
    yield* this.#put(entryOf(held), encoded(held), false, 'fetched');
    this.ledger.announce({ kind: 'entry', id: held.id, entry: { ...held, isQueued: false } });
  }

  putBlock(held: Held, index: number, bytes: Uint8Array, isDurable: boolean): Task<void> {
    return this.#put(blockOf(held, index), bytes, isDurable, held.stage === undefined ? 'fetched' : 'own');
  }

  *pin(pin: Pin): Task<void> {
    yield* this.#put(pinOf(pin.key), encoded(pin), true);
    this.ledger.announce({ kind: 'pin', ...pin });
  }

  #put(name: string, bytes: Uint8Array, isDurable: boolean, use: Use = 'own'): Task<void> {
    const { budget, blobs } = this.#parts;
    return budget.write((done) => blobs.put(name, bytes, isDurable, done), use);
  }

  #share(notice: ContentEvent): void {
    this.#parts.tell(notice);
    this.receive(notice);
  }

  #count(entry: Entry | undefined, sign: 1 | -1): void {
    if (entry === undefined || !isUpload(entry)) return;
    this.count += sign;
    this.bytesLeft += sign * (entry.size - this.sentOf(entry));
  }
}

/** False for content whose `put` has not returned yet, or never did. */
export function isUpload({ isQueued, stage, isPut }: Entry): boolean {
  return isQueued && stage !== 'storing' && !(stage === 'stored' && isPut === true);
}
