import { binary, openDevice } from '../src/device/node/library.js';
import { countKeys, keyOf, randomText } from './load.js';
import { loadPouch, servePouch } from './pouch.js';
import { serveWorker } from './worker.js';

/** A request to a process of `link-stories.ts`: a device, or a PouchDB at either end. Each answers with a number. */
export type LinkAsk =
  /** Answers with the port. */
  | { readonly kind: 'serve'; readonly path: string; readonly keys: number; readonly valueBytes: number }
  | { readonly kind: 'device'; readonly path: string; readonly ports: readonly number[] }
  | { readonly kind: 'pouch'; readonly path: string; readonly ports: readonly number[]; readonly batch: number }
  /** Answers with the number of readable keys. */
  | { readonly kind: 'count'; readonly from: number; readonly to: number };

const FILL_BATCH = 1_000;

let has: (key: string) => Promise<boolean> = async () => false;

serveWorker<LinkAsk, number>(async (ask) => {
  if (ask.kind === 'count') return countKeys(ask.from, ask.to, (key) => has(key).catch(() => false));
  if (ask.kind === 'device') {
    const servers = ask.ports.map((port) => `http://127.0.0.1:${port}`);
    const device = await openDevice({ name: 'site', dataDir: ask.path, servers, follow: [''] });
    has = async (key) => device.isLoaded('') && (await device.collection('', binary).get(key)) !== undefined;
    return 0;
  }

  const PouchDB = loadPouch('pouchdb-adapter-http');
  const database = new PouchDB(ask.path, { adapter: 'leveldb' });
  if (ask.kind === 'pouch') {
    // A cut rejects a request that PouchDB does not await. A browser only logs that.
    process.on('unhandledRejection', () => undefined);
    // By default it waits for up to ten minutes after repeated failures.
    const options = { batch_size: ask.batch, retry: true, back_off_function: () => 100 };
    // Its own HTTP client opens a connection for each request. That of Node.js keeps them open, as a browser does.
    for (const port of ask.ports) {
      const source = new PouchDB(`http://127.0.0.1:${port}/office`, { adapter: 'http', skip_setup: true, fetch });
      void source.replicate.to(database, options);
    }
    has = async (key) => Boolean(await database.get(key));
    return 0;
  }

  const value = (): string => randomText(ask.valueBytes);
  for (let from = 0; from < ask.keys; from += FILL_BATCH) {
    const length = Math.min(FILL_BATCH, ask.keys - from);
    await database.bulkDocs(Array.from({ length }, (_, i) => ({ _id: keyOf(from + i), value: value() })));
  }
  return servePouch(database);
});
