import type { ClientId } from '../../../base/ids.js';
import { withdrawsCopies } from '../editions/resubmitted.js';
import type { KeyRules } from '../model/key-rules.js';
import { CORE_LIMITS, type CoreLimits } from '../model/limits.js';
import { hasSameStamp, type Write } from '../model/write.js';
import type { KeyEntry, ReplicaStorage } from '../ports/storage.js';
import { Effects, isSuperseded, mayBeOverruled, setsValue } from './effects.js';
import { type Folded, type FoldPoint, foldHistory, KeyFold, startOf, type ValueUnder } from './key-history.js';
import { isOverrulable } from './overruling.js';
import { isIncluded, latestOf } from './summary.js';
import { needsReplay } from './trail.js';

/** The estimated overhead of each write and each save point, in bytes. */
const WRITE_BYTES = 100;
const SAVE_POINT_BYTES = 200;

/** The maximum size of a cached value that depends on several writes. */
const FOLDED_BYTES_MAX = 4_096;

/** The value before the write at `position`. */
interface SavePoint<Op, Value> {
  readonly position: number;
  readonly point: FoldPoint<Op, Value>;
  readonly bytes: number;
}

/** An index of one long history. */
interface HistoryIndex<Op, Value> {
  /** By client and client time: the writes of that name, in order. */
  readonly names: Map<ClientId, Map<number, readonly Write<Op>[]>>;
  /** By client, the highest client time that it ever had here. */
  readonly highest: Map<ClientId, number>;
  /** By client, its last write; null once its client times have not ascended with its stamps. */
  readonly lasts: Map<ClientId, Write<Op> | null>;
  /** The number of blind writes. */
  blinds: number;
  writes: number;
  /** Ascending by position. */
  savePoints: SavePoint<Op, Value>[];
  /** The value at the last position read before the end. Callers usually ask for a later position next. */
  asked: SavePoint<Op, Value> | null;
  bytes: number;
}

/**
 * A bounded in-memory cache for long histories. It indexes writes by name, to recognize retries, and keeps save points: the
 * values at a few positions, denser towards the end. So a read replays only the writes after the nearest save point.
 */
export class LongHistories<Op, Value> {
  readonly #storage: Pick<ReplicaStorage<Op>, 'history' | 'base'>;
  readonly #rules: KeyRules<Op, Value>;
  readonly #limits: CoreLimits;
  readonly #longMin: number;
  /** Least recently used first. */
  readonly #indexes = new Map<string, HistoryIndex<Op, Value>>();
  #bytes = 0;
  /** Cached values that depend on several writes, since keys are read more often than written. */
  readonly #folded = new Map<string, Folded<Op, Value>>();

  constructor(storage: Pick<ReplicaStorage<Op>, 'history' | 'base'>, rules: KeyRules<Op, Value>) {
    this.#storage = storage;
    this.#rules = rules;
    this.#limits = rules.limits ?? CORE_LIMITS;
    this.#longMin = this.#limits.longWritesMin;
  }

  read(key: string): ValueUnder<Op, Value> {
    return this.cachedValueOf(key) ?? this.#noted(key, this.readBefore(key, this.#storage.history(key).length));
  }

