import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { connect } from '../src/client/library.js';
import { openDevice, withAttachments } from '../src/device/node/library.js';
import { type EmbeddedReplica, json, openReplica } from '../src/server/library.js';
import { asCommand, fetched, inProcess, mirrored, overHttp, overTcp, runNode } from './breadth-baselines.js';
import { type Item, PAGE, type Records, SCHEMA, type Store, sqlRecords } from './breadth-records.js';
import { freshPath } from './scratch.js';

/* The calls of `breadth` through each interface of Barista. Every write is flushed. */

const PREFIX = 'record/';
const PATIENT = { timeoutMs: 120_000 };
const COMMAND = fileURLToPath(new URL('../src/bin/main.cjs', import.meta.url));

type Session = ReturnType<EmbeddedReplica['session']>;

/** Returns a function that calls `start` the first time, and then repeats its result. */
function lazy<T>(start: () => T): () => T {
  let started: readonly [T] | undefined;
  return () => {
    started ??= [start()];
    return started[0];
  };
}

/** The calls that sessions and devices share. */
function recordsOf(session: Session) {
  const all = session.collection(PREFIX, json<Item>());
  const files = lazy(() => session.attachments(PREFIX));
  return {
    get: (key) => all.get(key),
    put: (key, value) => all.put(key, value),
    merge: (key, patch) => all.merge(key, patch),
    delete: (key) => all.delete(key),
    putAll: (entries) => session.batch(entries.map(([key, value]) => all.part.put(key, value))),
    save: (key, opened, edited) => all.save(key, opened, edited),
    getMany: async (keys) => (await all.getMany(keys)).size,
    scan: async (limit) => (await all.scan(limit === undefined ? {} : { limit }).toArray()).length,
    putFile: (key, bytes) => files().put(key, bytes),
    getFile: async (key) => (await (await files().get(key))?.bytes())?.length ?? 0,
  } satisfies Partial<Records>;
}

/** The calls that need local data. */
function queriesOf(session: Session, put: Records['put']): Partial<Records> {
  const all = session.collection(PREFIX, json<Item>());
  const index = lazy(() => all.index('till', (sale) => sale['till'] as number));
  let shown = Promise.withResolvers<unknown>();
  const live = lazy(() => {
    all.live({ limit: PAGE }, (rows) => shown.resolve(rows));
    return shown.promise;
  });
  return {
    count: () => all.count({}, PATIENT),
    query: async (till) => {
      index();
      return (await all.query({ index: 'till', equals: till, limit: PAGE }, PATIENT)).length;
    },
    putLive: async (key, value) => {
      await live();
      shown = Promise.withResolvers();
      await Promise.all([put(key, value), shown.promise]);
    },
  };
}

/** Returns a put that waits for the next event of a watch. */
function watched(
  watch: () => AsyncIterable<unknown> & { begun(): Promise<void> },
  put: Records['put'],
): Records['putWatched'] {
  const events = lazy(async () => {
    const opened = watch();
    await opened.begun();
    return opened[Symbol.asyncIterator]();
  });
  return async (key, value) => Promise.all([(await events()).next(), put(key, value)]);
}

/** The calls of a session, whether it is local or remote. */
function sessionRecords(session: Session, replica: EmbeddedReplica): Partial<Records> {
  const all = session.collection(PREFIX, json<Item>());
  const records = recordsOf(session);
  const keep = lazy(() => replica.keepHistory(PREFIX, 86_400_000));
  return {
    ...records,
    putWatched: watched(() => all.watch(), records.put),
    putKept: (key, value) => keep().then(() => all.put(key, value)),
    history: async (key) => (await all.history(key)).writes.length,
    getAsOf: (key, asOf) => all.get(key, { asOf }),
  };
}

function serve(options = {}): Promise<EmbeddedReplica> {
  return openReplica({ id: 'shop', dataDir: freshPath('shop'), listen: 0, web: 0, ...options });
}

async function connected(options = {}) {
  const replica = await serve(options);
  const remote = await connect({ endpoints: [`127.0.0.1:${replica.address?.port}`], ...PATIENT });
  return { replica, remote, close: () => remote.close().then(() => replica.close()) };
}

async function library(): Promise<Store> {
  const replica = await serve();
  const session = replica.session();
  const records = { ...sessionRecords(session, replica), ...queriesOf(session, recordsOf(session).put) };
  return { records, close: () => replica.close() };
}

async function client(): Promise<Store> {
  const { replica, remote, close } = await connected();
  return { records: sessionRecords(remote.session() as Session, replica), close };
}

async function device(): Promise<Store> {
  const replica = await serve();
  const own = await openDevice({
    name: 'till',
    servers: [replica.web as string],
    follow: [PREFIX],
    dataDir: freshPath('till'),
    attachments: withAttachments(),
  });
  // A device has these calls of a session, with other options.
  const session = own as unknown as Session;
  const records = recordsOf(session);
  // The upload of a write belongs to its cost.
  const synced =
    <Args extends unknown[]>(write: (...args: Args) => Promise<unknown>) =>
    (...args: Args) =>
      write(...args).then(() => own.synced(PATIENT));
  return {
    records: {
      ...records,
      ...queriesOf(session, synced(records.put)),
      put: synced(records.put),
      merge: synced(records.merge),
      delete: synced(records.delete),
      putAll: synced(records.putAll),
      save: synced(records.save),
      putFile: async (key, bytes) => (await own.attachments(PREFIX).put(key, bytes)).uploaded(),
    },
    close: () => own.close().then(() => replica.close()),
  };
}

