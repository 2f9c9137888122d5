import { BaristaError } from '../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { Cancel, Timers } from '../../base/time.js';
import { type GuessedBatch, IMPORT_REQUESTS_MAX, type ImportReply } from '../core/messages/bundle.js';
import type { PullBatch, PullRequest, UpdateNotice } from '../core/messages/messages.js';
import type { DriverContext } from './context.js';
import type { PullSource } from './link/ports.js';

/** The longest time for which a request may be queued behind the sender's download, in milliseconds. */
const QUEUED_MS_MAX = 45_000;

/**
 * The sender of an import, as a pull sees it. Each of its calls answers one request, and is held until its reply can carry
 * the next. A peer that pushes numbered batches takes several requests in one reply, which keeps a distant link busy.
 */
export class ImportSource<Op> implements PullSource<Op> {
  /** The batch that came with the offer, until the pull takes it. */
  guess: GuessedBatch<Op> | null = null;
  readonly #number: number;
  readonly #isLive: boolean;
  readonly #timers: Timers;
  readonly #clock: DriverContext['clock'];
  readonly #partTimeoutMs: number;
  /** The sender's latest call, until it has its reply. */
  #caller: Done<ImportReply> | null;
  /** The number of requests so far, the unanswered ones by their index, and those that no reply has carried yet. */
  #count = 0;
  readonly #asked = new Map<number, Done<PullBatch<Op>>>();
  readonly #unsent: PullRequest[] = [];
  #isPipelined = false;
  /** Why no request is answered any more; null if they are. */
  #failure: BaristaError | null = null;
  /** Set once the pull has ended. The calls that are still in flight get the same reply. */
  #ended: { readonly reply: Outcome<ImportReply>; readonly forget: () => void } | null = null;
  #cancelTimeout: Cancel | null = null;
  /** When the last request was made, or the last part arrived. */
  #movedAt = 0;

  constructor(number: number, isLive: boolean, context: DriverContext, caller: Done<ImportReply>) {
    const { settings, timers, clock } = context;
    this.#number = number;
    this.#timers = timers;
    this.#clock = clock;
    this.#partTimeoutMs = isLive ? settings.livePartTimeoutMs : settings.importPartTimeoutMs;
    this.#isLive = isLive;
    this.#caller = caller;
  }

  takeGuess(): GuessedBatch<Op> | null {
    const { guess } = this;
    this.guess = null;
    return guess;
  }

  pull(request: PullRequest, _timeoutMs: number, done: Done<PullBatch<Op>>): void {
    if (this.#failure !== null) return done(fail(this.#failure));
    this.#asked.set(this.#count++, done);
    this.extend();
    if (!this.#isPipelined) this.#reply(succeed({ number: this.#number, request }));
    // The requests of one step share a reply.
    else if (this.#unsent.push(request) === 1) this.#timers.soon(() => this.#sendUnsent());
  }

  /** Restarts the timeout for the next part. */
  extend(): void {
    this.#movedAt = this.#clock.now();
    this.#restartTimeout();
  }

  /** Restarts it although nothing has arrived. Without a limit, a long download would hide that the push has stalled. */
  allowForQueue(): void {
    if (Math.abs(this.#clock.now() - this.#movedAt) < QUEUED_MS_MAX) this.#restartTimeout();
  }

  #restartTimeout(): void {
    this.#cancelTimeout?.();
    if (this.#asked.size === 0) return this.#ended?.forget();
    this.#cancelTimeout = this.#timers.after(this.#partTimeoutMs, () => {
      const message = `the next part of the bundle did not arrive within ${this.#partTimeoutMs} ms`;
      this.#fail(new BaristaError('ERR_TIMEOUT', message));
    });
  }

  news(_news: UpdateNotice, _timeoutMs: number, done: Done<void>): void {
    done(succeed(undefined));
  }

  /** Takes the answer to the request with this index. Without pipelining there is only one request, and no index. */
  answer(batch: Outcome<PullBatch<Op>>, index: number | undefined, caller: Done<ImportReply>): void {
    const at = this.#isPipelined ? (index ?? -1) : this.#count - 1;
    const asked = this.#asked.get(at);
    if (asked === undefined) {
      const message = `import ${this.#number} already has a call in flight`;
      return caller(fail(new BaristaError('ERR_PROTOCOL', message)));
    }
    this.#asked.delete(at);
    this.extend();
    if (this.#ended !== null) return caller(this.#ended.reply);

    this.#sendRequests();
    this.#caller = caller;
    this.#isPipelined ||= this.#isLive && batch.ok && batch.value.number !== undefined;
    asked(batch);
    this.#sendUnsent();
  }

  /** Reports the end of the pull to the sender. Calls `forget` once no further call is expected. */
  end(outcome: Outcome<void>, forget: () => void): void {
    const reply = outcome.ok ? succeed({ number: this.#number, request: null }) : outcome;
    this.#ended = { reply, forget };
    this.#unsent.length = 0;
    if (this.#caller !== null || !outcome.ok) this.#asked.clear();
    this.extend();
    this.#reply(reply);
  }

  close(): void {
    this.#fail(new BaristaError('ERR_CLOSED', 'the replica is shutting down'));
  }

  #fail(error: BaristaError): void {
    const asked = [...this.#asked.values()];
    this.#failure = error;
    this.#asked.clear();
    this.extend();
    for (const done of asked) done(fail(error));
  }

  #sendUnsent(): void {
    if (this.#unsent.length > 0) this.#sendRequests();
  }

  /** Answers the held call, if there is one, with the unsent requests. There may be none. */
  #sendRequests(): void {
    if (this.#caller === null) return;
    const index = this.#count - this.#unsent.length;
    const requests = this.#unsent.splice(0, IMPORT_REQUESTS_MAX);
    this.#reply(succeed({ number: this.#number, request: null, requests, index }));
  }

  #reply(outcome: Outcome<ImportReply>): void {
    const caller = this.#caller;
    this.#caller = null;
    caller?.(outcome);
  }
}
