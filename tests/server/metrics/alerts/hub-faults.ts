import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PostgresServer, sql } from '../../../hub/postgres-server.js';
import type { Fault } from './faults.js';
import { CONTACTS } from './promtool.js';
import { type Scrape, valuesOf, type Watched } from './watched.js';

const TOLERATED_MINUTES = 4 * 24 * 60;

export interface WatchedHub {
  readonly database: PostgresServer;
  readonly url: string;
  /** Runs an action of `barista hub`. */
  run(...words: readonly string[]): Promise<{ readonly stdout: string }>;
  /** Returns the first scrape in which a metric of the shop is above 0. */
  until(metric: string): Promise<Scrape>;
}

/** Runs `work` with the worker `a` and the till of one shop. The shop is behind NAT, so the scrapes have only the worker. */
export async function withHub<T>(cluster: Watched, work: (hub: WatchedHub, healthy: Scrape) => Promise<T>): Promise<T> {
  const database = await PostgresServer.start();
  try {
    const url = await database.newDatabase();
    const run: WatchedHub['run'] = (...words) => cluster.run('hub', ...words, '--engine', url);
    await run('init');
    writeFileSync(join(cluster.folder, 'token'), (await run('add', 'shop-17')).stdout);
    await cluster.startWorker('a', [], url);
    await cluster.start('till', ['--cluster', 'shop-17', '--hub', cluster.address('a'), '--hub-token-file', 'token']);
    const until: WatchedHub['until'] = async (metric) =>
      ofWorker(await cluster.until((now) => valuesOf(now, 'a', metric).some((value) => value > 0)));
    return await work({ database, url, run, until }, await until('barista_hub_site_caught_up_seconds'));
  } finally {
    await database.end();
  }
}

export function ofWorker(scrape: Scrape): Scrape {
  return { ...scrape, replicas: { a: scrape.replicas['a'] } };
}

export const HUB_FAULTS: readonly Fault[] = [
  {
    name: 'a site stays silent',
    alerts: { BaristaHubSiteSilent: 'a' },
    toleratedMinutes: TOLERATED_MINUTES,
    stalls: CONTACTS,
    needsPostgres: true,
    record: (cluster) =>
      withHub(cluster, async (_, healthy) => {
        await cluster.stop('till');
        return { healthy, faulty: ofWorker(await cluster.scrape()) };
      }),
  },
  {
    name: 'a site is in contact, and never catches up',
    alerts: { BaristaHubSiteBehind: 'a' },
    toleratedMinutes: TOLERATED_MINUTES + 6 * 60,
    stalls: ['barista_hub_site_caught_up_seconds'],
    needsPostgres: true,
    record: (cluster) => withHub(cluster, async (_, healthy) => ({ healthy, faulty: healthy })),
  },
  {
    name: "the hub's database rejects a row of a site, which is then switched off",
    alerts: { BaristaHubRowsRejected: 'a' },
    stalls: CONTACTS,
    needsPostgres: true,
    record: (cluster) =>
      withHub(cluster, async ({ url, until }, healthy) => {
        await sql(url, "alter table hub.values add check (key <> 'bad')");
        await cluster.put('till', 'bad');
        return { healthy, faulty: await until('barista_hub_site_rejected_rows') };
      }),
  },
  {
    name: 'the hub has lost the registration of a site',
    alerts: { BaristaHubSiteProblem: 'a' },
    needsPostgres: true,
    record: (cluster) =>
      withHub(cluster, async ({ url, until }, healthy) => {
        await sql(url, 'delete from hub.sites');
        return { healthy, faulty: await until('barista_hub_site_problem') };
      }),
  },
  {
    name: "the hub's database is down",
    alerts: { BaristaHubDatabaseDown: 'a' },
    needsPostgres: true,
    record: (cluster) =>
      withHub(cluster, async ({ database }, healthy) => {
        await database.crash();
        const faulty = await cluster.until((now) => valuesOf(now, 'a', 'barista_hub_engine_up')[0] === 0);
        return { healthy, faulty: ofWorker(faulty) };
      }),
  },
];
