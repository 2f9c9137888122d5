import type { Log } from '../../base/log.js';
import { monotonicMs } from '../../net/system.js';
import type { Engine } from '../engine.js';
import { UNKNOWN_SITE_NOTED_MS, UNKNOWN_SITES_MAX } from '../limits.js';
import type { Claim } from './credentials.js';

/**
 * Tells the status of clusters that connect with credentials, but have no site. The engine may have lost their
 * registration in a restore. The callers are not authenticated, so the writes that they cause are limited.
 */
export class UnknownSites {
  readonly #engine: Engine;
  readonly #log: Log;
  /** The clusters that were noted since a monotonic time. */
  #noted = { since: 0, clusters: new Set<string>() };

  constructor(engine: Engine, log: Log) {
    this.#engine = engine;
    this.#log = log;
  }

  /** Does not wait for the engine, so that the time of a refusal does not reveal whether a site exists. */
  note({ cluster, tokenHash, chain }: Claim): void {
    if (monotonicMs() > this.#noted.since + UNKNOWN_SITE_NOTED_MS)
      this.#noted = { since: monotonicMs(), clusters: new Set() };
    const { clusters } = this.#noted;
    const hasCredentials = tokenHash !== null || chain.length > 0;
    if (!hasCredentials || clusters.has(cluster) || clusters.size >= UNKNOWN_SITES_MAX) return;
    clusters.add(cluster);
    this.#engine.noteUnknown(cluster, false).catch(({ code, message }) => this.#log.warn({ code, cluster }, message));
  }
}
