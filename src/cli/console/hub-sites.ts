import { compareKeys } from '../../base/ids.js';
import { PAGE_ROWS, type RequestOf, type SiteRow, type SitesView } from '../../console/calls.js';
import type { Engine } from '../../hub/engine.js';
import { openEngine, requireSchema } from '../../hub/open-engine.js';
import { isBehind, readStatus, type SiteStatus } from '../../hub/status.js';

/** A site is behind if `barista hub status --behind 5m` lists it. */
const BEHIND_MS = 5 * 60_000;
/** Milliseconds for which one reading of all sites serves every page and filter. */
const FRESH_MS = 3_000;

const WORST_FIRST: readonly SiteRow['state'][] = ['problem', 'behind', 'never', 'ok', 'revoked'];

/** Answers the Hub page. */
export class HubSites {
  readonly #engine: Engine;
  #rows: Promise<readonly SiteRow[]> | null = null;

  private constructor(engine: Engine) {
    this.#engine = engine;
  }

  static async open(url: string): Promise<HubSites> {
    const sites = new HubSites(await openEngine(url));
    await requireSchema(sites.#engine).catch((thrown) => sites.close().then(() => Promise.reject(thrown)));
    return sites;
  }

  close(): Promise<void> {
    return this.#engine.close().catch(() => undefined);
  }

  async page({ filter, offset }: RequestOf<'sites'>): Promise<SitesView> {
    this.#rows ??= this.#read();
    const all = await this.#rows;
    const matching = all.filter(({ site }) => site.toLowerCase().includes(filter.toLowerCase()));
    const states = { problem: 0, behind: 0, never: 0, ok: 0, revoked: 0 };
    for (const { state } of all) states[state] += 1;
    return {
      rows: matching.slice(offset, offset + PAGE_ROWS),
      matching: matching.length,
      states,
      backlog: all.reduce((sum, { backlog }) => sum + (backlog ?? 0), 0),
      rejected: all.reduce((sum, { rejected }) => sum + rejected, 0),
    };
  }

  async #read(): Promise<readonly SiteRow[]> {
    try {
      const sites = await readStatus(this.#engine);
      return sites.map((site) => rowOf(site, Date.now())).sort(compareSites);
    } finally {
      setTimeout(() => {
        this.#rows = null;
      }, FRESH_MS);
    }
  }
}

function rowOf(status: SiteStatus, now: number): SiteRow {
  const { site, contact, caughtUp, backlog, rejected, feeds, problem } = status;
  return {
    site,
    state: stateOf(status, now),
    contact: contact?.getTime() ?? null,
    caughtUp: caughtUp?.getTime() ?? null,
    backlog,
    rejected,
    feedsBehind: Object.keys(feeds).filter((feed) => feeds[feed] !== true),
    problem,
  };
}

function stateOf(status: SiteStatus, now: number): SiteRow['state'] {
  if (status.revoked) return 'revoked';
  if (status.problem !== null) return 'problem';
  if (status.contact === null) return 'never';
  return isBehind(status, now - BEHIND_MS) ? 'behind' : 'ok';
}

/** Healthy sites are not ordered by time, or they would change places at each reading. */
function compareSites(a: SiteRow, b: SiteRow): number {
  return (
    WORST_FIRST.indexOf(a.state) - WORST_FIRST.indexOf(b.state) ||
    b.rejected - a.rejected ||
    (a.state === 'behind' ? (a.caughtUp ?? 0) - (b.caughtUp ?? 0) : 0) ||
    (b.backlog ?? 0) - (a.backlog ?? 0) ||
    compareKeys(a.site, b.site)
  );
}
