import type { GroupHistoryEvent } from './events.js';
import { GroupModel } from './model.js';
import { logOrderOf, tryApplyAfterExpiries, tryApplyDirectly, tryApplyPending } from './step.js';

/** The step limit of a search. */
const STEPS_MAX = 200_000;

export interface SearchOptions {
  /** True to linearize operations only in the order of their log indexes. */
  readonly inOrderOfIndex?: boolean;
  readonly stepsMax?: number;
}

export type SearchResult =
  | { readonly kind: 'found'; readonly order: readonly GroupHistoryEvent[] }
  /** `order` is the longest valid prefix. No other operation can follow it. */
  | { readonly kind: 'none'; readonly order: readonly GroupHistoryEvent[] }
  | { readonly kind: 'undecided' };

/**
 * Searches for a linearization of the operations: Wing and Gong, _Testing and Verifying Concurrent Objects_ (1993),
 * with memoization of dead ends (Lowe, _Testing for Linearizability_, 2017).
 */
export function findOrder(events: readonly GroupHistoryEvent[], options: SearchOptions = {}): SearchResult {
  return new Search(events, options).run();
}

interface Item {
  readonly event: GroupHistoryEvent;
  /** Minus infinity for a read that may be stale. */
  readonly begin: number;
  /** Infinity for an unacknowledged change, which need not take effect. */
  readonly end: number;
  readonly isOptional: boolean;
  /** Its position in log order; null if that is not enforced. */
  readonly rank: number | null;
  isDone: boolean;
}

class Search {
  readonly #items: readonly Item[];
  readonly #model = new GroupModel();
  readonly #seen = new Set<string>();
  readonly #order: GroupHistoryEvent[] = [];
  #longest: readonly GroupHistoryEvent[] = [];
  #stepsLeft: number;
  #rank = 0;
  /** The log index of each rank. */
  readonly #indexes: readonly number[];

  constructor(events: readonly GroupHistoryEvent[], { inOrderOfIndex = false, stepsMax = STEPS_MAX }: SearchOptions) {
    this.#stepsLeft = stepsMax;
    const ranked = inOrderOfIndex ? events.filter(({ index }) => index !== undefined) : [];
    ranked.sort((a, b) => logOrderOf(a) - logOrderOf(b));
    this.#indexes = ranked.map(({ index }) => index as number);
    const ranks = new Map(ranked.map((event, i) => [event, i]));
    this.#items = events
      .map((event) => {
        const isOptional = event.type === 'groupChange' && event.outcome === 'unknown' && !ranks.has(event);
        const mayBeOld = event.type === 'groupRead' && event.at !== 'current';
        return {
          event,
          begin: mayBeOld ? Number.NEGATIVE_INFINITY : event.begin,
          end: isOptional || event.end === null ? Number.POSITIVE_INFINITY : event.end,
          isOptional,
          rank: ranks.get(event) ?? null,
          isDone: false,
        };
      })
      .sort((a, b) => a.begin - b.begin || a.end - b.end);
  }

  run(): SearchResult {
    if (this.#extend()) return { kind: 'found', order: this.#order };
    return this.#stepsLeft < 0 ? { kind: 'undecided' } : { kind: 'none', order: this.#longest };
  }

  /** Linearizes the remaining operations. Returns false if that is impossible. */
  #extend(): boolean {
    if (this.#items.every((item) => item.isDone || item.isOptional)) return true;
    if (this.#order.length > this.#longest.length) this.#longest = [...this.#order];
    const state = `${this.#items.map(({ isDone }) => (isDone ? 1 : 0)).join('')} ${this.#model.text}`;
    if (this.#seen.has(state)) return false;
    this.#seen.add(state);
    for (const item of this.#next()) {
      this.#stepsLeft -= 1;
      if (this.#stepsLeft < 0) return false;
      const { mark } = this.#model;
      const isPlain = !item.isOptional && tryApplyDirectly(this.#model, item.event);
      if (!isPlain && !(item.isOptional ? this.#takeOptional(item) : tryApplyAfterExpiries(this.#model, item.event)))
        continue;
      const hasEffect = this.#model.mark > mark || (item.rank !== null && this.#hasRoom);
      if (this.#linearize(item)) return true;
      this.#model.rollBack(mark);
      // An operation without effect can always go first, so no other choice can succeed.
      if (isPlain && !hasEffect) return false;
    }
    return false;
  }

  #takeOptional({ event }: Item): boolean {
    return event.type === 'groupChange' && tryApplyPending(this.#model, event);
  }

  #linearize(item: Item): boolean {
    item.isDone = true;
    this.#order.push(item.event);
    if (item.rank !== null) this.#rank += 1;
    if (this.#extend()) return true;
    if (item.rank !== null) this.#rank -= 1;
    this.#order.pop();
    item.isDone = false;
    return false;
  }

  /** False if the next operation has the same index as the last one, so that nothing can come between them. */
  get #hasRoom(): boolean {
    return this.#indexes[this.#rank] !== (this.#indexes[this.#rank - 1] ?? 0);
  }

  /** The candidates for the next position: no pending operation ended before they began. */
  #next(): readonly Item[] {
    const next: Item[] = [];
    const hasRoom = this.#hasRoom;
    let firstEnd = Number.POSITIVE_INFINITY;
    for (const item of this.#items) {
      if (item.isDone) continue;
      if (item.begin > firstEnd) break;
      firstEnd = Math.min(firstEnd, item.end);
      if (item.rank === null ? hasRoom : item.rank === this.#rank) next.push(item);
    }
    return next;
  }
}
