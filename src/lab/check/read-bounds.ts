import { countBefore } from '../../base/maps.js';
import { quoted } from './describe.js';
import { isNumber, membersOf } from './fold.js';
import { type Claims, covers, mayBeWritten, type Operation, type ReadStep, type StampedWrite } from './operation.js';

/** What a read of a counter, list or set can show, whatever the stamps and the order of its writes. */
export class ReadBounds {
  /** The operations that may have been accepted, by the time at which they were sent. */
  readonly #sent: readonly Operation[];
  /** Those that replace the value. */
  readonly #starts: readonly Operation[];
  /** The kinds of the others. */
  readonly #kinds: string;
  /** For each number of sent operations, the sums of their negative and of their positive increments. */
  readonly #sums = [{ down: 0, up: 0 }];
  /** Null unless the key is a counter that only grows. */
  readonly #least: LeastSums | null;

  constructor(operations: readonly Operation[]) {
    const isStart = ({ change }: Operation): boolean => change === null || change === 'putIfAbsent';
    this.#sent = operations.filter(({ outcome }) => mayBeWritten(outcome)).sort((a, b) => a.begin - b.begin);
    this.#starts = this.#sent.filter(isStart);
    this.#kinds = [...new Set(this.#sent.filter((it) => !isStart(it)).map(({ change }) => change))].sort().join();
    let [down, up] = [0, 0];
    for (const operation of this.#sent) {
      const by = operation.change === 'increment' ? Number(operation.value) * timesOf(operation) : 0;
      down += Math.min(0, by);
      up += Math.max(0, by);
      this.#sums.push({ down, up });
    }
    const onlyGrows =
      this.#kinds === 'increment' && this.#starts.length === 0 && down === 0 && Number.isSafeInteger(up);
    this.#least = onlyGrows ? new LeastSums(this.#sent) : null;
  }

  /** Describes a bound that the read breaks; null if there is none. */
  brokenBy({ value, seen, end }: ReadStep): string | null {
    const isSent = ({ begin }: Operation): boolean => end === null || begin <= end;
    const starts = this.#starts.filter(isSent).flatMap((it) => it.value ?? []);
    const count = countBefore(this.#sent.length, (at) => isSent(this.#sent[at] as Operation));
    if (value === null ? this.#starts.length > 0 : starts.includes(value)) return null;
    switch (this.#kinds) {
      case '':
        return value === null ? null : 'no such value';
      case 'increment':
        return this.#ofCounter(value ?? '0', starts, count, seen ?? []);
      case 'append':
        return ofList(value ?? '', starts, this.#sent.slice(0, count));
      case 'setAdd':
      case 'setRemove':
      case 'setAdd,setRemove':
        return this.#ofSet(value ?? '[]', starts, this.#sent.slice(0, count), seen ?? []);
      default:
        return null;
    }
  }

  #ofCounter(value: string, starts: readonly string[], count: number, seen: Claims): string | null {
    const { down = 0, up = 0 } = this.#sums[count] ?? {};
    const numbers = starts.filter(isNumber).map(Number);
    const least = this.#least?.of(seen) ?? numbers.reduce((a, b) => Math.min(a, b), 0) + down;
    const most = numbers.reduce((a, b) => Math.max(a, b), 0) + up;
    return isNumber(value) && Number(value) >= least && Number(value) <= most ? null : `${least} to ${most}`;
  }

  #ofSet(value: string, starts: readonly string[], sent: readonly Operation[], seen: Claims): string | null {
    const members = membersOf(value);
    if (members === null || JSON.stringify(members) !== value) return 'a set';
    const added = sent.filter(({ change }) => change === 'setAdd');
    const possible = new Set([...added.map((it) => it.value), ...starts.flatMap((it) => membersOf(it) ?? [])]);
    const unexpected = members.find((member) => !possible.has(member));
    if (unexpected !== undefined) return `a set without ${quoted(unexpected)}`;
    if (this.#starts.length > 0) return null;
    const known = new Set([...members, ...sent.filter(({ change }) => change === 'setRemove').map((it) => it.value)]);
    const missing = added.find((it) => !known.has(it.value) && it.stampedWrites.some((stamp) => covers(seen, stamp)));
    return missing === undefined ? null : `a set with ${quoted(missing.value)}`;
  }
}

/** The number of times that an operation may take effect. A retry may have a stamp that the history does not show. */
function timesOf({ stampedWrites, repeated }: Operation): number {
  return Math.max(1, stampedWrites.length) + Number(repeated);
}

/** A list consists of a start and of appended items. If it can be split in only one way, they can also be counted. */
function ofList(value: string, starts: readonly string[], sent: readonly Operation[]): string | null {
  const left = new Map<string, number>();
  for (const it of sent)
    if (it.change === 'append' && it.value) left.set(it.value, (left.get(it.value) ?? 0) + timesOf(it));
  const lengths = new Set(Array.from(left.keys(), (item) => item.length));
  /** By the length of a prefix that can be split, its last item; null if it has none, or several possible ones. */
  const lastItems = new Map<number, string | null>([[0, null]]);
  for (const start of starts) if (value.startsWith(start)) lastItems.set(start.length, null);
  for (const at of lastItems.keys()) {
    for (const length of lengths) {
      const item = value.slice(at, at + length);
      if (item.length === length && left.has(item))
        lastItems.set(at + length, lastItems.has(at + length) ? null : item);
    }
  }
  if (!lastItems.has(value.length)) return 'a list of only the appended items';
  for (let at = value.length, item = lastItems.get(at); item; item = lastItems.get(at)) {
    if (left.get(item) === 0) return `a list with fewer of ${quoted(item)}`;
    left.set(item, (left.get(item) ?? 0) - 1);
    at -= item.length;
  }
  return null;
}

/**
 * Sums the increments that a vector covers. For increments with a single stamp this takes one search for each origin,
 * however many there are.
 */
class LeastSums {
  /**
   * For each origin, by its index: the accept times of increments with a single stamp, ascending, and their running
   * sum.
   */
  readonly #sums: { readonly time: number; readonly sum: number }[][] = [];
  readonly #others: readonly Operation[];

  constructor(operations: readonly Operation[]) {
    const single = operations.filter(({ stampedWrites }) => stampedWrites.length === 1);
    this.#others = operations.filter(({ stampedWrites }) => stampedWrites.length > 1);
    const timeOf = ({ stampedWrites }: Operation): number => (stampedWrites[0] as StampedWrite).time;
    for (const operation of single.sort((a, b) => timeOf(a) - timeOf(b))) {
      const { origin, time } = operation.stampedWrites[0] as StampedWrite;
      this.#sums[origin.index] ??= [];
      const sums = this.#sums[origin.index] as { time: number; sum: number }[];
      sums.push({ time, sum: (sums.at(-1)?.sum ?? 0) + Number(operation.value) });
    }
  }

  of(claims: Claims): number {
    let least = 0;
    for (const [index, sums] of this.#sums.entries()) {
      if (sums === undefined) continue;
      const upTo = claims[index] ?? 0;
      least += sums[countBefore(sums.length, (at) => (sums[at] as { time: number }).time <= upTo) - 1]?.sum ?? 0;
    }
    for (const { stampedWrites, value } of this.#others) {
      if (stampedWrites.some((stamped) => covers(claims, stamped))) least += Number(value);
    }
    return least;
  }
}
