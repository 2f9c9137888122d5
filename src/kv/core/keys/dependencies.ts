import type { Origin } from '../../../base/ids.js';
import { countBefore } from '../../../base/maps.js';
import type { KeyReading, KeyRules } from '../model/key-rules.js';
import { CORE_LIMITS } from '../model/limits.js';
import { withdrawsCopies } from '../model/resubmitted.js';
import { type AcceptStamp, dateOf, nameWrite, type StampOrder, type Write } from '../model/write.js';
import type { ReplicaStorage } from '../ports/storage.js';
import { basisOfAbsence, vectorOf } from './absence.js';
import { foldHistory, isExpired, positionOf, readingsOf, type ValueUnder } from './key-history.js';
import type { LongHistories } from './long-histories.js';

type Source<Op> = Pick<ReplicaStorage<Op>, 'history' | 'base' | 'origins' | 'run'>;

interface DependenciesParts<Op, Value> {
  readonly storage: Source<Op>;
  readonly order: StampOrder;
  readonly rules: KeyRules<Op, Value>;
  /** Returns the cache of long histories. It is created after this object. */
  readonly long: () => LongHistories<Op, Value>;
}

/** Invalidates the results of operations that read other keys. The index is in memory, and is rebuilt on opening. */
export class Dependencies<Op, Value> {
  /** The rules of the log, with `readings` set. */
  readonly rules: KeyRules<Op, Value>;
  readonly #parts: DependenciesParts<Op, Value>;
  readonly #readers: DependencyIndex<Op>;
  readonly #readings: Readings<Op, Value>;
  /** True during compaction, which changes no result. */
  #isFolding = false;

  constructor(parts: DependenciesParts<Op, Value>) {
    const { storage, order, rules, long } = parts;
    this.#parts = parts;
    this.#readers = new DependencyIndex(order, (operation) => rules.machine.reads(operation));
    for (const origin of storage.origins()) this.#readRun(origin);
    const source = {
      history: (key: string) => storage.history(key),
      base: (key: string) => storage.base(key),
      before: (key: string, end: number) => long().readBefore(key, end),
    };
    this.#readings = new Readings(source, this.#readers, rules);
    this.rules = this.#readings.rules;
  }

  #readRun(origin: Origin): void {
    const run = this.#parts.storage.run(origin, 0, Number.POSITIVE_INFINITY);
    for (let next = run.next(); next.done !== true; next = run.next()) this.#readers.add(next.value);
  }

  inserted(write: Write<Op>): void {
    if (this.#reads(write)) {
      this.#readers.add(write);
      this.#readings.added(write);
    }
    this.#rerun(write.key, write);
  }

  removed(write: Write<Op>): void {
    if (this.#reads(write)) {
      this.#readers.remove(write);
      this.#readings.removed(write);
    }
    this.#rerun(write.key, write);
  }

  /** Notes that the base of the key was replaced. */
  based(key: string): void {
    this.#rerun(key, null);
  }

  /** True if some write on the key reads other keys. */
  isOn(key: string): boolean {
    return this.#readers.isOn(key);
  }

  /** True if a write in the log reads the key, and is dated before this time of day. */
  isReadBefore(key: string, date: number): boolean {
    return this.#readers.of(key).some((write) => dateOf(write) < date);
  }

  /** The writes whose results may change when `write` is inserted or removed; with null, on any change of the key. */
  dependentsOf(key: string, write: AcceptStamp | null): readonly Write<Op>[] {
    if (this.#isFolding) return [];
    const affectsEarlier = write !== null && withdrawsCopies(write);
    return this.#readers.dependents(key, affectsEarlier ? null : write);
  }

  /** The rules as they are if the log holds only the writes for which `isThere` is true. */
  under(isThere: (write: Write<Op>) => boolean): KeyRules<Op, Value> {
    const { storage, rules } = this.#parts;
    const histories = new Map<string, readonly Write<Op>[]>();
    const history = (key: string): readonly Write<Op>[] => {
      const known = histories.get(key) ?? storage.history(key).filter(isThere);
      histories.set(key, known);
      return known;
    };
    return new Readings({ history, base: (key) => storage.base(key) }, this.#readers, rules).rules;
  }

  /**
   * Runs `fold` with rules that remember what each `due` write read before the compaction. Only claimed writes count
   * for that, as on every replica. `isClaimed` is null if all writes are claimed.
   */
  fold(
    due: readonly Write<Op>[],
    isClaimed: ((write: Write<Op>) => boolean) | null,
    fold: (rules: KeyRules<Op, Value>) => void,
  ): void {
    const claimed = isClaimed === null ? this.rules : this.under(isClaimed);
    const found = new Map(
      due.filter((write) => this.#reads(write)).map((write) => [nameWrite(write), readingsOf(write, claimed)]),
    );
    this.#isFolding = true;
    try {
      fold({ ...this.rules, readings: { of: (write) => found.get(nameWrite(write)) ?? [] } });
    } finally {
      this.#isFolding = false;
    }
  }

  #reads({ operation }: Write<Op>): boolean {
    return this.#parts.rules.machine.reads(operation).length > 0;
  }

  #rerun(key: string, write: Write<Op> | null): void {
    const { storage, order, long } = this.#parts;
    for (const dependent of this.dependentsOf(key, write)) {
      this.#readings.forget(dependent);
      long().rerun(dependent.key, positionOf(storage.history(dependent.key), dependent, order));
    }
  }
}

