import { BaristaError } from '../../../base/errors.js';
import { assert, type Done, fail, type Outcome, succeed } from '../../../base/outcome.js';
import { type Random, seededRandom } from '../../../base/random.js';
import type { LogDirectory, LogFile } from '../../../disk/log-directory.js';

export type DirectoryCall = 'list' | 'read' | 'open' | 'truncate' | 'remove' | 'append' | 'sync';

export interface FaultyDirectoryOptions {
  /** The size of a sector, which the disk writes atomically. The default is small, so that small files have many. */
  readonly sectorBytes?: number;
  /**
   * When appends and syncs complete: synchronously, when `answerNext` is called, or when the given function calls
   * `answer`.
   */
  readonly answers?: 'at once' | 'when told' | ((call: 'append' | 'sync', answer: () => void) => void);
  /** Called synchronously when the machine goes down. */
  readonly onDown?: () => void;
}

/** Thrown by a call in which the machine went down. Code that catches it can no longer change the disk. */
export class PowerLoss extends Error {
  override readonly name = 'PowerLoss';
}

/**
 * An in-memory directory that simulates power loss, kills, I/O errors and a full disk. The same seed gives the same
 * faults. It models the page cache, which readers see, separately from the disk, sector by sector:
 *
 * - An append goes to the cache. Its sectors are dirty, and the file's new length is not stored yet.
 * - A successful sync stores the sectors that were dirty when it was called, and the length at that moment.
 * - `crash` stores any of the dirty sectors, and any length from the stored one to the cached one. The cache then shows
 *   the disk's content. A sector that was never stored reads as zeros. So unsynced bytes come back short, torn
 *   anywhere, filled with zeros, or with sectors missing in any pattern. Synced bytes always come back.
 * - `kill` stops the process but not the machine. The cache stays, except for a part of an append in progress.
 * - A failed append leaves a part of its bytes. A failed sync marks some dirty sectors as clean, so the cache keeps
 *   showing bytes that no later sync stores.
 * - `open` and `truncate` are durable when they return. `truncate` also stores the rest of the file, even sectors that
 *   a failed sync dropped. A crash may undo a removal until a later `open`.
 *
 * After `crash` or `kill` the directory belongs to the next process. Files that were open must not be used, and pending
 * calls never complete. If the machine goes down in the middle of a call (`crashAt`), the caller still runs to the end
 * of its turn. `isDown` is then true, and messages that the caller sends do not count.
 */
export class FaultyDirectory implements LogDirectory {
  /** The number of calls so far on the directory and its files, without `close`. */
  calls = 0;
  /** The numbers of appends and syncs that were called. */
  appends = 0;
  syncs = 0;
  /** The most bytes of all files together. Beyond that an append fails with ENOSPC. */
  capacityBytes = Number.POSITIVE_INFINITY;

  readonly #random: Random;
  readonly sectorBytes: number;
  readonly #answers: 'at once' | 'when told' | ((call: 'append' | 'sync', answer: () => void) => void);
  readonly #onDown: () => void;
  readonly #files = new Map<string, StoredFile>();
  /** Removed files that a crash may restore. */
  readonly #removed = new Map<string, StoredFile>();
  #waiting: (() => void)[] = [];
  /** The append in progress. A part of its bytes may be lost when the process is killed. */
  #appending: { readonly file: StoredFile; readonly from: number } | null = null;
  #crashAt = Number.POSITIVE_INFINITY;
  #faults: { readonly call: DirectoryCall; nth: number; readonly lasting: boolean; readonly code: string }[] = [];
  #isDown = false;
  /** Counts the processes. A call on a file that an earlier process opened fails an assertion. */
  #generation = 0;

  constructor(seed: number, options: FaultyDirectoryOptions = {}) {
    this.#random = seededRandom(seed);
    this.sectorBytes = options.sectorBytes ?? 64;
    this.#answers = options.answers ?? 'at once';
    this.#onDown = options.onDown ?? (() => undefined);
  }

  /** True from the call in which `crashAt` took the machine down until `crash` brings it up again. */
  get isDown(): boolean {
    return this.#isDown;
  }

