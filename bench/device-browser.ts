import { execFileSync } from 'node:child_process';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { type BrowserContext, chromium } from 'playwright-core';
import { connect } from '../src/client/library.js';
import { SYSTEMS, type System } from './device-pages.js';
import { documentOf, startSite } from './device-site.js';
import { median, type Row } from './measure.js';
import { hasPackage, hasServer, notInstalled } from './peers.js';
import { freePort, freshPath } from './scratch.js';
import { startServer } from './servers.js';

/* A device beside PouchDB, Dexie and Yjs, in one Chromium with its profile on disk. The systems take turns in each round. */

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const PUTS = 300;
const SYNCED = 10_000;
export const STORED = 100_000;
const ROUNDS = 3;
const READ_ROUNDS = 5;
/** A system gets no further round of a measure once it has used this much CPU time. */
const BUDGET_MS = 4_000;
/** These would take minutes to store 100,000 documents, so they read among 10,000. */
const SLOW = ['dexie', 'pouchdb'];
const FAST = ['barista', 'yjs'];

/** The milliseconds that a step took, and the CPU time of all the browser's processes. */
interface Cost {
  readonly ms: number;
  readonly cpuMs: number;
}

type Costs = ReadonlyMap<string, readonly Cost[]>;

export async function bundled({ source, needs }: System): Promise<string> {
  const stdin = { contents: source, resolveDir: needs === null ? ROOT : `${ROOT}bench/peers` };
  const define = { global: 'globalThis' };
  const { outputFiles } = await build({ stdin, define, bundle: true, minify: true, format: 'esm', write: false });
  return outputFiles[0]?.text ?? '';
}

export async function fill(endpoint: string, counts: readonly number[]): Promise<void> {
  const client = await connect({ endpoints: [endpoint], timeoutMs: 600_000 });
  const session = client.session();
  for (const count of counts) {
    for (let from = 0; from < count; from += 100) {
      const documents = Array.from({ length: 100 }, (_, i) => documentOf(count, from + i));
      await session.batch(documents.map(([key, value]) => ({ kind: 'put', key, value: JSON.stringify(value) })));
    }
  }
  await client.close();
}

export function launch(): Promise<BrowserContext> {
  const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim();
  const args = ['--disable-gpu', '--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'];
  return chromium.launchPersistentContext(freshPath('profile'), { executablePath, args });
}

function rowsOf(measure: string, costs: Costs, units: readonly (keyof Cost)[]): Row[] {
  return units.flatMap((unit) => {
    const figureOf = (name: string): number => median(costs.get(name)?.map((cost) => cost[unit]) ?? []);
    const [ours, shown] = [figureOf('barista'), (ms: number): string => `${Math.round(ms).toLocaleString('en')} ms`];
    const row = { measure: unit === 'ms' ? measure : `${measure}, browser CPU`, barista: shown(ours) };
    const peers = [...costs.keys()].filter((name) => name !== 'barista');
    if (peers.length === 0) return [{ ...row, beside: notInstalled('dexie'), ratio: '' }];
    return peers.map((name) => {
      return { ...row, beside: `${name} ${shown(figureOf(name))}`, ratio: (ours / figureOf(name)).toFixed(2) };
    });
  });
}

function sizeRows(systems: readonly System[], scripts: readonly string[]): Row[] {
  const [ours = 0, ...sizes] = scripts.map((script) => gzipSync(script, { level: 9 }).length / 1_000);
  return systems.slice(1).flatMap(({ name, needs }, i) => {
    const theirs = sizes[i] as number;
    const row = { measure: 'bundle, minified and gzipped', barista: `${ours.toFixed(1)} kB` };
    const isVariant = systems[i]?.needs === needs;
    return isVariant ? [] : [{ ...row, beside: `${name} ${theirs.toFixed(1)} kB`, ratio: (ours / theirs).toFixed(2) }];
  });
}