/** An index of the writes in a log that read other keys. */
class DependencyIndex<Op> {
  readonly order: StampOrder;
  readonly readsOf: (operation: Op) => readonly string[];
  /** The writes by the key that they change, and below by each key that they read. */
  readonly #on = new Map<string, Line<Op>>();
  readonly #of = new Map<string, Line<Op>>();

  constructor(order: StampOrder, readsOf: (operation: Op) => readonly string[]) {
    this.order = order;
    this.readsOf = readsOf;
  }

  add(write: Write<Op>): void {
    const keys = this.readsOf(write.operation);
    if (keys.length === 0) return;
    this.#lineOf(this.#on, write.key).insert(write);
    for (const key of keys) this.#lineOf(this.#of, key).insert(write);
  }

  remove(write: Write<Op>): void {
    const keys = this.readsOf(write.operation);
    if (keys.length === 0) return;
    this.#take(this.#on, write.key, write);
    for (const key of keys) this.#take(this.#of, key, write);
  }

  /** True if some of these writes change the key. */
  isOn(key: string): boolean {
    return this.#on.has(key);
  }

  /** The writes that change the key and read others, ascending. */
  on(key: string): Iterable<Write<Op>> {
    return this.#on.get(key)?.slice(0) ?? [];
  }

  /** The writes that read the key, ascending. */
  of(key: string): readonly Write<Op>[] {
    return this.#of.get(key)?.slice(0) ?? [];
  }

  /** The later writes that read the key, directly or transitively, each once and unordered. Null: from the start. */
  dependents(key: string, after: AcceptStamp | null): readonly Write<Op>[] {
    const found = new Map<string, Write<Op>>();
    /** By key, the position from which its readers were visited. */
    const from = new Map<string, number>();
    const left: { readonly key: string; readonly after: AcceptStamp | null }[] = [{ key, after }];
    for (let next = left.pop(); next !== undefined; next = left.pop()) {
      const readers = this.#of.get(next.key);
      if (readers === undefined) continue;
      const end = from.get(next.key) ?? readers.length;
      // The parts of a batch read the state before the batch.
      const start = next.after === null ? 0 : readers.countUpTo(next.after);
      if (start >= end) continue;
      from.set(next.key, start);
      for (const reader of readers.slice(start, end)) {
        found.set(nameWrite(reader), reader);
        left.push({ key: reader.key, after: reader });
      }
    }
    return [...found.values()];
  }

  #lineOf(lines: Map<string, Line<Op>>, key: string): Line<Op> {
    let line = lines.get(key);
    if (line === undefined) {
      line = new Line(this.order);
      lines.set(key, line);
    }
    return line;
  }

  #take(lines: Map<string, Line<Op>>, key: string, write: Write<Op>): void {
    const line = lines.get(key);
    line?.remove(write);
    if (line?.length === 0) lines.delete(key);
  }
}

/** A sorted queue of writes, with cheap insertion at the end and removal from the front. */
class Line<Op> {
  readonly #order: StampOrder;
  readonly #writes: Write<Op>[] = [];
  /** The writes before this index are gone. */
  #start = 0;

  constructor(order: StampOrder) {
    this.#order = order;
  }

  get length(): number {
    return this.#writes.length - this.#start;
  }

  slice(from: number, to = this.length): readonly Write<Op>[] {
    return this.#writes.slice(this.#start + from, this.#start + to);
  }

