import { connect } from '../src/client/library.js';
import { printRows, type Row, report } from './measure.js';
import { bytesOnDisk, freshPath } from './scratch.js';
import { linkBoth, procBytes, startServer, statusOf } from './servers.js';
import { load, run, type Store, storeOver, WORKLOADS } from './ycsb-loads.js';

/*
 * YCSB A at full rate for half an hour, on three durable replicas with default settings, with a session for each
 * request. No write is pruned, so the log grows for two retry windows. From then on, compaction must keep up.
 */

const MINUTES = 30;
const STORED_MINUTES = [1, 10, 20, 25, MINUTES];

const folders = { a: freshPath('a'), b: freshPath('b'), c: freshPath('c') };
const servers = await Promise.all(
  Object.entries(folders).map(([id, dataDir]) => startServer({ id, dataDir, antiEntropy: '1s', isInstalled: true })),
);
for (const [at, server] of servers.entries()) for (const other of servers.slice(0, at)) await linkBoth(server, other);
const client = await connect({
  endpoints: servers.slice(0, 1).map(({ address }) => `${address.host}:${address.port}`),
});
const open = (): Store => storeOver(client.session());
await load(open());

const grouped = (number: number): string => Math.round(number).toLocaleString('en');
const megabytes = (sizes: readonly number[]): string => `${grouped(Math.max(...sizes) / 1e6)} MB`;

const rows: Row[] = [];
let firstRate: number | undefined;
for (let minute = 1; minute <= MINUTES; minute++) {
  const { rate, cpuUs, p99Ms } = await run(WORKLOADS.A, open, 60_000);
  firstRate ??= rate;
  const logged = (await Promise.all(servers.map(statusOf))).map(({ writes }) => writes);
  const row: Row = {
    measure: `minute ${minute}, ${grouped(Math.min(...logged))} to ${grouped(Math.max(...logged))} writes in each log`,
    barista: `${grouped(rate)}/s`,
    beside: 'minute 1',
    ratio: (rate / firstRate).toFixed(2),
    cpu: `${grouped(cpuUs)} µs`,
    p99: `${p99Ms.toFixed(1)} ms`,
    memory: megabytes(servers.map(({ pid }) => procBytes(pid, 'RssAnon'))),
    disk: megabytes(Object.values(folders).map(bytesOnDisk)),
  };
  printRows([row]);
  if (STORED_MINUTES.includes(minute)) rows.push(row);
}

await client.close();
await Promise.all(servers.map((server) => server.kill()));
report('sustained', rows);
