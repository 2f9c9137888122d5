import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { LinkAsk } from './link-worker.js';
import { get, inFlight, KEY_BYTES, keyOf, put } from './load.js';
import { isSelected, type Row, report } from './measure.js';
import { hasPackage, notInstalled } from './peers.js';
import { freePort, freshPath } from './scratch.js';
import { compact, linkBoth, type Server, startServer, statusOf, sync, webPortOf } from './servers.js';
import { type LinkSpeed, ThinLink } from './thin-link.js';
import { startWorker } from './worker.js';

/* A site fetches the backlog of an office across a link. The baseline is the link's rate. bench/README.md has the method. */

interface LinkKind extends LinkSpeed {
  readonly name: string;
  /** The documents in a batch of PouchDB. */
  readonly pouchBatch: number;
  /** How many runs share the machine. On a thin link, a run takes almost no CPU time. */
  readonly atOnce: number;
}

const LINKS: readonly LinkKind[] = [
  { name: '2 kB/s', bytesPerSecond: 2_000, roundTripMs: 4_000, pouchBatch: 100, atOnce: 16 },
  { name: '250 kB/s', bytesPerSecond: 250_000, roundTripMs: 600, pouchBatch: 1_000, atOnce: 4 },
  { name: '10 MB/s', bytesPerSecond: 10_000_000, roundTripMs: 50, pouchBatch: 1_000, atOnce: 1 },
];
const KINDS = ['log', 'snapshot', 'device', 'PouchDB'] as const;
const STORIES = ['fresh', 'resumed', 'regular cuts', 'three peers'] as const;

const VALUE_BYTES = 1_000;
/** The backlog is what the link carries in this many round trips. */
const ROUND_TRIPS = 150;
/** As parts of the backlog: what crosses before a resumed sync is killed, and what could cross between two cuts. */
const KILLED_AFTER = 0.1;
const CUT_EVERY = 0.25;
/** A run is given up after this multiple of the time that the link needs. */
const PATIENCE = { thin: 3, fast: 20 };

const WORKER = fileURLToPath(new URL('link-worker.js', import.meta.url));

type Kind = (typeof KINDS)[number];
type Story = (typeof STORIES)[number];

/** A running process of the site. */
interface Site {
  has(key: string): Promise<boolean>;
  kill(): unknown;
}

interface Office {
  /** Connects a new site to so many of its servers. The result starts the site, again on the same data if it is called again. */
  connect(link: ThinLink, peers: number): Promise<() => Promise<Site>>;
  close(): unknown;
}

function keysOf({ bytesPerSecond, roundTripMs }: LinkSpeed): number {
  return (ROUND_TRIPS * bytesPerSecond * roundTripMs) / 1_000 / VALUE_BYTES;
}

async function baristaOffice(kind: Kind, keys: number): Promise<Office> {
  const retryWindow = kind === 'snapshot' ? '1s' : '2h';
  const spec = { antiEntropy: '1s', retryWindow, isInstalled: true };
  const start = (id: string, options: readonly string[], dataDir = freshPath(id)): Promise<Server> =>
    startServer({ ...spec, id, dataDir, options: [...options, '--log-level', 'off'] });
  const servers = await Promise.all([...'abc'].map((id) => start(id, ['--web', '0'])));
  const [first, ...others] = servers as [Server, ...Server[]];
  // A member that never reports keeps the log from being compacted.
  const absent = await start('absent', []);
  for (const other of kind === 'snapshot' ? others : [...others, absent]) await linkBoth(first, other);
  if (kind !== 'snapshot') await sync(first, absent);
  await absent.kill();

  const value = (): Buffer => Buffer.from(randomBytes((VALUE_BYTES * 3) / 4).toString('base64'));
  await inFlight(keys, 64, (i) => put(first.connection, 'office', keyOf(i), value()));
  for (const other of others) await sync(other, first);
  const hasLog = async (): Promise<boolean> => (await Promise.all(servers.map(statusOf))).some((it) => it.writes > 0);
  while (kind === 'snapshot' && (await hasLog())) await sleep(1_000).then(() => compact(servers));

  let sites = 0;
  return {
    close: () => Promise.all(servers.map((server) => server.kill())),
    connect: async (link, peers) => {
      const used = servers.slice(0, peers);
      if (kind === 'device') return workerSite(link, await Promise.all(used.map(webPortOf)), { kind });
      const [id, port] = [`site${++sites}`, await freePort()];
      const options = ['--port', `${port}`, '--advertise', `127.0.0.1:${await link.portTo('site', port)}`];
      for (const it of used)
        options.push('--peer', `${it.id}=127.0.0.1:${await link.portTo('office', it.address.port)}`);
      const dataDir = freshPath(id);
      return async () => {
        const site = await start(id, options, dataDir);
        return { has: (key) => isReadable(site, key), kill: () => site.kill() };
      };
    },
  };
}

