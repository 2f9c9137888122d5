import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { WebSocket } from 'ws';
import { formatAddress } from '../src/base/address.js';
import { connect } from '../src/client/library.js';
import { openDevice } from '../src/device/node/library.js';
import { DEVICE_PROTOCOL, PING_MS, PING_SLOT_MS } from '../src/device/protocol/limits.js';
import type { DeviceMessage, ServerMessage } from '../src/device/protocol/messages.js';
import { printRows, type Row } from './measure.js';
import { freshPath, killed, minded } from './scratch.js';
import { compact, procBytes, type Server, startServer, webPortOf } from './servers.js';

/*
 * What devices cost their server: while they are idle, and when one returns after a month. Needs Linux, and more than
 * 11,000 file descriptors. `node dist/bench/device-server.js [DEVICES]` prints only these rows.
 */

const DEVICES = 10_000;
/** The numbers of idle devices beside which writes are measured, and the writes of each measurement. */
const BESIDE = [200, 2_000] as const;
const WRITES = 400;
const KEYS = 10_000;
const CHANGED = 10;
const OTHER_WRITES = 50_000;
const DAY_MS = 86_400_000;
/** The pings of a slot arrive within this share of it, because clocks and network delays differ. */
const SPREAD = 0.04;
/** The unit of CPU time in /proc. */
const TICK_MS = 10;

/** The baseline: the same library, replying to each message without any state. */
const BARE_SERVER = `
  const server = new (require('ws').WebSocketServer)({ host: '127.0.0.1', port: 0 }, () => process.send(server.address().port));
  server.on('connection', (socket) => socket.on('error', () => {}).on('message', () => socket.send('{"type":"pong"}')));
  process.on('message', () => { gc(); process.send(process.memoryUsage()) }).on('disconnect', () => process.exit());`;

interface IdleCost {
  /** The share of one core. */
  readonly cpu: number;
  /** For each device, after a garbage collection. */
  readonly heapBytes: number;
  readonly residentBytes: number;
}

export async function serverRows(devices = DEVICES): Promise<readonly Row[]> {
  return [...(await idleRows(devices)), await writeRow(), await returnRow()];
}

async function idleRows(devices: number): Promise<readonly Row[]> {
  const server = await startServer({ id: 'a', dataDir: freshPath('idle'), antiEntropy: '1s', options: ['--web', '0'] });
  const bare = minded(
    spawn(process.execPath, ['--expose-gc', '-e', BARE_SERVER], {
      cwd: fileURLToPath(new URL('.', import.meta.url)),
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    }),
  );
  const [barePort] = await once(bare, 'message');
  const own = await idleCost(server.child, await webPortOf(server), devices);
  await server.kill();
  const beside = await idleCost(bare, barePort, devices);
  await killed(bare);
  const row = (what: string, name: keyof IdleCost, format: (value: number) => string): Row => ({
    measure: `${devices.toLocaleString('en')} idle devices, ${what}`,
    barista: format(own[name]),
    beside: `${format(beside[name])} (bare ws)`,
    ratio: (own[name] / beside[name]).toFixed(2),
  });
  return [
    row('server CPU', 'cpu', (share) => `${(100 * share).toFixed(1)} %`),
    row('heap for each', 'heapBytes', kilobytes),
    row('resident memory for each', 'residentBytes', kilobytes),
  ];
}

/** Connects devices that follow a prefix each, and measures one whole period of their pings. */
async function idleCost(child: ChildProcess, port: number, devices: number): Promise<IdleCost> {
  const pid = child.pid as number;
  const memory = async (): Promise<readonly [heap: number, resident: number]> => {
    child.send('gc');
    const [{ heapUsed, external }] = (await once(child, 'message')) as [NodeJS.MemoryUsage];
    return [heapUsed + external, procBytes(pid, 'RssAnon')];
  };
  const [heapBefore, residentBefore] = await memory();
  const sockets: WebSocket[] = [];
  await addIdleDevices(sockets, port, devices);
  await memory();
  const [start, cpuBefore] = [performance.now(), cpuMs(pid)];
  for (const [i, socket] of sockets.entries()) {
    const slot = Math.floor((i * PING_MS) / devices / PING_SLOT_MS);
    const waitMs =
      start + slot * PING_SLOT_MS + (((i * PING_MS) / devices) % PING_SLOT_MS) * SPREAD - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    send(socket, { type: 'ping' });
  }
  await sleep(start + PING_MS - performance.now());
  const cpu = (cpuMs(pid) - cpuBefore) / (performance.now() - start);
  const [heap, resident] = await memory();
  if (sockets.some(({ readyState }) => readyState !== WebSocket.OPEN))
    throw new Error('an idle device was disconnected');
  for (const socket of sockets) socket.terminate();
  return { cpu, heapBytes: (heap - heapBefore) / devices, residentBytes: (resident - residentBefore) / devices };
}

/** The idle devices send no pings here, since `idleRows` has their cost. */
async function writeRow(): Promise<Row> {
  const server = await startServer({
    id: 'a',
    dataDir: freshPath('write'),
    antiEntropy: '1s',
    options: ['--web', '0'],
  });
  const [pid, port] = [server.child.pid as number, await webPortOf(server)];
  const servers = [`http://127.0.0.1:${port}`];
  const device = await openDevice({ name: 'pad', dataDir: freshPath('device'), servers, follow: ['order/'] });
  const sockets: WebSocket[] = [];
  const msBeside = async (devices: number): Promise<number> => {
    await addIdleDevices(sockets, port, devices);
    const before = cpuMs(pid);
    for (let i = 0; i < WRITES; i++) await (await device.collection('order/').put(`${devices}/${i}`, 'x')).accepted();
    return (cpuMs(pid) - before) / WRITES;
  };

  // Warm up the JIT.
  await msBeside(0);
  const [few, many] = [await msBeside(BESIDE[0]), await msBeside(BESIDE[1])];

  await device.close();
  for (const socket of sockets) socket.terminate();
  await server.kill();
  return {
    measure: `a write beside ${BESIDE[1].toLocaleString('en')} idle devices, server CPU`,
    barista: `${many.toFixed(2)} ms`,
    beside: `${few.toFixed(2)} ms (beside ${BESIDE[0]})`,
    ratio: (many / few).toFixed(2),
  };
}

