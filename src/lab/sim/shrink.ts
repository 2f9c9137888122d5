import { hashText } from '../../base/hash.js';
import type { Plan } from './plan.js';
import { withoutUnknownIds } from './plan-names.js';
import { simplifications } from './shrink-simpler.js';

/** A step is large if it removes at least one part in this many. */
const LARGE = 8;
/** The number of other seeds with which a large step is tried. */
const RESEEDED = 3;

export interface Shrunk {
  readonly plan: Plan;
  /** The number of plans that were tried. */
  readonly runs: number;
  /** False if the budget ran out while the plan might still shrink. */
  readonly finished: boolean;
}

/**
 * Finds a small plan that still `fails`, by delta debugging (Zeller and Hildebrandt, TSE 2002): it removes everything
 * that the failure does not need, large chunks before small ones. `plan` itself must fail. `mayContinue` decides before
 * each run whether to continue, given the number of runs so far.
 */
export function shrink(plan: Plan, fails: (plan: Plan) => boolean, mayContinue: (runs: number) => boolean): Shrunk {
  const search = new Search(plan, fails, mayContinue);
  search.truncate();
  for (let before: Plan | null = null; before !== search.best && !search.isSpent;) {
    before = search.best;
    search.dropKinds();
    search.thin('clients');
    search.thin('devices');
    search.thin('replicas');
    search.thin('actions');
    search.simplify();
  }
  return { plan: search.best, runs: search.runs, finished: !search.isSpent };
}

class Search {
  best: Plan;
  runs = 0;
  readonly #fails: (plan: Plan) => boolean;
  readonly #mayContinue: (runs: number) => boolean;
  /** Hashes of the plans that were tried. Each of them passed, or is not smaller than the best so far. */
  readonly #tried = new Set<number>();

  constructor(plan: Plan, fails: (plan: Plan) => boolean, mayContinue: (runs: number) => boolean) {
    this.best = plan;
    this.#fails = fails;
    this.#mayContinue = mayContinue;
    this.#tried.add(hashText(JSON.stringify(plan)));
  }

  get isSpent(): boolean {
    return !this.#mayContinue(this.runs);
  }

  /** Ends the plan as early as possible, since actions after the failure are useless. */
  truncate(): void {
    let passes = -1;
    while (passes < this.best.actions.length - 1 && !this.isSpent) {
      const kept = passes + Math.ceil((this.best.actions.length - passes) / 2);
      const durationMs = this.best.actions[kept]?.at ?? this.best.durationMs;
      if (!this.#take({ ...this.best, durationMs, actions: this.best.actions.slice(0, kept) })) passes = kept;
    }
  }

  /** Removes all actions of one kind at a time. */
  dropKinds(): void {
    for (const kind of new Set(this.best.actions.map(({ action }) => action.kind))) {
      this.#take({ ...this.best, actions: this.best.actions.filter(({ action }) => action.kind !== kind) });
    }
  }

  /**
   * Removes elements of a list, and everything that refers to them: all, halves, and so on down to single ones, the
   * last first.
   */
  thin(list: 'clients' | 'devices' | 'replicas' | 'actions'): void {
    const membersOf = (): readonly unknown[] => this.best[list] ?? [];
    const before = membersOf().length;
    for (let size = before; size >= 1 && !this.isSpent; size = Math.floor(size / 2)) {
      for (let end = membersOf().length; end > 0 && !this.isSpent;) {
        const members = membersOf();
        const fewer = { ...this.best, [list]: [...members.slice(0, Math.max(0, end - size)), ...members.slice(end)] };
        if (!this.#take(fewer) && size * LARGE >= before) this.#takeReseeded(fewer);
        end = Math.min(end - size, membersOf().length);
      }
    }
  }

  /** Simplifies the rest of the plan. */
  simplify(): void {
    for (const simplified of simplifications(this.best)) this.#take(simplified(this.best));
  }

  /** Tries a candidate with other seeds. Some failures need luck, and each omission changes the random choices. */
  #takeReseeded(candidate: Plan): void {
    for (let more = 1; more <= RESEEDED && !this.#take({ ...candidate, seed: candidate.seed + more }); more++);
  }

  /** Tries a candidate, and keeps it if it fails too. */
  #take(candidate: Plan): boolean {
    if (this.isSpent || candidate.replicas.length === 0) return false;
    const plan = withoutUnknownIds(candidate);
    const hash = hashText(JSON.stringify(plan));
    if (this.#tried.has(hash)) return false;
    this.#tried.add(hash);
    this.runs += 1;
    if (!this.#fails(plan)) return false;
    this.best = plan;
    return true;
  }
}