/** A replica refuses to say that a key is absent during its first sync. */
function isReadable({ connection }: Server, key: string): Promise<boolean> {
  return get(connection, key).then(
    ({ kind }) => kind === 'found',
    () => false,
  );
}

async function pouchOffice(keys: number, batch: number): Promise<Office> {
  const server = startWorker<LinkAsk, number>(WORKER);
  const port = await server.ask({ kind: 'serve', path: freshPath('pouch'), keys, valueBytes: VALUE_BYTES });
  return {
    close: server.end,
    connect: (link, peers) => workerSite(link, Array(peers).fill(port), { kind: 'pouch', batch }),
  };
}

async function workerSite(
  link: ThinLink,
  targets: readonly number[],
  role: { readonly kind: 'device' } | { readonly kind: 'pouch'; readonly batch: number },
): Promise<() => Promise<Site>> {
  const [path, ports] = [freshPath('site'), await Promise.all(targets.map((port) => link.portTo('office', port)))];
  return async () => {
    const worker = startWorker<LinkAsk, number>(WORKER);
    await worker.ask({ ...role, path, ports });
    return { has: async (key) => (await worker.ask({ kind: 'has', key })) === 1, kill: worker.end };
  };
}

/** Returns the share of the link's rate, the seconds until the first key was readable, and how often the backlog crossed. */
async function run(office: Office, kind: LinkKind, story: Story): Promise<string> {
  const keys = keysOf(kind);
  const bytes = keys * (KEY_BYTES + VALUE_BYTES);
  const leastSeconds = bytes / kind.bytesPerSecond;
  const secondsMax = leastSeconds * (kind.atOnce > 1 ? PATIENCE.thin : PATIENCE.fast);
  const link = new ThinLink(kind);
  const start = await office.connect(link, story === 'three peers' ? 3 : 1);
  let site = await start();
  const cuts = story === 'regular cuts' ? setInterval(() => link.cut(), 1_000 * CUT_EVERY * leastSeconds) : undefined;

  let firstVisit: number | null = story === 'resumed' ? null : 0;
  let firstAfter: number | null = null;
  const seconds = (): number => (firstVisit ?? 0) + link.seconds;
  while (seconds() < secondsMax) {
    await sleep(kind.roundTripMs / 4);
    if (firstAfter === null && (await site.has(keyOf(0)))) firstAfter = seconds();
    if (firstAfter !== null && (await site.has(keyOf(keys - 1)))) break;
    if (firstVisit !== null || link.bytes < KILLED_AFTER * bytes) continue;
    firstVisit = link.seconds;
    await site.kill();
    await sleep(kind.roundTripMs);
    link.take();
    site = await start();
  }
  const [took, crossed] = [seconds(), link.bytes / bytes];
  clearInterval(cuts);
  await site.kill();
  link.close();

  const share = `${took < secondsMax ? '' : 'under '}${(leastSeconds / took).toFixed(2)}`;
  const first = firstAfter === null ? 'never' : `${firstAfter.toFixed(firstAfter < 10 ? 1 : 0)} s`;
  return [share, first, ...(story === 'three peers' ? [`${crossed.toFixed(2)} times`] : [])].join(', ');
}

async function rowsOf(link: LinkKind, kind: Kind): Promise<readonly Row[]> {
  const measureOf = (story: Story): string => `${link.name}, ${kind}, ${story}`;
  const rowOf = (story: Story, barista: string): Row => ({ measure: measureOf(story), barista, beside: '', ratio: '' });
  const stories = STORIES.filter((story) => isSelected(measureOf(story)));
  if (stories.length === 0) return [];
  if (kind === 'PouchDB' && !hasPackage('pouchdb-adapter-http'))
    return stories.map((story) => rowOf(story, notInstalled('PouchDB')));

  const office = await (kind === 'PouchDB'
    ? pouchOffice(keysOf(link), link.pouchBatch)
    : baristaOffice(kind, keysOf(link)));
  const rows: Row[] = [];
  await inFlight(stories.length, link.atOnce, async (at) => {
    const story = stories[at] as Story;
    rows[at] = rowOf(story, await run(office, link, story));
  });
  await office.close();
  return rows;
}

const rows: (readonly Row[])[] = [];
for (const link of LINKS) {
  const offset = rows.length;
  await inFlight(KINDS.length, Math.ceil(link.atOnce / STORIES.length), async (at) => {
    rows[offset + at] = await rowsOf(link, KINDS[at] as Kind);
  });
}
report('links', rows.flat());
