import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { createInterface } from 'node:readline';
import { connect, createServer } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { deflateRawSync } from 'node:zlib';
import pg from 'pg';
import { findInstallation } from '../src/group/postgres/server/installation.js';
import { startPlain } from './postgres-peers.js';
import { freshPath, minded } from './scratch.js';
import { type MeteredLink, nextPort } from './traffic-link.js';
import type { Entry, TrafficAsk } from './traffic-worker.js';
import { startWorker } from './worker.js';

/* The systems whose traffic is measured. Each has a site that writes, and an office at the other end of a metered link. */

export interface Site {
  /** How many times faster than real time its timers run. */
  readonly speed: number;
  /** True if it takes writes while its link is down. */
  readonly worksOffline: boolean;
  put(entries: readonly Entry[]): Promise<unknown>;
  /** The number of keys at the other end. */
  arrived(): Promise<number>;
}

/** `isFast` allows timers that run faster than real time. */
export type OpenSite = (name: string, link: MeteredLink, isFast: boolean) => Promise<Site>;

const CLI = fileURLToPath(new URL('../src/bin/main.cjs', import.meta.url));
/** A link between replicas takes an hour to settle. */
const SPEED = 20;
const FAST_TIME = `data:text/javascript,const { now } = Date, after = setTimeout, start = ${Date.now()};
  Date.now = () => start + ${SPEED} * (now() - start);
  globalThis.setTimeout = (run, ms = 0, ...rest) => after(run, ms / ${SPEED}, ...rest);`;
/** Nothing listens here, as at the address of a van behind NAT. */
const UNREACHABLE = '127.0.0.1:9';

export const barista = (...words: string[]): string => `${execFileSync(process.execPath, [CLI, ...words])}`.trim();

const [certificates, web] = [freshPath('certificates'), freshPath('web')];
barista('certs', 'init', certificates, '--replicas', 'van,office-0,office-1,office-2');
const REQUEST =
  'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=office -addext subjectAltName=IP:127.0.0.1';
execFileSync('openssl', [...REQUEST.split(' '), '-keyout', `${web}.key`, '-out', `${web}.crt`], { stdio: 'ignore' });
process.env['NODE_EXTRA_CA_CERTS'] = `${web}.crt`;

type Ask = (ask: TrafficAsk) => Promise<number>;

/** A worker takes one request at a time. */
function startEnds(flags: readonly string[]): Ask {
  const worker = startWorker<TrafficAsk, number>(fileURLToPath(new URL('traffic-worker.js', import.meta.url)), flags);
  let last = Promise.resolve(0);
  return (ask) => {
    last = last.then(() => worker.ask(ask));
    return last;
  };
}
const [fast, real] = [startEnds(['--import', FAST_TIME]), startEnds([])];

function siteOf(ask: Ask, writer: string, reader: string): Site {
  return {
    speed: ask === fast ? SPEED : 1,
    worksOffline: true,
    put: (entries) => ask({ kind: 'put', name: writer, entries }),
    arrived: () => ask({ kind: 'count', name: reader }),
  };
}

interface Topology {
  readonly offices: number;
  readonly isReachable?: boolean;
  /** True if the office writes, and the van only receives. */
  readonly receives?: boolean;
}

export function replicas({ offices, isReachable = false, receives = false }: Topology): OpenSite {
  return async (name, link, isFast) => {
    const ask = isFast ? fast : real;
    const open = (id: string, options: object): Promise<number> => {
      const tls = { cert: `${certificates}/replica-${id}.crt` };
      // The fast clock would also multiply the time of a flush, and offices on such disks would not count as near.
      const dataDir = freshPath(id, isFast ? '/dev/shm' : undefined);
      return ask({ kind: 'replica', name: `${name} ${id}`, options: { id, tls, dataDir, ...options } });
    };
    const ports = Array.from({ length: offices }, nextPort);
    for (const [i, listen] of ports.entries())
      await open(`office-${i}`, { listen, peers: ports.slice(0, i).map((port) => `127.0.0.1:${port}`) });
    const listen = nextPort();
    const advertise = isReachable ? link.to(listen) : UNREACHABLE;
    await open('van', { listen, advertise, peers: ports.map((port) => link.to(port)) });
    const [van, office] = [`${name} van`, `${name} office-${offices - 1}`];
    return receives ? siteOf(ask, office, van) : siteOf(ask, van, office);
  };
}