  /** The number of writes at or before the stamp. */
  countUpTo(stamp: AcceptStamp): number {
    return countBefore(this.length, (at) => this.#order(this.#at(at), stamp) <= 0);
  }

  insert(write: Write<Op>): void {
    this.#writes.splice(this.#start + this.countUpTo(write), 0, write);
  }

  remove(write: Write<Op>): void {
    let at = this.countUpTo(write) - 1;
    while (at >= 0 && this.#order(this.#at(at), write) === 0 && this.#at(at).key !== write.key) at -= 1;
    if (at < 0 || this.#order(this.#at(at), write) !== 0) return;
    if (at > 0) this.#writes.splice(this.#start + at, 1);
    else if (++this.#start > this.#writes.length / 2) {
      this.#writes.splice(0, this.#start);
      this.#start = 0;
    }
  }

  #at(place: number): Write<Op> {
    return this.#writes[this.#start + place] as Write<Op>;
  }
}

/** The estimated overhead of a cached read, in bytes. */
const READING_BYTES = 200;

/** Gives access to the keys that operations read. */
interface ReadingSource<Op, Value> extends Pick<ReplicaStorage<Op>, 'history' | 'base'> {
  /** The value of the key before the write at position `end`. Without it, the history is replayed. */
  readonly before?: (key: string, end: number) => ValueUnder<Op, Value>;
}

/** Caches what operations read under other keys, until an earlier write changes it. */
class Readings<Op, Value> {
  /** The rules of the log, with these readings. */
  readonly rules: KeyRules<Op, Value>;
  readonly #source: ReadingSource<Op, Value>;
  readonly #readers: DependencyIndex<Op>;
  readonly #known = new Map<string, readonly KeyReading<Value>[]>();
  /** By key, the writes on it whose readings are not known. It has only keys that were asked for. */
  readonly #unknown = new Map<string, Map<string, Write<Op>>>();
  /** Writes whose reads needed a missing merge procedure, which may have been added since. */
  #lacking: Write<Op>[] = [];
  #bytes = 0;
  #isAsked = false;

  constructor(source: ReadingSource<Op, Value>, readers: DependencyIndex<Op>, rules: KeyRules<Op, Value>) {
    this.#source = source;
    this.#readers = readers;
    this.rules = { ...rules, readings: this };
  }

  /** Returns what the operation finds, key by key; nothing if it reads no other key. */
  of(write: Write<Op>): readonly KeyReading<Value>[] {
    const name = nameWrite(write);
    if (!this.#isAsked) this.#tidy();
    const known = this.#known.get(name);
    if (known !== undefined) return known;
    const isFirst = !this.#isAsked;
    this.#isAsked = true;
    try {
      // Each of these writes depends only on earlier ones, which are resolved by then, so lookups never nest.
      for (const due of this.#due(write)) this.#remember(due, this.#read(due));
    } finally {
      if (isFirst) this.#isAsked = false;
    }
    return this.#known.get(name) ?? [];
  }

  /** Invalidates the cached reads of the operation. */
  forget(write: Write<Op>): void {
    const name = nameWrite(write);
    const known = this.#known.get(name);
    if (known === undefined) return;
    this.#known.delete(name);
    this.#bytes -= this.#bytesOf(known);
    this.#unknown.get(write.key)?.set(name, write);
  }

  added(write: Write<Op>): void {
    this.#unknown.get(write.key)?.set(nameWrite(write), write);
  }

  removed(write: Write<Op>): void {
    this.forget(write);
    const others = this.#unknown.get(write.key);
    others?.delete(nameWrite(write));
    if (!this.#readers.isOn(write.key)) this.#unknown.delete(write.key);
  }

  #tidy(): void {
    for (const write of this.#lacking) this.forget(write);
    this.#lacking = [];
    if (this.#bytes <= (this.rules.limits ?? CORE_LIMITS).readingsBytesMax) return;
    this.#known.clear();
    this.#unknown.clear();
    this.#bytes = 0;
  }

  /** The write and its unresolved dependencies, ascending. */
  #due(write: Write<Op>): readonly Write<Op>[] {
    const { order, readsOf } = this.#readers;
    const due = [write];
    const keys = new Set<string>();
    const left = [...readsOf(write.operation)];
    for (let key = left.pop(); key !== undefined; key = left.pop()) {
      if (keys.has(key)) continue;
      keys.add(key);
      for (const other of this.#unknownOn(key).values()) {
        if (order(other, write) >= 0) continue;
        due.push(other);
        left.push(...readsOf(other.operation));
      }
    }
    return due.sort(order);
  }

  #unknownOn(key: string): ReadonlyMap<string, Write<Op>> {
    let unknown = this.#unknown.get(key);
    if (unknown === undefined) {
      unknown = new Map();
      for (const write of this.#readers.on(key)) {
        const name = nameWrite(write);
        if (!this.#known.has(name)) unknown.set(name, write);
      }
      if (unknown.size > 0) this.#unknown.set(key, unknown);
    }
    return unknown;
  }

  #read(write: Write<Op>): readonly KeyReading<Value>[] {
    const source = this.#source;
    return this.#readers.readsOf(write.operation).map((key) => {
      const history = source.history(key);
      const end = positionOf(history, write, this.#readers.order);
      const { before } = source;
      const folded = before === undefined ? foldHistory(source.base(key), history, this.rules, end) : before(key, end);
      if (folded?.kind === 'unknown') return { value: undefined, lacks: folded.lacks, basis: null };
      if (folded === null) {
        const basis = basisOfAbsence({ base: source.base(key), history }, this.rules, end);
        return { value: undefined, lacks: null, basis };
      }
      const value = isExpired(folded, dateOf(write)) ? undefined : folded.value;
      return { value, lacks: null, basis: folded.basis ?? vectorOf([folded.last]) };
    });
  }

  #remember(write: Write<Op>, readings: readonly KeyReading<Value>[]): void {
    const name = nameWrite(write);
    this.#known.set(name, readings);
    this.#unknown.get(write.key)?.delete(name);
    this.#bytes += this.#bytesOf(readings);
    if (readings.some(({ lacks }) => lacks !== null)) this.#lacking.push(write);
  }

  #bytesOf(readings: readonly KeyReading<Value>[]): number {
    const { sizeOfValue } = this.rules.machine;
    return readings.reduce((sum, { value }) => sum + READING_BYTES + (value === undefined ? 0 : sizeOfValue(value)), 0);
  }
}
