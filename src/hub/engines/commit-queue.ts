import type { Page } from '../engine.js';

/** The number of statements in flight. Further pages wait, and then share a statement. */
const STATEMENTS_MAX = 4;
/** A shared statement takes no further page once it has this many rows, or this many bytes of values. */
const SHARED_ROWS_MAX = 1_000;
const SHARED_BYTES_MAX = 1024 * 1024;

export interface SitePage {
  readonly site: string;
  readonly page: Page;
}

/** The reasons of the rows that were set aside; null if the page did not follow its position. */
type Outcome = readonly string[] | null;

interface Waiting extends SitePage {
  resolve(outcome: Outcome): void;
  reject(error: unknown): void;
}

export interface Statements {
  /** Stores pages of distinct sites, and returns the sites whose page followed its position. */
  commitAll(pages: readonly SitePage[]): Promise<ReadonlySet<string>>;
  /** Stores a page row by row, and sets aside the rows that fail. */
  commitEach(page: SitePage): Promise<Outcome>;
  /** True for an error that a single page may have caused. */
  isOfOnePage(error: unknown): boolean;
}

/** Group commit: a statement costs as much as dozens of rows, and most pages are small. */
export class CommitQueue {
  readonly #statements: Statements;
  #waiting: Waiting[] = [];
  #running = 0;
  #soon: NodeJS.Immediate | null = null;
  /** The sites whose last page had a row that failed, or failed alone. They must not delay the others again. */
  readonly #suspects = new Set<string>();

  constructor(statements: Statements) {
    this.#statements = statements;
  }

  add(site: string, page: Page): Promise<Outcome> {
    if (this.#suspects.has(site)) return this.#runAlone({ site, page });
    return new Promise((resolve, reject) => {
      this.#waiting.push({ site, page, resolve, reject });
      if (this.#running === 0) void this.#drain();
      // The database has work, so the pages that arrive in this turn of the event loop can wait for each other.
      else this.#soon ??= setImmediate(() => this.#start());
    });
  }

  #start(): void {
    this.#soon = null;
    while (this.#waiting.length > 0 && this.#running < STATEMENTS_MAX) void this.#drain();
  }

  async #drain(): Promise<void> {
    this.#running += 1;
    while (this.#waiting.length > 0) await this.#run(this.#take());
    this.#running -= 1;
  }

  async #run(group: readonly Waiting[]): Promise<void> {
    try {
      const committed = await this.#statements.commitAll(group);
      for (const { site, resolve } of group) resolve(committed.has(site) ? [] : null);
    } catch (thrown) {
      // The engine is in trouble. Failing the waiting pages too keeps the queue short while their sites retry.
      if (!this.#statements.isOfOnePage(thrown))
        for (const { reject } of [...group, ...this.#waiting.splice(0)]) reject(thrown);
      // One site's page must neither fail nor delay another's.
      else for (const one of group) this.#runAlone(one).then(one.resolve, one.reject);
    }
  }

  async #runAlone(page: SitePage): Promise<Outcome> {
    this.#suspects.add(page.site);
    const outcome = await this.#statements.commitEach(page);
    if (outcome?.length === 0) this.#suspects.delete(page.site);
    return outcome;
  }

  #take(): readonly Waiting[] {
    const group = new Map<string, Waiting>();
    let rows = 0;
    let bytes = 0;
    for (const next of this.#waiting) {
      // Two replicas of a site may send pages that follow the same position. A statement reports success by site, so it
      // would store the rows of both pages and acknowledge both.
      if (group.has(next.site) || rows >= SHARED_ROWS_MAX || bytes >= SHARED_BYTES_MAX) break;
      group.set(next.site, next);
      rows += 1 + next.page.rows.length;
      bytes += next.page.position.cursor?.length ?? 0;
      for (const { value, state } of next.page.rows) bytes += (value?.length ?? 0) + (state?.length ?? 0);
    }
    return this.#waiting.splice(0, group.size);
  }
}
