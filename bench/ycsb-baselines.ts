import pg from 'pg';
import { findInstallation } from '../src/group/postgres/server/installation.js';
import { startEtcdGroup } from './etcd-group.js';
import { startRedis } from './key-value-peers.js';
import { notInstalled } from './peers.js';
import { startWithStandbys, untilStreaming } from './postgres-peers.js';
import { killed } from './scratch.js';
import { RECORD_BYTES, type Store, WORKERS } from './ycsb-loads.js';

/* The systems that YCSB compares Barista with. Each has three servers, and syncs a write before it acknowledges it. */

interface Baseline {
  readonly store: Store;
  readonly hasCounters: boolean;
  close(): Promise<unknown>;
}

/** Each starts its servers, or returns the reason why it is unavailable. */
export const BASELINES: Readonly<Record<string, () => Promise<Baseline | string>>> = { redis, postgresql, etcd };

async function redis(): Promise<Baseline | string> {
  const server = await startRedis(2, RECORD_BYTES);
  if (typeof server === 'string') return server;
  const store: Store = {
    get: (key) => server.call('GET', key),
    put: (key, value) => server.call('SET', key, value),
    increment: (key) => server.call('INCR', key),
  };
  return { store, hasCounters: true, close: server.close };
}

const STATEMENTS = {
  get: 'select value from records where key = $1',
  put: 'insert into records values ($1, $2) on conflict (key) do update set value = excluded.value',
  increment: 'insert into counters values ($1, 1) on conflict (key) do update set value = counters.value + 1',
};

/** A primary with two asynchronous standbys, a connection for each request in flight, and prepared statements. */
async function postgresql(): Promise<Baseline | string> {
  const installation = await findInstallation(null).catch(() => null);
  if (installation === null) return notInstalled('postgresql');
  const { port, servers } = await startWithStandbys(installation);
  await untilStreaming(port, 'async');

  const pool = new pg.Pool({ host: '127.0.0.1', port, user: 'postgres', max: WORKERS, idleTimeoutMillis: 0 });
  await pool.query('create table records (key text primary key, value text)');
  await pool.query('create table counters (key text primary key, value bigint)');
  const call = async (name: keyof Store, ...values: string[]): Promise<void> => {
    const { rowCount } = await pool.query({ name, text: STATEMENTS[name], values });
    if (rowCount !== 1) throw new Error(`PostgreSQL has no ${values[0]}`);
  };
  const store: Store = {
    get: (key) => call('get', key),
    put: (key, value) => call('put', key, value),
    increment: (key) => call('increment', key),
  };
  const close = async (): Promise<void> => {
    await pool.on('error', () => undefined).end();
    await Promise.all(servers.map((server) => killed(server, 'SIGQUIT')));
  };
  return { store, hasCounters: true, close };
}

async function etcd(): Promise<Baseline | string> {
  const group = await startEtcdGroup(3);
  if (typeof group === 'string') return group;
  const store: Store = {
    get: group.get,
    put: (key, value) => group.put(key, Buffer.from(value)),
    increment: () => Promise.reject(new Error('etcd has no increment')),
  };
  return { store, hasCounters: false, close: group.close };
}
