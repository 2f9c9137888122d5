/** The most partial replays that one search examines. */
const REPLAYS_MAX = 100_000;

/** One copy of an operation, and what the recorded events may have done to it. */
export interface Placed<Write> {
  readonly write: Write;
  /** Equal for all copies of one operation. */
  readonly operation: object;
  readonly time: number;
  /**
   * If set, the write may take effect after later ones, up to the accept time `upTo`. Late writes of one origin keep
   * their order.
   */
  readonly late: { readonly origin: string; readonly upTo: number } | null;
  /** True if the write may have no effect. */
  readonly mayBeLost: boolean;
  /** True if the write may take effect although another copy has. */
  readonly mayRepeat: boolean;
  /** True for a put or delete. */
  readonly isBlind: boolean;
}

/** The meaning of the writes on one key. */
export interface Replayer<Write, Value> {
  readonly start: Value;
  /** Returns the possible values after the write. It may omit those that cannot lead to the shown one. */
  apply(value: Value, write: Write): readonly Value[];
  isShown(value: Value): boolean;
  /** Returns equal names for equal values. */
  name(value: Value): string;
}

type Place = readonly [queue: number, place: number];

/** A partial replay. */
interface Replay<Value> {
  /** For each queue, the number of writes that were applied or skipped. */
  readonly counts: readonly number[];
  /** The retried operations that have taken effect and have a copy left, each as the index of its first copy, ascending. */
  readonly applied: readonly number[];
  readonly value: Value;
}

/**
 * Searches for a replay that yields the shown value. `writes` are in the total order. A write that no event touched
 * takes effect once, at its position. Returns `unknown` if there are too many replays to try.
 */
export function searchReplays<Write, Value>(
  writes: readonly Placed<Write>[],
  replayer: Replayer<Write, Value>,
): 'found' | 'none' | 'unknown' {
  const search = new ReplaySearch(fromLastOverwrite(writes), replayer);
  const open = [search.start];
  const visited = new Set<string>();
  for (let replay = open.pop(); replay !== undefined; replay = open.pop()) {
    const name = `${replay.counts} ${replay.applied} ${replayer.name(replay.value)}`;
    if (visited.has(name)) continue;
    if (search.isComplete(replay) && replayer.isShown(replay.value)) return 'found';
    if (visited.size >= REPLAYS_MAX) return 'unknown';
    visited.add(name);
    open.push(...search.successorsOf(replay));
  }
  return 'none';
}

/** An untouched put or delete overwrites all before it, however late that arrives. Only retries still matter. */
function fromLastOverwrite<Write>(writes: readonly Placed<Write>[]): readonly Placed<Write>[] {
  const firsts = firstCopiesOf(writes);
  const at = writes.findLastIndex((it) => it.isBlind && it.late === null && !it.mayBeLost && !firsts.has(it.operation));
  if (at < 0) return writes;
  const rest = writes.slice(at);
  const later = new Set(rest.map(({ operation }) => operation));
  const retried = writes.slice(0, at).filter(({ operation }) => later.has(operation));
  return [...retried.map((it) => ({ ...it, late: null })), ...rest];
}

/** Returns, for each operation with several copies, the index of the first. */
function firstCopiesOf(writes: readonly Placed<unknown>[]): ReadonlyMap<object, number> {
  const indexes = new Map<object, number>();
  const firsts = new Map<object, number>();
  for (const [at, { operation }] of writes.entries()) {
    const first = indexes.get(operation);
    if (first === undefined) indexes.set(operation, at);
    else firsts.set(operation, first);
  }
  return firsts;
}

class ReplaySearch<Write, Value> {
  readonly start: Replay<Value>;
  readonly #writes: readonly Placed<Write>[];
  readonly #replayer: Replayer<Write, Value>;
  readonly #firsts: ReadonlyMap<object, number>;
  /** Indexes of writes: first those that are on time, then the late ones of each origin. */
  readonly #queues: readonly (readonly number[])[];
  /** For each retried operation, by the index of its first copy. */
  readonly #placesOfCopies = new Map<number, readonly Place[]>();

  constructor(writes: readonly Placed<Write>[], replayer: Replayer<Write, Value>) {
    this.#writes = writes;
    this.#replayer = replayer;
    this.#firsts = firstCopiesOf(writes);
    const origins = new Set([undefined, ...writes.map(({ late }) => late?.origin)]);
    this.#queues = [...origins].map((origin) => writes.flatMap((it, at) => (it.late?.origin === origin ? [at] : [])));
    for (const [queue, indexes] of this.#queues.entries()) {
      for (const [place, at] of indexes.entries()) {
        const first = this.#firsts.get((writes[at] as Placed<Write>).operation);
        if (first === undefined) continue;
        this.#placesOfCopies.set(first, [...(this.#placesOfCopies.get(first) ?? []), [queue, place]]);
      }
    }
    this.start = { counts: this.#queues.map(() => 0), applied: [], value: replayer.start };
  }

  isComplete({ counts }: Replay<Value>): boolean {
    return this.#queues.every(({ length }, queue) => counts[queue] === length);
  }

  *successorsOf({ counts, applied, value }: Replay<Value>): Generator<Replay<Value>> {
    const heads = this.#queues.map((indexes, queue) => indexes[counts[queue] ?? 0]);
    const nextOnTime = heads[0] ?? Number.POSITIVE_INFINITY;
    const lastOnTime = this.#writes[this.#queues[0]?.[(counts[0] ?? 0) - 1] ?? -1]?.time ?? 0;
    for (const [queue, at] of heads.entries()) {
      // A late write never takes effect before its position.
      if (at === undefined || at > nextOnTime) continue;
      const { write, operation, late, mayBeLost, mayRepeat } = this.#writes[at] as Placed<Write>;
      const first = this.#firsts.get(operation);
      const isRepeat = first !== undefined && applied.includes(first);
      const advanced = counts.with(queue, (counts[queue] ?? 0) + 1);
      if (mayBeLost || isRepeat) yield { counts: advanced, applied: this.#stillOpen(applied, advanced), value };
      if ((isRepeat && !mayRepeat) || (late !== null && late.upTo < lastOnTime)) continue;
      const withWrite = first === undefined || isRepeat ? applied : [...applied, first].sort((a, b) => a - b);
      const open = this.#stillOpen(withWrite, advanced);
      for (const next of this.#replayer.apply(value, write)) yield { counts: advanced, applied: open, value: next };
    }
  }

  /** Omits the operations whose copies have all passed, so that replays which differ only in those are examined once. */
  #stillOpen(applied: readonly number[], counts: readonly number[]): readonly number[] {
    const isAhead = ([queue, place]: Place): boolean => place >= (counts[queue] ?? 0);
    return applied.filter((first) => this.#placesOfCopies.get(first)?.some(isAhead));
  }
}
