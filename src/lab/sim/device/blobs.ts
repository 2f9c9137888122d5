import { BaristaError } from '../../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../../base/outcome.js';
import type { Random } from '../../../base/random.js';
import type { BlobPort } from '../../../device/attachments/core/records.js';
import type { SimProcess } from '../process.js';
import type { Scheduler } from '../scheduler.js';

/** The longest transaction, in milliseconds. */
const TRANSACTION_MS = 3;

export const OVER_QUOTA = new BaristaError('ERR_STORAGE', 'the storage is full');

export type BlobData = ReadonlyMap<string, Uint8Array>;

/** The blobs that the tabs of a device share. It runs their transactions in order, on virtual time. */
export class SimBlobs {
  /** The storage is full once the blocks of content have this many bytes; 0: never. */
  quotaBytes = 0;
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  readonly #isFull: () => boolean;
  #data = new Map<string, Uint8Array>();
  /** The earlier values of the blobs that have changed since the last durable transaction. */
  #undo: (readonly [name: string, before: Uint8Array | undefined])[] = [];
  #busyUntil = 0;
  /** Changes when transactions in flight are discarded. */
  #epoch = 0;

  constructor(scheduler: Scheduler, random: Random, isFull: () => boolean) {
    [this.#scheduler, this.#random, this.#isFull] = [scheduler, random, isFull];
  }

  get data(): BlobData {
    return this.#data;
  }

  get isOverQuota(): boolean {
    let bytes = 0;
    if (this.quotaBytes > 0) for (const [name, { length }] of this.#data) if (name.startsWith('b/')) bytes += length;
    return bytes > 0 && bytes >= this.quotaBytes;
  }

  /** The port of one tab. A transaction that a killed tab has begun may still complete. */
  portOf(process: SimProcess): BlobPort {
    const run = <T>(done: Done<T>, transact: () => Outcome<T>): void => {
      const [{ now }, epoch] = [this.#scheduler, this.#epoch];
      this.#busyUntil = Math.max(this.#busyUntil, now) + this.#random.below(TRANSACTION_MS);
      this.#scheduler.after(this.#busyUntil - now, () => {
        if (epoch !== this.#epoch || (process.isDead && this.#random.below(2) === 0)) return;
        const outcome = transact();
        process.run(() => done(outcome));
      });
    };
    const under = (prefix: string) => [...this.#data].filter(([name]) => name.startsWith(prefix));
    return {
      put: (name, bytes, isDurable, done) =>
        run(done, () => {
          if (this.#isFull() || this.isOverQuota) return fail(OVER_QUOTA);
          this.#undo = isDurable ? [] : [...this.#undo, [name, this.#data.get(name)]];
          this.#data.set(name, bytes);
          return succeed(undefined);
        }),
      list: (prefix, done) => run(done, () => succeed(under(prefix).map(([, bytes]) => bytes))),
      delete: (prefix, done) =>
        run(done, () => {
          for (const blob of under(prefix)) if (this.#data.delete(blob[0])) this.#undo.push(blob);
          return succeed(undefined);
        }),
    };
  }

  /** Notes a durable transaction on the rest of the storage, which flushes the earlier ones here too. */
  flush(): void {
    this.#undo = [];
  }

  replace(data: BlobData): void {
    [this.#data, this.#undo] = [new Map(data), []];
    this.#epoch += 1;
  }

  /** Deletes all blobs, also under open tabs. */
  erase(): void {
    [this.#data, this.#undo] = [new Map(), []];
  }

  /** Undoes some of the latest changes. Call it only while no tab is open. */
  losePower(): void {
    for (const [name, before] of this.#undo.slice(this.#random.below(this.#undo.length + 1)).reverse()) {
      if (before === undefined) this.#data.delete(name);
      else this.#data.set(name, before);
    }
    this.replace(this.#data);
  }
}
