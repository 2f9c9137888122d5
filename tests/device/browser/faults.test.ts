import * as fake from 'fake-indexeddb';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { IndexedDbStorage } from '../../../src/device/browser/indexeddb-storage.ts';
import { checkDeviceStorage, openDevice } from '../../../src/device/browser/library.ts';

/* Faults of IndexedDB that a real browser does not produce on demand. */

beforeEach(() => {
  vi.stubGlobal('indexedDB', new fake.IDBFactory());
  vi.stubGlobal('IDBKeyRange', fake.IDBKeyRange);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

const storageOf = (name = 'pad') => new IndexedDbStorage(name, { lost: () => undefined, ended: () => undefined });
const entry = (sequence) => ({ sequence, entry: 'e', pages: [], dropPages: [], journalBefore: 0, outboxUpTo: 0 });

/** Lets time pass whenever IndexedDB is idle, until the promise has settled. */
async function patiently(promise) {
  let isSettled = false;
  const settle = () => {
    isSettled = true;
  };
  promise.then(settle, settle);
  for (let turn = 1; !isSettled; turn++) {
    await new Promise(setImmediate);
    if (turn % 100 === 0) vi.advanceTimersByTime(20_000);
  }
  return promise;
}

const lost = () => new DOMException('Connection to Indexed Database server lost', 'UnknownError');

const FAULTS = {
  aborts: (transaction) => transaction._abort('UnknownError'),
  'commits, but reports an abort': (transaction) => {
    transaction.oncomplete = transaction.onabort;
  },
  'commits, and reports nothing': (transaction) => {
    transaction.oncomplete = null;
  },
};

/** Applies a fault to the next transactions that write. */
function inject(fault, times = 1) {
  const { commit } = fake.IDBTransaction.prototype;
  let left = times;
  vi.spyOn(fake.IDBTransaction.prototype, 'commit').mockImplementation(function () {
    commit.call(this);
    if (this.mode === 'readwrite' && left-- > 0) fault(this);
  });
}

test('the storage conforms', async () => {
  expect((await checkDeviceStorage(async (name) => storageOf(name))).length).toBeGreaterThanOrEqual(8);
});

test('only the outbox waits for the disk', async () => {
  const storage = storageOf();
  const transaction = vi.spyOn(fake.IDBDatabase.prototype, 'transaction');
  await storage.load(0, 0);
  transaction.mockClear();
  await Promise.all([storage.append('a'), storage.append('b')]);
  await storage.commit(entry(1));
  expect(transaction.mock.calls.map(([, , { durability }]) => durability)).toEqual(['strict', 'relaxed']);
});

test.for(Object.keys(FAULTS))('appends are stored once and in order if a transaction %s', async (fault) => {
  const storage = storageOf();
  await storage.append('a');
  inject(FAULTS[fault]);
  const first = [storage.append('b'), storage.append('c')];
  await new Promise(setImmediate);
  const numbers = await patiently(Promise.all([...first, storage.append('d')]));
  const { outbox } = await storage.load(1, 0);
  expect(outbox).toEqual(['b', 'c', 'd'].map((text, i) => [numbers[i], text]));
});

test.for(Object.keys(FAULTS))('a device stores a change of its state if a transaction %s', async (fault) => {
  const device = await openDevice({ name: 'pad', servers: [] });
  onTestFinished(() => device.close());
  inject(FAULTS[fault]);
  await patiently(device.follow('menu/'));
  const other = await openDevice({ name: 'pad', servers: [] });
  onTestFinished(() => other.close());
  await expect(other.collection('menu/').get('tea')).rejects.toThrow('has not downloaded');
});

test('calls reject if every transaction fails, and work again afterwards', async () => {
  const device = await openDevice({ name: 'pad', servers: [] });
  onTestFinished(() => device.close());
  inject(FAULTS.aborts, Number.POSITIVE_INFINITY);
  await expect(device.collection('').put('a', '1')).rejects.toMatchObject({ code: 'ERR_STORAGE' });
  await expect(device.follow('menu/')).rejects.toMatchObject({ code: 'ERR_STORAGE' });
  vi.restoreAllMocks();
  await device.collection('').put('a', '2');
  expect([await device.collection('').get('a'), device.status.pending]).toEqual(['2', 1]);
});

test('an append that cannot be looked for has an unknown outcome', async () => {
  const storage = storageOf();
  await storage.append('a');
  inject(FAULTS['commits, but reports an abort']);
  vi.spyOn(indexedDB, 'open').mockImplementation(() => {
    throw lost();
  });
  await expect(storage.append('b')).rejects.toMatchObject({ code: 'ERR_OUTCOME' });
});

test('a commit does not continue the old journal in an erased database', async () => {
  const storage = storageOf();
  const transaction = vi.spyOn(fake.IDBDatabase.prototype, 'transaction');
  for (const sequence of [1, 2]) await storage.commit(entry(sequence));
  fake.forceCloseDatabase(transaction.mock.contexts.at(-1));
  await new Promise(setImmediate);
  vi.stubGlobal('indexedDB', new fake.IDBFactory());
  expect([await storage.commit(entry(3)), await storage.commit(entry(1))]).toEqual([false, true]);
});

test.for([
  ['never answers', () => ({}), 'no answer'],
  [
    'is forbidden',
    () => {
      throw new DOMException('The operation is insecure', 'SecurityError');
    },
    'insecure',
  ],
  [
    'exceeds the quota',
    () => {
      const request = { error: new DOMException('', 'QuotaExceededError') };
      setImmediate(() => request.onerror());
      return request;
    },
    'is full',
  ],
])('openDevice rejects if opening the database %s', async ([, open, message]) => {
  vi.spyOn(indexedDB, 'open').mockImplementation(open);
  const error = { code: 'ERR_STORAGE', message: expect.stringContaining(message) };
  await expect(patiently(openDevice({ name: 'pad', servers: [] }))).rejects.toMatchObject(error);
});

test('names and users that differ only in their separator have their own databases', async () => {
  for (const [name, user] of [
    ['a/b', 'c'],
    ['a', 'b/c'],
  ]) {
    await (await openDevice({ name, user, servers: [] })).close();
  }
  expect(await indexedDB.databases()).toHaveLength(2);
});

test('in Firefox, a connection whose key generator is stale reuses no number of the outbox', async () => {
  vi.stubGlobal('navigator', { userAgent: 'Mozilla/5.0 Gecko/20100101 Firefox/140.0' });
  const { Database } = await import('../../../src/device/browser/database.ts?firefox');
  const append = async (record) => {
    const database = new Database('pad', { lost: () => undefined, ended: () => undefined });
    const connection = await database.connect();
    const results = await database.transact(connection, ['outbox'], 'strict', (store) => [store('outbox').add(record)]);
    database.close();
    return [results?.[0], connection._rawDatabase.rawObjectStores.get('outbox').keyGenerator];
  };
  await append('a');
  const [number, generator] = await append('b');
  // Firefox reads the generator of the next connection before the last transaction of this one has committed.
  generator.num -= 1;
  expect([number, (await append('c'))[0]]).toEqual([2, 3]);
});
