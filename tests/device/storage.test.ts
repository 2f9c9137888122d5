import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DirectoryStorage, openDatabase } from '../../src/device/node/directory-storage.js';
import { checkDeviceStorage, openDevice } from '../../src/device/node/library.js';
import { openFilesOf } from '../support/open-files.js';
import { emptyData, memoryStorage } from './memory-storage.js';

function temporary() {
  const path = mkdtempSync(join(tmpdir(), 'barista-device-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

function inMemory(change = (storage) => storage) {
  const data = {};
  return async (name) => {
    data[name] ??= emptyData();
    return change(memoryStorage(data[name]));
  };
}

test('the storages conform', async () => {
  const path = temporary();
  expect(await checkDeviceStorage(async (name) => new DirectoryStorage(join(path, name)))).toHaveLength(9);
  expect(await checkDeviceStorage(inMemory())).toHaveLength(9);
});

test('the files of a storage keep no trace of deleted pages and journal entries', async () => {
  const path = temporary();
  const storage = new DirectoryStorage(path);
  const none = { pages: [], dropPages: [], journalBefore: 0, outboxUpTo: 0 };
  await storage.commit({ ...none, sequence: 1, entry: 'recipe', pages: [['p', 'recipe'.repeat(5_000)]] });
  await storage.commit({ ...none, sequence: 2, entry: '', dropPages: ['p'], journalBefore: 2 });
  const files = readdirSync(path).filter((name) => name.startsWith('device.sqlite'));
  expect(files.filter((name) => readFileSync(join(path, name)).includes('recipe'))).toEqual([]);
  await storage.close();
});

test('a commit deletes the drafts that it names, and no other record', async () => {
  const storage = new DirectoryStorage(temporary());
  for (const record of ['a', 'b', 'c']) await storage.append(record);
  const none = { pages: [], dropPages: [], journalBefore: 0, outboxUpTo: 0 };
  await storage.commit({ ...none, sequence: 1, entry: '', dropRecords: [2] });
  expect((await storage.load(0, 0)).outbox.map(([, record]) => record)).toEqual(['a', 'c']);
  await storage.close();
});

test.runIf(process.platform === 'linux')(
  'a closed storage has no open file, which Windows could not delete',
  async () => {
    const path = join(temporary(), "ana's");
    const storage = new DirectoryStorage(path);
    await storage.append('order');
    await storage.load(0, 0);
    const opened = () => openFilesOf(process.pid).filter((file) => file.startsWith(path));
    expect(opened()).toContain(join(path, 'device.sqlite'));
    await storage.close();
    expect(opened()).toEqual([]);
    expect(readdirSync(path).filter((name) => name.startsWith('device'))).toEqual(['device.sqlite']);
  },
);

test('the settings apply to the file, and a flush reaches the medium on macOS too', () => {
  const database = openDatabase(join(temporary(), 'device.sqlite'));
  const names = ['fullfsync', 'checkpoint_fullfsync', 'journal_mode', 'auto_vacuum', 'secure_delete'];
  const values = names.flatMap((name) => Object.values(database.prepare(`pragma ${name}`).get()));
  database.close();
  expect(values).toEqual([1, 1, 'wal', 1, 1]);
});

test('the conformance suite fails a storage that overwrites a journal entry', async () => {
  const overwriting = (storage) => ({
    ...storage,
    commit: (commit) => {
      storage.data.journal.delete(commit.sequence);
      return storage.commit(commit);
    },
  });
  await expect(checkDeviceStorage(inMemory(overwriting))).rejects.toThrow('a commit under a number that is taken');
});

test('in Node.js each user has a directory, which one process opens at a time', async () => {
  const options = { name: 'pad', servers: [], dataDir: temporary() };
  const ana = await openDevice({ ...options, user: 'ana' });
  void ana.collection('').put('order', 'tea');
  await expect(openDevice({ ...options, user: 'ana' })).rejects.toMatchObject({ code: 'ERR_LOCKED' });
  await ana.close();
  const [again, other] = await Promise.all(['ana', 'Ana'].map((user) => openDevice({ ...options, user })));
  expect([await again.collection('').get('order'), again.status.pending, other.status.pending]).toEqual(['tea', 1, 0]);
  await other.logout();
  await again.close();
  const [directory, ...others] = readdirSync(options.dataDir);
  expect(others).toEqual([]);
  writeFileSync(join(options.dataDir, directory, 'device.sqlite'), 'x'.repeat(8_192));
  await expect(openDevice({ ...options, user: 'ana' })).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
});

test.each([
  [{ dataDir: undefined }, 'dataDir'],
  [{ servers: 'http://localhost:7080' }, 'servers must be an array'],
  [{ servers: ['localhost:7080'] }, 'not an address'],
  [{ user: '' }, 'user must be'],
  [{ token: 7 }, 'token must be'],
  [{ folow: [] }, 'did you mean "follow"'],
])('openDevice rejects %o', async (wrong, message) => {
  const opening = openDevice({ name: 'pad', servers: [], dataDir: temporary(), ...wrong });
  await expect(opening).rejects.toMatchObject({ code: 'ERR_OPTION', message: expect.stringContaining(message) });
});
