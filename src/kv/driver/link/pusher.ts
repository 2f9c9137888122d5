import type { Origin } from '../../../base/ids.js';
import { type Done, succeed } from '../../../base/outcome.js';
import { isUnreachable } from '../../../base/retry/failures.js';
import { GUESS_BYTES_MAX, guessedRequest, guessOf } from '../../core/anti-entropy/push-guess.js';
import type { GuessedBatch, ImportReply } from '../../core/messages/bundle.js';
import type { PullRequest } from '../../core/messages/messages.js';
import type { VersionVector } from '../../core/model/version-vector.js';
import type { ImportConnection } from '../../core/ports/connections.js';
import type { DriverContext } from '../context.js';
import type { Contact } from './contact.js';
import type { LinkSteps } from './ports.js';
import { delayWhileStuck } from './rejections.js';

/** The shortest interval between periodic pushes to a peer that cannot pull, in milliseconds. */
const PUSH_MS = 5_000;
/** A guess has no report and no comparison, so the peer gets to ask at least this often, in milliseconds. */
const GUESSING_MS = 300_000;

interface PusherParts<Op> extends Pick<DriverContext, 'clock'> {
  readonly connection: ImportConnection<Op>;
  readonly steps: Pick<LinkSteps<Op>, 'push' | 'serve' | 'bytesOf'>;
  readonly contact: Pick<Contact, 'pushes' | 'pushEnded'>;
  /** See `Link`. */
  readonly holdings: {
    readonly held: readonly [Origin, VersionVector] | null;
    holds(origin: Origin, vector: VersionVector): void;
  };
}

/** Pushes writes to a peer that cannot pull. One push runs at a time, because the peer takes a second for the end of the first. */
export class Pusher<Op> {
  readonly #parts: PusherParts<Op>;
  /** When writes were last pushed. */
  #pushedAt = 0;
  /** True if a periodic push was requested, and no push has begun since. */
  #isOwed = false;
  /** The callers that need another push after the one in progress; null if none is in progress. */
  #next: Done<void>[] | null = null;
  /** The first request of the last push that had one; null if a push has failed since. */
  #asked: { readonly request: PullRequest; readonly at: number } | null = null;
  /** Set while the peer is reached and takes nothing: since when, and the time of the last attempt. */
  #stuck: { readonly since: number; readonly at: number } | null = null;
  /** When the offer left that has no reply yet; null if there is none. */
  offeredAt: number | null = null;

  constructor(parts: PusherParts<Op>) {
    this.#parts = parts;
  }

  get pushedAt(): number {
    return this.#pushedAt;
  }

  get isPushing(): boolean {
    return this.#next !== null;
  }

  /** Pushes all that the replica holds now, unless the peer can pull. */
  push(done: Done<void>): void {
    const { contact, clock } = this.#parts;
    if (contact.pushes && this.#next !== null) return void this.#next.push(done);
    if (contact.pushes && this.#isBackingOff) {
      this.#isOwed = true;
      return done(succeed(undefined));
    }
    // A periodic push lets the peer ask for a report.
    const mayGuess = !this.#isOwed;
    this.#isOwed = false;
    if (!contact.pushes) return done(succeed(undefined));
    this.#next = [];
    const begunAt = clock.now();
    this.#guess(mayGuess, (guess) =>
      this.#send(guess, (outcome) => {
        const next = this.#next ?? [];
        this.#next = null;
        // A push that a dead connection has held up need not wait again.
        this.#pushedAt = !outcome.ok && isUnreachable(outcome.error.code) ? begunAt : clock.now();
        if (!outcome.ok) this.#asked = null;
        const isStuck = !outcome.ok && !isUnreachable(outcome.error.code);
        this.#stuck = isStuck ? { since: this.#stuck?.since ?? clock.now(), at: clock.now() } : null;
        this.#isOwed ||= isStuck;
        contact.pushEnded(outcome);
        done(outcome);
        if (next.length === 0) return;
        this.push((again) => {
          for (const waiting of next) waiting(again);
        });
      }),
    );
  }

  /** Ends the backoff. */
  retry(): void {
    this.#stuck = null;
  }

  get #isBackingOff(): boolean {
    const stuck = this.#stuck;
    return stuck !== null && Math.abs(this.#parts.clock.now() - stuck.at) < delayWhileStuck(stuck.at - stuck.since);
  }

  /** The periodic push, which takes the place of the peer's periodic pull. It may be put off until `pushIfOwed`. */
  pushSoon(): void {
    this.#isOwed = true;
    this.pushIfOwed();
  }

  pushIfOwed(): void {
    if (!this.#isOwed || this.#next !== null) return;
    if (Math.abs(this.#parts.clock.now() - this.#pushedAt) >= PUSH_MS) this.push(() => undefined);
  }

  /** Answers the request that the peer is expected to make, if the answer is small. */
  #guess(mayGuess: boolean, done: (guess: GuessedBatch<Op> | null) => void): void {
    const { steps, holdings, clock } = this.#parts;
    const asked = this.#asked;
    const [origin, held] = holdings.held ?? [];
    if (!mayGuess || asked === null || held === undefined || origin !== asked.request.from) return done(null);
    const request = Math.abs(clock.now() - asked.at) < GUESSING_MS ? guessedRequest(asked.request, held) : null;
    if (request === null) return done(null);
    steps.serve(request, (served) =>
      done(served.ok && steps.bytesOf(served.value) <= GUESS_BYTES_MAX ? guessOf(request, served.value) : null),
    );
  }

  #send(guess: GuessedBatch<Op> | null, done: Done<void>): void {
    const { connection, steps, holdings, clock } = this.#parts;
    const offered =
      (next: Done<ImportReply>): Done<ImportReply> =>
      (reply) => {
        this.offeredAt = null;
        if (reply.ok && reply.value.request !== null) this.#asked = { request: reply.value.request, at: clock.now() };
        else if (reply.ok && guess !== null && holdings.held !== null)
          holdings.holds(holdings.held[0], holdings.held[1].join(guess.batch.seen));
        next(reply);
      };
    const guessing: Omit<ImportConnection<Op>, 'close'> = {
      beginImport: (offer, timeoutMs, next) => {
        this.offeredAt = clock.now();
        connection.beginImport(guess ? { ...offer, seen: guess.batch.seen, guess } : offer, timeoutMs, offered(next));
      },
      importBatch: (batch, timeoutMs, next) => connection.importBatch(batch, timeoutMs, next),
    };
    steps.push(guessing, done);
  }
}
