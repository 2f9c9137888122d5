import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { MongoClient } from 'mongodb';
import { MARK_KEYS } from '../src/base/device-id.js';
import { findInstallation } from '../src/group/postgres/server/installation.js';
import { addSite } from '../src/hub/admin.js';
import type { Row as HubRow } from '../src/hub/engine.js';
import { openEngine } from '../src/hub/open-engine.js';
import { cpuOf, prepareSending, type Site, saleOf, startWorker } from './hub-sites.js';
import { median, printRows, type Row, report } from './measure.js';
import { IS_SHORT, startPlain } from './postgres-peers.js';
import { freePort, freshPath, killed, minded } from './scratch.js';

/* A tenth of the writes create keys, and each write also updates its device's mark. */

const SITES = IS_SHORT ? [4] : [20, 200];
const [PAGES, ROUNDS] = IS_SHORT ? [40, 1] : [600, 3];
const DEVICES = 200;
const PAGE_WRITES = 17;
const MONGODB_BIN = process.env['BARISTA_MONGODB_BIN'];

/** The rows of a site's write with this number. The first write of each device creates the key that it then updates. */
function rowsOf(write: number): readonly HubRow[] {
  const device = write % DEVICES;
  const sale = saleOf(write);
  return [
    write % 10 === 0 ? sale : { ...sale, key: saleOf(device).key },
    { ...sale, key: MARK_KEYS + String(device).padStart(24, '0'), value: Buffer.from(randomBytes(20).toString('hex')) },
  ];
}

function pageOf(first: number, writes: number): readonly HubRow[] {
  return Array.from({ length: writes }, (_, i) => rowsOf(first + i)).flat();
}

async function measure(name: string, url: string, server: ChildProcess): Promise<readonly Row[]> {
  const engine = await openEngine(url);
  await engine.init();
  const worker = await startWorker(url);
  const rows: Row[] = [];
  for (const count of SITES) {
    const sites: Site[] = [];
    for (let i = 0; i < count; i++) {
      const name = `shop-${count}-${i}`;
      const site = {
        name,
        token: (await addSite(engine, name)) ?? '',
        page: (await engine.site(name))?.position.page ?? '',
      };
      await (await prepareSending([site], [pageOf(0, DEVICES)], [worker]))();
      sites.push(site);
    }

    const [ofEngine, ofWorker]: [number[], number[]] = [[], []];
    const length = PAGES / count;
    for (let round = 0; round < ROUNDS; round++) {
      const pages = Array.from({ length }, (_, i) => pageOf(DEVICES + (round * length + i) * PAGE_WRITES, PAGE_WRITES));
      const send = await prepareSending(sites, pages, [worker]);
      const before = [cpuOf(server.pid), cpuOf(worker.child.pid)] as const;
      await send();
      const sent = count * pages.flat().length;
      ofEngine.push(((cpuOf(server.pid) - before[0]) * 1e6) / sent);
      ofWorker.push(((cpuOf(worker.child.pid) - before[1]) * 1e6) / sent);

      const last = pages.at(-1)?.[0] as HubRow;
      for (const { name } of sites)
        if ((await engine.get(name, last.key))?.stamp !== last.stamp)
          throw new Error(`a row of ${name} was not stored`);
    }

    const [workerUs, engineUs] = [median(ofWorker), median(ofEngine)];
    rows.push({
      measure: `CPU for a row, ${count} sites on ${name}`,
      barista: `worker ${workerUs.toFixed(0)} µs`,
      beside: `${name} ${engineUs.toFixed(0)} µs`,
      ratio: (workerUs / engineUs).toFixed(2),
    });
  }
  await Promise.all([engine.close(), killed(worker.child)]);
  return rows;
}

/** Starts a replica set of one node. Like the PostgreSQL server, it has no standby. */
async function startMongo(bin: string): Promise<{ readonly url: string; readonly server: ChildProcess }> {
  const [port, path] = [await freePort(), freshPath('mongo')];
  mkdirSync(path);
  const words = ['--bind_ip', '127.0.0.1', '--port', `${port}`, '--nounixsocket', '--replSet', 'hub', '--dbpath', path];
  const server = minded(spawn(join(bin, 'mongod'), words, { stdio: 'ignore' }));

  const host = `127.0.0.1:${port}`;
  const client = new MongoClient(`mongodb://${host}/admin?directConnection=true&serverSelectionTimeoutMS=120000`);
  await client.db().command({ replSetInitiate: { _id: 'hub', members: [{ _id: 0, host }] } });
  await client.close();
  return { url: `mongodb://${host}/chain?replicaSet=hub`, server };
}

const postgres = await startPlain(await findInstallation(null), 'hub-mix');
const rows = [
  ...(await measure('PostgreSQL', `postgres://postgres@127.0.0.1:${postgres.port}/postgres`, postgres.server)),
];
await killed(postgres.server, 'SIGQUIT');

if (MONGODB_BIN === undefined)
  console.error('Set BARISTA_MONGODB_BIN to measure MongoDB too. These figures are not stored.');
else {
  const { url, server } = await startMongo(MONGODB_BIN);
  rows.push(...(await measure('MongoDB', url, server)));
  await killed(server);
}
if (IS_SHORT || MONGODB_BIN === undefined) printRows(rows);
else report('hub-mix', rows);
