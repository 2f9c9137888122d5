/*
 * The page of each system in `npm run bench -- devices`. `open` takes a database name and the URL of a source of
 * documents. `put` resolves when the document is stored, and `sync` when all of the source's are.
 */

const BARISTA = `
  import { json, openDevice } from 'barista/device';
  export async function open(name, source) {
    const device = await openDevice({ name, servers: source ? [source.barista] : [], follow: source ? [source.prefix] : [] });
    const all = device.collection('', json());
    return {
      put: (key, value) => all.put(key, value),
      get: (key) => all.get(key),
      sync: () => device.synced({ timeoutMs: 600000 }),
      count: async () => (await all.scan({ prefix: source.prefix }).toArray()).length,
      close: () => device.close(),
    };
  }`;

/** Dexie does not sync, so it stores the documents of one response. */
const dexie = (durability: string): string => `
  import Dexie from 'dexie';
  export async function open(name, source) {
    const db = new Dexie(name, { chromeTransactionDurability: '${durability}' });
    db.version(1).stores({ all: '_id' });
    await db.open();
    return {
      put: (_id, value) => db.all.put({ _id, ...value }),
      get: (key) => db.all.get(key),
      sync: async () => db.all.bulkPut(await (await fetch(source.url + '/documents')).json()),
      count: () => db.all.count(),
      close: () => db.close(),
    };
  }`;

/** Batches of 1,000 are the fastest; the default is 100. */
const POUCHDB = `
  import PouchDB from 'pouchdb-browser';
  export async function open(name, source) {
    const db = new PouchDB(name);
    await db.info();
    return {
      put: (_id, value) => db.put({ _id, ...value }),
      get: (key) => db.get(key),
      sync: () => db.replicate.from(source.url, { batch_size: 1000, checkpoint: 'target' }),
      count: async () => (await db.info()).doc_count,
      close: () => db.close(),
    };
  }`;

/** y-indexeddb acknowledges no write, but a read that is queued behind the write ends after it. */
const YJS = `
  import { applyUpdate, Doc } from 'yjs';
  import { IndexeddbPersistence } from 'y-indexeddb';
  export async function open(name, source) {
    const doc = new Doc(), all = doc.getMap(), persistence = new IndexeddbPersistence(name, doc);
    await persistence.whenSynced;
    const stored = () => new Promise((resolve) => {
      persistence.db.transaction('updates').objectStore('updates').getKey(0).onsuccess = resolve;
    });
    return {
      put: (key, value) => (all.set(key, value), stored()),
      get: (key) => all.get(key),
      sync: async () => {
        applyUpdate(doc, new Uint8Array(await (await fetch(source.url + '/update')).arrayBuffer()));
        await stored();
      },
      count: () => all.size,
      close: () => persistence.destroy(),
    };
  }`;

export interface System {
  readonly name: string;
  /** The package in bench/peers; null for Barista. */
  readonly needs: string | null;
  readonly source: string;
}

export const SYSTEMS: readonly System[] = [
  { name: 'barista', needs: null, source: BARISTA },
  { name: 'dexie', needs: 'dexie', source: dexie('default') },
  { name: 'dexie, strict durability', needs: 'dexie', source: dexie('strict') },
  { name: 'pouchdb', needs: 'pouchdb-browser', source: POUCHDB },
  { name: 'yjs', needs: 'y-indexeddb', source: YJS },
];