async function addIdleDevices(sockets: WebSocket[], port: number, total: number): Promise<void> {
  while (sockets.length < total) {
    const length = Math.min(100, total - sockets.length);
    sockets.push(...(await Promise.all(Array.from({ length }, (_, i) => idleDevice(port, sockets.length + i)))));
  }
}

function idleDevice(port: number, number: number): Promise<WebSocket> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}/device`);
  const [user, device] = [`user-${number}`, `${number}`.padStart(12, '0').repeat(2)];
  const sync = { follow: [`user/${user}/`, 'menu/'], loaded: [], cursor: null, resumes: true } as const;
  const writers = [[device.slice(12), 0]] as const;
  return new Promise((resolve, reject) => {
    socket.on('error', reject);
    socket.on('open', () => send(socket, { type: 'hello', version: DEVICE_PROTOCOL, user, device, writers, sync }));
    socket.on('message', (data) => {
      const message = JSON.parse(`${data}`) as ServerMessage;
      if (message.type === 'error') reject(new Error(message.error.message));
      if (message.type === 'state') send(socket, { type: 'ack' });
      if (message.type !== 'welcome') resolve(socket);
    });
  });
}

/** The server restarts with a later clock, so that it remembers no recent changes and has compacted its log. */
async function returnRow(): Promise<Row> {
  const [dataDir, deviceDir] = [freshPath('month'), freshPath('device')];
  const startAfter = (days: number): Promise<Server> => {
    const clock = `data:text/javascript,const { now } = Date; Date.now = () => now() + ${days * DAY_MS}`;
    return startServer({ id: 'a', dataDir, options: ['--web', '0'], nodeFlags: ['--import', clock] });
  };
  const order = (i: number, state: string): string =>
    JSON.stringify({ table: i % 40, state, items: ['espresso', 'croissant'], note: `order ${i}` });
  const first = await startAfter(0);
  await write(first, KEYS, (i) => [`shop/7/order/${i}`, order(i, 'open')]);
  const whole = await syncBytes(first, deviceDir, KEYS, 0);
  await write(first, CHANGED, (i) => [`shop/7/order/${(i * KEYS) / CHANGED}`, i === 0 ? null : order(i, 'paid')]);
  await write(first, OTHER_WRITES, (i) => [`shop/8/order/${i}`, order(i, 'open')]);
  await first.end();
  const later = await startAfter(31);
  await write(later, 1, () => ['shop/8/open', 'yes']);
  await compact([later]);
  const bytes = await syncBytes(later, deviceDir, KEYS - 1, CHANGED - 1);
  await later.kill();
  return {
    measure: `return after a month, ${CHANGED} of ${KEYS.toLocaleString('en')} keys changed`,
    barista: kilobytes(bytes),
    beside: `${kilobytes(whole)} (first sync)`,
    ratio: (bytes / whole).toFixed(3),
  };
}

/** A null value deletes its key. */
async function write(
  server: Server,
  count: number,
  entryOf: (i: number) => readonly [string, string | null],
): Promise<void> {
  const client = await connect({ endpoints: [formatAddress(server.address)] });
  const keys = client.session().collection('');
  for (let from = 0; from < count; from += 500) {
    const entries = Array.from({ length: Math.min(500, count - from) }, (_, i) => entryOf(from + i));
    await Promise.all(entries.map(([key, value]) => (value === null ? keys.delete(key) : keys.put(key, value))));
  }
  await client.close();
}

/** Syncs a device, checks its keys, and returns the bytes of TCP payload in both directions. */
async function syncBytes(server: Server, dataDir: string, keys: number, paid: number): Promise<number> {
  const port = await webPortOf(server);
  let bytes = 0;
  const relay = createServer((socket) => {
    const onward = connectTcp(port, '127.0.0.1');
    for (const [from, to] of [
      [socket, onward],
      [onward, socket],
    ] as const) {
      from.on('error', () => to.destroy()).pipe(to);
      from.on('data', (chunk: Buffer) => {
        bytes += chunk.length;
      });
    }
  }).listen(0, '127.0.0.1');
  await once(relay, 'listening');
  const servers = [`http://127.0.0.1:${(relay.address() as AddressInfo).port}`];
  const device = await openDevice({ name: 'pad', dataDir, servers, follow: ['shop/7/'] });
  await device.synced();
  const entries = await device.collection('shop/7/').scan().toArray();
  await device.close();
  relay.close();
  if (entries.length !== keys || entries.filter(({ value }) => value.includes('paid')).length !== paid) {
    throw new Error('the device does not have the state of the server');
  }
  return bytes;
}

function send(socket: WebSocket, message: DeviceMessage): void {
  socket.send(JSON.stringify(message));
}

function cpuMs(pid: number): number {
  const [user = '', system = ''] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ').slice(11) ?? [];
  return (Number(user) + Number(system)) * TICK_MS;
}

function kilobytes(bytes: number): string {
  return `${(bytes / 1_000).toFixed(1)} kB`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) printRows(await serverRows(Number(process.argv[2] ?? DEVICES)));
