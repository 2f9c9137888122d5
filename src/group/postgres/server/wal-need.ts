import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Lsn } from '../failover/timeline.js';

/** A replay that has not advanced for this many milliseconds is not on its way to streaming. */
const STALLED_MS = 5_000;
/** A server that exits within this many milliseconds of each start is not recovering. */
const STARTING_MS = 2_000;
/** The milliseconds between two looks at the WAL that a copy has received. */
const LOOK_MS = 1_000;

const SEGMENT = /^[0-9A-F]{24}$/;

/** Tracks which of the primary's WAL this member will need, from the start of a copy or a rewind until it streams. */
export class WalNeed {
  readonly #stagedWal: string;
  #from: Lsn = 0;
  #isRebuilding = false;
  #lookedAt = Number.NEGATIVE_INFINITY;
  #startedAt = 0;
  #replayed: Lsn | null = null;
  /** When the member last came closer to streaming. */
  #advancedAt = Number.NEGATIVE_INFINITY;

  /** `staged` is the folder in which a copy is built. */
  constructor(staged: string) {
    this.#stagedWal = join(staged, 'pg_wal');
  }

  /** Runs a copy or a rewind. `from` is a position that the primary has already passed. */
  async during(from: Lsn, rebuild: () => Promise<void>): Promise<void> {
    [this.#from, this.#isRebuilding] = [from, true];
    try {
      await rebuild();
      this.#advancedAt = performance.now();
    } finally {
      this.#isRebuilding = false;
    }
  }

  /** Call it for each new run of the server. */
  started(): void {
    this.#startedAt = performance.now();
  }

  /** Notes the position of a standby that accepts queries. */
  observe(replayed: Lsn, isStreaming: boolean): void {
    if (!isStreaming && replayed !== this.#replayed) this.#advancedAt = performance.now();
    this.#replayed = replayed;
  }

  /** The start of the needed WAL, or an earlier position; undefined if none is needed. `isClosed`: the standby has not opened. */
  from(isClosed: boolean): Lsn | undefined {
    const now = performance.now();
    if (this.#isRebuilding && now >= this.#lookedAt + LOOK_MS) {
      this.#lookedAt = now;
      this.#from = Math.max(this.#from, this.#received());
    }
    const isRecovering = isClosed && now >= this.#startedAt + STARTING_MS;
    return this.#isRebuilding || isRecovering || now < this.#advancedAt + STALLED_MS ? this.#from : undefined;
  }

  /** `pg_basebackup` streams WAL beside the data, so a long copy does not need all WAL since its start. */
  #received(): Lsn {
    try {
      const names = readdirSync(this.#stagedWal).filter((name) => SEGMENT.test(name));
      // The newest segment may be incomplete, and the standby may request the one before it again.
      const name = names.sort().at(-2);
      if (name === undefined) return 0;
      const { size } = statSync(join(this.#stagedWal, name));
      return Number.parseInt(name.slice(8, 16), 16) * 2 ** 32 + Number.parseInt(name.slice(16), 16) * size;
    } catch {
      // The copy has no WAL yet, or has just been moved into place.
      return 0;
    }
  }
}