export async function browserRows(): Promise<Row[]> {
  if (!hasServer('chromium'))
    return [{ measure: 'in a browser', barista: '', beside: notInstalled('chromium'), ratio: '' }];
  const systems = SYSTEMS.filter(({ needs }) => needs === null || hasPackage(needs));
  const scripts = await Promise.all(systems.map(bundled));
  const web = await freePort();
  const server = await startServer({ id: 'hub', dataDir: freshPath('hub'), options: ['--web', String(web)] });
  await fill(`${server.address.host}:${server.address.port}`, [SYNCED, STORED]);
  const site = await startSite(scripts, [SYNCED, STORED]);
  const origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
  const context = await launch();
  const page = await context.newPage();
  const inspector = await context.browser()?.newBrowserCDPSession();
  const cpuMs = async (): Promise<number> => {
    const processes = (await inspector?.send('SystemInfo.getProcessInfo'))?.processInfo ?? [];
    return 1_000 * processes.reduce((sum, { cpuTime }) => sum + cpuTime, 0);
  };
  /** Runs the three scripts in a new page of each system, and measures the second. */
  const measure = async (names: readonly string[], rounds: number, before: string, timed: string, after = '') => {
    const costs = new Map<string, Cost[]>();
    for (let round = 0; round < rounds; round++) {
      for (const [i, { name }] of systems.entries()) {
        const usedMs = costs.get(name)?.reduce((sum, cost) => sum + cost.cpuMs, 0) ?? 0;
        if (!names.includes(name) || usedMs > BUDGET_MS) continue;
        const run = (script: string): Promise<number> =>
          page.evaluate(`(async () => {
            const [id, round, documentOf, start] = [${i}, ${round}, ${documentOf}, performance.now()];
            ${script};
            return performance.now() - start;
          })()`);
        await page.goto(origin, { timeout: 0 });
        await run(`globalThis.system = await import('/${i}.js'); ${before}`);
        const start = await cpuMs();
        const ms = await run(timed);
        costs.set(name, [...(costs.get(name) ?? []), { ms, cpuMs: (await cpuMs()) - start }]);
        await run(`${after}; await db.close()`);
      }
    }
    return costs;
  };
  const open = (name: string, count = 0): string => {
    const source = { barista: `http://127.0.0.1:${web}`, url: `${origin}/${count}`, prefix: `of${count}/` };
    return `globalThis.db = await system.open(id + ${name}, ${JSON.stringify(count === 0 ? null : source)})`;
  };
  const read = (count: number): string => `
    const [key, { item }] = documentOf(${count}, ${count} / 5 + round * 70);
    if ((await db.get(key)).item !== item) throw new Error('wrong value')`;
  const counted = (count: number): string =>
    `if (await db.count() !== ${count}) throw new Error('documents are missing')`;
  try {
    const all = systems.map(({ name }) => name);
    const put = `for (let i = 0; i < ${PUTS}; i++) await db.put(...documentOf(${PUTS}, i))`;
    // The browser is still starting, which must not count against the first system.
    await measure(['barista', 'dexie'], 1, open("'warm'"), put);
    const puts = await measure(all, ROUNDS, open("'puts' + round"), put, read(PUTS));
    const sync = `${open("'sync' + round", SYNCED)}; await db.sync()`;
    const syncs = await measure([...FAST, ...SLOW], ROUNDS, '', sync, counted(SYNCED));
    await measure(FAST, 1, open("'read'", STORED), 'await db.sync()', counted(STORED));
    const reads = await measure(FAST, READ_ROUNDS, '', `${open("'read'", STORED)}; ${read(STORED)}`);
    const smaller = await measure(SLOW, READ_ROUNDS, '', `${open("'sync0'", SYNCED)}; ${read(SYNCED)}`);
    for (const [name, costs] of smaller) reads.set(`${name}, among 10,000 keys`, costs);
    return [
      ...sizeRows(systems, scripts),
      ...rowsOf(`${PUTS} puts, one at a time`, puts, ['ms', 'cpuMs']),
      ...rowsOf('first sync of 10,000 documents', syncs, ['ms', 'cpuMs']),
      ...rowsOf('open and first read among 100,000 keys', reads, ['ms', 'cpuMs']),
    ];
  } finally {
    await context.close();
    site.close();
    await server.kill();
  }
}
