import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { text } from 'node:stream/consumers';
import { peerPackage } from './peers.js';

/*
 * Serves the pages of `npm run bench -- devices`, and the documents that the peers download. It answers from memory, so
 * the peers pay for no database on the server, while Barista syncs with a real replica.
 */

interface Yjs {
  readonly Doc: new () => { getMap(): Map<string, unknown>; transact(run: () => void): void };
  encodeStateAsUpdate(doc: object): Uint8Array;
}

const REVISION = '967a00dff5e02add41819138abb3284d';

/** The key and value, of about 100 bytes, of a document in the set of `count`. The pages call it too. */
export function documentOf(count: number, i: number): readonly [string, object] {
  const item = (Math.imul(i, 2_654_435_761) >>> 0).toString(36).repeat(4);
  const value = { table: i % 40, item, price: i % 997, state: 'open', at: 1.7e12 + i * 7_919 };
  return [`of${count}/${String(i).padStart(6, '0')}`, value];
}

/** Returns the body for a path under `/COUNT`: the pull side of CouchDB's replication protocol, or all at once. */
function sourceOf(count: number): (path: string, query: URLSearchParams, body: string) => string | Uint8Array {
  const all = new Map(Array.from({ length: count }, (_, i) => documentOf(count, i)));
  const ids = [...all.keys()];
  const documents = JSON.stringify(ids.map((_id) => ({ _id, ...all.get(_id) })));
  const update = yjsUpdateOf(all);
  const rev = `1-${REVISION}`;
  const couchDocument = (_id: string): object => ({ _id, _rev: rev, ...all.get(_id) });
  return (path, query, body) => {
    if (path === 'documents') return documents;
    if (path === 'update') return update;
    if (path === '_changes') {
      const since = Number(query.get('since'));
      const page = ids.slice(since, since + Number(query.get('limit')));
      const results = page.map((id, i) => ({ seq: since + i + 1, id, changes: [{ rev }] }));
      return JSON.stringify({ results, last_seq: since + page.length });
    }
    if (path !== '_bulk_get') return JSON.stringify({ db_name: count, doc_count: count, update_seq: count });
    const { docs } = JSON.parse(body) as { readonly docs: readonly { readonly id: string }[] };
    const _revisions = { start: 1, ids: [REVISION] };
    return JSON.stringify({
      results: docs.map(({ id }) => ({ id, docs: [{ ok: { ...couchDocument(id), _revisions } }] })),
    });
  };
}

function yjsUpdateOf(all: ReadonlyMap<string, object>): Uint8Array {
  const yjs = peerPackage<Yjs>('yjs');
  if (yjs === null) return new Uint8Array();
  const doc = new yjs.Doc();
  doc.transact(() => {
    for (const [key, value] of all) doc.getMap().set(key, value);
  });
  return yjs.encodeStateAsUpdate(doc);
}

/** Serves `scripts[i]` as `/i.js`, and a source of documents for each count. */
export async function startSite(scripts: readonly string[], counts: readonly number[]): Promise<Server> {
  const sources = new Map(counts.map((count) => [String(count), sourceOf(count)]));
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://localhost');
    const [, first = '', path = ''] = pathname.split('/');
    const source = sources.get(first);
    const answer = (type: string, body: unknown): unknown => response.setHeader('content-type', type).end(body);
    if (source !== undefined) answer('application/json', source(path, searchParams, await text(request)));
    else if (first.endsWith('.js')) answer('text/javascript', scripts[Number.parseInt(first, 10)]);
    else answer('text/html', '<!doctype html>');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}
