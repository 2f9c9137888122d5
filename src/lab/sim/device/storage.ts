import { BaristaError } from '../../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../../base/outcome.js';
import type { Random } from '../../../base/random.js';
import type { Records, StorageCommit, StoragePort } from '../../../device/core/storage.js';
import type { SimProcess } from '../process.js';
import type { Scheduler } from '../scheduler.js';

/** The most commits that a power failure undoes. */
const UNFLUSHED_MAX = 4;
/** The longest transaction, in milliseconds, on a healthy and on a slow storage. */
const TRANSACTION_MS = 3;
const SLOW_TRANSACTION_MS = 400;

const FULL = new BaristaError('ERR_STORAGE', 'the storage is full');

export interface DeviceData {
  highest: number;
  readonly outbox: Map<number, string>;
  readonly journal: Map<number, string>;
  readonly pages: Map<string, string>;
}

function emptyData(): DeviceData {
  return { highest: 0, outbox: new Map(), journal: new Map(), pages: new Map() };
}

function copyOf({ highest, outbox, journal, pages }: DeviceData): DeviceData {
  return { highest, outbox: new Map(outbox), journal: new Map(journal), pages: new Map(pages) };
}

/** The storage that the tabs of a device share. It runs their transactions in order, on virtual time. */
export class SimDeviceStorage {
  isFull = false;
  isSlow = false;
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  #data = emptyData();
  /** For each of the latest commits, the steps that undo it. */
  #undo: (() => void)[][] = [];
  #busyUntil = 0;
  /** Changes when transactions in flight are discarded. */
  #epoch = 0;

  constructor(scheduler: Scheduler, random: Random) {
    this.#scheduler = scheduler;
    this.#random = random;
  }

  /** The port of one tab. A transaction that a killed tab has begun may still complete. */
  portOf(process: SimProcess): StoragePort {
    const run = <T>(done: Done<T>, transact: () => Outcome<T>): void => {
      const [{ now }, epoch] = [this.#scheduler, this.#epoch];
      const tookMs = this.#random.below(this.isSlow ? SLOW_TRANSACTION_MS : TRANSACTION_MS);
      this.#busyUntil = Math.max(this.#busyUntil, now) + tookMs;
      this.#scheduler.after(this.#busyUntil - now, () => {
        if (epoch !== this.#epoch || (process.isDead && this.#random.below(2) === 0)) return;
        const outcome = transact();
        process.run(() => done(outcome));
      });
    };
    const after = (records: ReadonlyMap<number, string>, number: number): Records =>
      [...records].filter(([at]) => at > number).sort((a, b) => a[0] - b[0]);
    return {
      append: (record, done) => run(done, () => this.#append(record)),
      load: (outbox, journal, done) =>
        run(done, () =>
          succeed({ outbox: after(this.#data.outbox, outbox), journal: after(this.#data.journal, journal) }),
        ),
      pages: (ids, done) => run(done, () => succeed(ids.map((id) => this.#data.pages.get(id)))),
      commit: (commit, done) => run(done, () => this.#commit(commit)),
    };
  }

  copy(): DeviceData {
    return copyOf(this.#data);
  }

  /** Replaces all data. Call it only while no tab is open. */
  replace(data: DeviceData): void {
    [this.#data, this.#undo] = [copyOf(data), []];
    this.#epoch += 1;
  }

  /** Deletes all data, also under open tabs, as a browser may. */
  erase(): void {
    [this.#data, this.#undo] = [emptyData(), []];
  }

  /** Undoes some of the latest commits. Call it only while no tab is open. */
  losePower(): void {
    const lost = this.#undo.slice(this.#random.below(this.#undo.length + 1));
    for (const undo of lost.flat().reverse()) undo();
    this.#undo = [];
    this.#epoch += 1;
  }

  #append(record: string): Outcome<number> {
    if (this.isFull) return fail(FULL);
    this.#data.outbox.set(++this.#data.highest, record);
    return succeed(this.#data.highest);
  }

  #commit(commit: StorageCommit): Outcome<boolean> {
    const { sequence, entry, pages, dropPages, journalBefore, outboxUpTo, isDurable } = commit;
    const data = this.#data;
    if (this.isFull) return fail(FULL);
    if (data.journal.has(sequence)) return succeed(false);
    const undo: (() => void)[] = [];
    const set = <K>(records: Map<K, string>, key: K, text: string | undefined): void => {
      const before = records.get(key);
      undo.push(() => (before === undefined ? records.delete(key) : records.set(key, before)));
      if (text === undefined) records.delete(key);
      else records.set(key, text);
    };
    set(data.journal, sequence, entry);
    for (const [id, text] of pages) set(data.pages, id, text);
    for (const id of dropPages) set(data.pages, id, undefined);
    for (const number of data.journal.keys()) if (number < journalBefore) set(data.journal, number, undefined);
    for (const number of data.outbox.keys()) if (number <= outboxUpTo) set(data.outbox, number, undefined);
    for (const number of commit.dropRecords ?? []) set(data.outbox, number, undefined);
    this.#undo = isDurable === true ? [] : [...this.#undo.slice(1 - UNFLUSHED_MAX), undo];
    return succeed(true);
  }
}
