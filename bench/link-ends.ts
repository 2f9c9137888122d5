import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { LinkAsk } from './link-worker.js';
import { countKeys, get, inFlight, keyOf, put } from './load.js';
import { freePort, freshPath } from './scratch.js';
import { compact, linkBoth, type Server, startServer, statusOf, sync, webPortOf } from './servers.js';
import type { Side, ThinLink } from './thin-link.js';
import { startWorker } from './worker.js';

/* The processes at the two ends of a link: a site, and the servers of an office. */

/** In an upload the site has the backlog, as a log. Otherwise the office has it. */
export const KINDS = ['log', 'snapshot', 'device', 'upload', 'upload behind NAT', 'PouchDB'] as const;
export type Kind = (typeof KINDS)[number];

export const VALUE_BYTES = 1_000;

const WORKER = fileURLToPath(new URL('link-worker.js', import.meta.url));

export interface OfficeSpec {
  readonly link: ThinLink;
  readonly kind: Kind;
  readonly peers: number;
  readonly keys: number;
  /** The documents in a batch of PouchDB. */
  readonly pouchBatch: number;
}

export interface Office {
  /** Starts the site, again on the same data if it is called again. */
  startSite(): Promise<Site>;
  close(): unknown;
}

/** A running process of the site. */
interface Site {
  /** How many of the keys with the numbers from `from` to before `to` are readable at every receiver. */
  count(from: number, to: number): Promise<number>;
  kill(): unknown;
}

/** A replica at one side of a link. */
interface Place {
  /** Its name for `--peer` at the other side. */
  readonly peer: string;
  start(options: readonly string[]): Promise<Server>;
}

export async function openOffice(spec: OfficeSpec): Promise<Office> {
  const { link, kind, peers } = spec;
  if (kind === 'PouchDB') return pouchOffice(spec);
  const places = await Promise.all([...'abc'.slice(0, peers)].map((id) => placeOf(spec, 'office', id)));
  const servers = await Promise.all(places.map(({ start }) => start(['--web', '0'])));
  for (const [at, one] of servers.entries()) for (const other of servers.slice(0, at)) await linkBoth(one, other);
  const close = (): unknown => Promise.all(servers.map((server) => server.kill()));

  const isUpload = kind.startsWith('upload');
  const { start } = await placeOf(spec, 'site', 'site');
  const senders = isUpload ? [await start([])] : servers;
  await fill(senders, spec);
  if (isUpload) await senders[0]?.end();
  if (kind === 'device')
    return { close, startSite: await workerSite(link, await Promise.all(servers.map(webPortOf)), { kind }) };

  const startSite = async (): Promise<Site> => {
    const site = await start(places.flatMap(({ peer }) => ['--peer', peer]));
    const receivers = isUpload ? servers : [site];
    return { count: (from, to) => countKeys(from, to, (key) => isReadable(receivers, key)), kill: site.kill };
  };
  return { close, startSite };
}

async function placeOf({ link, kind }: OfficeSpec, side: Side, id: string): Promise<Place> {
  const [port, dataDir] = [await freePort(), freshPath(id)];
  // Replicas give each other their addresses after a failure. Any other address than the proxy's would bypass the link.
  const isHidden = side === 'site' && kind === 'upload behind NAT';
  const address = `127.0.0.1:${await (isHidden ? link.closedPort() : link.portTo(side, port))}`;
  const spec = { id, dataDir, antiEntropy: '1s', retryWindow: kind === 'snapshot' ? '1s' : '2h', isInstalled: true };
  const options = ['--port', `${port}`, '--advertise', address, '--log-level', 'off'];
  return { peer: `${id}=${address}`, start: (more) => startServer({ ...spec, options: [...options, ...more] }) };
}

async function fill(servers: readonly Server[], { keys, kind }: OfficeSpec): Promise<void> {
  const [first, ...others] = servers as [Server, ...Server[]];
  await inFlight(keys, 64, (i) => put(first.connection, 'writer', keyOf(i), randomBytes(VALUE_BYTES)));
  for (const other of others) await sync(other, first);
  const hasLog = async (): Promise<boolean> => (await Promise.all(servers.map(statusOf))).some((it) => it.writes > 0);
  while (kind === 'snapshot' && (await hasLog())) await sleep(1_000).then(() => compact(servers));
}

/** A replica refuses to say that a key is absent during its first sync. */
function isReadable(servers: readonly Server[], key: string): Promise<boolean> {
  return Promise.all(servers.map(({ connection }) => get(connection, key))).then(
    (replies) => replies.every(({ kind }) => kind === 'found'),
    () => false,
  );
}

async function pouchOffice({ link, peers, keys, pouchBatch: batch }: OfficeSpec): Promise<Office> {
  const server = startWorker<LinkAsk, number>(WORKER);
  const port = await server.ask({ kind: 'serve', path: freshPath('pouch'), keys, valueBytes: VALUE_BYTES });
  return {
    close: server.end,
    startSite: await workerSite(link, Array(peers).fill(port), { kind: 'pouch', batch }),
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
    return { count: (from, to) => worker.ask({ kind: 'count', from, to }), kill: worker.end };
  };
}
