import { lossyTextOf } from '../../base/byte-codec.js';
import type { ClientId } from '../../base/ids.js';
import { isRefused, promised } from '../../base/outcome.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import type { Driver } from '../../kv/driver/driver.js';
import type { Core } from '../../kv/driver/watch-handler.js';
import type { KvOperation } from '../../kv/machine/kv.js';

export type Part = BatchPart<KvOperation>;

/** The IDs of the clients that apply feeds begin like this. */
export const HUB_CLIENTS = 'hub-';

/** Reads and writes a replica's keys as one client, including the hub's reserved keys. */
export class LocalStore {
  readonly driver: Driver;
  /** The wall clock, in milliseconds. */
  readonly now: () => number;
  readonly #client: ClientId;
  #clientTime = 0;

  /** `name` must be unique. */
  constructor(driver: Driver, name: string, now: () => number) {
    this.driver = driver;
    this.now = now;
    this.#client = `${HUB_CLIENTS}${name}` as ClientId;
  }

  /** The replica's current core. */
  get core(): Core {
    return this.driver.feeds.core;
  }

  /** The time of day, in Unix milliseconds; null if the replica has never known it. */
  get utc(): number | null {
    return this.core.reader.claimed.utc(this.now());
  }

  /** The value that the claimed writes produce; null if there is none, or it needs a missing procedure. */
  value(key: string): Uint8Array | null {
    const { claimed } = this.core.reader;
    const found = claimed.read(key, claimed.entryOf(key), this.now());
    return found === null || isRefused(found) ? null : found.value;
  }

  text(key: string): string | null {
    const value = this.value(key);
    return value === null ? null : lossyTextOf(value);
  }

  /** Accepts a batch, or throws. The batches of one tick become visible and durable together, also at peers. */
  write(parts: readonly Part[]): void {
    const request = { client: this.#client, clientTime: ++this.#clientTime, after: 0, needs: null };
    const error = this.driver.accept({ ...request, parts }, true);
    if (error !== null) throw error;
  }

  /** Resolves once the replica's own writes so far are durable. */
  settle(): Promise<void> {
    return promised<void>(this.driver.feeds.settle);
  }
}