export const device: OpenSite = async (name, link) => {
  const port = nextPort();
  const served = { listen: `127.0.0.1:${port}`, open: true, tls: { cert: `${web}.crt`, key: `${web}.key` } };
  await real({
    kind: 'replica',
    name: `${name} office`,
    options: { id: 'office', dataDir: freshPath('office'), web: served },
  });
  await real({ kind: 'device', name, server: `https://${link.to(port)}`, dataDir: freshPath('device') });
  return siteOf(real, name, `${name} office`);
};

/** Starts a hub on PostgreSQL. */
export async function hubSites(): Promise<OpenSite> {
  const url = `postgres://postgres@127.0.0.1:${(await startPlain(await findInstallation(null), 'hub')).port}/postgres`;
  const port = nextPort();
  barista('hub', 'init', '--engine', url);
  const words = [
    'hub',
    'serve',
    '--engine',
    url,
    '--port',
    `${port}`,
    '--tls-cert',
    `${certificates}/replica-office-0.crt`,
  ];
  await once(minded(spawn(process.execPath, [CLI, ...words], { stdio: ['ignore', 'pipe', 'ignore'] })).stdout, 'data');
  const pool = new pg.Pool({ connectionString: url });
  return async (cluster, link) => {
    const hub = {
      hub: [link.to(port)],
      hubCa: `${certificates}/ca.crt`,
      hubToken: barista('hub', 'add', cluster, '--engine', url),
    };
    await real({ kind: 'replica', name: cluster, options: { id: 'van', cluster, dataDir: freshPath('site'), ...hub } });
    const query = "select count(*) from hub.values where site = $1 and key ~ '^(position|sale)/'";
    return {
      ...siteOf(real, cluster, cluster),
      arrived: async () => Number((await pool.query(query, [cluster])).rows[0].count),
    };
  };
}

/** Live replication in both directions, over HTTPS. */
export const pouch: OpenSite = async (name, link) => {
  const port = nextPort();
  await real({ kind: 'pouch-server', name: `${name} office`, port, dataDir: freshPath('couch'), files: web });
  await real({ kind: 'pouch', name, server: `https://${link.to(port)}/office`, dataDir: freshPath('pouch') });
  return siteOf(real, name, `${name} office`);
};

/** MQTT with TLS, acknowledged (QoS 1), and with the default keep-alive of 60 seconds. */
export const mosquitto: OpenSite = async (_name, link) => {
  const [port, settings] = [nextPort(), freshPath('mosquitto.conf')];
  const listener = `listener ${port} 127.0.0.1\ncertfile ${web}.crt\nkeyfile ${web}.key`;
  writeFileSync(settings, `user ${userInfo().username}\nallow_anonymous true\nmax_queued_messages 0\n${listener}\n`);
  // The link listens only after this turn, and the publisher tries only once.
  const address = link.to(port);
  const broker = minded(spawn('mosquitto', ['-c', settings]));
  await new Promise((resolve) =>
    createInterface(broker.stderr).on('line', (line) => line.endsWith(' running') && resolve(null)),
  );
  const words = (at: string): string[] => ['-L', `mqtts://${at}/van/position`, '--cafile', `${web}.crt`, '-q', '1'];
  const subscriber = minded(spawn('mosquitto_sub', words(`127.0.0.1:${port}`)));
  const publisher = minded(spawn('mosquitto_pub', [...words(address), '-l']));
  let arrived = 0;
  createInterface(subscriber.stdout).on('line', () => arrived++);
  return {
    speed: 1,
    worksOffline: false,
    put: async (entries) => publisher.stdin.write(entries.map(([, value]) => `${JSON.stringify(value)}\n`).join('')),
    arrived: async () => arrived,
  };
};

/** Keys and values over a bare TLS connection, deflated together and acknowledged by one byte. Nothing keeps it open. */
export const limit: OpenSite = async (_name, link) => {
  const [port, cert] = [nextPort(), readFileSync(`${web}.crt`)];
  const server = createServer({ cert, key: readFileSync(`${web}.key`) });
  const accepted = once(server.listen(port, '127.0.0.1'), 'secureConnection');
  const socket = connect({ port: Number(link.to(port).split(':')[1]), host: '127.0.0.1', ca: cert });
  const [office] = await accepted;
  let [left, arrived] = [0, 0];
  office.on('data', ({ length }: Buffer) => {
    left -= length;
    if (left === 0) office.write('.');
  });
  return {
    speed: 1,
    worksOffline: false,
    put: async (entries) => {
      const bytes = deflateRawSync(entries.map(([key, value]) => key + JSON.stringify(value)).join(''), { level: 9 });
      left += bytes.length;
      socket.write(bytes);
      await once(socket, 'data');
      arrived += entries.length;
    },
    arrived: async () => arrived,
  };
};
