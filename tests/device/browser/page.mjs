// The script of the test page. Tests pass functions that receive `app`.
import * as barista from 'barista/device';

const result = (request) =>
  new Promise((resolve, reject) => {
    request.onsuccess = request.oncomplete = () => resolve(request.result);
    request.onerror = request.onabort = () => reject(request.error);
  });
const realNow = Date.now;

if (performance.getEntriesByType('navigation')[0].type === 'back_forward') {
  void fetch('/report', { method: 'POST', body: 'not cached' });
}

globalThis.app = {
  barista,
  result,
  storage: () => import(`${location.origin}/storage.js`),
  token: undefined,
  async open(options) {
    this.token = options.token ?? options.user ?? 'ana';
    const defaults = { name: 'pad', user: 'ana', follow: ['shop/', 'count/'] };
    this.device = await barista.openDevice({ ...defaults, ...options, token: () => this.token });
    this.shop = this.device.collection('shop/');
    this.counts = this.device.counters('count/');
  },
  async values() {
    return Object.fromEntries((await this.shop.scan().toArray()).map(({ key, value }) => [key, value]));
  },
  state() {
    const { status, problems } = this.device;
    const listed = problems.map(({ kind, writes }) => [kind, ...writes.map(({ key }) => key)].join(' '));
    return { ...status, error: status.error?.code ?? null, problems: listed };
  },
  codeOf: (promise) =>
    promise.then(
      () => 'resolved',
      (error) => error.code ?? error.name,
    ),
  shiftClock(ms) {
    Date.now = () => realNow() + ms;
  },
  /** Text that does not compress. */
  noise: (length) =>
    Array.from({ length: length / 40_000 }, () =>
      btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(30_000)))),
    ).join(''),
  databases: async () => (await indexedDB.databases()).map(({ name }) => name).sort(),
  /** The keys and values of each object store. */
  async dump(name = 'barista/pad/ana') {
    const database = await result(indexedDB.open(name));
    const stores = [...database.objectStoreNames];
    const transaction = database.transaction(stores);
    const read = (store) => Promise.all([store.getAllKeys(), store.getAll()].map(result));
    const all = await Promise.all(stores.map(async (store) => [store, await read(transaction.objectStore(store))]));
    database.close();
    return Object.fromEntries(all);
  },
  /** Replaces the database, as a restored backup of the browser's profile does. */
  async restore(dump, name = 'barista/pad/ana') {
    await result(indexedDB.deleteDatabase(name));
    const request = indexedDB.open(name);
    request.onupgradeneeded = () => {
      for (const [store, [keys, values]] of Object.entries(dump)) {
        const created = request.result.createObjectStore(store, { autoIncrement: store === 'outbox' });
        for (const [i, key] of keys.entries()) created.add(values[i], key);
      }
    };
    (await result(request)).close();
  },
  /** Stops the page's script, timers and events until the site answers. */
  freeze() {
    const request = new XMLHttpRequest();
    request.open('GET', '/hold', false);
    request.send();
  },
};
