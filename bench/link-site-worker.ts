import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { addSite } from '../src/hub/admin.js';
import { sendToFeed } from '../src/hub/lists.js';
import { openEngine } from '../src/hub/open-engine.js';
import { binary, type EmbeddedReplica, openReplica } from '../src/server/library.js';
import { startWorker as startHubWorker } from './hub-sites.js';
import { inFlight, KEY_BYTES, keyOf } from './load.js';
import { freshPath } from './scratch.js';
import { type LinkSpeed, ThinLink } from './thin-link.js';
import { serveWorker } from './worker.js';

/** A cell of `link-grid.ts` with a site and a hub's worker of its own, so that no other cell's page stalls it. */
export interface SiteCell extends LinkSpeed {
  readonly kind: 'Site, up' | 'Site, feed';
  readonly url: string;
  readonly cluster: string;
}

const VALUE_BYTES = 1_000;
/** The backlog of a site takes this many round trips, within these bounds. Its first part is not timed. */
const SITE = { roundTrips: 45, secondsMin: 20, bytesMax: 50e6, untimed: 0.2 };
const FEED_LIST = 5_000;

/** Makes the backlog, and returns the function that sends it and yields its share. */
async function prepareSite({ kind, url, cluster, ...speed }: SiteCell): Promise<() => Promise<number>> {
  const seconds = Math.max((SITE.roundTrips * speed.roundTripMs) / 1_000, SITE.secondsMin);
  const keys = Math.round(Math.min(seconds * speed.bytesPerSecond, SITE.bytesMax) / VALUE_BYTES);
  const [engine, hub] = [await openEngine(url), await startHubWorker(url)];
  const pool = new pg.Pool({ connectionString: url, max: 1 });
  const options = { id: 'till', cluster, dataDir: freshPath(cluster) };
  // A site uploads what its feeds bring, unless its prefixes exclude that.
  const hubToken =
    (await addSite(engine, cluster, kind === 'Site, up' ? {} : { feeds: [cluster], prefixes: ['own/'] })) ?? '';
  if (kind === 'Site, up') {
    const offline = await openReplica(options);
    const values = offline.session().collection('', binary);
    await inFlight(keys, 256, (i) => values.put(keyOf(i), randomBytes(VALUE_BYTES)));
    await offline.close();
  }
  for (let from = 0; kind === 'Site, feed' && from < keys; from += FEED_LIST) {
    const entry = (_: unknown, i: number) => ({ key: keyOf(from + i), value: randomBytes(VALUE_BYTES) });
    await sendToFeed(engine, cluster, Array.from({ length: Math.min(FEED_LIST, keys - from) }, entry));
  }

  const last = keyOf(keys - 1);
  const hasArrived = async (replica: EmbeddedReplica): Promise<boolean> =>
    kind === 'Site, up'
      ? (await pool.query('select from hub.values where site = $1 and key = $2', [cluster, last])).rowCount === 1
      : (await replica.session().collection('', binary).get(last)) !== undefined;
  return async () => {
    const link = new ThinLink(speed);
    const replica = await openReplica({
      ...options,
      hubToken,
      hub: [`127.0.0.1:${await link.portTo('office', hub.port)}`],
    });
    const bytes = keys * (KEY_BYTES + VALUE_BYTES);
    while (link.bytes < SITE.untimed * bytes) await sleep(20);
    const [begunAt, untimedBytes] = [link.seconds, link.bytes];
    while (!(await hasArrived(replica))) await sleep(100);
    const share = (bytes * (1 - untimedBytes / link.bytes)) / (link.seconds - begunAt) / speed.bytesPerSecond;
    await replica.close();
    link.close();
    await Promise.all([pool.end(), engine.close()]);
    // Only an orderly exit ends the hub's worker.
    setTimeout(() => process.exit(), 100);
    return share;
  };
}

let run = async (): Promise<number> => 0;

serveWorker<SiteCell | 'run', number>(async (ask) => {
  if (ask === 'run') return run();
  run = await prepareSite(ask);
  return 0;
});