  /** The value of the key before the write at position `end`. */
  readBefore(key: string, end: number): ValueUnder<Op, Value> {
    const cached = this.#of(key);
    if (cached === null) return foldHistory(this.#storage.base(key), this.#storage.history(key), this.#rules, end);
    return this.#read(key, cached, end);
  }

  /** Like `read`, for a caller that has the key's base and history. */
  readEntry(key: string, { base, history }: KeyEntry<Op>): ValueUnder<Op, Value> {
    if (history.length >= this.#longMin) return this.read(key);
    return this.cachedValueOf(key) ?? this.#noted(key, foldHistory(base, history, this.#rules));
  }

  /** The cached value of the key; undefined if there is none. */
  cachedValueOf(key: string): Folded<Op, Value> | undefined {
    // Looking up a new key is slow, so an empty map is not searched: reads of plain puts pay nothing.
    return this.#folded.size === 0 ? undefined : this.#folded.get(key);
  }

  /** Returns the value of the key, and caches it if that is worthwhile. */
  #noted(key: string, value: ValueUnder<Op, Value>): ValueUnder<Op, Value> {
    if (value?.kind !== 'value' || value.basis === null) return value;
    if (this.#rules.machine.sizeOfValue(value.value) > FOLDED_BYTES_MAX) return value;
    if (this.#folded.size >= this.#limits.foldedKeysMax) this.#folded.clear();
    this.#folded.set(key, value);
    return value;
  }

  /** The client's writes on the key with that client time, in order. `isPast`: it may have later ones there. */
  named(
    key: string,
    client: ClientId,
    clientTime: number,
  ): { readonly writes: readonly Write<Op>[]; readonly isPast: boolean } {
    const cached = this.#of(key);
    if (cached !== null) {
      const writes = cached.names.get(client)?.get(clientTime) ?? [];
      return { writes, isPast: (cached.highest.get(client) ?? 0) > clientTime };
    }
    let writes: readonly Write<Op>[] = [];
    let isPast = false;
    for (const write of this.#storage.history(key)) {
      if (write.client !== client) continue;
      if (write.clientTime === clientTime) writes = [...writes, write];
      else isPast ||= write.clientTime > clientTime;
    }
    return { writes, isPast };
  }

  /** True if the write at `position` of the key's history takes effect. */
  takesEffect(key: string, position: number): boolean {
    const history = this.#storage.history(key);
    const cached = this.#of(key);
    return cached === null
      ? !isSuperseded(history, position, this.#rules)
      : this.#takesEffect(history, position, cached);
  }

  /**
   * Returns a cheap test for writes that certainly take effect: no other write has the same name and, for a blind
   * write, its client has no later one. False means that only a full scan could decide.
   */
  surelyTakesEffect(key: string): (write: Write<Op>) => boolean {
    const cached = this.#of(key);
    if (cached === null) return () => false;
    const { names, highest } = cached;
    return (write) => {
      const { client, clientTime, operation } = write;
      if (isOverrulable(write, this.#rules.machine)) return false;
      if (names.get(client)?.get(clientTime)?.length !== 1) return false;
      return !this.#rules.machine.isBlind(operation) || clientTime >= (highest.get(client) ?? 0);
    };
  }

  /** False if the index shows that no write on the key is blind. */
  mayHaveBlind(key: string): boolean {
    return this.#indexes.get(key)?.blinds !== 0;
  }

  /** The accept time of the client's first write on the key; 0 if only a full scan could find it. */
  firstOf({ key, client }: Write<Op>): number {
    const times = this.#indexes.get(key)?.names.get(client);
    if (times === undefined || times.size > this.#limits.clientTimesMax) return 0;
    return Math.min(...[...times.values()].flatMap((copies) => copies.map(({ acceptTime }) => acceptTime)));
  }

  inserted(write: Write<Op>, position: number): void {
    if (this.#folded.size > 0) this.#folded.delete(write.key);
    // The lookup dominates the cost here, and the cache is usually empty.
    if (this.#indexes.size === 0) return;
    const cached = this.#indexes.get(write.key);
    if (cached === undefined) return;
    this.#name(cached, write, false);
    this.#weigh(cached, WRITE_BYTES);
    this.#forgetSavePoints(cached, withdrawsCopies(write) ? 0 : position);
  }

  removed(write: Write<Op>, position: number): void {
    this.#folded.delete(write.key);
    const cached = this.#indexes.get(write.key);
    if (cached === undefined) return;
    const times = cached.names.get(write.client);
    const left = times?.get(write.clientTime)?.filter((other) => !hasSameStamp(other, write)) ?? [];
    if (left.length > 0) times?.set(write.clientTime, left);
    else times?.delete(write.clientTime);
    cached.writes -= 1;
    if (this.#rules.machine.isBlind(write.operation)) cached.blinds -= 1;
    this.#weigh(cached, -WRITE_BYTES);
    this.#forgetSavePoints(cached, withdrawsCopies(write) ? 0 : position);
    if (cached.writes === 0) this.#drop(write.key, cached);
  }

  /** Notes that the base of the key was replaced. */
  based(key: string): void {
    this.#folded.delete(key);
    const cached = this.#indexes.get(key);
    // Also forget the value before the first write.
    if (cached !== undefined) this.#forgetSavePoints(cached, -1);
  }

  /** Invalidates the result of the write at `position`, which reads other keys. */
  rerun(key: string, position: number): void {
    this.#folded.delete(key);
    const cached = this.#indexes.get(key);
    if (cached !== undefined) this.#forgetSavePoints(cached, position);
  }

  #of(key: string): HistoryIndex<Op, Value> | null {
    let cached = this.#indexes.get(key);
    if (cached === undefined) {
      const history = this.#storage.history(key);
      if (history.length < this.#longMin || history.length * WRITE_BYTES > this.#limits.longBytesMax) return null;
      cached = {
        names: new Map(),
        highest: new Map(),
        lasts: new Map(),
        blinds: 0,
        writes: 0,
        savePoints: [],
        asked: null,
        bytes: 0,
      };
      for (const write of history) this.#name(cached, write, true);
      this.#weigh(cached, history.length * WRITE_BYTES);
    } else {
      this.#indexes.delete(key);
    }
    this.#indexes.set(key, cached);
    for (const [other, least] of this.#indexes) {
      if (this.#bytes <= this.#limits.longBytesMax || other === key) break;
      this.#drop(other, least);
    }
    return cached;
  }

  /** Adds the write to the index. `isLast` is true if it follows all indexed writes. */
  #name(cached: HistoryIndex<Op, Value>, write: Write<Op>, isLast: boolean): void {
    const { client, clientTime } = write;
    let times = cached.names.get(client);
    if (times === undefined) {
      times = new Map();
      cached.names.set(client, times);
    }
    const copies = times.get(clientTime);
    // Several writes have one name only if the operation was sent again.
    if (copies === undefined) times.set(clientTime, [write]);
    else times.set(clientTime, isLast ? [...copies, write] : this.#inOrder(write.key, [...copies, write]));
    cached.highest.set(client, Math.max(cached.highest.get(client) ?? 0, clientTime));
    const last = cached.lasts.get(client);
    const ascends =
      last === undefined || (last !== null && last.clientTime < clientTime && this.#rules.order(last, write) < 0);
    cached.lasts.set(client, ascends ? write : null);
    cached.writes += 1;
    if (this.#rules.machine.isBlind(write.operation)) cached.blinds += 1;
  }

  /** Sorts the copies by the history, which has them all by now. */
  #inOrder(key: string, copies: readonly Write<Op>[]): readonly Write<Op>[] {
    return this.#storage.history(key).filter((write) => copies.some((copy) => hasSameStamp(copy, write)));
  }

  #read(key: string, cached: HistoryIndex<Op, Value>, end: number): ValueUnder<Op, Value> {
    const history = this.#storage.history(key);
    const { asked } = cached;
    const nearest = cached.savePoints.findLast(({ position }) => position <= end) ?? null;
    const isNearer = asked !== null && asked.position <= end && asked.position > (nearest?.position ?? -1);
    const savePoint = isNearer ? asked : nearest;
    let from = savePoint?.position ?? 0;
    let point = savePoint?.point ?? null;
    const base = this.#storage.base(key);
    // The save points do not reflect a replay of the trail.
    if (needsReplay(base, history[0], this.#rules)) return foldHistory(base, history, this.#rules, end);
    for (let at = 0; base !== null && cached.blinds > 0 && at < end; at++) {
      const write = history[at] as Write<Op>;
      if (this.#rules.order(write, latestOf(base, this.#rules.order)) > 0) break;
      // A late put or delete is merged with the base, which the save points do not reflect.
      if (setsValue(write, this.#rules)) return foldHistory(base, history, this.#rules, end);
    }
    if (point === null && base !== null) point = startOf(base, this.#rules);
    const start = cached.blinds === 0 ? -1 : this.#lastBlind(history, from, end, cached);
    if (start >= 0) {
      point = startOf(history[start] as Write<Op>, this.#rules);
      from = start + 1;
    }
    const fold = new KeyFold(point, this.#rules);
    const { savePointGap } = this.#limits;
    const positions = savePointPositions(from, end, savePointGap);
    for (let i = from; i < end; i++) {
      if (positions.at(-1) === i) {
        positions.pop();
        if (fold.lacks === null) this.#savePoint(cached, i, fold.point());
      }
      const write = history[i] as Write<Op>;
      if (write.valueDropped === true || isIncluded(base, write, this.#rules)) continue;
      if (this.#takesEffect(history, i, cached)) fold.take(write);
    }
    if (end - from >= savePointGap && fold.lacks === null) this.#savePoint(cached, end, fold.point());
    if (end < history.length && fold.lacks === null) this.#setAsked(cached, this.#savePointAt(end, fold.point()));
    return fold.folded();
  }

  /** The position of the last blind write that takes effect, from `from` on and before `end`; -1 if there is none. */
  #lastBlind(history: readonly Write<Op>[], from: number, end: number, cached: HistoryIndex<Op, Value>): number {
    for (let i = end - 1; i >= from; i--) {
      if (setsValue(history[i] as Write<Op>, this.#rules) && this.#takesEffect(history, i, cached)) return i;
    }
    return -1;
  }

  /** Gives the result of `isSuperseded`, which is called only if the write's name does not decide it. */
  #takesEffect(history: readonly Write<Op>[], position: number, cached: HistoryIndex<Op, Value>): boolean {
    const write = history[position] as Write<Op>;
    const copies = cached.names.get(write.client)?.get(write.clientTime) ?? [];
    const { isBlind } = this.#rules.machine;
    if (isBlind(write.operation)) {
      const isLast = copies.length === 1 && write.clientTime >= (cached.highest.get(write.client) ?? 0);
      const yieldsToNone = isLast || cached.lasts.get(write.client) !== null;
      if (yieldsToNone && !mayBeOverruled(history, position, this.#rules)) return true;
      return !isSuperseded(history, position, this.#rules);
    }
    if (copies.length === 1) return true;
    // Only copies with its name can keep this one from taking effect. A blind copy may itself yield to other writes.
    if (copies.some(({ operation }) => isBlind(operation))) return !isSuperseded(history, position, this.#rules);
    const effects = new Effects(copies, this.#rules);
    for (const copy of copies) {
      const isEffective = effects.take(copy);
      if (hasSameStamp(copy, write)) return isEffective;
    }
    return false;
  }

  #savePoint(cached: HistoryIndex<Op, Value>, position: number, point: FoldPoint<Op, Value>): void {
    const after = cached.savePoints.filter((savePoint) => savePoint.position > position);
    const savePoints = [
      ...cached.savePoints.filter((savePoint) => savePoint.position < position),
      this.#savePointAt(position, point),
      ...after,
    ];
    // The gaps between save points grow with the distance from the end.
    const spaced: SavePoint<Op, Value>[] = [];
    let gap = 0;
    for (const savePoint of savePoints.reverse()) {
      const last = spaced.at(-1);
      if (last !== undefined && last.position - savePoint.position < gap) continue;
      if (last !== undefined) gap = gap === 0 ? this.#limits.savePointGap : 2 * gap;
      spaced.push(savePoint);
    }
    this.#setSavePoints(cached, spaced.reverse());
  }

  #savePointAt(position: number, point: FoldPoint<Op, Value>): SavePoint<Op, Value> {
    const bytes = SAVE_POINT_BYTES + (point.value === undefined ? 0 : this.#rules.machine.sizeOfValue(point.value));
    return { position, point, bytes };
  }

  /** Forgets the save points after `position`. */
  #forgetSavePoints(cached: HistoryIndex<Op, Value>, position: number): void {
    if (cached.asked !== null && cached.asked.position > position) this.#setAsked(cached, null);
    if (cached.savePoints.length === 0 || (cached.savePoints.at(-1)?.position ?? 0) <= position) return;
    this.#setSavePoints(
      cached,
      cached.savePoints.filter((savePoint) => savePoint.position <= position),
    );
  }

  #setSavePoints(cached: HistoryIndex<Op, Value>, savePoints: SavePoint<Op, Value>[]): void {
    const bytesOf = (of: readonly SavePoint<Op, Value>[]): number => of.reduce((sum, { bytes }) => sum + bytes, 0);
    this.#weigh(cached, bytesOf(savePoints) - bytesOf(cached.savePoints));
    cached.savePoints = savePoints;
  }

  #setAsked(cached: HistoryIndex<Op, Value>, asked: SavePoint<Op, Value> | null): void {
    this.#weigh(cached, (asked?.bytes ?? 0) - (cached.asked?.bytes ?? 0));
    cached.asked = asked;
  }

  #weigh(cached: HistoryIndex<Op, Value>, bytes: number): void {
    cached.bytes += bytes;
    this.#bytes += bytes;
  }

  #drop(key: string, cached: HistoryIndex<Op, Value>): void {
    this.#indexes.delete(key);
    this.#bytes -= cached.bytes;
  }
}

/** The positions of the save points in `[from, length)`, descending. The gaps start at `savePointGap` and double. */
function savePointPositions(from: number, length: number, savePointGap: number): number[] {
  const positions: number[] = [];
  for (let gap = savePointGap, at = length - gap; at > from; gap *= 2, at -= gap) positions.push(at);
  return positions;
}
