import type { Origin } from '../../base/ids.js';
import { SortedMap } from '../../base/maps.js';
import { type Done, succeed } from '../../base/outcome.js';
import { isEmpty, withInserted } from '../core/keys/key-history.js';
import type { History } from '../core/model/history.js';
import { VersionVector } from '../core/model/version-vector.js';
import { afterTime, compareRunPositions, type RunPosition, type Write } from '../core/model/write.js';
import type { ReplicaState } from '../core/ports/state.js';
import type { FlushedStorage, Visit } from '../core/ports/storage.js';
import type { Entry, OperationCodec } from './record-format.js';
import { SortedKeys } from './sorted-keys.js';

/** Keeps all data in memory. Nothing survives the process, so every change counts as durable immediately. */
export class MemoryStorage<Op> implements FlushedStorage<Op> {
  onStored: ((write: Write<Op>) => void) | undefined;
  readonly #entries = new Map<string, Entry<Op>>();
  readonly #sortedKeys = new SortedKeys(this.#entries);
  /** The writes of each origin, by accept time and key. Each write doubles as its own position. */
  readonly #runs = new Map<Origin, SortedMap<RunPosition, Write<Op>>>();
  /** The snapshot values that expire, by expiry and key. */
  readonly #expiring = new SortedMap<RunPosition, Write<Op>>(compareRunPositions);
  readonly #expiresOf: (operation: Op) => number | null;
  readonly #seen = new VersionVector();
  #state: ReplicaState | null = null;
  #size = 0;
  #highestTime = 0;

  constructor({ expiresOf }: Pick<OperationCodec<Op>, 'expiresOf'>) {
    this.#expiresOf = expiresOf;
  }

  get highestTime(): number {
    return this.#highestTime;
  }

  get size(): number {
    return this.#size;
  }

  get keyCount(): number {
    return this.#entries.size;
  }

  get dirty(): boolean {
    return false;
  }

  history(key: string): readonly Write<Op>[] {
    return this.#entries.get(key)?.history ?? [];
  }

  view(key: string): History<Op> {
    return this.history(key);
  }

  base(key: string): Write<Op> | null {
    return this.#entries.get(key)?.base ?? null;
  }

  insert(write: Write<Op>, position: number): void {
    this.#entry(write.key).history.splice(position, 0, write);
    this.#noteWrite(write);
  }

  insertAll(key: string, writes: readonly Write<Op>[], positions: readonly number[]): void {
    const entry = this.#entry(key);
    entry.history = withInserted(entry.history, writes, positions);
    for (const write of writes) this.#noteWrite(write);
  }

  #noteWrite(write: Write<Op>): void {
    this.onStored?.(write);
    let run = this.#runs.get(write.origin);
    if (run === undefined) {
      run = new SortedMap(compareRunPositions);
      this.#runs.set(write.origin, run);
    }
    if (run.get(write) !== undefined) {
      throw new RangeError(
        `duplicate write from ${write.origin} at ${write.acceptTime} on key ${JSON.stringify(write.key)}`,
      );
    }
    run.set(write, write);
    this.#size += 1;
    this.#highestTime = Math.max(this.#highestTime, write.acceptTime);
  }

  remove(key: string, position: number, count = 1): void {
    this.#take(key, position, count);
    this.#forgetIfEmpty(key);
  }

  exchange(write: Write<Op>, position: number): void {
    this.#take(write.key, position, 1);
    this.insert(write, position);
  }

  settle(key: string, present: boolean): void {
    const [write = null] = this.#take(key, 0, 1);
    this.#replaceBase(key, present ? write : null);
  }

  setBase(key: string, base: Write<Op> | null): void {
    if (base !== null) this.onStored?.(base);
    this.#replaceBase(key, base);
  }

  expiring(upTo: number): Iterator<Write<Op>> {
    return writesOf(this.#expiring, 0, upTo);
  }

  origins(): Iterable<Origin> {
    return this.#runs.keys();
  }

  run(origin: Origin, after: number, upTo: number): Iterator<Write<Op>> {
    return writesOf(this.#runs.get(origin), after, upTo);
  }

  count(origin: Origin, after: number, upTo: number): number {
    return this.#runs.get(origin)?.count(afterTime(after), afterTime(upTo)) ?? 0;
  }

  keys(after?: string): Generator<string> {
    return this.#sortedKeys.after(after);
  }

  walk(after: string | null, reverse: boolean, visit: Visit<Op>): void {
    for (const key of this.#sortedKeys.beyond(after, reverse)) {
      const entry = this.#entries.get(key);
      if (entry !== undefined && !visit(key, entry)) return;
    }
  }

  loadSeen(): VersionVector {
    return this.#seen.clone();
  }

  saveSeen(origin: Origin, acceptTime: number): void {
    this.#seen.raise(origin, acceptTime);
  }

  lowerSeen(origin: Origin, acceptTime: number): void {
    this.#seen.lower(origin, acceptTime);
  }

  loadState(): ReplicaState | null {
    return this.#state === null ? null : copyOf(this.#state);
  }

  saveState(state: ReplicaState): void {
    this.#state = copyOf(state);
  }

  flush(done: Done<void>): void {
    done(succeed(undefined));
  }

  recover(done: Done<void>): void {
    done(succeed(undefined));
  }

  #entry(key: string): Entry<Op> {
    let entry = this.#entries.get(key);
    if (entry === undefined) {
      entry = { base: null, history: [] };
      this.#entries.set(key, entry);
      this.#sortedKeys.add(key);
    }
    return entry;
  }

  #replaceBase(key: string, base: Write<Op> | null): void {
    const entry = this.#entry(key);
    const had = entry.base === null ? null : this.#expiresOf(entry.base.operation);
    if (had !== null) this.#expiring.delete({ acceptTime: had, key });
    const has = base === null ? null : this.#expiresOf(base.operation);
    if (base !== null && has !== null) this.#expiring.set({ acceptTime: has, key }, base);
    entry.base = base;
    this.#forgetIfEmpty(key);
  }

  #forgetIfEmpty(key: string): void {
    if (isEmpty(this.#entry(key))) this.#entries.delete(key);
  }

  /** Removes `count` writes, from `position` on, from their history and their runs. */
  #take(key: string, position: number, count: number): readonly Write<Op>[] {
    const writes = this.#entries.get(key)?.history.splice(position, count) ?? [];
    if (writes.length < count) {
      throw new RangeError(`no write at position ${position + writes.length} of key ${JSON.stringify(key)}`);
    }
    for (const write of writes) this.#runs.get(write.origin)?.delete(write);
    this.#size -= count;
    return writes;
  }
}

/** The writes with accept times after `after`, up to `upTo`. */
function* writesOf<Op>(
  positions: SortedMap<RunPosition, Write<Op>> | undefined,
  after: number,
  upTo: number,
): Generator<Write<Op>, undefined> {
  const cursor = positions?.cursor(afterTime(after));
  for (let position = cursor?.key(); position !== undefined && position.acceptTime <= upTo; position = cursor?.key()) {
    yield cursor?.take() as Write<Op>;
  }
  return undefined;
}

/** Copies the state, because the caller keeps modifying its vectors. */
function copyOf(state: ReplicaState): ReplicaState {
  const { baseVector, formerStamps, retired } = state;
  return {
    ...state,
    baseVector: baseVector.clone(),
    formerStamps: formerStamps.clone(),
    retired: [...retired],
  };
}
