import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { DatabaseSync } from 'node:sqlite';
import { text } from 'node:stream/consumers';
import { connect } from '../src/client/library.js';
import { openDevice } from '../src/device/node/library.js';
import { type EmbeddedReplica, json, openReplica } from '../src/server/library.js';
import { freshPath } from './scratch.js';

/* The same calls on JSON records, through each interface and in plain SQLite. Every write is flushed. */

export type Item = Readonly<Record<string, unknown>>;

/** The records of one prefix. An interface lacks the calls that it does not offer. */
export interface Records {
  get(key: string): Promise<Item | undefined>;
  put(key: string, value: Item): Promise<unknown>;
  merge(key: string, patch: Item): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  putAll(entries: readonly (readonly [string, Item])[]): Promise<unknown>;
  save?(key: string, opened: Item, edited: Item): Promise<unknown>;
  /** These return the number of records that they have read. */
  getMany?(keys: readonly string[]): Promise<number>;
  scan?(limit?: number): Promise<number>;
  count?(): Promise<number>;
}

export interface Store {
  readonly records: Records;
  close(): Promise<void>;
}

const PREFIX = 'record/';
const PATIENT = { timeoutMs: 120_000 };

type Session = ReturnType<EmbeddedReplica['session']>;
type Device = Awaited<ReturnType<typeof openDevice>>;

function recordsOf(owner: Session | Device): Records {
  // A device has these calls of a session, with other options.
  const session = owner as Session;
  const all = session.collection(PREFIX, json<Item>());
  return {
    get: (key) => all.get(key),
    put: (key, value) => all.put(key, value),
    merge: (key, patch) => all.merge(key, patch),
    delete: (key) => all.delete(key),
    putAll: (entries) => session.batch(entries.map(([key, value]) => all.part.put(key, value))),
    save: (key, opened, edited) => all.save(key, opened, edited),
    getMany: async (keys) => (await all.getMany(keys)).size,
    scan: async (limit) => (await all.scan(limit === undefined ? {} : { limit }).toArray()).length,
    count: () => all.count({}, PATIENT),
  };
}

function serve(): Promise<EmbeddedReplica> {
  return openReplica({ id: 'shop', dataDir: freshPath('shop'), listen: 0, web: 0 });
}

async function library(): Promise<Store> {
  const replica = await serve();
  return { records: recordsOf(replica.session()), close: () => replica.close() };
}

async function client(): Promise<Store> {
  const replica = await serve();
  const remote = await connect({ endpoints: [`127.0.0.1:${replica.address?.port}`], ...PATIENT });
  // A client has no local data to count.
  const { count: _, ...records } = recordsOf(remote.session() as Session);
  return { records, close: () => remote.close().then(() => replica.close()) };
}

async function device(): Promise<Store> {
  const replica = await serve();
  const own = await openDevice({
    name: 'till',
    servers: [replica.web as string],
    follow: [PREFIX],
    dataDir: freshPath('till'),
  });
  const records = recordsOf(own);
  // The upload of a write belongs to its cost.
  const synced =
    <Args extends unknown[]>(write: (...args: Args) => Promise<unknown>) =>
    (...args: Args) =>
      write(...args).then(() => own.synced(PATIENT));
  return {
    records: {
      ...records,
      put: synced(records.put),
      merge: synced(records.merge),
      delete: synced(records.delete),
      putAll: synced(records.putAll),
      save: synced(records.save as Required<Records>['save']),
    },
    close: () => own.close().then(() => replica.close()),
  };
}

async function http(): Promise<Store> {
  const replica = await serve();
  const url = String(replica.web).replace(/^ws/, 'http').replace(/\/$/, '');
  const call = async (method: string, key: string, body?: Item): Promise<string> => {
    const headers = method === 'PATCH' ? { 'Content-Type': 'application/merge-patch+json' } : {};
    const sent = request(`${url}/keys/${PREFIX}${key}`, { method, headers }).end(JSON.stringify(body));
    const [reply] = (await once(sent, 'response')) as [IncomingMessage];
    if ((reply.statusCode as number) >= 300) throw new Error(`${method} of ${key} has the status ${reply.statusCode}`);
    return text(reply);
  };
  const records: Records = {
    get: async (key) => JSON.parse(await call('GET', key)) as Item,
    put: (key, value) => call('PUT', key, value),
    merge: (key, patch) => call('PATCH', key, patch),
    delete: (key) => call('DELETE', key),
    putAll: recordsOf(replica.session()).putAll,
  };
  return { records, close: () => replica.close() };
}

export async function sqlite(): Promise<Store> {
  const db = new DatabaseSync(freshPath('sqlite'));
  db.exec('pragma journal_mode = wal; pragma synchronous = full');
  db.exec('create table records(key text primary key, value text) without rowid');
  const sql = db.createTagStore();
  const parsed = (row?: Item): Item | undefined => row && (JSON.parse(row['value'] as string) as Item);
  const get = (key: string) => parsed(sql.get`select value from records where key = ${key}`);
  const put = (key: string, value: Item) => sql.run`replace into records values (${key}, ${JSON.stringify(value)})`;
  const records: Records = {
    get: async (key) => get(key),
    put: async (key, value) => put(key, value),
    merge: async (key, patch) =>
      sql.run`update records set value = json_patch(value, ${JSON.stringify(patch)}) where key = ${key}`,
    delete: async (key) => sql.run`delete from records where key = ${key}`,
    putAll: async (entries) => {
      db.exec('begin');
      for (const [key, value] of entries) put(key, value);
      db.exec('commit');
    },
    save: async (key, _, edited) => put(key, edited),
    getMany: async (keys) => keys.map(get).length,
    scan: async (limit = -1) => sql.all`select key, value from records order by key limit ${limit}`.map(parsed).length,
    count: async () => sql.get`select count(*) as n from records where key >= '0' and key < ':'`?.['n'] as number,
  };
  return { records, close: async () => db.close() };
}

export const INTERFACES: Readonly<Record<string, () => Promise<Store>>> = { library, client, device, HTTP: http };
