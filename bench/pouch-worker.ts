import { keyOf, valueFor } from './load.js';
import { loadPouch, type PouchDatabase } from './pouch.js';
import { serveWorker } from './worker.js';

/** A request to the worker process, which replicates between two PouchDB databases on LevelDB. */
export type PouchAsk =
  | { readonly kind: 'fill'; readonly path: string; readonly keys: number }
  | { readonly kind: 'replicate'; readonly path: string };

/** The duration in seconds, and the number of documents. */
export interface PouchAnswer {
  readonly seconds: number;
  readonly keys: number;
}

/** PouchDB's default is 100. Batches larger than this are no faster. */
const BATCH = 1_000;

const PouchDB = loadPouch();

let source: PouchDatabase | null = null;

serveWorker<PouchAsk, PouchAnswer>(async (ask) => {
  if (ask.kind === 'fill') {
    source = new PouchDB(ask.path, { adapter: 'leveldb' });
    for (let from = 0; from < ask.keys; from += BATCH) {
      const count = Math.min(BATCH, ask.keys - from);
      const docs = Array.from({ length: count }, (_, i) => ({ _id: keyOf(from + i), value: valueText(from + i) }));
      await source.bulkDocs(docs);
    }
    return { seconds: 0, keys: (await source.info()).doc_count };
  }
  if (source === null) throw new Error('there is no database yet');
  const target = new PouchDB(ask.path, { adapter: 'leveldb' });
  const startedAt = performance.now();
  await source.replicate.to(target, { batch_size: BATCH, batches_limit: 4 });
  const seconds = (performance.now() - startedAt) / 1000;
  const { doc_count: keys } = await target.info();
  await target.close();
  return { seconds, keys };
});

/** A value of the common size, as a string, since documents are JSON. */
function valueText(i: number): string {
  return Buffer.from(valueFor(i)).toString('base64').slice(0, valueFor(i).length);
}
