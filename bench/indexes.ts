import type { AddressInfo } from 'node:net';
import { bundled, fill, launch, STORED } from './device-browser.js';
import type { System } from './device-pages.js';
import { startSite } from './device-site.js';
import { median, type Row, report } from './measure.js';
import { hasPackage, hasServer, notInstalled } from './peers.js';
import { freePort, freshPath } from './scratch.js';
import { startServer } from './servers.js';

/* A device's stored index beside Dexie's, in one Chromium with its profile on disk. A ratio below 1 favours Barista. */

const ROUNDS = 7;
const PENDING = 50_000;
const REPEATS = 100;

/** The keys of the 20 rows of a query are spread over the whole collection, which is the worst case for pages. */
const BARISTA = `
  import { json, openDevice } from 'barista/device';
  export async function open(source, isOnline) {
    const device = await openDevice({ name: 'indexed', servers: isOnline ? [source.barista] : [], follow: [source.prefix] });
    const all = device.collection(source.prefix, json());
    all.index('price', (value) => value.price);
    all.index('item', (value) => value.item);
    return {
      fill: () => device.synced({ timeoutMs: 600000 }),
      query: (from) => all.query({ index: 'item', from, limit: 20 }, { timeoutMs: 600000 }),
      count: (before) => all.count({ index: 'price', before }, { timeoutMs: 600000 }),
      write: (entries) => device.batch(entries.map((entry) => all.part.put(...entry))),
      close: () => device.close(),
    };
  }`;

const DEXIE = `
  import Dexie from 'dexie';
  export async function open(source) {
    const db = new Dexie('indexed');
    db.version(1).stores({ all: '_id, price, item' });
    await db.open();
    return {
      fill: async () => db.all.bulkPut(await (await fetch(source.url + '/documents')).json()),
      query: (from) => db.all.where('item').aboveOrEqual(from).limit(20).toArray(),
      count: (before) => db.all.where('price').below(before).count(),
      close: () => db.close(),
    };
  }`;

const SYSTEMS: readonly System[] = [
  { name: 'barista', needs: null, source: BARISTA },
  { name: 'dexie', needs: 'dexie', source: DEXIE },
];

const QUERY = "if ((await db.query(String(round + 1))).length !== 20) throw new Error('rows are missing')";
const COUNT = "if ((await db.count(500)) !== 50_300) throw new Error('wrong count')";

function rowOf(measure: string, ours: number, name: string, theirs: number | undefined, unit: string): Row {
  const shown = (figure: number): string => `${figure.toLocaleString('en', { maximumSignificantDigits: 3 })} ${unit}`;
  if (theirs === undefined) return { measure, barista: shown(ours), beside: notInstalled(name), ratio: '' };
  return { measure, barista: shown(ours), beside: `${name} ${shown(theirs)}`, ratio: (ours / theirs).toFixed(2) };
}

async function indexRows(): Promise<Row[]> {
  const systems = SYSTEMS.filter(({ needs }) => needs === null || hasPackage(needs));
  const web = await freePort();
  const server = await startServer({ id: 'hub', dataDir: freshPath('hub'), options: ['--web', String(web)] });
  await fill(`${server.address.host}:${server.address.port}`, [STORED]);
  const site = await startSite(await Promise.all(systems.map(bundled)), [STORED]);
  const origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
  const source = { barista: `http://127.0.0.1:${web}`, url: `${origin}/${STORED}`, prefix: `of${STORED}/` };
  const open = (isOnline = false): string =>
    `globalThis.db = await system.open(${JSON.stringify(source)}, ${isOnline})`;
  const context = await launch();
  try {
    const page = await context.newPage();
    const inspector = await context.newCDPSession(page);
    const run = (script: string, round = 0): Promise<number> =>
      page.evaluate(`(async () => {
        const [round, start] = [${round}, performance.now()];
        ${script};
        return performance.now() - start;
      })()`);
    const reload = async (system: number): Promise<void> => {
      await page.goto(origin, { timeout: 0 });
      await run(`globalThis.system = await import('/${system}.js')`);
      await inspector.send('HeapProfiler.collectGarbage');
    };
    const heapMb = async (): Promise<number> => {
      const { usedSize, backingStorageSize } = await inspector.send('Runtime.getHeapUsage');
      return (usedSize + backingStorageSize) / 1e6;
    };
    const figures = new Map<string, number[][]>();
    const note = (measure: string, system: number, figure: number): void => {
      const all = figures.get(measure) ?? systems.map(() => []);
      all[system]?.push(figure);
      figures.set(measure, all);
    };
    for (const system of systems.keys()) {
      await reload(system);
      const ms = await run(`${open(true)}; await db.fill(); ${QUERY}; ${COUNT}; await db.close()`);
      note('download and index 100,000 documents, with two indexes', system, ms);
    }
    for (let round = 0; round < ROUNDS; round++) {
      for (const system of systems.keys()) {
        await reload(system);
        note('reload: open and first query of 20 rows', system, await run(`${open()}; ${QUERY}`, round));
        note('reload: heap after that, with its garbage', system, await heapMb());
        note('reload: first count of 50,300 on the second index', system, await run(COUNT));
        await run('await db.close()');
      }
    }
    const rows = [...figures].map(([measure, all]) => {
      const [ours = 0, theirs] = all.map(median);
      return rowOf(measure, ours, 'dexie', theirs, measure.includes('heap') ? 'MB' : 'ms');
    });
    await reload(0);
    const repeated = async (): Promise<number> => {
      const script = `for (let i = 0; i < ${REPEATS}; i++) { ${QUERY} }`;
      await run(script);
      return (await run(script)) / REPEATS;
    };
    await run(open());
    const idle = await repeated();
    await run(`for (let at = 0; at < ${PENDING}; at += 100)
      await db.write(Array.from({ length: 100 }, (_, i) => ['new' + (at + i), { item: (at + i).toString(36), price: i }]))`);
    return [...rows, rowOf('query of 20 rows, with 50,000 pending keys', await repeated(), 'with none', idle, 'ms')];
  } finally {
    await context.close();
    site.close();
    await server.kill();
  }
}

const absent: Row = { measure: 'in a browser', barista: '', beside: notInstalled('chromium'), ratio: '' };
report('indexes', hasServer('chromium') ? await indexRows() : [absent]);
