import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/library.js';
import { caller, embedded, running } from '../console/running.js';
import { freshFolder } from '../net/tls/certificates.js';
import { contentsIn } from '../server/attachments/support.js';
import { CLI } from '../support/barista.js';
import { runHere } from './here.js';

const DAY = 86_400_000;
const PATIENT = { timeout: 90_000, interval: 200 };

/** A moment that follows all earlier writes, and precedes all later ones. */
async function between() {
  await sleep(5);
  const time = new Date();
  await sleep(5);
  return time;
}

async function office(options = {}) {
  const { replica, at } = await embedded('office', options);
  const barista = (line, more = {}) => runHere([...line.split(' '), '--at', at], more);
  expect((await barista('history --prefix k/ --keep 30d')).out).toMatch(/^"k\/" is kept for 30d, since 20\S+Z\n$/);
  return { replica, at, barista };
}

const holdsText = (folder, text) =>
  readdirSync(folder, { recursive: true, withFileTypes: true }).some(
    (it) => it.isFile() && readFileSync(join(it.parentPath, it.name)).includes(text),
  );

test('history and get --as-of show the past, which dump and keys do not', async () => {
  const { replica, barista } = await office();
  const before = await between();
  await replica.session({ user: 'ana' }).put('k/1', 'first');
  const time = await between();
  await replica.session().delete('k/1');

  const lines = (await barista('history k/1')).out.trimEnd().split('\n');
  expect(lines).toEqual([
    expect.stringMatching(/ put k\/1:first; .*; by ana; made \S+Z; accepted \S+Z; value first$/),
    expect.stringMatching(/ delete k\/1.*; stands; no user; .*; absent$/),
  ]);
  const [first] = (await barista('history k/1 --json')).out.split('\n');
  expect(JSON.parse(first)).toMatchObject({ user: 'ana', result: 'first', acceptedAt: expect.stringMatching(/Z$/) });
  expect(await barista(`get k/1 --as-of ${time.toISOString()}`)).toMatchObject({ status: 0, out: 'first\n' });
  for (const [line, status, text] of [
    [`get k/1 --as-of ${before.toISOString()}`, 1, 'was absent at that time'],
    ['get k/1 --as-of 1h', 1, 'the history of "k/1" begins at'],
    ['get other --as-of 0s', 1, 'is not kept'],
    ['get k/1 --as-of 2027-02-30', 2, 'Expected a duration ago'],
    ['history k/1 --keep 1d', 2, 'either a key'],
    ['history', 2, 'either a key'],
  ])
    expect(await barista(line), line).toMatchObject({ status, error: expect.stringContaining(text) });
  for (const line of ['keys', 'dump -', 'store'])
    expect(await barista(line), line).toMatchObject({ status: 0, out: '' });
});

test('undo lists, asks, and reports each key', async () => {
  const { replica, barista } = await office();
  const session = replica.session();
  for (const key of ['k/1', 'k/2']) await session.put(key, 'old');
  const undo = `undo --prefix k/ --user ben --since ${(await between()).toISOString()}`;
  for (const key of ['k/1', 'k/2']) await replica.session({ user: 'ben' }).delete(key);
  await session.put('k/2', 'new');
  const out = 'undone k/1\nsuperseded k/2\n';

  expect(await barista(`${undo} --dry-run`)).toMatchObject({ status: 0, out });
  for (const input of ['', 'n\n']) {
    const refused = await barista(undo, { input });
    expect(refused).toMatchObject({
      status: 1,
      out: '',
      error: expect.stringContaining(`${out}Keys to change: 1 of 2`),
    });
  }
  expect((await session.get('k/1')).kind).toBe('absent');
  expect(await barista(undo, { input: 'y\n' })).toMatchObject({ status: 0, out });
  expect((await barista('get k/1')).out).toBe('old\n');
  expect((await barista(`${undo} --yes`)).out).toBe('already-undone k/1\nsuperseded k/2\n');
});

test('a large undo reports its progress, and other clients are served between its pages', async () => {
  const { replica } = await office();
  const [since, session] = [await between(), replica.session()];
  await Promise.all(Array.from({ length: 1_000 }, (_, id) => session.put(`k/${id}`, 'x')));
  const [served, sizes] = [[], []];
  const onProgress = (keys) => {
    sizes.push(keys.length);
    setImmediate(() => served.push(sizes.length));
  };
  await replica.undo({ prefix: 'k/', since, onProgress });
  expect(Math.max(...sizes)).toBeLessThanOrEqual(250);
  expect([sizes.reduce((sum, size) => sum + size), served.slice(0, 3)]).toEqual([1_000, [1, 2, 3]]);
});

