/** Appends an item, which no other transaction appends anywhere, to a list. */
export interface Append {
  readonly append: string;
  readonly item: string;
}

/** Shows all items of a list, with those that the transaction has appended before. */
export interface ListRead {
  readonly read: string;
  readonly items: readonly string[];
}

/** The line of a history that tells of a transaction over lists. docs/reference/formats/recorded-history.md describes it. */
export interface TransactionEvent {
  readonly type: 'transaction';
  readonly client: string;
  /** Milliseconds of the observer's clock. `end` is null if it was never answered. */
  readonly begin: number;
  readonly end: number | null;
  /** For a read alone: `current` is as new as all that was answered before. `leader` and `here` may be older. */
  readonly at: 'current' | 'leader' | 'here';
  readonly steps: readonly (Append | ListRead)[];
  /** `failed`: it had no effect, and never will. `unknown`: it may have taken effect, or may do so yet. */
  readonly outcome: 'done' | 'failed' | 'unknown';
  /** The place in the log that the answer carries. */
  readonly index?: number;
}
