import { fileURLToPath } from 'node:url';
import { findInstallation } from '../src/group/postgres/server/installation.js';
import { openEngine } from '../src/hub/open-engine.js';
import type { Simulated } from './link-grid-worker.js';
import type { SiteCell } from './link-site-worker.js';
import { inFlight } from './load.js';
import { isSelected, report } from './measure.js';
import { startPlain } from './postgres-peers.js';
import { killed } from './scratch.js';
import { startWorker } from './worker.js';

/* The share of a link that a backlog uses, for each rate and round trip. bench/README.md has the method. */

const RATES = { '2 kB/s': 2e3, '20 kB/s': 2e4, '250 kB/s': 25e4, '1 MB/s': 1e6, '10 MB/s': 1e7 };
const ROUND_TRIPS = { '50 ms': 50, '1 s': 1_000, '4 s': 4_000 };
const HELD_BYTES_MAX = 1e6;
const SIMULATED = ['Replica', 'Device, down', 'Device, up'] as const;
const REAL = ['Site, up', 'Site, feed'] as const;

/** Sites on near links up to this rate run at the same time. */
const SHARED_RATE_MAX = 25e4;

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

const { port, server } = await startPlain(await findInstallation(null), 'hub', { max_connections: '400' });
const url = `postgres://postgres@127.0.0.1:${port}/postgres`;
const engine = await openEngine(url);
await engine.init();
await engine.close();
let sites = 0;

async function runSites(together: typeof links): Promise<void> {
  const runs: (() => Promise<void>)[] = [];
  for (const link of together) {
    for (const kind of REAL.filter((it) => isSelected(`${link.name}, ${it}`))) {
      const worker = startWorker<SiteCell | 'run', number>(
        fileURLToPath(new URL('link-site-worker.js', import.meta.url)),
      );
      await worker.ask({ ...link, kind, url, cluster: `site-${++sites}` });
      runs.push(async () => record(`${link.name}, ${kind}`, await worker.ask('run')));
    }
  }
  await inFlight(runs.length, together.length === 1 ? 1 : runs.length, (at) => runs[at]?.() ?? Promise.resolve());
}

// On a near link, the CPU time of other cells would look like a queue.
const [distant, near] = [links.filter((it) => it.roundTripMs >= 1_000), links.filter((it) => it.roundTripMs < 1_000)];
await Promise.all([simulate(), runSites(distant)]);
await runSites(near.filter((it) => it.bytesPerSecond <= SHARED_RATE_MAX));
for (const link of near.filter((it) => it.bytesPerSecond > SHARED_RATE_MAX)) await runSites([link]);
await killed(server, 'SIGINT');

report(
  'link-grid',
  links.map(({ name }) => ({
    measure: name,
    cells: Object.fromEntries([...SIMULATED, ...REAL].map((kind) => [kind, shares.get(`${name}, ${kind}`) ?? ''])),
  })),
);
