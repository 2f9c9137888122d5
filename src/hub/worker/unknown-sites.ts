import type { Log } from '../../base/log.js';
import { monotonicMs } from '../../net/system.js';
import type { Engine } from '../engine.js';
import { UNKNOWN_SITE_NOTED_MS, UNKNOWN_SITES_MAX } from '../limits.js';
import type { Claim } from './credentials.js';

/**
 * Tells the status of clusters that connect with credentials, and are refused. Some have no site, because the engine has
 * lost their registration in a restore. The callers are not authenticated, so the writes that they cause are limited.
 */
export class UnknownSites {
  readonly #engine: Engine;
  readonly #log: Log;
  /** The clusters, each with its reason, that were noted since a monotonic time. */
  #noted = { since: 0, clusters: new Set<string>() };

  constructor(engine: Engine, log: Log) {
    this.#engine = engine;
    this.#log = log;
  }

  /**
   * Does not wait for the engine, so that the time of a refusal does not reveal whether a site exists. `reason` is absent
   * if none does.
   */
  note({ cluster, tokenHash, shown }: Claim, reason?: string): void {
    if (monotonicMs() > this.#noted.since + UNKNOWN_SITE_NOTED_MS)
      this.#noted = { since: monotonicMs(), clusters: new Set() };
    const { clusters } = this.#noted;
    const hasCredentials = tokenHash !== null || shown !== null;
    const noted = `${cluster}\n${reason}`;
    if (!hasCredentials || clusters.has(noted) || clusters.size >= UNKNOWN_SITES_MAX) return;
    clusters.add(noted);
    this.#engine
      .noteUnknown(cluster, false, reason)
      .catch(({ code, message }) => this.#log.warn({ code, cluster }, message));
  }
}
