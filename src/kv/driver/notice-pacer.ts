import type { Cancel } from '../../base/time.js';
import type { DriverContext } from './context.js';

/** A pause lasts this many ticks, unless no write arrives in one of them. */
const TICK_MS = 10;
const PAUSE_TICKS = 3;
/**
 * If writes stop during this many pauses in a row, the next one begins only after a multiple of `unpacedWrites`. On a
 * busy machine, a few pauses stall by chance.
 */
const STALLS_MAX = 8;
const BACKOFF_FACTOR = 64;
/** There are no pauses while callers wait for replication at least once in this multiple of `unpacedWrites`. */
const AWAITED_FACTOR = 32;

interface UpdatePacerParts extends Pick<DriverContext, 'timers' | 'settings'> {
  /** True if no neighbour has answered its last notice yet. */
  isNotifying(): boolean;
  notify(): void;
}

/**
 * Decides when a replica announces the writes that it accepts.
 *
 * Each update notice costs a neighbour a pull and a flush. So a replica whose writes keep arriving while notices are in
 * flight pauses between its notices, and many writes share that cost. Any other write is announced at once.
 *
 * All links share one pause. Otherwise a neighbour would often be ahead of another, which would pull from both.
 */
export class UpdatePacer {
  readonly #parts: UpdatePacerParts;
  /** How many more writes may arrive during a notice before a pause begins. */
  #unpaced: number;
  /** Null outside a pause. */
  #cancelTick: Cancel | null = null;
  #isWrittenInTick = false;
  #stalls = 0;
  /** The number of writes since a caller last waited for replication. */
  #sinceAwaited = Number.POSITIVE_INFINITY;

  constructor(parts: UpdatePacerParts) {
    this.#parts = parts;
    this.#unpaced = parts.settings.unpacedWrites;
  }

  /** Announces a write, now or at the end of the current pause. */
  accepted(): void {
    this.#sinceAwaited += 1;
    if (this.#cancelTick !== null) {
      this.#isWrittenInTick = true;
      return;
    }

    const isBusy = this.#parts.isNotifying();
    this.#parts.notify();
    if (!isBusy) return;
    if (this.#unpaced > 0) this.#unpaced -= 1;
    else this.#pause(PAUSE_TICKS);
  }

  /** Ends the pause, because a caller waits until its write is replicated. Frequent callers prevent all pauses. */
  hurry(): void {
    if (this.#sinceAwaited === 0) return;
    const { unpacedWrites } = this.#parts.settings;
    const frequent = AWAITED_FACTOR * unpacedWrites;
    this.#unpaced = Math.max(this.#unpaced, this.#sinceAwaited <= frequent ? frequent : unpacedWrites);
    this.#sinceAwaited = 0;

    if (this.#cancelTick === null) return;
    this.close();
    this.#parts.notify();
  }

  close(): void {
    this.#cancelTick?.();
    this.#cancelTick = null;
  }

  #pause(ticks: number): void {
    this.#isWrittenInTick = false;
    this.#cancelTick = this.#parts.timers.after(TICK_MS, () => this.#tick(ticks - 1));
  }

  #tick(ticksLeft: number): void {
    this.#cancelTick = null;
    const hasStalled = !this.#isWrittenInTick;
    if (!hasStalled && ticksLeft > 0) return this.#pause(ticksLeft);

    // Clients that watch for each write at a neighbour stop writing in every pause, which then only delays them.
    this.#stalls = hasStalled ? this.#stalls + 1 : 0;
    if (this.#stalls >= STALLS_MAX) this.#unpaced = BACKOFF_FACTOR * this.#parts.settings.unpacedWrites;
    if (!hasStalled) this.#pause(PAUSE_TICKS);
    this.#parts.notify();
  }
}
