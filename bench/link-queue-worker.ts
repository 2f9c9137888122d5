import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { connect, createServer } from 'node:net';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { SILENT_LOG } from '../src/base/log.js';
import { openDevice } from '../src/device/node/library.js';
import { findInstallation } from '../src/group/postgres/server/installation.js';
import { addSite } from '../src/hub/admin.js';
import { openEngine } from '../src/hub/open-engine.js';
import { Worker } from '../src/hub/worker/worker.js';
import { RECORD_RULES } from '../src/server/access/revocation-records.js';
import { binary, openReplica } from '../src/server/library.js';
import { inFlight, KEY_BYTES, keyOf } from './load.js';
import { median } from './measure.js';
import { startPlain } from './postgres-peers.js';
import { killed } from './scratch.js';
import { serveWorker } from './worker.js';

export type Sender = 'plain TCP' | 'replica' | 'replica behind NAT' | 'device' | 'site' | 'replica beside plain TCP';

/** A request to the office or to a shop of `link-queue.ts`. */
export type QueueAsk =
  /** The office opens the counterpart of a shop, and answers with a site's token. `count` answers with the bytes of keys and values that have arrived there. */
  | { readonly kind: 'serve'; readonly number: number; readonly sender: Sender }
  | { readonly kind: 'count'; readonly number: number }
  | { readonly kind: 'close' }
  | {
      readonly kind: 'fill';
      readonly number: number;
      readonly sender: Sender;
      readonly bytes: number;
      readonly token: string;
      readonly dataDir: string;
    }
  | { readonly kind: 'send' }
  /** Answers with the median round trip in milliseconds. */
  | { readonly kind: 'ping'; readonly seconds: number };

const VALUE_BYTES = 1_000;
const PORTS = { echo: 7, sink: 9, replica: 7070, web: 8080, hub: 9090 };
const PING_MS = 190;

const counters = new Map<number, () => Promise<number>>();
const databases: ChildProcess[] = [];
let host = '';
let send: () => Promise<unknown> = async () => undefined;

async function serve(number: number, sender: Sender): Promise<string> {
  const at = `10.78.${number}.2`;
  const echo = createSocket('udp4').bind(PORTS.echo, at);
  echo.on('message', (bytes, from) => echo.send(bytes, from.port, from.address));
  let sunk = 0;
  createServer((socket) => socket.on('data', ({ length }) => (sunk += length)).on('error', () => undefined)).listen(
    PORTS.sink,
    at,
  );
  if (sender === 'plain TCP') counters.set(number, async () => sunk);
  else if (sender === 'site') return serveHub(number, at);
  else {
    const web = { listen: `${at}:${PORTS.web}`, open: true };
    const replica = await openReplica({ id: 'office', listen: `${at}:${PORTS.replica}`, web, insecure: true });
    const values = replica.session().collection('', binary);
    let found = 0;
    counters.set(number, async () => {
      const { writes, links } = await replica.status();
      // A device's writes share the log with its marks, so its keys are counted. They arrive in order.
      while (sender === 'device' && (await values.get(keyOf(found))) !== undefined) found += 1;
      const keys = sender === 'device' ? found : writes;
      return Math.max(keys, links[0]?.progress?.done ?? 0) * (KEY_BYTES + VALUE_BYTES);
    });
  }
  return '';
}

async function serveHub(number: number, at: string): Promise<string> {
  const { port, server } = await startPlain(await findInstallation(null), 'hub');
  databases.push(server);
  const engine = await openEngine(`postgres://postgres@127.0.0.1:${port}/postgres`);
  await engine.init();
  const token = await addSite(engine, 'default');
  const options = { engine, host: at, port: PORTS.hub, certificate: null, rules: RECORD_RULES, log: SILENT_LOG };
  const { tally } = await Worker.start(options);
  counters.set(number, async () => tally.rows * (KEY_BYTES + VALUE_BYTES));
  return token ?? '';
}

function flood(): void {
  const endless = new Readable({ read: () => endless.push(Buffer.alloc(65_536)) });
  endless.pipe(connect(PORTS.sink, host));
}

/** Makes the backlog, and returns the function that begins to send it. */
async function fill({
  sender,
  number,
  bytes,
  token: hubToken,
  dataDir,
}: QueueAsk & { readonly kind: 'fill' }): Promise<() => Promise<unknown>> {
  if (sender === 'plain TCP') return async () => flood();
  const device = { name: 'shop', dataDir, follow: [] };
  const replica = { id: 'shop', dataDir };
  const offline = await (sender === 'device'
    ? openDevice({ ...device, servers: ['http://127.0.0.1:1'] })
    : openReplica(replica));
  const values = 'session' in offline ? offline.session().collection('', binary) : offline.collection('', binary);
  await inFlight(Math.round(bytes / VALUE_BYTES), 64, (i) => values.put(keyOf(i), randomBytes(VALUE_BYTES)));
  await offline.close();

  if (sender === 'device') return () => openDevice({ ...device, servers: [`http://${host}:${PORTS.web}`] });
  if (sender === 'site') return () => openReplica({ ...replica, hub: [`ws://${host}:${PORTS.hub}`], hubToken });
  const own = `10.77.${number}.2`;
  const advertise = `${own}:${sender === 'replica behind NAT' ? 1 : PORTS.replica}`;
  return async () => {
    await openReplica({
      ...replica,
      listen: `${own}:${PORTS.replica}`,
      insecure: true,
      advertise,
      peers: [`${host}:${PORTS.replica}`],
    });
    if (sender === 'replica beside plain TCP') setTimeout(flood, 5_000);
  };
}

async function ping(seconds: number): Promise<number> {
  const socket = createSocket('udp4');
  const count = Math.floor((1_000 * seconds) / PING_MS);
  const times: number[] = [];
  socket.on('message', (bytes) => times.push(performance.now() - Number(bytes)));
  for (let i = 0; i < count; i++, await sleep(PING_MS))
    socket.send(`${Math.floor(performance.now())}`, PORTS.echo, host);
  socket.close();
  // A lost packet counts as the slowest.
  return median([...times, ...Array<number>(count - times.length).fill(Math.max(...times))]);
}

serveWorker<QueueAsk, number | string>(async (ask) => {
  switch (ask.kind) {
    case 'serve':
      return serve(ask.number, ask.sender);
    case 'count':
      return (await counters.get(ask.number)?.()) ?? 0;
    case 'close':
      await Promise.all(databases.map((server) => killed(server, 'SIGQUIT')));
      // Only an orderly exit removes the scratch directory.
      setImmediate(() => process.exit());
      return 0;
    case 'fill':
      host = `10.78.${ask.number}.2`;
      send = await fill(ask);
      return 0;
    case 'send':
      await send();
      return 0;
    case 'ping':
      return ping(ask.seconds);
  }
});
