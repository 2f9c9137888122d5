import { BaristaError } from '../../base/errors.js';
import { type Done, fail, type Outcome } from '../../base/outcome.js';
import { RingMap } from '../../base/ring-map.js';
import type { Cancel, Timers } from '../../base/time.js';

/** A call is cancelled after this many milliseconds without a waiting client. */
const ABANDONED_MS = 15_000;
/** A result that no client was waiting for is kept for this many milliseconds. */
const KEPT_MS = 10_000;

/** The work behind a call. */
export interface Work {
  /** Cancels the work, which then fails. */
  readonly end: () => void;
  /** False while the work is queued. Queued work is cancelled when its last waiter times out. */
  readonly isRunning: () => boolean;
  /** The error for a waiter that times out. */
  readonly timeoutError: () => BaristaError;
  /** True if the work must not be repeated, so its outcome is kept for retries. */
  readonly isKept: boolean;
  /** Returns true while the client may still retry, however late; absent: the outcome expires after `KEPT_MS`. */
  readonly isWanted?: () => boolean;
}

interface Call<T> {
  waiting: readonly ((outcome: Outcome<T>) => void)[];
  work: Work | null;
  outcome: Outcome<T> | null;
  cancel: Cancel;
}

const NOTHING: Cancel = () => undefined;
const NOT_STARTED = new BaristaError('ERR_SQL_BUSY', 'the statement has not started');

/** The typical number of calls in flight per client. */
const FEW = 4;
/** Idle clients are not evicted below this count. */
const CLIENTS_KEPT = 1_000;

/** Identifies a call across retries. */
export interface CallName {
  readonly client: string;
  readonly clientTime: number;
}

/** Deduplicates retries: a call that arrives again while in flight joins the first attempt. */
export class JoinedCalls<T> {
  readonly #timers: Pick<Timers, 'after'>;
  /** By client, its calls by client time. */
  readonly #clients = new Map<string, RingMap<Call<T>>>();
  /** The number of clients at which the idle ones are evicted. */
  #clientsMax = CLIENTS_KEPT;

  constructor(timers: Pick<Timers, 'after'>) {
    this.#timers = timers;
  }

  has({ client, clientTime }: CallName): boolean {
    return this.#clients.get(client)?.get(clientTime) !== undefined;
  }

  /** The outcome that is kept for a retry of the call; null if there is none. */
  keptFor({ client, clientTime }: CallName): Outcome<T> | null {
    return this.#clients.get(client)?.get(clientTime)?.outcome ?? null;
  }

  #callsOf(client: string): RingMap<Call<T>> {
    const known = this.#clients.get(client);
    if (known !== undefined) return known;
    if (this.#clients.size >= this.#clientsMax) {
      for (const [name, calls] of this.#clients) if (calls.size === 0) this.#clients.delete(name);
      this.#clientsMax = Math.max(CLIENTS_KEPT, 2 * this.#clients.size);
    }
    const calls = new RingMap<Call<T>>(FEW);
    this.#clients.set(client, calls);
    return calls;
  }

  /** Waits for the call's work, which `begin` starts on the first attempt. Fails after `budgetMs`. */
  join({ client, clientTime }: CallName, budgetMs: number, done: Done<T>, begin: (done: Done<T>) => Work): void {
    const calls = this.#callsOf(client);
    const known = calls.get(clientTime);
    const forget = (): void => void calls.take(clientTime);
    if (known?.outcome != null) return done(known.outcome);
    const call: Call<T> = known ?? { waiting: [], work: null, outcome: null, cancel: NOTHING };
    call.cancel();
    const cancel = this.#timers.after(budgetMs, () => {
      call.waiting = call.waiting.filter((other) => other !== answered);
      const timeoutError = call.work?.timeoutError() ?? NOT_STARTED;
      if (call.waiting.length === 0) {
        if (call.work?.isRunning() === true) {
          call.cancel = this.#timers.after(ABANDONED_MS, () => call.work?.end());
        } else {
          forget();
          call.work?.end();
        }
      }
      done(fail(timeoutError));
    });
    const answered = (outcome: Outcome<T>): void => {
      cancel();
      done(outcome);
    };
    call.waiting = [...call.waiting, answered];
    if (known !== undefined) return;
    calls.add(clientTime, call);
    call.work = begin((outcome) => this.#finish(call, outcome, forget));
  }

  #finish(call: Call<T>, outcome: Outcome<T>, forget: () => void): void {
    call.cancel();
    const { waiting } = call;
    call.waiting = [];
    if (!outcome.ok || (waiting.length > 0 && call.work?.isKept !== true)) forget();
    else {
      call.outcome = outcome;
      const expire = (): void => {
        if (call.work?.isWanted?.() === true) call.cancel = this.#timers.after(KEPT_MS, expire);
        else forget();
      };
      call.cancel = this.#timers.after(KEPT_MS, expire);
    }
    for (const answer of waiting) answer(outcome);
  }
}
