import { BaristaError } from '../../base/errors.js';
import type { Clock } from '../../base/time.js';

/** The size of a test write. It grows whenever the disk has passed the test, and has then failed again. */
const TEST_BYTES = { first: 64 * 1024, factor: 4, max: 16 * 1024 * 1024 };
/** A failure this long after the last passed test, in milliseconds, has another cause. */
const RELAPSE_MS = 3_600_000;

/** The local checks of a disk. Each returns why the disk cannot take this many bytes, or null if it can. */
export interface DiskChecks {
  /** Leaves a reserve for the writes of clients. */
  readonly lacksRoom?: ((bytes: number) => string | null) | undefined;
  /** Writes and removes a file, and so also finds a quota, a read-only mount or a broken disk. */
  readonly testWrite?: ((bytes: number) => string | null) | undefined;
}

/**
 * Says whether a pull is worth its download. After the disk has failed to store something, only a local check ends the wait:
 * an attempt over the network may cost a megabyte, and attempts must be frequent to notice the cure.
 */
export class DiskRoom {
  readonly #checks: DiskChecks;
  readonly #clock: Clock;
  /** The size of the test that must pass, and of the snapshot page that must fit; null if none must. */
  #testBytes: number | null = null;
  #pageBytes: number | null = null;
  #passed = { bytes: 0, at: Number.NEGATIVE_INFINITY };

  constructor(checks: DiskChecks, clock: Clock) {
    this.#checks = checks;
    this.#clock = clock;
  }

  /** True from a failed flush until the disk has passed its test. Nothing is pulled meanwhile. */
  get isFailing(): boolean {
    return this.#testBytes !== null;
  }

  flushFailed(): void {
    const { bytes, at } = this.#passed;
    const isRelapse = Math.abs(this.#clock.now() - at) < RELAPSE_MS;
    this.#testBytes ??= isRelapse ? Math.min(TEST_BYTES.factor * bytes, TEST_BYTES.max) : TEST_BYTES.first;
  }

  /** A snapshot is of no use until it is whole, so its pages must not take the space that clients need. */
  refusalOfPage(bytes: number): BaristaError | null {
    const shortage = this.#checks.lacksRoom?.(bytes) ?? null;
    this.#pageBytes = shortage === null ? null : bytes;
    return shortage === null ? null : new BaristaError('ERR_NO_ROOM', `there is no room for its snapshot: ${shortage}`);
  }

  /** Repeats the checks that have failed. `isPaged` is true if the peer would send a snapshot. */
  refusal(isPaged: boolean): BaristaError | null {
    const bytes = this.#testBytes;
    if (bytes !== null) {
      const fault = this.#checks.testWrite?.(bytes) ?? null;
      if (fault !== null) return new BaristaError('ERR_STORAGE', `the disk cannot store its writes: ${fault}`);
      this.#testBytes = null;
      this.#passed = { bytes, at: this.#clock.now() };
    }
    return isPaged && this.#pageBytes !== null ? this.refusalOfPage(this.#pageBytes) : null;
  }
}
