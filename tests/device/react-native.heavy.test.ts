import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { fileURLToPath } from 'node:url';
import { createContext, runInContext } from 'node:vm';
import { build } from 'esbuild';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { dialThrough } from '../../src/device/node/dial.js';
import { checkDeviceStorage, openDevice, withAttachments } from '../../src/device/node/library.js';
import { SqliteStorage } from '../../src/device/react-native/sqlite-storage.js';
import { deviceAt, scratch, webReplica } from '../server/web/site.js';

/* The storage for expo-sqlite, on Node.js. scripts/try-expo.mjs runs it in Hermes, with the real libraries. */

const NO_CHANGE = { pages: [], dropPages: [], journalBefore: 0, outboxUpTo: 0 };

/** As in expo-sqlite, each call takes a turn of its own, and empty bytes may be bound as NULL. */
function databaseAt(databasePath, before = () => undefined) {
  const sqlite = new DatabaseSync(databasePath);
  onTestFinished(() => sqlite.close());
  const later =
    (run) =>
    async (source, parameters = []) => {
      await new Promise((resolve) => setImmediate(resolve));
      before(source);
      return run(
        source,
        parameters.map((it) => (ArrayBuffer.isView(it) ? (it.length === 0 ? null : Buffer.from(it)) : it)),
      );
    };
  return {
    sqlite,
    databasePath,
    execAsync: later((source) => sqlite.exec(source)),
    getAllAsync: later((source, parameters) => sqlite.prepare(source).all(...parameters)),
    runAsync: later((source, parameters) => {
      const { changes, lastInsertRowid } = sqlite.prepare(source).run(...parameters);
      return { changes, lastInsertRowId: lastInsertRowid };
    }),
  };
}

const fresh = (before) => databaseAt(join(scratch(), 'van.db'), before);
const storageOf = (database, foreground = () => () => undefined) => new SqliteStorage(database, foreground);

async function open(database, options) {
  const device = await openDevice({ name: 'van', user: 'ana', servers: [], storage: storageOf(database), ...options });
  onTestFinished(() => device.close());
  return device;
}

test('the storage conforms, and keeps an empty blob', async () => {
  const folder = scratch();
  expect(await checkDeviceStorage(async (name) => storageOf(databaseAt(join(folder, name))))).toHaveLength(9);
  const { blobs } = storageOf(fresh());
  await blobs.put('empty', new Uint8Array(), true);
  expect((await blobs.list('')).map(({ length }) => length)).toEqual([0]);
});

test('appends and durable commits are flushed, also on iOS, and concurrent appends share a flush', async () => {
  const flushes = [];
  const setting = (name) => Object.values(database.sqlite.prepare(`pragma ${name}`).get())[0];
  const database = fresh((source) => source === 'COMMIT' && flushes.push(setting('synchronous') === 2));
  const storage = storageOf(database);
  await storage.load(0, 0);
  flushes.length = 0;
  await storage.commit({ ...NO_CHANGE, sequence: 1, entry: '' });
  await Promise.all(['a', 'b', 'c'].map((record) => storage.append(record)));
  await storage.commit({ ...NO_CHANGE, sequence: 2, entry: '', isDurable: true });
  expect(flushes).toEqual([false, true, true]);
  expect(['fullfsync', 'journal_mode', 'secure_delete'].map(setting)).toEqual([1, 'wal', 1]);
});

test('a commit that fails at any statement changes nothing, and takes no concurrent append with it', async () => {
  const change = {
    sequence: 2,
    entry: 'new',
    pages: [['q', 'new']],
    dropPages: ['p'],
    journalBefore: 2,
    outboxUpTo: 1,
  };
  for (const failing of [
    'BEGIN',
    'INTO journal',
    'INTO pages',
    'FROM pages',
    'FROM journal',
    'FROM outbox',
    'COMMIT',
  ]) {
    let isArmed = false;
    const database = fresh((source) => {
      if (!isArmed || !source.includes(failing)) return;
      isArmed = false;
      throw new Error('disk I/O error');
    });
    const storage = storageOf(database);
    await storage.append('a');
    await storage.commit({ ...NO_CHANGE, sequence: 1, entry: 'old', pages: [['p', 'old']] });
    isArmed = true;
    const results = await Promise.allSettled([storage.commit(change), storage.append('b')]);
    expect(results, failing).toMatchObject([{ reason: { code: 'ERR_STORAGE' } }, { value: 2 }]);
    const { outbox, journal } = await storage.load(0, 0);
    const found = [outbox.join(' '), journal.join(' '), await storage.pages(['p', 'q'])];
    expect(found, failing).toEqual(['1,a 2,b', '1,old', ['old', undefined]]);
  }
});

test('on a full disk a write is refused, and the device still opens', async () => {
  const database = fresh();
  const first = await open(database);
  await first.collection('').put('kept', 'tea');
  database.sqlite.exec('pragma max_page_count = 1');
  await expect(first.collection('').put('large', 'x'.repeat(500_000))).rejects.toMatchObject({ code: 'ERR_STORAGE' });
  await first.close();
  const second = await open(database);
  expect([second.status.pending, await second.collection('').get('kept')]).toEqual([1, 'tea']);
});

