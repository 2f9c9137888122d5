/** Appends a globally unique item to a list. */
export interface Append {
  readonly append: string;
  readonly item: string;
}

/** Reads all items of a list, including the transaction's own appends. */
export interface ListRead {
  readonly read: string;
  readonly items: readonly string[];
}

/** The history line of a transaction over lists. docs/internals/formats/recorded-history.md describes it. */
export interface TransactionEvent {
  readonly type: 'transaction';
  readonly client: string;
  /** Milliseconds of the observer's clock. `end` is null if no reply came. */
  readonly begin: number;
  readonly end: number | null;
  /** For a single read: `current` is linearizable. `leader` and `here` may be stale. */
  readonly at: 'current' | 'leader' | 'here';
  readonly steps: readonly (Append | ListRead)[];
  /** `failed`: it had no effect, and never will. `unknown`: it may have taken effect, or may do so yet. */
  readonly outcome: 'done' | 'failed' | 'unknown';
  /** The log index in the reply. */
  readonly index?: number;
}
