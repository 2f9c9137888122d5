/** The maximum characters of a transaction that are recorded for replay after a leader change. */
const RECORDED_MAX = 64 * 1024 * 1024;

/** Records the steps of the open transaction, to replay them if the group loses it. */
export class ReplayLog {
  /** Null if they exceeded the limit, or must not be replayed. */
  #steps: (() => Promise<unknown>)[] | null = [];
  #length = 0;

  get isComplete(): boolean {
    return this.#steps !== null;
  }

  /** Records a step. `length` is that of its SQL. */
  add(length: number, again: () => Promise<unknown>): void {
    this.#length += length;
    if (this.#length > RECORDED_MAX) this.#steps = null;
    this.#steps?.push(again);
  }

  clear(): void {
    this.#steps = [];
    this.#length = 0;
  }

  /** Prevents a replay of this transaction. */
  disable(): void {
    this.#steps = null;
  }

  async replay(): Promise<void> {
    for (const again of this.#steps ?? []) await again();
  }
}
