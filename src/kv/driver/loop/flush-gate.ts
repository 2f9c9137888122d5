import { BaristaError } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import type { Metrics } from '../../../base/metrics.js';
import { type Done, fail, type Outcome } from '../../../base/outcome.js';
import type { Cancel, Clock, Timers } from '../../../base/time.js';
import { FailureLog } from './failure-log.js';

interface Flushable {
  readonly dirty: boolean;
  flush(done: Done<void>, isAwaited: boolean): void;
}

/** See `DriverSettings`. */
interface GateLimits {
  readonly heldAnswersMax: number;
  readonly heldBytesMax: number;
  readonly blockingAnswersMax: number;
}

/**
 * The unflushed changes that an answer waits for: all, those to the replica's vector, metadata and own writes
 * (`claims`), or only its own writes.
 */
type Rest = 'anything' | 'claims' | 'own writes';

const RANK: Readonly<Record<Rest, number>> = { anything: 0, claims: 1, 'own writes': 2 };

/** Holds every answer until the changes that it depends on are durable. One flush serves them all (group commit). */
export class FlushGate {
  readonly #storage: Flushable;
  readonly #limits: GateLimits;
  readonly #soon: (run: () => void) => void;
  readonly #onFlushed: (flushed: Outcome<void>) => void;
  #heldBytes = 0;
  #held: ((flushed: Outcome<void>) => void)[] = [];
  #flushing = false;
  /** The highest rank of the changes that no flush has begun to write; -1 if there are none. */
  #changed = -1;
  /** The highest rank of the changes that are being flushed; -1 if there are none. */
  #inFlight = -1;
  readonly #metrics: Metrics | undefined;
  /** When the first answer began to wait for the next flush, by `Metrics.now`. */
  #heldSince = 0;

  /** `soon` defers a flush past the pending inputs. `onFlushed` is called after each flush, before the answers. */
  constructor(
    storage: Flushable,
    limits: GateLimits,
    soon: (run: () => void) => void,
    onFlushed: (flushed: Outcome<void>) => void,
    metrics?: Metrics,
  ) {
    this.#metrics = metrics;
    this.#storage = storage;
    this.#limits = limits;
    this.#soon = soon;
    this.#onFlushed = onFlushed;
  }

  /** Records a change for which answers that depend on `what` must wait. */
  changed(what: Exclude<Rest, 'anything'>): void {
    this.#changed = Math.max(this.#changed, RANK[what]);
  }

