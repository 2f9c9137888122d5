import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { openDevice } from '../src/device/node/library.js';
import { json, openReplica } from '../src/server/library.js';
import { answerPouch, loadPouch, type PouchDatabase } from './pouch.js';
import { serveWorker } from './worker.js';

export type Entry = readonly [key: string, value: object];

/** A request to the process that runs the ends of links. `count` is answered with the number of keys, any other with 0. */
export type TrafficAsk = { readonly name: string } & (
  | { readonly kind: 'replica'; readonly options: Parameters<typeof openReplica>[0] }
  | { readonly kind: 'device'; readonly server: string; readonly dataDir: string }
  | { readonly kind: 'pouch'; readonly server: string; readonly dataDir: string }
  | { readonly kind: 'pouch-server'; readonly port: number; readonly dataDir: string; readonly files: string }
  | { readonly kind: 'put'; readonly entries: readonly Entry[] }
  | { readonly kind: 'count' }
);

interface End {
  put(entries: readonly Entry[]): Promise<unknown>;
  count(): Promise<number>;
}

const ends = new Map<string, End>();
/** A plugin can be loaded only once. */
let PouchDB: ReturnType<typeof loadPouch> | undefined;

function pouchEnd(database: PouchDatabase): End {
  return {
    put: (entries) => database.bulkDocs(entries.map(([_id, value]) => ({ _id, ...value }))),
    count: async () => (await database.info()).doc_count,
  };
}

async function open(ask: Exclude<TrafficAsk, { readonly kind: 'put' | 'count' }>): Promise<End> {
  if (ask.kind === 'replica' || ask.kind === 'device') {
    const follow = ['position/', 'sale/'];
    const store =
      ask.kind === 'replica'
        ? (await openReplica(ask.options)).session().collection('', json<object>())
        : (
            await openDevice({ name: 'pad', user: 'ana', servers: [ask.server], follow, dataDir: ask.dataDir })
          ).collection('', json<object>());
    return {
      put: (entries) => Promise.all(entries.map(([key, value]) => store.put(key, value))),
      count: async () => (await store.scan().toArray()).length,
    };
  }

  PouchDB ??= loadPouch('pouchdb-adapter-http');
  const database = new PouchDB(ask.dataDir, { adapter: 'leveldb' });
  if (ask.kind === 'pouch') {
    // The global `fetch` keeps its connections open, as a browser does.
    database.sync(new PouchDB(ask.server, { adapter: 'http', skip_setup: true, fetch }), { live: true, retry: true });
  } else {
    const [cert, key] = ['crt', 'key'].map((ending) => readFileSync(`${ask.files}.${ending}`));
    const server = createServer({ cert, key, keepAliveTimeout: 300_000, requestTimeout: 0 }, answerPouch(database));
    await once(server.listen(ask.port, '127.0.0.1'), 'listening');
  }
  return pouchEnd(database);
}

serveWorker<TrafficAsk, number>(async (ask) => {
  const end = ends.get(ask.name) as End;
  if (ask.kind === 'count') return end.count();
  if (ask.kind === 'put') await end.put(ask.entries);
  else ends.set(ask.name, await open(ask));
  return 0;
});
