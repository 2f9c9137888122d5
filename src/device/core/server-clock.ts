import { CLOCK_ERROR_MS } from '../../base/limits.js';
import type { Clock } from '../../base/time.js';

/** A smaller change of a clock or of the offset is noise. */
const STEP_MS = 5_000;

export interface ServerClockParts {
  readonly clock: Clock;
  /** A monotonic clock, which may stop while the device sleeps. Without one, no step is noticed. */
  readonly steady: (() => number) | undefined;
  /** The offset in the storage, which all tabs share. */
  readonly stored: () => number;
  /** The estimate has jumped. `isGuess`: by a step that only a server can tell from a sleep. It must not read the clock. */
  readonly jumped: (isGuess: boolean) => void;
}

/** Estimates the servers' time of day from the device's clock, also when that is set while the device is offline. */
export class ServerClock {
  readonly #parts: ServerClockParts;
  #offset = 0;
  /** The stored offset at the last reading, and the last one that this instance has tried to store. */
  #stored = 0;
  #proposed: number | null = null;
  /** The wall clock minus the monotonic clock at the last reading. */
  #origin: number | null = null;
  /** The last step, if it was taken for a sleep; else 0. */
  #slept = 0;
  /** The earliest wall-clock time that is known to follow both this instance's start and the last clock step. */
  #unbrokenFrom = Number.POSITIVE_INFINITY;

  constructor(parts: ServerClockParts) {
    this.#parts = parts;
  }

  /** The time of day minus the device's clock. */
  get offset(): number {
    this.check();
    return this.#offset;
  }

  /** True if other tabs, or the next start, would use an outdated offset. */
  get isUnstored(): boolean {
    return Math.abs(this.offset - this.#stored) > STEP_MS;
  }

  /** True if the device's clock is known not to have stepped since it showed `at`. */
  isUnbrokenSince(at: number): boolean {
    this.check();
    return at >= this.#unbrokenFrom;
  }

  /** A time for measuring a round trip. */
  get steady(): number {
    return this.#parts.steady?.() ?? this.#parts.clock.now();
  }

  /** The offset for a commit. It replaces no later one when that commit ends. */
  propose(): number {
    this.#proposed = this.offset;
    return this.#proposed;
  }

  /** Takes a server's `time` from the reply to a message that left at the `steady` time `askedAt`. */
  measure(time: number, askedAt: number): void {
    this.check();
    const tripMs = this.steady - askedAt;
    const offset = time - (this.#parts.clock.now() - tripMs / 2);
    // Within the time of the round trip, the clocks cannot be told apart.
    this.#adopt(Math.abs(offset) <= tripMs / 2 + 1 ? 0 : Math.round(offset));
  }

  /** Notices a step of the device's clock, and an offset that another tab has stored. */
  check(): void {
    const { clock, steady, stored } = this.#parts;
    const origin = steady === undefined ? 0 : clock.now() - steady();
    const step = Math.round(origin - (this.#origin ?? origin));
    if (steady !== undefined && (this.#origin === null || Math.abs(step) > STEP_MS))
      this.#unbrokenFrom = Math.floor(clock.now()) - Math.min(step, 0);
    const before = this.#stored;
    const proposed = this.#proposed;
    this.#origin = origin;
    this.#stored = stored();
    const hasChanged = this.#stored !== before;
    if (hasChanged) this.#proposed = null;
    // All tabs share the clock. If another has stored an offset, it has seen the same step and allowed for it. Applying
    // the step to that offset would count it twice.
    if (hasChanged && this.#stored !== proposed) this.#adopt(this.#stored);
    else if (Math.abs(step) > STEP_MS) this.#stepped(step);
  }

  #adopt(offset: number): void {
    const isJump = Math.abs(offset - this.#offset) > STEP_MS;
    this.#offset = offset;
    this.#slept = 0;
    if (isJump) this.#parts.jumped(false);
  }

  /**
   * A step back is never a sleep, so the offset absorbs it. A step ahead counts as a sleep, unless it sets a slow clock
   * right. If the next step takes it back, it was none.
   */
  #stepped(step: number): void {
    const isSleep = step > 0 && !isAbout(step, this.#offset);
    if (!isSleep && !isAbout(-step, this.#slept)) this.#offset -= step;
    this.#slept = isSleep ? step : 0;
    this.#parts.jumped(isSleep);
  }
}

/** People set a clock to the minute. */
function isAbout(step: number, expected: number): boolean {
  return Math.abs(step - expected) < Math.min(CLOCK_ERROR_MS, expected / 2);
}
