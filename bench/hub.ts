import pg from 'pg';
import { findInstallation } from '../src/group/postgres/server/installation.js';
import { addSite } from '../src/hub/admin.js';
import type { Row as HubRow } from '../src/hub/engine.js';
import { arrayOf, TEXT } from '../src/hub/engines/postgres-columns.js';
import { openEngine } from '../src/hub/open-engine.js';
import { chunksOf, cpuOf, prepareSending, type Site, saleOf, startWorker, type Worker } from './hub-sites.js';
import { median, printRows, type Row, rateRow, report, seconds } from './measure.js';
import { IS_SHORT, startPlain } from './postgres-peers.js';
import { killed } from './scratch.js';

/*
 * Simulated sites send new rows through real workers to PostgreSQL. The baseline inserts the same rows in bulk. Both
 * encode their messages before the clock starts.
 */

const [ROWS, ROUNDS] = [50_000, IS_SHORT ? 1 : 3];
const SITES = [10, 100, 1_000];
const PAGE_ROWS = 50;
/** A site with three writes a second sends pages of this size. */
const SMALL_PAGE_ROWS = 17;
const [BULK_ROWS, BULK_CONNECTIONS] = [1_000, 4];
const BULK = `insert into hub.values (site, key, value, json, stamp, copy, changed)
  select site, key, value, value::jsonb, stamp, 1, 0 from unnest($1::text[], $2::text[], $3::text[], $4::text[]) as new (site, key, value, stamp)`;

/** The rate, and the CPU microseconds for each row. */
interface Round {
  readonly rate: number;
  readonly workerUs: number;
  readonly engineUs: number;
}

const { port, server } = await startPlain(await findInstallation(null), 'hub');
const url = `postgres://postgres@127.0.0.1:${port}/postgres`;
const engine = await openEngine(url);
const pool = new pg.Pool({ connectionString: url, max: BULK_CONNECTIONS });

/** Runs `work` on an empty table, and checks that it has stored all rows. */
async function measure(rows: number, workers: readonly Worker[], work: () => Promise<unknown>): Promise<Round> {
  await pool.query('truncate hub.values');
  const cpu = (): readonly [number, number] => [
    workers.reduce((sum, { child }) => sum + cpuOf(child.pid), 0),
    cpuOf(server.pid),
  ];
  const before = cpu();
  const elapsed = await seconds(async () => void (await work()));
  const after = cpu();
  const stored = Number((await pool.query('select count(*) from hub.values')).rows[0].count);
  if (stored !== rows) throw new Error(`${stored} of ${rows} rows were stored`);
  return {
    rate: rows / elapsed,
    workerUs: ((after[0] - before[0]) * 1e6) / rows,
    engineUs: ((after[1] - before[1]) * 1e6) / rows,
  };
}

async function throughHub(
  sites: readonly Site[],
  sales: readonly HubRow[],
  pageRows: number,
  workers: readonly Worker[],
): Promise<Round> {
  return measure(sites.length * sales.length, workers, await prepareSending(sites, chunksOf(sales, pageRows), workers));
}

function inBulk(sites: readonly Site[], sales: readonly HubRow[]): Promise<Round> {
  const rows = sites.flatMap(({ name }) => sales.map(({ key, value, stamp }) => [name, key, value, stamp]));
  const statements = chunksOf(rows, BULK_ROWS).map((some) =>
    [0, 1, 2, 3].map((column) =>
      arrayOf(
        TEXT,
        some.map((row) => row[column] ?? null),
      ),
    ),
  );
  return measure(rows.length, [], () =>
    Promise.all(statements.map((values) => pool.query({ name: 'bulk', text: BULK, values }))),
  );
}

function cpuRow(measured: string, ours: readonly number[], name: string, theirs: readonly number[]): Row {
  const us = (values: readonly number[]): string => `${median(values).toFixed(1)} µs`;
  return {
    measure: measured,
    barista: us(ours),
    beside: `${name} ${us(theirs)}`,
    ratio: (median(ours) / median(theirs)).toFixed(2),
  };
}

await engine.init();
// Each round empties the table, which would otherwise reset the sites.
await pool.query('alter table hub.values disable trigger barista_truncated');
const workers = [await startWorker(url), await startWorker(url)];
const allSites: Site[] = [];
for (let i = 0; i < Math.max(...SITES); i++) {
  const name = `shop-${i}`;
  allSites.push({
    name,
    token: (await addSite(engine, name)) ?? '',
    page: (await engine.site(name))?.position.page ?? '',
  });
}
const salesOf = (count: number): readonly HubRow[] => Array.from({ length: count }, (_, i) => saleOf(i));
await throughHub(allSites.slice(0, 100), salesOf(300), PAGE_ROWS, workers);

const rows: Row[] = [];
let fewest: readonly number[] | null = null;
for (const [count, pageRows] of [...SITES.map((one) => [one, PAGE_ROWS] as const), [1_000, SMALL_PAGE_ROWS] as const]) {
  const isSmall = pageRows === SMALL_PAGE_ROWS;
  const [sites, sales] = [allSites.slice(0, count), salesOf(isSmall ? 3 * pageRows : ROWS / count)];
  const [bulk, one, two]: [Round[], Round[], Round[]] = [[], [], []];
  for (let round = 0; round < ROUNDS; round++) {
    bulk.push(await inBulk(sites, sales));
    one.push(await throughHub(sites, sales, pageRows, workers.slice(0, 1)));
    if (!isSmall) two.push(await throughHub(sites, sales, pageRows, workers));
  }
  const of = (rounds: readonly Round[], field: keyof Round): readonly number[] => rounds.map((round) => round[field]);
  const name = `${count.toLocaleString('en')} sites${isSmall ? `, pages of ${pageRows} rows` : ''}`;
  fewest ??= of(one, 'workerUs');
  rows.push(
    rateRow(`rows from ${name}, 1 worker`, of(one, 'rate'), 'bulk inserts', of(bulk, 'rate')),
    ...(isSmall ? [] : [rateRow(`rows from ${name}, 2 workers`, of(two, 'rate'), 'bulk inserts', of(bulk, 'rate'))]),
    cpuRow(`worker CPU for a row, ${name}`, of(one, 'workerUs'), `with ${SITES[0]} sites`, fewest),
    cpuRow(`PostgreSQL CPU for a row, ${name}`, of(one, 'engineUs'), 'bulk inserts', of(bulk, 'engineUs')),
  );
}
const size = (await pool.query("select pg_total_relation_size('hub.values') / count(*) as bytes from hub.values"))
  .rows[0].bytes;
rows.push({
  measure: 'disk for a row, with its index',
  barista: `${size} bytes`,
  beside: 'key, value and stamp 200 bytes',
  ratio: (size / 200).toFixed(2),
});
await Promise.all([engine.close(), pool.end(), ...workers.map(({ child }) => killed(child))]);
await killed(server, 'SIGQUIT');
if (IS_SHORT) printRows(rows);
else report('hub', rows);
