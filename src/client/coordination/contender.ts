import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { GroupCallOptions } from '../group/call-options.js';
import type { GroupSession } from '../group/group.js';
import { onAbort } from '../on-abort.js';
import { binary } from '../session/binary-codec.js';
import { checkOptions, type OptionNames } from '../session/call-options.js';
import { Deadline } from '../session/deadline.js';
import { TIMEOUT_MS_MAX } from '../session/limits.js';
import { admit } from './admission.js';
import { type Queue, untilAborted } from './queue.js';

/** Milliseconds that a failed acquisition waits for its entry to be removed, and the time limit for pruning a queue. */
const CLEANUP_MS = 1_000;

export interface AcquireOptions {
  /** Milliseconds to wait, at most an hour, before failing with ERR_TIMEOUT. Default: as long as the session lives. */
  readonly timeoutMs?: number;
  /** Cancels the wait with ERR_ABORTED. It has no effect once the wait has succeeded. */
  readonly signal?: AbortSignal;
}

/** Exclusive ownership of a lock, or of the leadership in an election. */
export interface Lease extends AsyncDisposable {
  /** The fencing token, which is higher for each later holder. Have the protected resource reject lower ones. */
  readonly token: number;
  /**
   * Fires with ERR_SESSION when ownership is lost: the session expired, its entry was removed, or the client was closed.
   * `release` does not fire it.
   */
  readonly signal: AbortSignal;
  /** A part for `tree.batch` that fails the batch with ERR_NODE unless this lease is still held. */
  readonly guard: { readonly kind: 'check'; readonly path: string; readonly version: number };
  /** Gives up ownership. It is idempotent and never rejects: without a quorum, ownership ends when the session expires. */
  release(): Promise<void>;
}

/** The entry that a contender adds, and whether it waits behind others. */
export interface Bid {
  /** The name of the call in messages. */
  readonly what: string;
  readonly value: Uint8Array;
  readonly ttlMs: number | undefined;
  readonly waits: boolean;
}

const ACQUIRE: OptionNames<AcquireOptions> = { timeoutMs: true, signal: true };

/**
 * One attempt to hold a queue. It has a session of its own, so closing the session removes its entry even if the
 * response that named the entry was lost.
 */
export class Contender implements Lease {
  readonly #queue: Queue;
  /** Aborts all calls and watches of the contender. Its reason is the error to report. */
  readonly #stop = new AbortController();
  /** Options for calls that only `#stop` limits, so that they outlast any outage that the session survives. */
  readonly #calls = { timeoutMs: TIMEOUT_MS_MAX, signal: this.#stop.signal };
  readonly #lost = new AbortController();
  #session: GroupSession | null = null;
  #path = '';
  #token = 0;
  #released: Promise<void> | null = null;

  private constructor(queue: Queue) {
    this.#queue = queue;
  }

  /** Resolves to the holder; to undefined if the queue is taken and the bid does not wait. */
  static async acquire(queue: Queue, bid: Bid, options: AcquireOptions): Promise<Contender | undefined> {
    checkOptions(options, ACQUIRE, bid.what);
    const { timeoutMs, signal } = options;
    // Validates both options.
    new Deadline(timeoutMs ?? 0, signal);
    const contender = new Contender(queue);
    const stop = contender.#stop;
    const abort = (): void =>
      stop.abort(new BaristaError('ERR_ABORTED', 'the caller aborted', { cause: signal?.reason }));
    const onTimeout = (): void => {
      const advice = 'Another client holds it, or the group is unreachable. Try again, or raise timeoutMs.';
      stop.abort(new BaristaError('ERR_TIMEOUT', `${queue.path} was not acquired within ${timeoutMs} ms`, { advice }));
    };
    const timer = timeoutMs === undefined ? undefined : setTimeout(onTimeout, timeoutMs);
    const stopListening = onAbort(signal, abort);
    try {
      const isHeld = await contender.#contend(bid);
      stop.signal.throwIfAborted();
      if (isHeld) {
        void contender.#watchOwnEntry();
        return contender;
      }
      await contender.#abandon();
      return undefined;
    } catch (thrown) {
      const error: unknown = stop.signal.aborted ? stop.signal.reason : thrown;
      await contender.#abandon();
      throw error;
    } finally {
      clearTimeout(timer);
      stopListening();
    }
  }

  get token(): number {
    return this.#token;
  }

  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  get guard(): Lease['guard'] {
    return { kind: 'check', path: this.#path, version: 1 };
  }

  release(): Promise<void> {
    this.#released ??= this.#leave();
    return this.#released;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** Runs `work` and releases. Rejects if ownership was lost meanwhile, since `work` may not have run exclusively. */
  async during<T>(work: (lease: Lease) => T | Promise<T>): Promise<T> {
    try {
      const result = await work(this);
      // If `work` blocked the event loop, the session's timer is overdue and must run first.
      await new Promise((resolve) => setTimeout(resolve, 0));
      this.signal.throwIfAborted();
      return result;
    } finally {
      await this.release();
    }
  }

  async #contend({ value, ttlMs, waits }: Bid): Promise<boolean> {
    const queue = this.#queue;
    const first: GroupCallOptions = { signal: this.#stop.signal };
    if (!waits && (await queue.entries(first)).length > 0) return false;
    if (waits) {
      const admission = admit(queue.group, queue.path);
      this.#stop.signal.addEventListener('abort', admission.leave);
      await admission.granted;
    }
    const session = await queue.group.session(ttlMs === undefined ? first : { ...first, ttlMs });
    this.#session = session;
    session.signal.addEventListener('abort', () => this.#lose(session.signal.reason));
    const entry = await queue.join(session.tree.withCodec(binary), session.id, value, this.#calls);
    this.#path = entry.path;
    this.#token = entry.index;
    for (;;) {
      const entries = await untilAborted(() => queue.entries(this.#calls), this.#stop.signal);
      const position = entries.indexOf(entry.path);
      if (position < 0) throw this.#removed();
      if (position === 0) return true;
      if (!waits) return false;
      // Watching only the predecessor wakes one waiter for each release.
      await queue.gone(entries[position - 1] as string, this.#calls);
    }
  }

  async #watchOwnEntry(): Promise<void> {
    try {
      await this.#queue.gone(this.#path, this.#calls);
      this.#lose(this.#removed());
    } catch (thrown) {
      const cause = toBaristaError(thrown);
      this.#lose(new BaristaError('ERR_SESSION', `${this.#queue.path} is no longer held: ${cause.message}`, { cause }));
    }
  }

  #removed(): BaristaError {
    return new BaristaError('ERR_SESSION', `the entry in the queue of ${this.#queue.path} expired or was removed`);
  }

  #lose(error: unknown): void {
    if (this.#released !== null) return;
    this.#stop.abort(error);
    this.#lost.abort(error);
    void this.release();
  }

  async #abandon(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const limit = new Promise((resolve) => {
      timer = setTimeout(resolve, CLEANUP_MS);
    });
    await Promise.race([this.release(), limit]);
    clearTimeout(timer);
  }

  async #leave(): Promise<void> {
    this.#stop.abort();
    if (this.#session === null) return;
    await this.#session.close();
    // Pruning fails if others are queued. The last of them prunes.
    await this.#queue.prune({ timeoutMs: CLEANUP_MS }).catch(() => undefined);
  }
}

/** Throws before anything is queued if `work` cannot be called. */
export function checkWork(work: unknown): void {
  if (typeof work !== 'function') throw new BaristaError('ERR_OPTION', 'run takes a function');
}
