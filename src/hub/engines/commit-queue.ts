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

interface Waiting extends SitePage {
  resolve(isCommitted: boolean): void;
  reject(error: unknown): void;
}

/** Group commit: a statement costs as much as dozens of rows, and most pages are small. */
export class CommitQueue {
  readonly #commit: (pages: readonly SitePage[]) => Promise<ReadonlySet<string>>;
  readonly #isOfOnePage: (error: unknown) => boolean;
  #waiting: Waiting[] = [];
  #running = 0;

  /**
   * `commit` stores pages of distinct sites, and returns the sites whose page followed its position. `isOfOnePage` is true
   * for an error that a single page may have caused.
   */
  constructor(
    commit: (pages: readonly SitePage[]) => Promise<ReadonlySet<string>>,
    isOfOnePage: (error: unknown) => boolean,
  ) {
    this.#commit = commit;
    this.#isOfOnePage = isOfOnePage;
  }

  add(site: string, page: Page): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ site, page, resolve, reject });
      if (this.#running < STATEMENTS_MAX) void this.#drain();
    });
  }

  async #drain(): Promise<void> {
    this.#running += 1;
    while (this.#waiting.length > 0) await this.#run(this.#take());
    this.#running -= 1;
  }

  async #run(group: readonly Waiting[]): Promise<void> {
    try {
      const committed = await this.#commit(group);
      for (const { site, resolve } of group) resolve(committed.has(site));
    } catch (thrown) {
      // The engine is in trouble. Failing the waiting pages too keeps the queue short while their sites retry.
      if (!this.#isOfOnePage(thrown)) for (const { reject } of [...group, ...this.#waiting.splice(0)]) reject(thrown);
      else if (group.length === 1) group[0]?.reject(thrown);
      // One site's page must not fail another's.
      else await Promise.all(group.map((one) => this.#run([one])));
    }
  }

  #take(): readonly Waiting[] {
    const group = new Map<string, Waiting>();
    let [rows, bytes] = [0, 0];
    for (const next of this.#waiting) {
      if (group.has(next.site) || rows >= SHARED_ROWS_MAX || bytes >= SHARED_BYTES_MAX) break;
      group.set(next.site, next);
      rows += 1 + next.page.rows.length;
      bytes += next.page.position.cursor?.length ?? 0;
      for (const { value } of next.page.rows) bytes += value?.length ?? 0;
    }
    return this.#waiting.splice(0, group.size);
  }
}
