import type { BaristaError } from '../../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../../base/outcome.js';
import { runTask, type Task, until } from '../../../base/task.js';
import type { Clock, Timers } from '../../../base/time.js';
import { INDEXES, MANIFESTS, type StoragePort } from '../../core/storage.js';
import { type BlobPort, ENTRIES, evict, type Held, listed, PINS, type Pin, RESERVE, UPLOADS } from './records.js';

/** A write that finds the storage full evicts a quarter of the cache, and at least this much. */
const YIELD_BYTES_MIN = 1024 * 1024;
/** A browser frees deleted blobs a little later, so a write is repeated after this pause, up to this many times. */
const SETTLE_MS = 100;
const ATTEMPTS_MAX = 32;
/** How many of these attempts follow the last eviction. */
const LATE_ATTEMPTS = 5;

/** Content that can be fetched again displaces only other such content. Only a commit may take the reserve. */
export type Use = 'fetched' | 'own' | 'commit';

interface Append {
  /** The position among the calls. */
  readonly position: number;
  readonly record: string;
  readonly done: Done<number>;
  error?: BaristaError;
}

/**
 * Makes cached content yield to every other use of a full storage. It reads the storage itself, so it also works in a
 * tab without the code for attachments. Pending uploads and pinned content never yield.
 */
export class Budget {
  /** Called with each evicted record. */
  onEvicted = (_held: Held): void => undefined;
  /** True for an upload that the storage had no room to record. */
  isQueued = (_held: Held): boolean => false;
  readonly #blobs: BlobPort;
  readonly #clock: Clock;
  readonly #timers: Timers;
  /** The writes that wait for an eviction in progress. */
  readonly #waiting: Readonly<Record<Use, Done<boolean>[]>> = { fetched: [], own: [], commit: [] };

  constructor(blobs: BlobPort, clock: Clock, timers: Timers) {
    this.#blobs = blobs;
    this.#clock = clock;
    this.#timers = timers;
  }

  /** Repeats a write that fails with ERR_STORAGE, for as long as the cache has something to give. */
  *write<T>(start: (done: Done<T>) => void, use: Use = 'own', failure?: BaristaError): Task<T> {
    let error = failure;
    for (let attempt = 0, late = 0; ; attempt++) {
      if (error !== undefined) {
        if (error.code !== 'ERR_STORAGE' || attempt > ATTEMPTS_MAX) throw error;
        if (yield* this.#makeRoom(error, use)) late = LATE_ATTEMPTS;
        else if (late === 0) throw error;
        else late -= 1;
        yield* this.settle();
      }
      const outcome = yield* until<Outcome<T>>((done) => start((result) => done(succeed(result))));
      if (outcome.ok) return outcome.value;
      ({ error } = outcome);
    }
  }

  /** Waits until deleted blobs are likely to count as free. */
  settle(): Task<void> {
    return until((done) => this.#timers.after(SETTLE_MS, () => done(succeed(undefined))));
  }

  /** Returns the storage with appends and commits that the cache yields to. */
  guard(storage: StoragePort): StoragePort {
    /** The appends that have failed, and after them those that were made meanwhile. Their order must be kept. */
    let delayed: Append[] = [];
    let calls = 0;
    let inFlight = 0;
    let isRetrying = false;
    const retry = (): void => {
      const [first] = delayed;
      // An append in flight may be an earlier one that also fails, or a later one that succeeds. A retry before its
      // outcome is known could store two writes of this tab in the wrong order.
      if (first === undefined || inFlight > 0 || isRetrying) return;
      isRetrying = true;
      runTask(
        this.write<number>((done) => storage.append(first.record, done), 'own', first.error),
        (outcome) => {
          const rest = delayed.slice(1);
          delayed = [];
          isRetrying = false;
          for (const append of rest) {
            if (outcome.ok) send(append);
            else append.done(outcome);
          }
          first.done(outcome);
        },
      );
    };
    const send = (append: Append): void => {
      if (delayed.length > 0) return void delayed.push(append);
      inFlight += 1;
      storage.append(append.record, (outcome) => {
        inFlight -= 1;
        if (!outcome.ok && outcome.error.code === 'ERR_STORAGE') {
          append.error = outcome.error;
          delayed.splice(delayed.findLastIndex(({ position }) => position < append.position) + 1, 0, append);
        } else {
          // A write that a later one has overtaken cannot be repeated.
          while (outcome.ok && delayed[0] !== undefined && delayed[0].position < append.position) {
            const { done, error } = delayed.shift() as Append;
            done(fail(error as BaristaError));
          }
          append.done(outcome);
        }
        retry();
      });
    };
    return {
      ...storage,
      append: (record, done) => send({ position: calls++, record, done }),
      commit: (commit, done) =>
        runTask(
          this.write<boolean>((next) => storage.commit(commit, next), 'commit'),
          done,
        ),
    };
  }

  /** True if it has evicted something. Concurrent writes share one eviction. */
  #makeRoom(error: BaristaError, use: Use): Task<boolean> {
    return until((done) => {
      this.#waiting[use].push(done);
      if (this.#waiting[use].length > 1) return;
      runTask(this.#evict(use, /full|quota|space/i.test(error.message)), (outcome) => {
        for (const waiting of this.#waiting[use].splice(0)) waiting(succeed(outcome.ok && outcome.value));
      });
    });
  }

  /**
   * Fetched content goes first. Stored indexes go before the content that only one server has, which goes last, and only
   * if the storage is surely full.
   */
  *#evict(use: Use, isFull: boolean): Task<boolean> {
    const blobs = this.#blobs;
    // An upload is queued before its entry is made, so this order sees every queued entry as queued.
    const entries = yield* listed(blobs, ENTRIES);
    const pinned = new Set((yield* listed<Pin>(blobs, PINS)).map(({ hash }) => hash));
    const queued = new Set((yield* listed(blobs, UPLOADS)).map(({ id }) => id));
    const rankOf = ({ stage, isReplicated }: Held): number => {
      if (stage === undefined) return 0;
      return isReplicated ? 1 : 2;
    };
    const cached = entries
      .filter((held) => !held.isEvicted && !queued.has(held.id) && !pinned.has(held.hash) && !this.isQueued(held))
      .filter((held) => (use !== 'fetched' && isFull) || rankOf(held) < 2)
      .sort((a, b) => rankOf(a) - rankOf(b) || a.at - b.at);
    if (use !== 'fetched' && cached.every((held) => rankOf(held) === 2)) {
      const indexes = yield* until<readonly Uint8Array[]>((done) => blobs.list(MANIFESTS, done));
      if (indexes.length > 0) {
        yield* until<void>((done) => blobs.delete(INDEXES, done));
        return true;
      }
    }
    if (use === 'commit' && cached.length === 0) {
      if ((yield* until<readonly Uint8Array[]>((done) => blobs.list(RESERVE, done))).length === 0) return false;
      yield* until<void>((done) => blobs.delete(RESERVE, done));
      return true;
    }
    let bytes = Math.max(YIELD_BYTES_MIN, cached.reduce((sum, { size }) => sum + size, 0) / 4);
    for (const held of cached) {
      // One eviction takes only one rank, and then the write is tried again. Otherwise, with little fetched content, it
      // could also delete content that only one server has, although the write already fits.
      if (bytes <= 0 || rankOf(held) > rankOf(cached[0] as Held)) break;
      yield* evict(blobs, held, this.#clock.now());
      this.onEvicted(held);
      bytes -= held.size;
    }
    return cached.length > 0;
  }
}
