import { sameBytes } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import type { Origin } from '../../base/ids.js';
import { quoted } from '../../base/printable.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import type { Engine, Row, Site } from '../engine.js';
import { digestOfValue, type Holdings } from '../protocol.js';
import { decodeCursor } from '../site/cursor.js';

/* Tells a site which of its values it may drop. */

export type HoldingEngine = Pick<Engine, 'get' | 'statesOf' | 'lastArchived' | 'commit'>;

/** How often a resend tries to get between two pages of a busy site. */
const RESEND_ATTEMPTS_MAX = 5;

type Holding = 'held' | 'lacking' | 'removed';

/** Compares digests with the hub's values. A value that is set aside does not count, since head office cannot query it. */
export async function holdingsOf(engine: HoldingEngine, site: Site, digests: readonly Row[]): Promise<Holdings> {
  const archived = site.archived ?? [];
  const lost = digests.find(({ key }) => !archived.some((prefix) => key.startsWith(prefix)));
  if (lost !== undefined) {
    const message = `site ${site.name} does not archive the key ${quoted(lost.key)}`;
    const advice = `At head office, run \`barista hub add ${site.name} --archive PREFIXES\` with all prefixes to archive.`;
    throw new BaristaError('ERR_HUB', message, { advice });
  }

  const wasReceived = receivedAt(site);
  const found: Holding[] = [];
  for (const asked of digests) {
    const current = await engine.get(site.name, asked.key);
    if (current !== null) found.push(matches(current, asked) ? 'held' : 'lacking');
    else found.push(wasReceived(asked) ? await holdingOfGone(engine, site.name, asked) : 'lacking');
  }
  return { held: found.map((it) => it === 'held'), removed: found.map((it) => it === 'removed') };
}

/**
 * Stores the values that head office has removed. No replica would send them again, since the cursor covers them. The
 * position stays, so the site's sender is not disturbed.
 */
export async function resend(
  engine: HoldingEngine,
  readSite: () => Promise<Site>,
  values: readonly Row[],
): Promise<Holdings> {
  const digests = values.map((row) => ({ ...row, value: row.value && digestOfValue(row.value) }));
  for (let attempt = 0; ; attempt++) {
    const site = await readSite();
    const holdings = await holdingsOf(engine, site, digests);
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
  const isLater = (stampIn(last)?.acceptTime ?? 0) > (stampIn(asked)?.acceptTime ?? 0);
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
    const stamp = stampIn(row);
    const isSent = [prefixes, cursor?.prefixes].every((some) => some?.some((it) => row.key.startsWith(it)) !== false);
    return isSent && stamp !== null && cursor?.seen?.includes(stamp) === true;
  };
}

function stampIn({ stamp }: Row): AcceptStamp | null {
  const [, time, origin] = /^([1-9]\d{0,15})@(.+)$/s.exec(stamp) ?? [];
  return origin === undefined ? null : { origin: origin as Origin, acceptTime: Number(time) };
}