test("the console's page of a key has its users and past values", async () => {
  const { replica, at } = await office();
  await replica.session({ user: 'ana' }).put('k/1', 'first');
  const time = await between();
  await replica.session({ user: 'ben' }).delete('k/1');
  const call = await caller((await running(['console', '--at', at])).first.console);
  const key = { at: 'office', key: 'k/1' };
  expect((await call('history', { ...key, from: '' })).rows).toMatchObject([
    { kept: { user: 'ana', result: { text: 'first' } } },
    { kept: { user: 'ben', result: 'absent' } },
  ]);
  expect(await call('pastValue', { ...key, asOf: time.getTime() })).toMatchObject({ text: 'first' });
  await expect(call('pastValue', { ...key, asOf: 1 })).rejects.toMatchObject({ code: 'ERR_GONE' });
  expect((await call('keys', { at: 'office', prefix: '', from: '', folders: false })).rows).toEqual([]);
});

test('an attachment stays while a revision names it, and a new replica and a restored backup have both', async () => {
  const [dataDir, folder] = [freshFolder(), freshFolder()];
  const options = { attachmentGraceMs: 300, retryWindowMs: 0 };
  const { replica, at, barista } = await office({ dataDir, ...options });
  const files = replica.session().attachments('');
  for (const key of ['k/photo', 'other']) await files.put(key, Buffer.from(`content of ${key}`));
  const since = await between();
  for (const key of ['k/photo', 'other']) await replica.session({ user: 'ben' }).delete(key);
  await expect.poll(() => barista('compact').then(() => contentsIn(dataDir)), PATIENT).toHaveLength(1);
  await sleep(1_000);

  const [backup, restoredDir, newDir] = ['backup', 'restored', 'new'].map((name) => join(folder, name));
  expect((await barista(`backup ${backup}`)).status).toBe(0);
  const joined = await embedded('new', { dataDir: newDir, peers: [at], ...options });
  await joined.replica.waitForFirstSync();
  await expect.poll(() => contentsIn(newDir), PATIENT).toHaveLength(1);
  const values = async (it) => (await it.session().history('k/photo')).writes.map(({ stage: _, ...write }) => write);
  const history = await values(replica);
  expect(history).toHaveLength(2);
  await replica.close();
  expect((await runHere(['restore', backup, '--data-dir', restoredDir])).status).toBe(0);
  const restored = await embedded('office', { dataDir: restoredDir, ...options });

  for (const { replica: it } of [joined, restored]) {
    expect(await values(it)).toEqual(history);
    await it.undo({ prefix: 'k/', since });
    expect(`${Buffer.from(await (await it.session().attachments('').get('k/photo')).bytes())}`).toBe(
      'content of k/photo',
    );
  }
});

test.each(['k/1 k/10', '--prefix k/1'])(
  'erase %s removes the revisions from the files of all replicas',
  async (what) => {
    const folder = freshFolder();
    const options = (id) => ({ dataDir: join(folder, id), retryWindowMs: 1_000 });
    const { replica, at, barista } = await office(options('office'));
    const ship = await embedded('ship', { peers: [at], ...options('ship') });
    await ship.replica.waitForFirstSync();
    const session = ship.replica.session({ user: 'ana' });
    await Promise.all(Array.from({ length: 600 }, (_, n) => session.put('k/1', `secret-555 ${n}`)));
    await session.attachments('').put('k/10', Buffer.from('secret-555'));
    await session.put('k/2', 'another');
    const asOf = await between();
    await session.delete('k/10');
    await (await session.delete('k/2')).stable();
    expect(holdsText(folder, 'secret-555')).toBe(true);

    expect(await barista(`erase ${what} --yes`)).toMatchObject({ status: 0, out: 'erased office\nerased ship\n' });
    expect(holdsText(folder, 'secret-555')).toBe(false);
    for (const it of [replica, ship.replica]) {
      expect((await it.session().history('k/1')).writes).toEqual([]);
      await expect(it.session().get('k/1', { asOf })).rejects.toMatchObject({ code: 'ERR_GONE' });
      expect((await it.session().get('k/2', { asOf })).value).toBe('another');
    }
    expect((await barista('conflicts')).out).toBe('');
    expect((await barista('verify')).status).toBe(0);
  },
);

test('a killed server has a revision for each write that it has', async () => {
  const dataDir = freshFolder();
  const first = await embedded('office', { dataDir });
  await first.replica.keepHistory('k/', DAY);
  await first.replica.close();
  for (let round = 0; round < 3; round++) {
    const port = first.at.split(':')[1];
    const server = execa('node', [CLI, 'server', '--id', 'office', '--port', port, '--data-dir', dataDir], {
      reject: false,
    });
    onTestFinished(() => void server.kill('SIGKILL'));
    await expect.poll(async () => (await runHere(['status', '--at', first.at])).status, PATIENT).toBe(0);
    await using client = await connect({ endpoints: [first.at] });
    const writes = Array.from({ length: 1_000 }, () => client.session().increment('k/n'));
    for (const write of writes) write.catch(() => undefined);
    await writes[100];
    server.kill('SIGKILL');
    await server;
  }
  const session = (await embedded('office', { dataDir })).replica.session();
  const { writes } = await session.history('k/n', { limit: 4_096 });
  expect(writes.length).toBeGreaterThan(300);
  expect(`${writes.filter(({ operation }) => operation.kind === 'increment').length}`).toBe(
    (await session.get('k/n')).value,
  );
});
