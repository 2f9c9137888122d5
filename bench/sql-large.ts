import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Done, promised } from '../src/base/outcome.js';
import { connect } from '../src/client/connect.js';
import type { SqlDatabase } from '../src/client/sql/sql.js';
import type { GroupStatus } from '../src/group/host/calls.js';
import { type Row, report } from './measure.js';
import { freshPath } from './scratch.js';
import { type Server, startServer } from './servers.js';

/*
 * An SQL database at ten times the usual size: its time and memory, whether the group keeps its leader, and the latency
 * of other clients' statements and keys meanwhile. Environment variables can override the sizes.
 */

const sizeOf = (name: string, usual: number): number => Number(process.env[name] ?? usual);

const ROWS = sizeOf('BARISTA_ROWS', 10_000_000);
const VALUE_BYTES = sizeOf('BARISTA_VALUE', 10_000_000);
const TOGETHER = sizeOf('BARISTA_TOGETHER', 100_000);
const QUERY_STEPS = sizeOf('BARISTA_STEPS', 300_000_000);
const WANTED = process.env['BARISTA_PARTS']?.split(',') ?? null;
const PATIENT = { timeoutMs: 3_600_000 };
const SAMPLE_MS = 100;
const PROBE_MS = 20;

/** The private memory, in bytes, of the server and of its database processes. */
function memoryOf(pid: number): readonly [number, number] {
  const own = (one: number): number => {
    try {
      return 1024 * Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${one}/status`, 'utf8'))?.[1] ?? 0);
    } catch {
      return 0;
    }
  };
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean);
  return [own(pid), children.reduce((sum, child) => sum + own(Number(child)), 0)];
}

interface Beside {
  readonly name: string;
  readonly ask: () => Promise<unknown>;
}

async function main(): Promise<void> {
  const start = (id: string): Promise<Server> =>
    startServer({ id, dataDir: freshPath(id), options: ['--group', 'bench', '--sql'] });
  const servers = await Promise.all(['a', 'b', 'c'].map(start));
  const endpoints = servers.map(({ address: { host, port } }) => `${host}:${port}`);
  const [client, other] = [await connect({ endpoints }), await connect({ endpoints })];
  await client.initGroup();
  const db = client.group.sql('large');
  const small = other.group.sql('small');
  await small.exec('create table seen(at)', PATIENT);
  const rows: Row[] = [];
  const probes: readonly Beside[] = [
    { name: 'key', ask: () => other.group.keys.put('probe', 'x', PATIENT) },
    { name: 'insert', ask: () => small.run('insert into seen values (1)', [], PATIENT) },
    { name: 'read', ask: () => other.group.sql('large').get('select 1', [], PATIENT) },
  ];
  const epochOf = async (): Promise<number> => {
    const states = await Promise.all(
      servers.map(({ connection }) =>
        promised<GroupStatus>((done) =>
          connection.call('groupState', undefined, PATIENT.timeoutMs, done as Done<never>),
        ),
      ),
    );
    return Math.max(...states.map(({ lastEpoch = 0 }) => lastEpoch));
  };

  const measure = async (name: string, work: (db: SqlDatabase) => Promise<unknown>): Promise<void> => {
    if (WANTED !== null && !WANTED.some((part) => name.startsWith(part))) return;
    const epoch = await epochOf();
    const peaks = servers.map(() => [0, 0]);
    const timer = setInterval(() => {
      for (const [i, { pid }] of servers.entries()) {
        const peak = peaks[i] as number[];
        for (const [at, bytes] of memoryOf(pid).entries()) peak[at] = Math.max(peak[at] as number, bytes);
      }
    }, SAMPLE_MS);
    let isOver = false;
    const slowest = probes.map(async ({ ask }) => {
      let most = 0;
      while (!isOver) {
        const begun = performance.now();
        await ask().catch((thrown) => console.error(thrown));
        most = Math.max(most, performance.now() - begun);
        await sleep(PROBE_MS);
      }
      return most;
    });
    const begun = performance.now();
    let outcome = '';
    try {
      await work(db);
    } catch (thrown) {
      outcome = ` refused: ${thrown}`;
    }
    const tookMs = performance.now() - begun;
    isOver = true;
    const most = await Promise.all(slowest);
    clearInterval(timer);
    const changes = (await epochOf()) - epoch;
    const memory = peaks.map((peak) => peak.map((bytes) => Math.round(bytes / 1e6)).join('+')).join(' ');
    const beside = probes.map((probe, i) => `${probe.name} ${Math.round(most[i] as number)} ms`).join(', ');
    console.error(
      `${name}${outcome}: ${(tookMs / 1000).toFixed(1)} s; ${memory} MB; slowest ${beside}; new leaders ${changes}`,
    );
    rows.push({
      measure: name,
      barista: `${(tookMs / 1000).toFixed(1)} s, ${memory} MB`,
      beside,
      ratio: `${changes} new leaders`,
    });
  };

  await db.exec('create table item(id integer primary key, name text, price real)', PATIENT);
  const fill = (count: number): string =>
    `with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count})
     insert into item(name, price) select 'item ' || i, i * 0.5 from n`;
  await measure('transactions', async () => {
    for (let i = 0; i < 3; i++) {
      await db.transaction(async (tx) => {
        for (let row = 0; row < TOGETHER; row += 1000) {
          const values = Array.from({ length: 1000 }, (_, at) => `('item ${row + at}', 2.5)`).join();
          await tx.run(`insert into item(name, price) values ${values}`);
        }
      }, PATIENT);
    }
  });
  await measure('value', async () => {
    await db.exec('create table picture(id integer primary key, data)', PATIENT);
    for (let i = 0; i < 10; i++)
      await db.run('insert into picture(data) values (?)', [new Uint8Array(VALUE_BYTES).fill(i)], PATIENT);
    for (let i = 1; i <= 10; i++) await db.get('select data from picture where id = ?', [i], PATIENT);
  });
  await measure('rows in steps', async () => {
    for (let i = 0; i < ROWS; i += TOGETHER) await db.run(fill(TOGETHER), [], PATIENT);
  });
  await measure('rows at once', () => db.run(fill(ROWS), [], PATIENT));
  await measure('query', () =>
    db.get(
      `with recursive n(i) as (select 1 union all select i + 1 from n where i < ${QUERY_STEPS}) select max(i) from n`,
      [],
      PATIENT,
    ),
  );
  await measure('update of all', () => db.run('update item set price = price + 1', [], PATIENT));
  await measure('index', () => db.exec('create index by_name on item(name)', PATIENT));
  await client.close();
  await other.close();
  for (const server of servers) await server.kill();
  report('sql-large', rows);
}

await main();
