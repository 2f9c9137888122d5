import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatAddress } from '../src/base/address.js';
import { seededRandom } from '../src/base/random.js';
import { isSelected, type Row, report } from './measure.js';
import { hasPackage, hasServer } from './peers.js';
import { freshPath } from './scratch.js';
import { startServer } from './servers.js';
import { MeteredLink } from './traffic-link.js';
import {
  barista,
  device,
  hubSites,
  limit,
  mosquitto,
  type OpenSite,
  pouch,
  replicas,
  type Site,
} from './traffic-sites.js';
import type { Entry } from './traffic-worker.js';

/* What a trickle and a backlog cost on a metered link. All rows run at the same time, for about 8 minutes. */

const MINUTE_MS = 60_000;
const MONTH_MS = 30 * 24 * 60 * MINUTE_MS;
const [WARM_MS, SPAN_MS] = [1.5 * MINUTE_MS, 5 * MINUTE_MS];
const SALES = 2_000;
const ITEMS = 'espresso latte tea croissant bagel juice water soup salad muffin cookie sandwich wrap cocoa cake'.split(
  ' ',
);

const random = seededRandom(1);

/** A position of 100 bytes. */
function positionOf(i: number): Entry {
  const [lat, lon] = [48, 11].map((degrees) => (degrees * 1e6 + random.below(1e6)) / 1e6);
  const at = new Date(1798e9 + i * 60_137).toISOString();
  return [
    `position/${100_000 + i}`,
    { lat, lon, speed: 10 + random.below(80), heading: 100 + random.below(259), at, fuel: 61 },
  ];
}

/** A sale of about 280 bytes. */
function saleOf(i: number): Entry {
  const lines = Array.from({ length: 1 + random.below(4) }, () => random.below(ITEMS.length)).map((item) => {
    return { sku: `SKU-${1_000 + item * 37}`, name: ITEMS[item], qty: 1 + random.below(3), cents: 180 + item * 35 };
  });
  const id = createHash('md5').update(`${i}`).digest('hex');
  const at = new Date(1798e9 + i * 17_280 + random.below(9_000)).toISOString();
  const [till, cashier] = [`till-${random.below(3)}`, ['ana', 'ben', 'eva'][random.below(3)]];
  const total = lines.reduce((sum, { qty, cents }) => sum + qty * cents, 0);
  return [`sale/${10_000 + i}`, { id, at, till, cashier, lines, total }];
}
const sales = Array.from({ length: SALES }, (_, i) => saleOf(i));

async function untilArrived(site: Site, count: number): Promise<void> {
  for (const end = Date.now() + 3 * MINUTE_MS; (await site.arrived()) < count; await sleep(1_000))
    if (Date.now() > end) throw new Error(`only ${await site.arrived()} of ${count} writes have arrived`);
}

/** The megabytes a month during the span. */
async function monthly(link: MeteredLink, speed: number): Promise<string> {
  await sleep(WARM_MS);
  const before = link.bytes;
  await sleep(SPAN_MS);
  return Math.round(((link.bytes - before) * MONTH_MS) / (SPAN_MS * speed) / 1e6).toLocaleString('en');
}

async function trickle(site: Site, link: MeteredLink, everyMs: number | null): Promise<string> {
  const puts: Promise<unknown>[] = [];
  // The odd period keeps the puts from falling on one phase of the site's own timers.
  const timer =
    everyMs && setInterval(() => puts.push(site.put([positionOf(puts.length)])), (everyMs + 137) / site.speed);
  const megabytes = await monthly(link, site.speed);
  clearInterval(timer ?? undefined);
  await Promise.all(puts);
  await untilArrived(site, puts.length);
  return megabytes;
}

async function backlog(site: Site, link: MeteredLink): Promise<string> {
  await sleep(WARM_MS);
  link.isDown = site.worksOffline;
  if (site.worksOffline) for (let i = 0; i < SALES; i += 200) await site.put(sales.slice(i, i + 200));
  const before = link.bytes;
  link.isDown = false;
  if (!site.worksOffline) await site.put(sales);
  await untilArrived(site, SALES);
  await sleep(MINUTE_MS / 3);
  return `${Math.round((link.bytes - before) / SALES)}`;
}

let sites = 0;

/** Opens the sites of a row, and returns the function that measures them. */
async function prepare(measure: string, open: OpenSite): Promise<() => Promise<Partial<Row>>> {
  const cell = async (isFast: boolean): Promise<readonly [Site, MeteredLink]> => {
    const link = new MeteredLink();
    return [await open(`site-${++sites}`, link, isFast), link];
  };
  const [idle, slow, busy, offline] = [await cell(true), await cell(true), await cell(true), await cell(false)];
  return async () => {
    const cells = [
      trickle(...idle, null),
      trickle(...slow, MINUTE_MS),
      trickle(...busy, 10_000),
      backlog(...offline),
    ] as const;
    const [idleMb, slowMb, busyMb, saleBytes] = await Promise.all(cells);
    return { measure, idleMb, slowMb, busyMb, saleBytes };
  };
}

async function prepareGroup(measure: string): Promise<() => Promise<Partial<Row>>> {
  const certificates = freshPath('group');
  barista('certs', 'init', certificates, '--cluster', 'bench', '--replicas', 'a,b,c', '--users', 'ann');
  const link = new MeteredLink();
  const addresses: string[] = [];
  for (const id of ['a', 'b', 'c']) {
    const options = ['--group', 'bench'];
    const { address } = await startServer({ id, dataDir: freshPath(id), antiEntropy: '1s', certificates, options });
    link.count(address.port);
    addresses.push(formatAddress(address));
    barista('user', 'add', 'ann', '--admin', '--no-token', '--authority', certificates, '--at', formatAddress(address));
  }
  barista('group', 'init', '--at', addresses.join(','), '--tls-cert', `${certificates}/user-ann.crt`);
  return async () => ({ measure, idleMb: await monthly(link, 1) });
}

const ROWS: Readonly<Record<string, () => Promise<OpenSite | null> | OpenSite | null>> = {
  'replica behind NAT': () => replicas({ offices: 1 }),
  'the same, naming three offices': () => replicas({ offices: 3 }),
  "the same, receiving its office's writes": () => replicas({ offices: 1, receives: true }),
  'replica that its office can reach': () => replicas({ offices: 1, isReachable: true }),
  device: () => device,
  'site of a hub': hubSites,
  Mosquitto: () => (hasServer('mosquitto') ? mosquitto : null),
  PouchDB: () => (hasPackage('pouchdb-adapter-http') ? pouch : null),
  'the limit: bare TLS': () => limit,
};
const GROUP = 'quiet group of three, all links';

const prepared: (() => Promise<Partial<Row>>)[] = [];
for (const [measure, system] of Object.entries(ROWS)) {
  const open = isSelected(measure) ? await system() : null;
  if (open !== null) prepared.push(await prepare(measure, open));
}
if (isSelected(GROUP)) prepared.push(await prepareGroup(GROUP));
report('traffic', await Promise.all(prepared.map((measure) => measure())));
process.exit(0);
