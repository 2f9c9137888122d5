import { sameBytes } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { quoted } from '../../base/printable.js';
import { HYBRID_TICKS_PER_MS } from '../../kv/core/time/clock.js';
import type { AgedRow, Engine, Row, Site } from '../engine.js';
import { DROP_AGE_MS_DEFAULT } from '../limits.js';
import { digestOfValue, type Holdings } from '../protocol.js';
import { decodeCursor } from '../site/cursor.js';
import { stampOfRow } from '../site/state-codec.js';

/* Tells a site which of its values it may drop. */

export type HoldingEngine = Pick<Engine, 'agedRows' | 'statesOf' | 'lastArchived' | 'commit'>;

/** How often a resend tries to get between two pages of a busy site. */
const RESEND_ATTEMPTS_MAX = 5;

type Holding = 'held' | 'young' | 'lacking' | 'removed';

/** Compares digests with the hub's values. A value that is set aside does not count, since head office cannot query it. */
export async function holdingsOf(
  engine: HoldingEngine,
  site: Site,
  digests: readonly Row[],
  minAgeMs = DROP_AGE_MS_DEFAULT,
): Promise<Holdings> {
  const archived = site.archived ?? [];
  const lost = digests.find(({ key }) => !archived.some((prefix) => key.startsWith(prefix)));
  if (lost !== undefined) {
    const message = `site ${site.name} does not archive the key ${quoted(lost.key)}`;
    const advice = `At head office, run \`barista hub add ${site.name} --archive PREFIXES\` with all prefixes to archive.`;
    throw new BaristaError('ERR_HUB', message, { advice });
  }

  const wasReceived = receivedAt(site);
  const found: Holding[] = [];
  const rows: (AgedRow | null)[] = [];
  const keys = digests.map(({ key }) => key);
  for (const [at, asked] of digests.entries()) {
    if (rows.length === 0) rows.push(...(await engine.agedRows(site.name, keys.slice(at))));
    const current = rows.shift() ?? null;
    if (current === null) found.push(wasReceived(asked) ? await holdingOfGone(engine, site.name, asked) : 'lacking');
    else if (!matches(current, asked)) found.push('lacking');
    else found.push(minAgeMs > 0 && ageOf(current) < minAgeMs ? 'young' : 'held');
  }
  const are = (holding: Holding): readonly boolean[] => found.map((it) => it === holding);
  return { held: are('held'), young: are('young'), removed: are('removed') };
}

/** Rows of earlier revisions may have no time of arrival. That of their write is the best estimate. */
function ageOf(row: AgedRow): number {
  return row.ageMs ?? Date.now() - (stampOfRow(row)?.acceptTime ?? 0) / HYBRID_TICKS_PER_MS;
}

/**
 * Stores the values that head office has removed. No replica would send them again, since the cursor covers them. The
 * position stays, so the site's sender is not disturbed.
 */
export async function resend(
  engine: HoldingEngine,
  readSite: () => Promise<Site>,
  values: readonly Row[],
  minAgeMs?: number,
): Promise<Holdings> {
  const digests = values.map((row) => ({ ...row, value: row.value && digestOfValue(row.value) }));
  for (let attempt = 0; ; attempt++) {
    const site = await readSite();
    const holdings = await holdingsOf(engine, site, digests, minAgeMs);
    const rows = values
      .filter(({ value }, i) => value !== null && holdings.removed?.[i] === true)
      .map(({ key, value, stamp }) => ({ key, value, stamp, expires: null }));
    if (rows.length === 0 || attempt === RESEND_ATTEMPTS_MAX) return holdings;
    await engine.commit(site.name, { follows: site.position.page, position: site.position, rows, report: null });
  }
}

/** A replica that was restored from a backup has values which the hub has received, and which have left its rows since. */
async function holdingOfGone(engine: HoldingEngine, site: string, asked: Row): Promise<Holding> {
  const [record = null] = await engine.statesOf(site, [asked.key]);
  // The replica will recover a real delete, and must not turn it into a drop first.
  const isDeleted = record?.isDropped === false && record.stamp !== '';
  if (isDeleted || record?.value != null || record?.isErased === true) return 'lacking';

  const last = await engine.lastArchived(site, asked.key);
  if (last === null) return record?.state === undefined ? 'removed' : 'lacking';
  const isLater = (stampOfRow(last)?.acceptTime ?? 0) > (stampOfRow(asked)?.acceptTime ?? 0);
  if (matches(last, asked) || isLater) return 'held';
  return record?.state === undefined ? 'removed' : 'lacking';
}

function matches({ value }: Row, { value: digest }: Row): boolean {
  return value !== null && digest !== null && sameBytes(digestOfValue(value), digest);
}

/** Returns a test of whether the site has sent the write of a row. The command of release 0.7.0 names no write. */
function receivedAt({ position, prefixes }: Site): (row: Row) => boolean {
  const cursor = position.cursor === null ? null : decodeCursor(position.cursor);
  return (row) => {
    const stamp = stampOfRow(row);
    const isSent = [prefixes, cursor?.prefixes].every((some) => some?.some((it) => row.key.startsWith(it)) !== false);
    return isSent && stamp !== null && cursor?.seen?.includes(stamp) === true;
  };
}
