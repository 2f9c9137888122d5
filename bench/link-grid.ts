import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import pg from 'pg';
import { findInstallation } from '../src/group/postgres/server/installation.js';
import { addSite } from '../src/hub/admin.js';
import { sendToFeed } from '../src/hub/lists.js';
import { openEngine } from '../src/hub/open-engine.js';
import { binary, type EmbeddedReplica, openReplica } from '../src/server/library.js';
import { startWorker as startHubWorker } from './hub-sites.js';
import type { Simulated } from './link-grid-worker.js';
import { inFlight, KEY_BYTES, keyOf } from './load.js';
import { isSelected, report } from './measure.js';
import { startPlain } from './postgres-peers.js';
import { freshPath, killed } from './scratch.js';
import { type LinkSpeed, ThinLink } from './thin-link.js';
import { startWorker } from './worker.js';

/* The share of a link that a backlog uses, for each rate and round trip. docs/PERFORMANCE.md has the method. */

const RATES = { '2 kB/s': 2e3, '20 kB/s': 2e4, '250 kB/s': 25e4, '1 MB/s': 1e6, '10 MB/s': 1e7 };
const ROUND_TRIPS = { '50 ms': 50, '1 s': 1_000, '4 s': 4_000 };
const HELD_BYTES_MAX = 1e6;
const SIMULATED = ['Replica', 'Device, down', 'Device, up'] as const;
const REAL = ['Site, up', 'Site, feed'] as const;

const VALUE_BYTES = 1_000;
/** The backlog of a site takes this many round trips, within these bounds. Its first part is not timed. */
const SITE = { roundTrips: 45, secondsMin: 20, bytesMax: 50e6, untimed: 0.2 };
/** Sites on near links up to this rate run at the same time. */
const SHARED_RATE_MAX = 25e4;
const FEED_LIST = 5_000;

const links = Object.entries(RATES)
  .flatMap(([rate, bytesPerSecond]) =>
    Object.entries(ROUND_TRIPS).map(([time, roundTripMs]) => ({
      name: `${rate}, ${time}`,
      bytesPerSecond,
      roundTripMs,
    })),
  )
  .filter(({ bytesPerSecond, roundTripMs }) => (bytesPerSecond * roundTripMs) / 1_000 <= HELD_BYTES_MAX);
const shares = new Map<string, string>();

function record(name: string, share: number): void {
  shares.set(name, share.toFixed(2));
  console.error(`${name}: ${share.toFixed(2)}`);
}

async function simulate(): Promise<void> {
  const worker = startWorker<Simulated, number>(fileURLToPath(new URL('link-grid-worker.js', import.meta.url)));
  for (const { name, ...speed } of links) {
    for (const kind of SIMULATED)
      if (isSelected(`${name}, ${kind}`)) record(`${name}, ${kind}`, await worker.ask({ kind, ...speed }));
  }
  worker.end();
}

const { port, server } = await startPlain(await findInstallation(null), 'hub');
const url = `postgres://postgres@127.0.0.1:${port}/postgres`;
const engine = await openEngine(url);
await engine.init();
const pool = new pg.Pool({ connectionString: url });
const hub = await startHubWorker(url);
let sites = 0;

/** Makes the backlog, and returns the function that sends it and yields its share. */
async function prepareSite(speed: LinkSpeed, kind: (typeof REAL)[number]): Promise<() => Promise<number>> {
  const seconds = Math.max((SITE.roundTrips * speed.roundTripMs) / 1_000, SITE.secondsMin);
  const keys = Math.round(Math.min(seconds * speed.bytesPerSecond, SITE.bytesMax) / VALUE_BYTES);
  const cluster = `site-${++sites}`;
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
    return share;
  };
}

async function runSites(together: typeof links): Promise<void> {
  const runs: (() => Promise<void>)[] = [];
  for (const link of together) {
    for (const kind of REAL.filter((it) => isSelected(`${link.name}, ${it}`))) {
      const run = await prepareSite(link, kind);
      runs.push(async () => record(`${link.name}, ${kind}`, await run()));
    }
  }
  await inFlight(runs.length, together.length === 1 ? 1 : runs.length, (at) => runs[at]?.() ?? Promise.resolve());
}

// A long page stalls this process, which would look like a queue on a near link.
const [distant, near] = [links.filter((it) => it.roundTripMs >= 1_000), links.filter((it) => it.roundTripMs < 1_000)];
await Promise.all([simulate(), runSites(distant)]);
await runSites(near.filter((it) => it.bytesPerSecond <= SHARED_RATE_MAX));
for (const link of near.filter((it) => it.bytesPerSecond > SHARED_RATE_MAX)) await runSites([link]);
await Promise.all([pool.end(), engine.close(), killed(hub.child)]);
await killed(server, 'SIGINT');

report(
  'link-grid',
  links.map(({ name }) => ({
    measure: name,
    cells: Object.fromEntries([...SIMULATED, ...REAL].map((kind) => [kind, shares.get(`${name}, ${kind}`) ?? ''])),
  })),
);
