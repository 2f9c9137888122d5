import { BaristaError } from '../../base/errors.js';
import {
  type Change as CoreChange,
  cursorBehind,
  type WatchCursor,
  type WatchFrom,
  type WatchReply,
} from '../../kv/core/messages/watch.js';
import { onAbort } from '../on-abort.js';
import type { Change, Watch } from './calls.js';
import { WATCH_SLICE_MS } from './limits.js';
import { missingWrites } from './missing-writes.js';
import { encodeWatchCursor } from './watch-cursor.js';

type Reply = WatchReply<Uint8Array>;

export interface WatchSteps<V> {
  /**
   * Requests the next changes. The replica may wait up to `budgetMs` before replying. Rejects when the signal fires.
   */
  ask(from: WatchFrom, budgetMs: number, signal: AbortSignal): Promise<Reply>;
  /** Converts a change for the program, and records it as read. Null if it is not delivered. */
  read(change: CoreChange<Uint8Array>): Change<V> | null;
  /** Cancels a request that is still waiting at the replica, without waiting for the reply. */
  forget(from: WatchFrom): void;
}

export interface WatchScope {
  readonly cluster: string;
  readonly prefix: string;
  readonly signal: AbortSignal | undefined;
}

/** Iterates over changes, and requests more once the program has consumed the last one. */
export class SessionWatch<V> implements Watch<V> {
  readonly #steps: WatchSteps<V>;
  readonly #scope: WatchScope;
  readonly #started: Promise<void>;
  /** The position after the last change that the program received. */
  #position: WatchCursor | null;
  /** Aborts the request in flight. All requests share one controller, since controllers are expensive. */
  readonly #closing = new AbortController();
  #isClosed = false;
  #isIterated = false;

  /** Requests the starting position immediately, unless `from` is a cursor. */
  constructor(steps: WatchSteps<V>, from: WatchFrom, scope: WatchScope) {
    this.#steps = steps;
    this.#scope = scope;
    this.#position = from.kind === 'cursor' ? from.cursor : null;
    this.#started = from.kind === 'cursor' ? Promise.resolve() : this.#begin(from);
    // The loop over the changes reports this error.
    this.#started.catch(() => undefined);
  }

  get cursor(): string | null {
    return this.#position === null ? null : encodeWatchCursor(this.#position, this.#scope);
  }

  begun(): Promise<void> {
    return this.#started;
  }

  close(): void {
    this.#isClosed = true;
    this.#closing.abort();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Change<V>, undefined> {
    if (this.#isIterated) {
      throw new BaristaError('ERR_OPTION', 'a watch can be iterated only once: start another from its cursor');
    }
    this.#isIterated = true;
    try {
      await this.#started;
      while (!this.#isClosed) {
        const position = this.#position as WatchCursor;
        const { changes, cursor } = await this.#ask({ kind: 'cursor', cursor: position }, WATCH_SLICE_MS);
        let before = position;
        for (const [i, change] of changes.entries()) {
          const given = this.#steps.read(change);
          before = cursorBehind(before, cursor, change, changes[i + 1]);
          this.#position = before;
          if (given !== null) yield given;
          if (this.#isClosed) return undefined;
        }
        this.#position = cursor;
      }
    } catch (thrown) {
      if (!this.#isClosed) throw thrown;
    }
    return undefined;
  }

  async #begin(from: WatchFrom): Promise<void> {
    const { cursor } = await this.#ask(from, 0);
    this.#position = cursor;
  }

  async #ask(from: WatchFrom, budgetMs: number): Promise<Extract<Reply, { kind: 'changes' }>> {
    const { signal } = this.#scope;
    const ending = this.#closing;
    const abort = (): void => ending.abort(signal?.reason);
    if (signal?.aborted === true) abort();
    const stopListening = onAbort(signal, abort);
    try {
      const reply = await this.#steps.ask(from, budgetMs, ending.signal);
      if (reply.kind === 'changes') return reply;
      throw missingWrites(`cannot continue the watch: no responding replica has ${reply.missing}`, reply);
    } finally {
      stopListening();
      if (ending.signal.aborted && budgetMs > 0) this.#steps.forget(from);
    }
  }
}
