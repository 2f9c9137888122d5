import { BaristaError } from '../base/errors.js';
import { baseIdOf, type Origin, replicaIdOf } from '../base/ids.js';
import { quoted } from '../base/printable.js';
import { isReservedKey } from '../base/reserved-keys.js';
import { VersionVector } from '../kv/core/model/version-vector.js';
import type { AcceptStamp } from '../kv/core/model/write.js';
import { type Engine, type Entry, kindOf, type Revocations, type Row, type Site } from './engine.js';
import { heldRowOf, unwrapped } from './held-rows.js';
import { stampsIn } from './site/state-codec.js';
import { reachedAt } from './worker/receipts.js';

/* The operator's decisions about the writes of revoked replicas that the hub cannot prove to be older than the revocation. */

/** A key with such a write, and the value that includes it. */
export interface BarredWrite extends Entry {
  /** The last such write to the key. */
  readonly stamp: AcceptStamp;
  readonly isRejected: boolean;
}

/** A revoked origin of which the hub has writes beyond its limit. */
interface Excess {
  readonly origin: Origin;
  readonly upTo: number;
  readonly rejectedUpTo: number;
  readonly reached: number;
}

export function excessesOf({ revocations, position }: Site): readonly Excess[] {
  const reached = new Map(reachedAt(position));
  return (revocations?.barred ?? [])
    .map(([origin, upTo, rejectedUpTo = 0]) => {
      return { origin: origin as Origin, upTo, rejectedUpTo, reached: reached.get(origin) ?? 0 };
    })
    .filter((it) => it.reached > it.upTo);
}

/** Lists the site's current and held rows with such writes, in an order of the engine. */
export async function* barredWrites(engine: Engine, site: Site): AsyncGenerator<BarredWrite> {
  const excesses = new Map(excessesOf(site).map((excess) => [excess.origin, excess]));
  if (excesses.size === 0) return;
  const isBarred = ({ origin, acceptTime }: AcceptStamp): boolean =>
    acceptTime > (excesses.get(origin)?.upTo ?? Number.POSITIVE_INFINITY);
  for (let rows = await engine.states(site.name, ''); rows.length > 0;) {
    for (const row of rows.map(unwrapped).filter(({ key }) => !isReservedKey(key))) {
      const [last] = stampsIn(row)
        .filter(isBarred)
        .sort((a, b) => b.acceptTime - a.acceptTime);
      if (last === undefined) continue;
      const { origin, acceptTime } = last;
      const isRejected = acceptTime <= (excesses.get(origin)?.rejectedUpTo ?? 0);
      yield { key: row.key, value: row.value, stamp: { origin, acceptTime }, isRejected };
    }
    rows = await engine.states(site.name, (rows.at(-1) as Row).key);
  }
}

/** Lets the site recover all such writes of a replica ID, or those of one origin up to a stamp. Returns their origins. */
export async function acceptWrites(engine: Engine, site: Site, which: string): Promise<readonly Origin[]> {
  const [, time, named] = /^(\d{1,16})@(.+)$/s.exec(which) ?? [];
  const limits = new Map(
    excessesOf(site).flatMap(({ origin, upTo, reached }): [Origin, number][] => {
      if (origin === named) return Number(time) > upTo && Number(time) <= reached ? [[origin, Number(time)]] : [];
      return which === origin || which === baseIdOf(replicaIdOf(origin)) ? [[origin, reached]] : [];
    }),
  );
  if (limits.size === 0) {
    const advice = `Nothing was changed. \`barista hub review ${site.name}\` lists the writes, with their stamps and replicas.`;
    throw new BaristaError('ERR_HUB', `${quoted(which)} names no write that site ${site.name} ignores`, { advice });
  }
  await change(engine, site, ([origin, upTo, ...rest]) => [origin, limits.get(origin as Origin) ?? upTo, ...rest]);
  return [...limits.keys()];
}

/** Has the site replace the rows with such writes by its own values. The rows are held, and can still be accepted. */
export async function rejectWrites(engine: Engine, site: Site): Promise<readonly Origin[]> {
  const ends = new Map(excessesOf(site).map(({ origin, reached }) => [origin, reached]));
  await change(engine, site, (entry) => {
    const end = ends.get(entry[0] as Origin);
    return end === undefined ? entry : [entry[0], entry[1], end];
  });
  await putBack(engine, site.name);
  return [...ends.keys()];
}

/** Puts back the values that rejected writes have displaced, since the site may be off for longer than the hub keeps them. */
async function putBack(engine: Engine, name: string): Promise<void> {
  for (let after = ''; ;) {
    const site = await engine.site(name);
    const page = site === null ? [] : await engine.states(name, after);
    if (site === null || page.length === 0) return;
    after = (page.at(-1) as Row).key;
    const ranges = site.revocations?.barred ?? [];
    const isRejected = ({ origin, acceptTime }: AcceptStamp): boolean =>
      ranges.some(
        ([other, upTo, rejectedUpTo = 0]) => other === origin && acceptTime > upTo && acceptTime <= rejectedUpTo,
      );

    for (const row of page.filter((it) => kindOf(it) !== 'internal' && stampsIn(it).some(isRejected))) {
      const former = await engine.displaced(name, row.key, ranges);
      if (former === null) continue;
      // Only the site can separate rejected writes from other ones that came later.
      const known = new VersionVector(stampsIn(former).map(({ origin, acceptTime }) => [origin, acceptTime]));
      if (!stampsIn(row).every((stamp) => isRejected(stamp) || known.includes(stamp))) continue;
      // The position stays. If it has moved, the site is connected, and corrects the row itself.
      const { position } = site;
      await engine.commit(name, { follows: position.page, position, rows: [former, heldRowOf(row)], report: null });
    }
  }
}

type Barred = Revocations['barred'][number];

async function change(engine: Engine, { name, revocations }: Site, changed: (entry: Barred) => Barred): Promise<void> {
  if (revocations != null)
    await engine.saveRevocations(name, { ...revocations, barred: revocations.barred.map(changed) });
}
