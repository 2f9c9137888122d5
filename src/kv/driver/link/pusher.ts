import { type Done, succeed } from '../../../base/outcome.js';
import type { Clock } from '../../../base/time.js';
import type { Contact } from './contact.js';

/** The shortest interval between periodic pushes to a peer that cannot pull, in milliseconds. */
const PUSH_MS = 5_000;

/** Pushes writes to a peer that cannot pull. One push runs at a time, because the peer takes a second for the end of the first. */
export class Pusher {
  readonly #contact: Pick<Contact, 'pushes'>;
  readonly #clock: Clock;
  readonly #send: (done: Done<void>) => void;
  /** When writes were last pushed. */
  #pushedAt = 0;
  /** True if a periodic push was requested, and no push has begun since. */
  #isOwed = false;
  /** The callers that need another push after the one in progress; null if none is in progress. */
  #next: Done<void>[] | null = null;

  constructor(contact: Pick<Contact, 'pushes'>, clock: Clock, send: (done: Done<void>) => void) {
    this.#contact = contact;
    this.#clock = clock;
    this.#send = send;
  }

  get pushedAt(): number {
    return this.#pushedAt;
  }

  /** Pushes all that the replica holds now, unless the peer can pull. */
  push(done: Done<void>): void {
    this.#isOwed = false;
    if (!this.#contact.pushes) return done(succeed(undefined));
    if (this.#next !== null) {
      this.#next.push(done);
      return;
    }
    this.#next = [];
    this.#send((outcome) => {
      const next = this.#next ?? [];
      this.#next = null;
      this.#pushedAt = this.#clock.now();
      done(outcome);
      if (next.length === 0) return;
      this.push((again) => {
        for (const waiting of next) waiting(again);
      });
    });
  }

  /** The periodic push, which takes the place of the peer's periodic pull. It may be put off until `pushIfOwed`. */
  pushSoon(): void {
    this.#isOwed = true;
    this.pushIfOwed();
  }

  pushIfOwed(): void {
    if (!this.#isOwed || this.#next !== null) return;
    if (Math.abs(this.#clock.now() - this.#pushedAt) >= PUSH_MS) this.push(() => undefined);
  }
}