  /** The number of pending appends and syncs. */
  get unanswered(): number {
    return this.#waiting.length;
  }

  /** Takes the machine down in the `nth` call from now on; 1 is the next. */
  crashAt(nth: number): void {
    this.#crashAt = this.calls + nth;
  }

  /** Makes the `nth` call of this kind from now on fail; 1 is the next. With `lasting` all later ones fail too. */
  failAt(call: DirectoryCall, nth: number, lasting = false, code = 'EIO'): void {
    this.#faults.push({ call, nth, lasting, code });
  }

  /** Clears all failures, and the space limit. */
  heal(): void {
    this.#faults = [];
    this.capacityBytes = Number.POSITIVE_INFINITY;
  }

  /** Completes the oldest pending append or sync. Returns false if there is none. */
  answerNext(): boolean {
    const answer = this.#waiting.shift();
    answer?.();
    return answer !== undefined;
  }

  /** Cuts the power and restores it. */
  crash(): void {
    this.#endProcess();
    for (const file of this.#files.values()) file.losePower(this.#random);
    for (const [name, file] of this.#removed) {
      file.losePower(this.#random);
      if (this.#random.below(2) === 0 && !this.#files.has(name)) this.#files.set(name, file);
    }
    this.#removed.clear();
  }

  /** Simulates kill -9. */
  kill(): void {
    this.#endProcess();
  }

  #endProcess(): void {
    if (this.#appending !== null) {
      const { file, from } = this.#appending;
      file.forgetAfter(from + this.#random.below(file.length - from + 1));
    }
    this.#appending = null;
    this.#waiting = [];
    this.#crashAt = Number.POSITIVE_INFINITY;
    this.#isDown = false;
    this.#generation += 1;
  }

  /** Flips a bit of one of the files, which `nth` picks. */
  flip(nth: number): void {
    let offset = nth % Math.max(1, this.usedBytes);
    for (const name of this.names()) {
      const { length } = this.contents(name);
      if (offset < length) return this.flipBit(name, offset, nth % 8);
      offset -= length;
    }
  }

  /** Flips one bit of a file, as a failing disk does. */
  flipBit(name: string, offset: number, bit: number): void {
    const bytes = this.#existing(name).contents();
    bytes[offset] = (bytes[offset] ?? 0) ^ (1 << bit);
    this.store(name, bytes);
  }

  /** Creates or replaces a file with these bytes, synced. */
  store(name: string, bytes: Uint8Array): void {
    const file = new StoredFile(this.sectorBytes);
    file.append(bytes);
    file.storeAll();
    this.#files.set(name, file);
  }

  /** Returns the content that a reader sees. Does not count as a call. */
  contents(name: string): Uint8Array {
    return this.#existing(name).contents();
  }

  /** The bytes of all files together. */
  get usedBytes(): number {
    let used = 0;
    for (const file of this.#files.values()) used += file.length;
    return used;
  }

  /** Returns the names of all files, sorted. Does not count as a call. */
  names(): string[] {
    return [...this.#files.keys()].sort();
  }

  list(): readonly string[] {
    this.#call('list');
    return [...this.#files.keys()];
  }

  read(name: string): Uint8Array {
    this.#call('read');
    return this.#existing(name).contents();
  }

  open(name: string): LogFile {
    this.#call('open', () => {
      if (this.#random.below(2) === 0) this.#create(name);
    });
    return new OpenFile(this, this.#create(name), this.#generation);
  }

  truncate(name: string, length: number): void {
    const cut = (): void => {
      const file = this.#existing(name);
      assert(length <= file.length, `${name} has ${file.length} bytes, and cannot be truncated to ${length}`);
      file.forgetAfter(length);
      file.storeAll();
    };
    this.#call('truncate', () => {
      if (this.#random.below(2) === 0) cut();
    });
    cut();
  }

  remove(name: string): void {
    const remove = (): void => {
      const file = this.#files.get(name);
      if (file === undefined) return;
      this.#files.delete(name);
      this.#removed.set(name, file);
    };
    this.#call('remove', () => {
      if (this.#random.below(2) === 0) remove();
    });
    remove();
  }

  /** Appends to a file, for `OpenFile`. */
  append(file: StoredFile, generation: number, bytes: Uint8Array, done: Done<void>): void {
    assert(this.#generation === generation, 'append to a file that an earlier process opened');
    const length = file.length;
    const part = (): void => file.append(bytes.subarray(0, this.#random.below(bytes.length + 1)));
    let outcome = this.#called('append', part);
    this.appends += 1;
    if (outcome?.ok === true) {
      const room = Math.max(0, this.capacityBytes - this.usedBytes);
      file.append(bytes.subarray(0, room));
      if (room < bytes.length) outcome = fail(systemError('ENOSPC', 'append'));
      this.#appending = { file, from: length };
    }
    this.#answer('append', outcome, done, () => {
      this.#appending = null;
    });
  }

  /** Syncs a file, for `OpenFile`. */
  sync(file: StoredFile, generation: number, done: Done<void>): void {
    assert(this.#generation === generation, 'sync of a file that an earlier process opened');
    const stored = file.prepareSync();
    const outcome = this.#called('sync', () => {
      if (this.#isDown && this.#random.below(2) === 0) stored();
      else file.loseDirtyFlags(this.#random);
    });
    this.syncs += 1;
    this.#answer('sync', outcome, done, () => {
      if (outcome?.ok === true) stored();
    });
  }

  /** Makes a call and returns its outcome; null if the machine is down, so that the call never completes. */
  #called(call: DirectoryCall, inPart: () => void): Outcome<void> | null {
    try {
      this.#call(call, inPart, inPart);
      return succeed(undefined);
    } catch (thrown) {
      if (thrown instanceof BaristaError) return fail(thrown);
      if (thrown instanceof PowerLoss) return null;
      throw thrown;
    }
  }

  #answer(call: 'append' | 'sync', outcome: Outcome<void> | null, done: Done<void>, before: () => void): void {
    if (outcome === null) return;
    const generation = this.#generation;
    const answer = (): void => {
      if (generation !== this.#generation) return;
      before();
      done(outcome);
    };
    if (this.#answers === 'at once') answer();
    else if (this.#answers === 'when told') this.#waiting.push(answer);
    else this.#answers(call, answer);
  }

  #call(call: DirectoryCall, onCrash: () => void = () => undefined, onFailure: () => void = () => undefined): void {
    if (this.#isDown) throw new PowerLoss('the machine is down');
    this.calls += 1;
    if (this.calls >= this.#crashAt) {
      this.#isDown = true;
      this.#onDown();
      onCrash();
      throw new PowerLoss(`power is lost in call ${this.calls}, ${call}`);
    }
    for (const fault of this.#faults) {
      if (fault.call !== call) continue;
      fault.nth -= 1;
      if (fault.nth > 0 || (fault.nth < 0 && !fault.lasting)) continue;
      onFailure();
      throw systemError(fault.code, call);
    }
  }

  #create(name: string): StoredFile {
    let file = this.#files.get(name);
    if (file === undefined) {
      file = new StoredFile(this.sectorBytes);
      this.#files.set(name, file);
    }
    this.#removed.clear();
    return file;
  }

  #existing(name: string): StoredFile {
    const file = this.#files.get(name);
    if (file === undefined) throw systemError('ENOENT', name);
    return file;
  }
}

class OpenFile implements LogFile {
  readonly #directory: FaultyDirectory;
  readonly #file: StoredFile;
  readonly #generation: number;
  #isClosed = false;

  constructor(directory: FaultyDirectory, file: StoredFile, generation: number) {
    this.#directory = directory;
    this.#file = file;
    this.#generation = generation;
  }

  get length(): number {
    return this.#file.length;
  }

  append(bytes: Uint8Array, done: Done<void>): void {
    assert(!this.#isClosed, 'append to a closed file');
    this.#directory.append(this.#file, this.#generation, bytes, done);
  }

  sync(done: Done<void>): void {
    assert(!this.#isClosed, 'sync of a closed file');
    this.#directory.sync(this.#file, this.#generation, done);
  }

  close(): void {
    assert(!this.#isClosed, 'close a file once');
    this.#isClosed = true;
  }
}

/** A file, in the page cache and on the disk. */
class StoredFile {
  readonly #sectorBytes: number;
  #cache = new Uint8Array(256);
  #length = 0;
  /** The content on the disk, with the length of `#cache`. Sectors that were never stored are zeros. */
  #disk = new Uint8Array(256);
  #storedLength = 0;
  #dirty = new Set<number>();

  constructor(sectorBytes: number) {
    this.#sectorBytes = sectorBytes;
  }

  get length(): number {
    return this.#length;
  }

  contents(): Uint8Array {
    return this.#cache.slice(0, this.#length);
  }

  append(bytes: Uint8Array): void {
    const length = this.#length + bytes.length;
    if (length > this.#cache.length) {
      this.#cache = grownTo(2 * length, this.#cache);
      this.#disk = grownTo(2 * length, this.#disk);
    }
    this.#cache.set(bytes, this.#length);
    for (let sector = this.#sectorOf(this.#length); sector * this.#sectorBytes < length; sector++) {
      if (bytes.length > 0) this.#dirty.add(sector);
    }
    this.#length = length;
  }

  /** Returns a function that stores everything that is dirty at this moment. */
  prepareSync(): () => void {
    const dirty = [...this.#dirty];
    const length = this.#length;
    return () => {
      for (const sector of dirty) this.#store(sector);
      this.#storedLength = Math.max(this.#storedLength, length);
    };
  }

  /** Marks some dirty sectors as clean without storing them. */
  loseDirtyFlags(random: Random): void {
    for (const sector of [...this.#dirty]) {
      if (random.below(2) === 0) this.#dirty.delete(sector);
    }
  }

  forgetAfter(length: number): void {
    this.#cache.fill(0, length, this.#length);
    this.#length = length;
    for (const sector of [...this.#dirty]) {
      if (sector * this.#sectorBytes >= length) this.#dirty.delete(sector);
    }
  }

  /** Stores the whole cache, dirty or not, and the length. */
  storeAll(): void {
    this.#disk.fill(0);
    this.#disk.set(this.#cache.subarray(0, this.#length));
    this.#dirty.clear();
    this.#storedLength = this.#length;
  }

  losePower(random: Random): void {
    const keeps = ['none', 'all', 'some', 'most'] as const;
    const keep = keeps[random.below(keeps.length)];
    for (const sector of [...this.#dirty]) {
      const isStored = keep === 'all' || (keep === 'some' && random.below(2) === 0);
      if (isStored || (keep === 'most' && random.below(8) > 0)) this.#store(sector);
    }
    const low = Math.min(this.#storedLength, this.#length);
    const lengths = [low, this.#length, low + random.below(this.#length - low + 1)];
    const length = lengths[random.below(lengths.length)] ?? low;
    this.#cache.fill(0);
    this.#cache.set(this.#disk.subarray(0, length));
    this.#length = length;
    // Content of the disk beyond the length is never shown again.
    this.storeAll();
  }

  #store(sector: number): void {
    const from = sector * this.#sectorBytes;
    const to = Math.min(from + this.#sectorBytes, this.#disk.length);
    const [cache, disk, length] = [this.#cache, this.#disk, this.#length];
    // This copies byte by byte: a sector is so small that creating a view of it would take longer.
    for (let at = from; at < to; at++) disk[at] = at < length ? (cache[at] as number) : 0;
    this.#dirty.delete(sector);
  }

  #sectorOf(offset: number): number {
    return Math.floor(offset / this.#sectorBytes);
  }
}

function grownTo(length: number, bytes: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
  const grown = new Uint8Array(length);
  grown.set(bytes);
  return grown;
}

function systemError(code: string, what: string): BaristaError {
  return new BaristaError('ERR_STORAGE', `${code}: ${what}`);
}
