import { countBefore } from '../../base/maps.js';
import { asOf, type Fold, foldOne, NOTHING, yieldsTo } from './fold.js';
import { type Claims, type Client, covers, type Origin, type StampedWrite } from './operation.js';
import type { Recording } from './recording.js';

/** A write that has taken effect, with its position in the timeline, and the value of its key after it. */
interface Applied {
  readonly at: number;
  readonly write: StampedWrite;
  readonly fold: Fold;
}

/**
 * The writes on one key, or on keys whose merges read each other, of which a changing subset is applied in order. A
 * change replays only the writes after it, so successive reads of a replica do not each replay the whole history.
 */
export class KeyReplay {
  readonly keys: ReadonlySet<string>;
  /** The number of positions that were replayed so far. */
  steps = 0;
  readonly #writes: readonly StampedWrite[];
  readonly #recording: Recording;
  readonly #positions = new Map<StampedWrite, number>();
  /** The writes of each origin, and the number of them that the current vector covers. */
  readonly #runs = new Map<Origin, { readonly writes: StampedWrite[]; covered: number }>();
  /** The writes that follow one of their client with the same or a later client time. No others can yield. */
  readonly #mayYield = new Set<StampedWrite>();
  readonly #held = new Set<StampedWrite>();
  readonly #applied = new Map<string, Applied[]>();
  /** `#applied` is right before this position. No write is held at `#end` or later. */
  #valid = 0;
  #end = 0;

  /** `writes` are in total order. */
  constructor(writes: readonly StampedWrite[], recording: Recording) {
    this.#writes = writes;
    this.#recording = recording;
    this.keys = new Set(writes.map(({ key }) => key));
    for (const key of this.keys) this.#applied.set(key, []);
    const latest = new Map<Client | undefined, number>();
    for (const [at, write] of writes.entries()) {
      this.#positions.set(write, at);
      const run = this.#runs.get(write.origin) ?? { writes: [], covered: 0 };
      this.#runs.set(write.origin, run);
      run.writes.push(write);
      const { client, clientTime = 0 } = write.operation ?? {};
      if (clientTime <= (latest.get(client) ?? -1)) this.#mayYield.add(write);
      else latest.set(client, clientTime);
    }
  }

  readonly holds = (write: StampedWrite): boolean => this.#held.has(write);

  /** Holds the writes that the vector covers. Any other write that was held with `set` must have been released. */
  cover(seen: Claims): void {
    this.#end = 0;
    for (const run of this.#runs.values()) {
      const { writes, covered } = run;
      run.covered = countBefore(writes.length, (at) => covers(seen, writes[at] as StampedWrite));
      for (const write of writes.slice(covered, run.covered)) this.set(write, true);
      for (const write of writes.slice(run.covered, covered)) this.set(write, false);
      const last = writes[run.covered - 1];
      if (last !== undefined) this.set(last, true);
    }
  }

  /** Returns, for each origin, its first `limit` writes beyond the current vector. */
  uncovered(limit: number): readonly (readonly StampedWrite[])[] {
    return Array.from(this.#runs.values(), ({ writes, covered }) => writes.slice(covered, covered + limit));
  }

  set(write: StampedWrite, isHeld: boolean): void {
    const at = this.#positions.get(write) as number;
    if (isHeld !== this.#held.has(write)) this.#valid = Math.min(this.#valid, at);
    if (!isHeld) return void this.#held.delete(write);
    this.#held.add(write);
    this.#end = Math.max(this.#end, at + 1);
  }

  /** Returns the value that the held writes give the key. */
  foldOf(key: string): Fold {
    for (const applied of this.#applied.values()) while ((applied.at(-1)?.at ?? -1) >= this.#valid) applied.pop();
    for (; this.#valid < this.#end; this.#valid++, this.steps++) this.#apply(this.#valid);
    return this.#applied.get(key)?.at(-1)?.fold ?? NOTHING;
  }

  #apply(at: number): void {
    const { merges, retryDistance, order } = this.#recording;
    const write = this.#writes[at] as StampedWrite;
    if (!this.#held.has(write)) return;
    const applied = this.#applied.get(write.key) as Applied[];
    if (this.#mayYield.has(write) && applied.some((it) => yieldsTo(write, it.write, retryDistance))) return;
    // The parts of a batch read the values from before it.
    const heldBy = (key: string): string | null => {
      const before = this.#applied.get(key)?.findLast((it) => order(it.write, write) < 0);
      return asOf(before?.fold ?? NOTHING, write.date ?? write.time).value;
    };
    applied.push({ at, write, fold: foldOne(applied.at(-1)?.fold ?? NOTHING, write, merges, heldBy) });
  }
}