test("a write is not acknowledged within the application's transaction, which could still be rolled back", async () => {
  const database = fresh();
  const keys = (await open(database)).collection('');
  database.sqlite.exec('begin');
  await expect(keys.put('k', 'v')).rejects.toMatchObject({ code: 'ERR_STORAGE' });
  database.sqlite.exec('rollback');
  await keys.put('k', 'v');
});

test('a database belongs to one name and user until a logout, which leaves no trace', async () => {
  const folder = scratch();
  const database = databaseAt(join(folder, 'van.db'));
  const ana = await open(database);
  await ana.collection('').put('note', 'a secret');
  await ana.logout({ keep: true });
  for (const other of [{ user: 'bo' }, { name: 'other' }])
    await expect(open(database, other)).rejects.toMatchObject({ code: 'ERR_OPTION' });
  const again = await open(database);
  expect(again.status.pending).toBe(1);
  await again.logout({ discard: true });
  expect(readdirSync(folder).filter((name) => readFileSync(join(folder, name)).includes('a secret'))).toEqual([]);
  expect((await open(database, { user: 'bo' })).status.pending).toBe(0);
});

test('one device at a time opens a file, and may use the same storage as the last', async () => {
  const database = fresh();
  const storage = storageOf(database);
  const first = await open(database, { storage });
  for (const other of [storage, storageOf(databaseAt(database.databasePath))])
    await expect(open(database, { storage: other })).rejects.toMatchObject({ code: 'ERR_LOCKED' });
  await first.collection('').put('k', 'v');
  await first.close();
  expect((await open(database, { storage })).status.pending).toBe(1);
});

test('a database with other tables, or without its key, is refused and left alone', async () => {
  const shared = fresh();
  shared.sqlite.exec("create table pages (title); insert into pages values ('home')");
  await expect(open(shared)).rejects.toMatchObject({ code: 'ERR_OPTION' });
  expect(shared.sqlite.prepare('select name from sqlite_master').all()).toMatchObject([{ name: 'pages' }]);

  const [path, encrypted] = [join(scratch(), 'van.db'), 'ciphertext'.repeat(1_000)];
  writeFileSync(path, encrypted);
  const refusal = { code: 'ERR_CORRUPT', advice: expect.stringContaining('PRAGMA key') };
  await expect(open(databaseAt(path))).rejects.toMatchObject(refusal);
  expect(readFileSync(path, 'utf8')).toBe(encrypted);
  expect(() => storageOf(Promise.resolve(shared))).toThrow('await openDatabaseAsync');
});

test('in the foreground the device replaces only a dead connection, unless it is paused or closed', async () => {
  const replica = await webReplica();
  const listeners = new Set();
  const foreground = (listener) => {
    listeners.add(listener);
    return () => listeners.delete(listener);
  };
  const [received, token] = [[], vi.fn(() => 'token')];
  let kill: () => void;
  const dialed = (server, events) => {
    let isDead = false;
    kill = () => {
      isDead = true;
    };
    return dialThrough(undefined)(server, {
      ...events,
      message: (text) => isDead || (received.push(text) && events.message(text)),
    });
  };
  const device = await deviceAt(replica.web, { dial: dialed, token, storage: storageOf(fresh(), foreground) });
  await device.synced();
  const [returned] = listeners;
  returned();
  await vi.waitFor(() => expect(received).toContain('{"type":"pong"}'), 60_000);
  expect(token).toHaveBeenCalledTimes(1);
  kill();
  returned();
  await vi.waitFor(() => expect(token).toHaveBeenCalledTimes(2), 60_000);
  await device.synced();
  device.pause();
  returned();
  expect(device.status).toMatchObject({ paused: true, link: 'offline' });
  await device.close();
  expect(listeners.size).toBe(0);
});

test('a system sheet, such as that of Face ID, is no return to the foreground', async () => {
  const native = join(scratch(), 'native.js');
  writeFileSync(native, 'export const AppState = { addEventListener(_, listener) { AppState.become = listener; } };');
  const stdin = {
    contents: "export * from 'barista/react-native'; export * from 'react-native';",
    resolveDir: process.cwd(),
  };
  const { outputFiles } = await build({
    stdin,
    bundle: true,
    globalName: 'app',
    alias: { 'react-native': native },
    write: false,
  });
  const { AppState, sqliteStorage } = new Function('WebSocket', `${outputFiles[0].text}; return app;`)(class {});
  const reconnect = vi.fn();
  await sqliteStorage(fresh()).attachDevice({ name: 'van', user: 'ana', reconnect });

  for (const state of ['inactive', 'active']) AppState.become(state);
  expect(reconnect).toHaveBeenCalledTimes(0);
  for (const state of ['background', 'inactive', 'active', 'inactive', 'active']) AppState.become(state);
  expect(reconnect).toHaveBeenCalledTimes(1);
});

