import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { formatAddress } from '../src/base/address.js';
import { put } from './load.js';
import { freshPath } from './scratch.js';
import { type Server, startServer } from './servers.js';

/* The traffic of idle links, of links with a trickle of writes and of an idle group with TLS, from the kernel's counters. Needs `ss`, and 7 minutes. */

const CLI = fileURLToPath(new URL('../src/cli/main.js', import.meta.url));
/** The IPv4 and TCP headers of a segment, with timestamps. */
const HEADER_BYTES = 52;
const MINUTE_MS = 60_000;
const MONTH_MS = 30 * 24 * 60 * MINUTE_MS;

/** A link takes an hour to become idle, so its replicas run with a faster wall clock and faster timers. */
const SPEED = 30;
const FAST_TIME = `data:text/javascript,const { now } = Date, after = setTimeout, start = ${Date.now()};
  Date.now = () => start + ${SPEED} * (now() - start);
  globalThis.setTimeout = (run, ms, ...rest) => after(run, ms / ${SPEED}, ...rest);`;

const certificates = freshPath('certificates');
const barista = (...words: string[]): unknown => execFileSync(process.execPath, [CLI, ...words]);
const start = (id: string, speed: number, ...options: string[]): Promise<Server> => {
  const nodeFlags = speed === 1 ? [] : ['--import', FAST_TIME];
  return startServer({ id, dataDir: freshPath(id), antiEntropy: '1s', certificates, options, nodeFlags });
};

/** The bytes that the open connections between these servers have carried in both directions, with headers. */
function bytesOf(servers: readonly Server[]): number {
  const ports = servers.map(({ address }) => `dport = :${address.port}`).join(' or ');
  const lines = `${execFileSync('ss', ['-tinpHO', 'state', 'established', `( ${ports} )`])}`.split('\n');
  const counters = lines.filter((line) => !line.includes(`pid=${process.pid},`)).join();
  const sum = (pattern: RegExp): number => [...counters.matchAll(pattern)].reduce((all, [, n]) => all + Number(n), 0);
  return sum(/\bbytes_(?:sent|received):(\d+)/g) + HEADER_BYTES * sum(/\bsegs_(?:in|out):(\d+)/g);
}

async function measure(
  name: string,
  servers: readonly Server[],
  speed: number,
  warmUpMs: number,
  spanMs: number,
  beforeEnd = (): void => undefined,
): Promise<void> {
  await sleep(warmUpMs / speed);
  const before = bytesOf(servers);
  await sleep(spanMs / speed);
  console.log(`${name}: ${(((bytesOf(servers) - before) * MONTH_MS) / spanMs / 1e6).toFixed(1)} MB a month`);
  beforeEnd();
  await Promise.all(servers.map((server) => server.end()));
}

async function link(name: string, ...options: string[]): Promise<void> {
  const hub = await start('a', SPEED);
  const till = await start('b', SPEED, '--peer', `a=${formatAddress(hub.address)}`, ...options);
  await measure(name, [hub, till], SPEED, 75 * MINUTE_MS, 120 * MINUTE_MS);
}

/** The till writes its position once a minute. */
async function trickle(name: string, ...options: string[]): Promise<void> {
  const hub = await start('a', SPEED);
  const till = await start('b', SPEED, '--peer', `a=${formatAddress(hub.address)}`, ...options);
  const position = Buffer.from('{"lat":48.137154,"lon":11.576124,"speed":42}');
  let count = 0;
  const timer = setInterval(() => void put(till.connection, 'van', `position/${++count}`, position), MINUTE_MS / SPEED);
  await measure(name, [hub, till], SPEED, 30 * MINUTE_MS, 60 * MINUTE_MS, () => clearInterval(timer));
}

async function group(): Promise<void> {
  const members = await Promise.all(['a', 'b', 'c'].map((id) => start(id, 1, '--group', 'bench')));
  const addresses = members.map(({ address }) => formatAddress(address));
  const admin = ['--admin', '--no-token', '--authority', certificates];
  for (const at of addresses) barista('user', 'add', 'ann', ...admin, '--at', at);
  barista('group', 'found', '--at', addresses.join(','), '--tls-cert', `${certificates}/user-ann.crt`);
  await measure('group of three', members, 1, MINUTE_MS / 2, MINUTE_MS);
}

barista('certs', 'init', certificates, '--cluster', 'bench', '--replicas', 'a,b,c', '--users', 'ann');
const nat = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
await once(nat, 'listening');
const unreachable = `127.0.0.1:${(nat.address() as AddressInfo).port}`;
await Promise.all([
  link('link'),
  link('link to a replica behind NAT', '--advertise', unreachable),
  group(),
  trickle('link with a put a minute'),
  trickle('the same behind NAT', '--advertise', unreachable),
]);
nat.close();
