import { type Engine, type Position, type Receipt, type Report, reporterOf, type Site } from '../engine.js';
import { RECEIPTS_MAX } from '../limits.js';
import { decodeCursor } from '../site/cursor.js';

/*
 * The hub may learn of a revocation days after it was signed. Receipts tell it which writes it had by then. The stamps
 * cannot, because a thief sets the replica's clock.
 */

/** Collects the receipts of one connection. They are stored with its reports, so they cost no write of their own. */
export class Receipts {
  /** The receipts since the last stored report. */
  recent: readonly Receipt[] = [];
  #stored: { readonly reporter: string; readonly receipts: readonly Receipt[] } | null = null;
  #page: string | null = null;

  /** Notes that the site was at this position by that time. */
  note(at: number | null, position: Position): void {
    if (at === null || position.page === this.#page) return;
    this.#page = position.page;
    this.recent = thinned([...this.recent, [at, reachedAt(position)]]);
  }

  /** Returns all receipts for a report that is about to be stored as a contact. */
  async forContact(engine: Pick<Engine, 'contacts'>, site: string, report: Report): Promise<readonly Receipt[]> {
    const reporter = reporterOf(report);
    const earlier =
      this.#stored?.reporter === reporter
        ? this.#stored.receipts
        : (await engine.contacts(site)).find((it) => reporterOf(it.report) === reporter)?.report.receipts;
    const receipts = thinned([...(earlier ?? []), ...this.recent]);
    this.#stored = { reporter, receipts };
    this.recent = [];
    return receipts;
  }
}

/** The accept time up to which the receipts prove that the hub had an origin's writes before a time. */
export function receivedBefore(receipts: readonly Receipt[], origin: string, time: number): number {
  const entries = receipts.flatMap(([at, reached]) => (at < time ? reached : []));
  return entries.reduce((most, [other, upTo]) => (other === origin ? Math.max(most, upTo) : most), 0);
}

/** Empty if the cursor is invalid: only its site must be able to read it. */
export function reachedAt({ cursor }: Site['position']): Receipt[1] {
  try {
    return cursor === null ? [] : decodeCursor(cursor).reached.sorted();
  } catch {
    return [];
  }
}

/**
 * Keeps of each receipt only what is new. Beyond the limit, a receipt is merged into the next, so that its writes count
 * as received later. The one that goes is followed soonest for its age, so the last before a silence stays.
 */
export function thinned(all: readonly Receipt[]): readonly Receipt[] {
  const known = new Map<string, number>();
  const receipts = all
    .toSorted(([a], [b]) => a - b)
    .flatMap(([at, reached]): Receipt[] => {
      const news = reached.filter(([origin, time]) => time > (known.get(origin) ?? 0));
      for (const [origin, time] of news) known.set(origin, time);
      return news.length === 0 ? [] : [[at, news]];
    });

  const timeAt = (i: number): number => (receipts.at(i) as Receipt)[0];
  while (receipts.length > RECEIPTS_MAX) {
    const shares = receipts.slice(1).map((_, i) => (timeAt(i + 1) - timeAt(i)) / (timeAt(-1) - timeAt(i) + 1));
    const least = shares.indexOf(Math.min(...shares));
    const [[, older], [at, newer]] = receipts.slice(least, least + 2) as [Receipt, Receipt];
    receipts.splice(least, 2, [at, [...new Map([...older, ...newer])]]);
  }
  return receipts;
}