describe('with the globals of React Native', () => {
  const contents = "export * from 'barista/device'; export * from 'barista/react-native';";
  const stub = ({ onResolve, onLoad }) => {
    onResolve({ filter: /^react-native$/ }, ({ path }) => ({ path, namespace: 'stub' }));
    const contents = 'export const AppState = { addEventListener: () => ({ remove() {} }) };';
    onLoad({ filter: /^/, namespace: 'stub' }, () => ({ contents }));
  };
  let bundled: Promise<string> | undefined;

  /** It holds text, gives no bytes, and takes none. */
  class NativeBlob {
    constructor(parts, { type = '' } = {}) {
      if (parts.some((part) => typeof part !== 'string')) throw new Error("Creating blobs from 'ArrayBuffer' ...");
      Object.assign(this, { text: parts.join(''), size: parts.join('').length, type });
    }
    slice(start, end) {
      return new NativeBlob([this.text.slice(start, end)]);
    }
  }

  class FileReader {
    readAsArrayBuffer({ text }) {
      this.result = Uint8Array.from(Buffer.from(text)).buffer;
      setImmediate(() => this.onload());
    }
  }

  class OldAbortController extends AbortController {
    constructor() {
      super();
      Object.defineProperties(this.signal, { throwIfAborted: { value: undefined } });
    }
  }

  async function load(changes = {}) {
    const stdin = { contents, resolveDir: fileURLToPath(new URL('../..', import.meta.url)) };
    const options = {
      stdin,
      bundle: true,
      write: false,
      globalName: 'barista',
      plugins: [{ name: 'stub', setup: stub }],
    };
    bundled ??= build(options).then(({ outputFiles }) => outputFiles[0].text);
    const crypto = { getRandomValues: (array) => globalThis.crypto.getRandomValues(array) };
    const text = { TextEncoder, TextDecoder, atob, btoa, URL, URLSearchParams };
    const timers = { setTimeout, clearTimeout, queueMicrotask, performance };
    const native = { Blob: NativeBlob, FileReader, AbortController: OldAbortController, WebSocket, crypto, console };
    const android = (url, init) =>
      init.body && !init.headers['content-type'] ? Promise.reject(new TypeError('no type')) : fetch(url, init);
    const context = createContext({ ...text, ...timers, ...native, fetch: android, ...changes });
    return runInContext(`${await bundled}; barista`, context);
  }

  test.each([
    ['react-native-get-random-values', { crypto: undefined }],
    ['fast-text-encoding', { TextEncoder: undefined }],
    ['@bacons/text-decoder', { TextDecoder: undefined }],
    [
      '@bacons/text-decoder',
      {
        TextDecoder: class {
          decode = (bytes) => Buffer.from(bytes).toString();
        },
      },
    ],
    ['core-js', { atob: undefined }],
    ['react-native-url-polyfill', { URL: class {} }],
  ])('an error asks for %s instead of %o', async (name, changes) => {
    const { sqliteStorage, BaristaError } = await load(changes);
    const error = await (async () => sqliteStorage(fresh()))().catch((thrown) => thrown);
    expect(error).toBeInstanceOf(BaristaError);
    expect(error.message.match(/install the package \S+/g)).toEqual([`install the package ${name}`]);
  });

  test('bytes and a Blob of several blocks are uploaded, and read as bytes', async () => {
    const { openDevice, sqliteStorage, withAttachments } = await load();
    const replica = await webReplica();
    const options = { name: 'van', servers: [replica.web], follow: [''], attachments: withAttachments() };
    const device = await openDevice({ storage: sqliteStorage(fresh()), ...options });
    onTestFinished(() => device.close());
    const photos = device.attachments('');
    const text = '0123456'.repeat(160_000);
    await (await photos.put('blob', new NativeBlob([text], { type: 'text/plain' }))).uploaded();
    await (await photos.put('bytes', Uint8Array.of(255, 0))).uploaded();
    const stored = (key) => replica.session().attachments('').get(key);
    const blob = await stored('blob');
    expect([blob.type, Buffer.from(await blob.bytes()).toString() === text]).toEqual(['text/plain', true]);
    expect([...(await (await stored('bytes')).bytes())]).toEqual([255, 0]);

    await replica.session().attachments('').put('logo', Uint8Array.of(192));
    await vi.waitFor(async () => expect(await photos.get('logo')).toBeDefined(), 60_000);
    const logo = await photos.get('logo');
    await expect(logo.blob()).rejects.toMatchObject({ code: 'ERR_OPTION', advice: expect.stringContaining('bytes()') });
    expect(() => logo.stream()).toThrow('web-streams-polyfill');
    expect([...(await logo.bytes())]).toEqual([192]);
    await expect(photos.put('uri', { uri: 'file:///1.jpg' })).rejects.toMatchObject({ code: 'ERR_INVALID_VALUE' });
  });
});

test("a library's file is read whole, without its slice", async () => {
  const photos = (await open(fresh(), { attachments: withAttachments() })).attachments('');
  const bytes = new Uint8Array(1_100_000).fill(7);
  const slice = () => expect.unreachable();
  await photos.put('1', { size: bytes.length, type: 'image/jpeg', slice, arrayBuffer: async () => bytes.buffer });
  expect(await photos.get('1')).toMatchObject({ size: 1_100_000, type: 'image/jpeg' });
});
