/**
 * Judges a file that has failed its checksums, by those of the commits that are replayed on it.
 *
 * If another program has checkpointed the file, its pages are ahead of the log, and a commit may mismatch until later ones
 * have rewritten them. A commit whose pages no later one changes must match. In any other file, every commit must match.
 */
export class ReplayCheck {
  readonly #isAhead: boolean;
  /** The number of the last commit that has changed each page. */
  readonly #changedBy = new Map<number, number>();
  readonly #mismatches = new Set<number>();
  #commit = 0;

  constructor(isAhead: boolean) {
    this.#isAhead = isAhead;
  }

  /** After the whole replay: true if the file has bytes that the group has never committed. */
  get hasFailed(): boolean {
    return this.#mismatches.size > 0;
  }

  readonly onPage = (page: number): void => {
    if (!this.#isAhead) return;
    this.#mismatches.delete(this.#changedBy.get(page) ?? -1);
    this.#changedBy.set(page, this.#commit);
  };

  onCommit(isValid: boolean, hasShrunk: boolean): void {
    // The pages that were cut off are never rewritten.
    if (this.#isAhead && hasShrunk) this.#mismatches.clear();
    if (!isValid) this.#mismatches.add(this.#commit);
    this.#commit += 1;
  }
}
