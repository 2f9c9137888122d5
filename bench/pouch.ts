import { type EventEmitter, once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { peerPackage } from './peers.js';

interface PouchClass {
  new (
    name: string,
    options: { adapter: 'leveldb' | 'http'; skip_setup?: boolean; fetch?: typeof fetch },
  ): PouchDatabase;
  plugin(plugin: object): void;
}

export interface PouchDatabase {
  bulkDocs(docs: readonly object[], options?: object): Promise<object>;
  revsDiff(revisions: object): Promise<object>;
  sync(remote: PouchDatabase, options: object): void;
  bulkGet(options: object): Promise<object>;
  changes(options: object): Promise<object> & EventEmitter & { cancel(): void };
  get(id: string): Promise<object>;
  put(doc: object): Promise<object>;
  info(): Promise<{ readonly doc_count: number }>;
  close(): Promise<void>;
  readonly replicate: { to(target: PouchDatabase, options: object): Promise<unknown> };
}

/** PouchDB with LevelDB, replication and the given further plugins. */
export function loadPouch(...plugins: readonly string[]): PouchClass {
  const load = <Module extends object>(name: string): Module => {
    const module = peerPackage<Module | { readonly default: Module }>(name) as Module;
    return 'default' in module ? (module.default as Module) : module;
  };
  const PouchDB = load<PouchClass>('pouchdb-core');
  for (const name of ['pouchdb-adapter-leveldb', 'pouchdb-replication', ...plugins]) PouchDB.plugin(load(name));
  return PouchDB;
}

/** Serves a database. Returns the port. */
export async function servePouch(database: PouchDatabase): Promise<number> {
  const server = createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, answerPouch(database));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** Answers the part of CouchDB's HTTP API that a replication needs. */
export function answerPouch(database: PouchDatabase): RequestListener {
  return (request, response) => {
    const reply = (status: number, body: object): void => {
      if (!response.headersSent) response.writeHead(status, { 'content-type': 'application/json' });
      response.end(JSON.stringify(body));
    };
    answer(database, request, response).then(
      (body) => reply(200, body),
      ({ status = 500, name, message }) => reply(status, { error: name, reason: message }),
    );
  };
}

/** Holds a long poll until there is a change, with the heartbeats that the client asks for. */
async function untilChanged(database: PouchDatabase, query: URLSearchParams, response: ServerResponse): Promise<void> {
  const changes = database.changes({ since: Number(query.get('since')), live: true });
  const timer = setInterval(() => response.write('\n'), Number(query.get('heartbeat') ?? 60_000));
  await Promise.race([once(changes, 'change'), once(response, 'close')]);
  clearInterval(timer);
  changes.cancel();
}

async function answer(database: PouchDatabase, request: IncomingMessage, response: ServerResponse): Promise<object> {
  const { pathname, searchParams } = new URL(request.url ?? '', 'http://host');
  const id = decodeURIComponent(pathname.split('/').slice(2).join('/'));
  if (id === '') return database.info();
  if (id === '_changes') {
    const [since, limit] = ['since', 'limit'].map((name) => Number(searchParams.get(name)));
    if (searchParams.get('feed') === 'longpoll') await untilChanged(database, searchParams, response);
    return database.changes({ since, limit, style: 'all_docs' });
  }
  if (request.method === 'GET') return database.get(id);
  const body = (await json(request)) as object;
  if (id === '_revs_diff') return database.revsDiff(body);
  if (id === '_bulk_docs')
    return database.bulkDocs((body as { readonly docs: readonly object[] }).docs, { new_edits: false });
  return id === '_bulk_get' ? database.bulkGet({ ...body, revs: true, latest: true }) : database.put(body);
}