async function http(): Promise<Store> {
  const replica = await serve();
  const url = String(replica.web).replace(/^ws/, 'http').replace(/\/$/, '');
  const call = (method: string, key: string, body?: Item, headers = {}): Promise<Buffer> =>
    fetched(`${url}/keys/${PREFIX}${key}`, method, JSON.stringify(body), headers);
  const records: Store['records'] = {
    get: async (key) => JSON.parse(String(await call('GET', key))) as Item,
    put: (key, value) => call('PUT', key, value),
    merge: (key, patch) => call('PATCH', key, patch, { 'Content-Type': 'application/merge-patch+json' }),
    delete: (key) => call('DELETE', key),
    scan: (limit) =>
      countPages(limit, async (from = PREFIX, size) => {
        const body = await fetched(`${url}/keys?prefix=${PREFIX}&from=${from}&limit=${size}`, 'GET');
        const { entries, next } = JSON.parse(String(body)) as { entries: { value: string }[]; next: string | null };
        return { entries: entries.map(({ value }) => JSON.parse(value)), next: next ?? undefined };
      }),
    putFile: (key, bytes) => fetched(`${url}/attachments/${PREFIX}${key}`, 'PUT', bytes),
    getFile: async (key) => (await fetched(`${url}/attachments/${PREFIX}${key}`, 'GET')).length,
  };
  return { records, fill: recordsOf(replica.session()).putAll, close: () => replica.close() };
}

/** Reads one page of `limit` entries, or all pages, and returns the number of entries. */
async function countPages(
  limit: number | undefined,
  read: (next: string | undefined, size: number) => Promise<{ entries: readonly unknown[]; next: string | undefined }>,
): Promise<number> {
  let [count, next]: [number, string | undefined] = [0, undefined];
  do {
    const page = await read(next, limit ?? 1_000);
    [count, next] = [count + page.entries.length, page.next];
  } while (limit === undefined && next !== undefined);
  return count;
}

async function command(): Promise<Store> {
  const replica = await serve();
  const run = (...words: string[]) => runNode(COMMAND, ...words, '--at', `127.0.0.1:${replica.address?.port}`);
  const records: Store['records'] = {
    get: async (key) => JSON.parse(await run('get', PREFIX + key)) as Item,
    put: (key, value) => run('put', PREFIX + key, JSON.stringify(value)),
    delete: (key) => run('delete', PREFIX + key),
    scan: async () => (await run('store')).split('\n').length - 1,
    script: (puts) => {
      const path = freshPath('script');
      const lines = Array.from({ length: puts }, (_, n) => `put c k${n} v${n}\n`);
      writeFileSync(path, `joinServer s\njoinClient c s\n${lines.join('')}`);
      return runNode(COMMAND, 'master', path);
    },
  };
  return { records, fill: recordsOf(replica.session()).putAll, lacks: `page of ${PAGE}`, close: () => replica.close() };
}

/** The client of a group with one member. */
async function group(sql = false) {
  const { remote, close } = await connected({ group: 'shop', sql });
  await remote.initGroup();
  return { group: remote.group, close };
}

async function groupKeys(): Promise<Store> {
  const { group: own, close } = await group();
  const keys = own.keys.withCodec(json<Item>());
  const put: Records['put'] = (key, value) => keys.put(PREFIX + key, value);
  const records: Store['records'] = {
    get: async (key) => (await keys.get(PREFIX + key))?.value,
    put,
    delete: (key) => keys.delete(PREFIX + key),
    putAll: (entries) => keys.batch(entries.map(([key, value]) => ({ kind: 'put', key: PREFIX + key, value }))),
    scan: (limit) => countPages(limit, (after, limit) => keys.list(PREFIX, { values: true, after, limit })),
    putWatched: watched(() => keys.watch(PREFIX, { recursive: true }), put),
  };
  return { records, close };
}

async function groupTree(): Promise<Store> {
  const { group: own, close } = await group();
  const tree = own.tree.withCodec(json<Item>());
  await tree.create('/all', {});
  const put: Records['put'] = (key, value) => tree.put(`/all/${key}`, value);
  const records: Store['records'] = {
    get: async (key) => (await tree.get(`/all/${key}`))?.value,
    put,
    delete: (key) => tree.remove(`/all/${key}`),
    putAll: (entries) => tree.batch(entries.map(([key, value]) => ({ kind: 'put', path: `/all/${key}`, value }))),
    scan: (limit) => countPages(limit, (after, limit) => tree.list('/all', { values: true, after, limit })),
    putWatched: watched(() => tree.watch('/all', { recursive: true }), put),
  };
  return { records, close };
}

async function groupSql(): Promise<Store> {
  const { group: own, close } = await group(true);
  const db = own.sql('shop');
  await db.exec(SCHEMA);
  const {
    get,
    put,
    merge,
    delete: remove,
    putAll,
    getMany,
    scan,
    count,
    query,
  } = sqlRecords(
    (sql, ...parameters) => db.all(sql, parameters),
    (sql, ...parameters) => db.run(sql, parameters).then(() => []),
  );
  return { records: { get, put, merge, delete: remove, putAll, getMany, scan, count, query }, close };
}

/** Each interface, and its baseline. */
export const INTERFACES: Readonly<Record<string, readonly [() => Promise<Store>, () => Promise<Store>]>> = {
  library: [library, inProcess],
  client: [client, overTcp],
  device: [device, mirrored],
  HTTP: [http, overHttp],
  command: [command, asCommand],
  'group keys': [groupKeys, overTcp],
  'group tree': [groupTree, overTcp],
  'group SQL': [groupSql, overTcp],
};
