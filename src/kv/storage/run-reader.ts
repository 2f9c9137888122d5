import { compareKeys, type Origin } from '../../base/ids.js';
import { compareRunPositions, minPosition, RUN_END, type RunPosition, type Write } from '../core/model/write.js';
import { IN_ENTRY } from './layer.js';
import type { Layers } from './layers.js';
import type { RunWrites, Table } from './table.js';

/** Iterates over the table's writes of a run, after a given position. */
class StoredRun {
  readonly #parts: Iterator<RunWrites>;
  #times: readonly number[] = [];
  #keys: readonly string[] = [];
  #at = -1;

  constructor(table: Table, ordinal: number, { acceptTime, key }: RunPosition, upTo: number) {
    // A batch may have more writes at that accept time.
    this.#parts = table.run(ordinal, key === null ? acceptTime : acceptTime - 1, upTo);
    this.next();
    while (key !== null && !this.isOver && this.time === acceptTime && compareKeys(this.key, key) <= 0) this.next();
  }

  get isOver(): boolean {
    return this.#at >= this.#times.length;
  }

  get time(): number {
    return this.#times[this.#at] as number;
  }

  get key(): string {
    return this.#keys[this.#at] as string;
  }

  next(): void {
    this.#at += 1;
    if (this.#at < this.#times.length) return;
    const part = this.#parts.next();
    this.#times = part.done === true ? [] : part.value.times;
    this.#keys = part.done === true ? [] : part.value.keys;
    this.#at = 0;
  }
}

/**
 * Reads the writes of `origin` with accept times above `after`, up to `upTo`: those of the table, with the changes of
 * the layers. `ordinal` stands for the origin in the table. `now` returns the current layers, because layers and
 * table may change while the writes are read.
 */
export function* readRun<Op>(
  table: Table,
  now: () => Layers<Op>,
  { origin, ordinal }: { readonly origin: Origin; readonly ordinal: number },
  after: number,
  upTo: number,
): Generator<Write<Op>, undefined> {
  const passed: { acceptTime: number; key: string | null } = { acceptTime: after, key: null };
  for (;;) {
    const layers = now();
    const { generation } = layers;
    const begun = { ...passed };
    const stored = new StoredRun(table, ordinal, begun, upTo);
    const live = layers.live.run(origin).cursor(begun);
    const frozen = layers.frozen?.run(origin).cursor(begun);
    // While the caller holds the iterator, a checkpoint may begin or end, or a recovery may replace the layers. The
    // cursors would then miss changes that go to the new live layer, so they are opened again after `passed`.
    while (layers === now() && generation === layers.generation) {
      const frozenAt = frozen?.key() ?? RUN_END;
      const liveAt = live.key() ?? RUN_END;
      const layersAt = minPosition(frozenAt, liveAt);
      // Most of a long run is in the table alone, before the changes of the layers.
      if (!stored.isOver && stored.time < layersAt.acceptTime) {
        const { time, key } = stored;
        passed.acceptTime = time;
        passed.key = key;
        stored.next();
        const write = layers.writeAt(key, origin, time);
        if (write !== null) yield write;
        continue;
      }
      const storedAt = stored.isOver ? RUN_END : { acceptTime: stored.time, key: stored.key };
      const next = minPosition(storedAt, layersAt);
      if (next.acceptTime > upTo || next === RUN_END) return undefined;
      passed.acceptTime = next.acceptTime;
      passed.key = next.key;
      // The highest level that has the position decides.
      let inRun: Write<Op> | typeof IN_ENTRY | null = null;
      if (compareRunPositions(storedAt, next) === 0) {
        inRun = IN_ENTRY;
        stored.next();
      }
      if (frozen !== undefined && compareRunPositions(frozenAt, next) === 0) inRun = frozen.take() ?? null;
      if (compareRunPositions(liveAt, next) === 0) inRun = live.take() ?? null;
      const write = inRun === IN_ENTRY ? layers.writeAt(next.key ?? '', origin, next.acceptTime) : inRun;
      if (write !== null) yield write;
    }
  }
}