  /**
   * Answers once the changes that `rest` covers are durable, or with ERR_STORAGE. `bytes` is the approximate size of
   * the answer; if too much is waiting, it becomes ERR_OVERLOADED.
   */
  answer<T>(done: Done<T>, outcome: Outcome<T>, rest: Rest = 'anything', bytes = 0): void {
    const waits = rest === 'anything' || Math.max(this.#changed, this.#inFlight) >= RANK[rest];
    if (!waits || (!this.#flushing && !this.#storage.dirty)) {
      done(outcome);
      if (!this.#flushing && this.#storage.dirty) this.#flushSoon();
      return;
    }
    if (bytes > 0 && this.#heldBytes + bytes > this.#limits.heldBytesMax) {
      return done(fail(new BaristaError('ERR_OVERLOADED', `${this.#heldBytes} bytes already wait for the storage`)));
    }
    this.#heldBytes += bytes;
    if (this.#metrics !== undefined && this.#held.length === 0) this.#heldSince = this.#metrics.now();
    this.#held.push((flushed) => {
      this.#heldBytes -= bytes;
      done(flushed.ok ? outcome : fail(flushed.error));
    });
    if (!this.#flushing) this.#flushSoon();
  }

  /** The number of answers that wait for the next flush. */
  get waiting(): number {
    return this.#held.length;
  }

  /** The error for a new call while too many answers wait; null if there is room. */
  overload(): BaristaError | null {
    if (this.#held.length < this.#limits.heldAnswersMax) return null;
    return new BaristaError('ERR_OVERLOADED', `${this.#held.length} answers already wait for the storage`);
  }

  /** Delays the flush briefly, so that callers that were answered together share the next flush too. */
  #flushSoon(): void {
    this.#flushing = true;
    this.#soon(() => this.#flush());
  }

  #flush(): void {
    let held = this.#held;
    const since = this.#heldSince;
    this.#held = [];
    this.#inFlight = this.#changed;
    this.#changed = -1;
    // A client waits for the disk if it wrote something. Writes that a neighbour holds too can be read meanwhile.
    const isAwaited = this.#inFlight >= RANK['own writes'] && held.length <= this.#limits.blockingAnswersMax;
    this.#storage.flush((flushed) => {
      this.#flushing = false;
      this.#inFlight = -1;
      if (held.length > 0) this.#metrics?.flushed(flushed, since);
      if (!flushed.ok) {
        // Answers that arrived since the flush began depend on the same changes.
        held = [...held, ...this.#held];
        this.#held = [];
      }
      this.#onFlushed(flushed);
      for (const answer of held) answer(flushed);
      if (!this.#flushing && this.#held.length > 0) this.#flushSoon();
    }, isAwaited);
  }
}

/** A disk counts as recovered after this long without a failed flush. A full disk may accept a small write. */
const RECOVERED_MS = 10_000;

interface OutageParts {
  /** Called when the storage has rolled back to the durable data. */
  recovered(): void;
  /** Called when writes may be tried again. */
  ended(): void;
  readonly storage: { recover(done: Done<void>): void };
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
  readonly settings: { readonly storageRetryMs: number };
}

/** The state after a failed flush: the storage rolls back, reads continue, and writes are retried after a delay. */
export class Outage {
  readonly #parts: OutageParts;
  #permanent: BaristaError | null = null;
  #ofWrites: BaristaError | null = null;
  #ofReads: BaristaError | null = null;
  readonly #failures = new FailureLog(0);
  readonly #unreadable = new FailureLog(0);
  /** When a flush failed last; null once the disk works again. */
  #failedAt: number | null = null;
  /** The calls that wait for the rollback in progress; null if there is none. */
  #waiting: (() => void)[] | null = null;
  #cancel: Cancel | null = null;
  #closed = false;

  constructor(parts: OutageParts) {
    this.#parts = parts;
  }

  /** The error for writes; null if writes are possible. */
  get ofWrites(): BaristaError | null {
    return this.#permanent ?? this.#ofWrites;
  }

  /** The error for reads while the durable data cannot be read; null if reads are possible. */
  get ofReads(): BaristaError | null {
    return this.#ofReads;
  }

  /** True if a flush has failed recently, so that the next one probably fails too. */
  get isRecent(): boolean {
    // The wall clock may have been set back, so the difference may be negative.
    const isSoonAfter = this.#failedAt !== null && Math.abs(this.#parts.clock.now() - this.#failedAt) < RECOVERED_MS;
    return isSoonAfter || this.#ofWrites !== null;
  }

  /**
   * Runs a call that need not write. If it fails with the flush of other changes, it runs once more after the rollback,
   * when writes are refused and no change is left to flush.
   */
  despite<T>(call: (done: Done<T>, isRepeated?: true) => void, done: Done<T>): void {
    call((outcome) => {
      if (outcome.ok || outcome.error.code !== 'ERR_STORAGE') done(outcome);
      else if (this.#waiting === null) call(done, true);
      else this.#waiting.push(() => call(done, true));
    });
  }

  /** Permanently refuses writes. */
  refuseWrites(error: BaristaError): void {
    this.#permanent = error;
  }

  begin(error: BaristaError): void {
    this.#ofWrites = error;
    this.#ofReads = error;
    // A closed replica has released its storage, which another process may use by now.
    if (this.#closed) return;
    const { clock, log } = this.#parts;
    this.#failedAt = clock.now();
    if (this.#failures.failed(this.#failedAt)) {
      log.warn({ code: error.code }, `writes are refused until the disk can be written again: ${error.message}`);
    }
    this.#recover(error);
  }

  /** Records that a flush succeeded. */
  flushed(): void {
    if (this.#failedAt === null) return;
    const now = this.#parts.clock.now();
    // The wall clock may have been set back, so the difference may be negative.
    if (Math.abs(now - this.#failedAt) < RECOVERED_MS) return;
    this.#failedAt = null;
    this.#parts.log.info({ lastedMs: this.#failures.succeeded(now) }, 'the disk can be written again');
  }

  /** Retries the failed storage operation after a delay. */
  retryLater(): void {
    this.#cancel?.();
    if (this.#closed) return;
    this.#cancel = this.#parts.timers.after(this.#parts.settings.storageRetryMs, () => {
      if (this.#ofReads !== null) return this.#recover(this.#ofReads);
      this.#ofWrites = null;
      this.#parts.ended();
    });
  }

  /** Stops all further attempts. */
  close(): void {
    this.#closed = true;
    this.#cancel?.();
    this.#release();
  }

  #recover(error: BaristaError): void {
    this.#cancel?.();
    this.#ofReads = error;
    this.#waiting ??= [];
    this.#parts.storage.recover((recovered) => {
      if (this.#closed) return;
      if (recovered.ok) {
        this.#ofReads = null;
        this.#unreadable.succeeded(this.#parts.clock.now());
        this.#parts.recovered();
      } else {
        const { code, message } = recovered.error;
        this.#ofReads = recovered.error;
        if (this.#unreadable.failed(this.#parts.clock.now())) {
          this.#parts.log.warn({ code }, `cannot read the data yet, retrying: ${message}`);
        }
      }
      this.retryLater();
      this.#release();
    });
  }

  #release(): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = null;
    for (const call of waiting) call();
  }
}

/** The shortest stall. Shorter ones cannot be distinguished from a busy machine. */
const STALL_MS_MIN = 5_000;
/** How long a process that resumes takes to read the requests that waited for it, in milliseconds. */
const READING_MS = 1_000;

/**
 * Detects that the process was suspended. Clients may have retried elsewhere meanwhile, and retries are deduplicated
 * only within the retry window. So a write that may have waited for most of that window is refused.
 */
export class StallWatch {
  readonly #clock: Clock;
  readonly #timers: Timers;
  readonly #periodMs: number;
  readonly #stallMs: number;
  /** The wall-clock time of the next check. */
  #checkAt = 0;
  /** The wall-clock time at which the process resumed. */
  #resumedAt = Number.NEGATIVE_INFINITY;
  #cancel: Cancel;

  constructor({ clock, timers }: { readonly clock: Clock; readonly timers: Timers }, retryWindowMs: number) {
    this.#clock = clock;
    this.#timers = timers;
    this.#stallMs = Math.max(retryWindowMs / 2, STALL_MS_MIN);
    this.#periodMs = this.#stallMs / 2;
    this.#cancel = this.#wait(clock.now());
  }

  /** The error for a write that was received just now; null if the write can be accepted. */
  refusal(): BaristaError | null {
    const now = this.#clock.now();
    this.#check(now);
    // After the clock was set back, the time may lie before the resumption.
    if (now < this.#resumedAt || now >= this.#resumedAt + READING_MS) return null;
    return new BaristaError(
      'ERR_OVERLOADED',
      'the replica was suspended, and this request may be too old to deduplicate',
    );
  }

  close(): void {
    this.#cancel();
  }

  #check(now: number): void {
    if (now - this.#checkAt <= this.#stallMs) return;
    this.#resumedAt = now;
    this.#checkAt = now + this.#periodMs;
  }

  #wait(now: number): Cancel {
    this.#checkAt = now + this.#periodMs;
    return this.#timers.after(this.#periodMs, () => {
      const then = this.#clock.now();
      this.#check(then);
      this.#cancel = this.#wait(then);
    });
  }
}
