import { messageOf } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import { EXPIRY_WARNING_MS, endOfPem } from '../../net/tls/expiry.js';
import type { Credentials, Engine, Site } from '../engine.js';
import { STATEMENT_MS_MAX } from '../limits.js';

/**
 * Remembers the latest credentials of each site. An engine that is restored from a backup, or fails over to a standby
 * that lags, would otherwise accept revoked ones again.
 */
export class Registrations {
  readonly #engine: Engine;
  readonly #log: Log;
  readonly #latest = new Map<string, Credentials & { readonly ends: number }>();
  #since = 0;

  constructor(engine: Engine, log: Log) {
    this.#engine = engine;
    this.#log = log;
  }

  /** Learns the registrations since the last call. One may commit well after its time. */
  async poll(): Promise<void> {
    for (const credentials of await this.#engine.credentials(Math.max(0, this.#since - STATEMENT_MS_MAX))) {
      this.#note(credentials);
      this.#since = Math.max(this.#since, credentials.registeredAt);
    }
  }

  /** Returns the site with its latest credentials. If the engine has lost them, they are stored again. */
  current(site: Site): Site {
    this.#note(site);
    const { tokenHash, tokenGeneration, authority } = this.#latest.get(site.name) ?? site;
    if (tokenHash === site.tokenHash && authority === site.authority) return site;
    const repaired = { ...site, tokenHash, tokenGeneration, authority };
    void this.#repair(repaired).catch((thrown) => {
      const what = "cannot repeat a change of the site's credentials, so other workers may accept the old ones";
      this.#log.warn({ site: site.name }, `${what}: ${messageOf(thrown)}`);
    });
    return repaired;
  }

  /** The sites with a CA that ends within 30 days. */
  ending(now: number): readonly Credentials[] {
    return [...this.#latest.values()].filter(({ ends }) => ends - now <= EXPIRY_WARNING_MS);
  }

  async #repair(site: Site): Promise<void> {
    // The caller may have read the site just before a registration that this worker knows already.
    const stored = await this.#engine.site(site.name);
    if (stored === null || stored.registeredAt >= (this.#latest.get(site.name)?.registeredAt ?? 0)) return;
    const { tokenHash, tokenGeneration, authority } = site;
    await this.#engine.register(site.name, { ...stored, tokenHash, tokenGeneration, authority });
    this.#log.warn(
      { site: site.name },
      "the hub's database had lost a change of the site's credentials, which was repeated",
    );
  }

  #note({ name, tokenHash, tokenGeneration, authority, registeredAt }: Credentials): void {
    const known = this.#latest.get(name);
    if (registeredAt < (known?.registeredAt ?? 0)) return;
    const ends = known?.authority === authority ? known.ends : endOfPem(authority ?? undefined);
    this.#latest.set(name, { name, tokenHash, tokenGeneration, authority, registeredAt, ends });
  }
}
