import type { Position } from '../engine.js';
import { decodeCursor } from './cursor.js';
import type { Downloads } from './downloads.js';
import { HISTORY_KEY, historyOf, type SiteHistory } from './history.js';
import type { HubView } from './hub-view.js';

/** Fetches the site's history from the hub, but only if it has changed. */
export class HistoryCache {
  readonly #downloads: Downloads;
  /** The history as the hub stores it, and the page at which it was read. */
  #known: { readonly history: SiteHistory; readonly page: string } | null = null;

  constructor(downloads: Downloads) {
    this.#downloads = downloads;
  }

  /** The history that belongs to a position; null if the hub has moved on since. */
  async at({ page, cursor }: Position): Promise<SiteHistory | null> {
    const wanted = cursor === null ? undefined : decodeCursor(cursor).history;
    const known = this.#known;
    if (known !== null) {
      // A cursor that names no history says nothing about changes of it, so that one holds only at the same position.
      const isCurrent = wanted === undefined ? known.page === page : known.history.page === wanted;
      if (isCurrent) return known.history;
    }
    const history = historyOf((await this.#downloads.fetch([HISTORY_KEY])).rows.get(HISTORY_KEY));
    const isRepeated = known?.page === page && known.history.page === history.page;
    this.#known = { history, page };
    if (wanted === undefined || history.page === wanted) return history;
    // The position and the row are read in two calls, so normally another replica has committed a page between them. If
    // the same mismatch recurs, no page was committed: the row was deleted, and the next page recreates it.
    return isRepeated ? { ...history, page: null } : null;
  }

  /** Records the view after a page of this replica has committed. */
  sent({ history, position }: HubView): void {
    this.#known = { history, page: position.page };
  }
}
