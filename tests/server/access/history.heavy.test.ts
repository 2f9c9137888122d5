import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { REVISION_KEYS, revisionKey, SETTING_KEYS, UNDO_CLIENTS } from '../../../src/base/history-keys.js';
import { promised } from '../../../src/base/outcome.js';
import { connect } from '../../../src/client/library.js';
import { openDevice } from '../../../src/device/node/library.js';
import { HistoryHandler } from '../../../src/kv/driver/history-handler.js';
import { PermissionStore } from '../../../src/server/access/permission-store.js';
import { isForgedRevision, mayWrite } from '../../../src/server/access/revisions.js';
import { freshFolder } from '../../net/tls/certificates.js';
import { addressOf, codeOf, put, Shop } from './shop.js';

const DAY = 86_400_000;
const PATIENT = { timeout: 60_000 };
const ALL = { read: [''], write: [''] };

async function office(options = {}) {
  const shop = new Shop();
  const hub = await shop.open('hub', [], options);
  const [{ sinceMs: since }] = await hub.keepHistory('', DAY);
  const user = async (name, grants) => {
    await shop.grant(hub, 'user', name, { grants, token: `${name}:secret` });
    return shop.client([hub], 'user', name);
  };
  const usersOf = async (key, at = hub) => (await at.session().history(key)).writes.map((write) => write.user);
  return { shop, hub, since, user, usersOf };
}

test('a write has the user of its certificate or token, whatever the client says', async () => {
  const { shop, hub, since, user, usersOf } = await office();
  const ann = await user('ann', ALL);
  await user('ben', ALL);
  await using ben = await connect({ endpoints: [addressOf(hub)], tls: { ca: shop.ca, token: 'ben:secret' } });
  await ann.session().put('k', 'first');
  await ben.session().batch([{ kind: 'put', key: 'k', value: 'second' }]);
  expect(() => ben.session({ user: 'ann' })).toThrow('only the session of an embedded replica');

  const connection = shop.connect(hub, ['user', 'ben']);
  const request = { clientTime: 1, key: 'k', operation: put('third'), after: 0, needs: null, user: 'ann' };
  const send = (client) => codeOf(promised((done) => connection.write({ ...request, client }, 5_000, done)));
  const clients = ['own', 'own', `device~${'0'.repeat(24)}~ann`, `${UNDO_CLIENTS}1`];
  expect(await Promise.all(clients.map(send))).toEqual(['done', 'done', 'ERR_INVALID_ID', 'ERR_INVALID_ID']);
  await ann.undo({ prefix: '', since, user: 'ben' });
  expect([await usersOf('k'), (await ann.session().get('k')).value]).toEqual([['ann', 'ben', 'ben', 'ann'], 'first']);
});

test('the past of a key takes the permission to read it, an undo also that to write, and the setting an admin', async () => {
  const { hub, since, user } = await office();
  await hub.session().put('wage/1', 'secret');
  const grants = {
    outsider: { read: ['menu/'], write: ['menu/'] },
    reader: { read: ['wage/'] },
    writer: { write: ['wage/'] },
    operator: { admin: [''] },
    clerk: { read: ['wage/'], write: ['wage/'] },
  };
  const allowed = {};
  for (const [name, granted] of Object.entries(grants)) {
    const client = await user(name, granted);
    const calls = {
      history: () => client.session().history('wage/1'),
      asOf: () => client.session().get('wage/1', { asOf: Date.now() }),
      dryRun: () => client.undo({ prefix: 'wage/', since, dryRun: true }),
      undo: () => client.undo({ prefix: 'wage/', since }),
      undoMore: () => client.undo({ prefix: 'wage', since }),
      keep: () => client.keepHistory('wage/', DAY),
    };
    allowed[name] = [];
    for (const [call, make] of Object.entries(calls)) {
      const code = await codeOf(make());
      if (code !== 'ERR_DENIED') allowed[name].push(code === 'done' ? call : code);
    }
  }
  expect(allowed).toEqual({
    outsider: [],
    reader: ['history', 'asOf', 'dryRun'],
    writer: [],
    operator: ['keep'],
    clerk: ['history', 'asOf', 'dryRun', 'undo'],
  });
});

test('an undo neither changes nor names a key of the batch that is outside its prefix', async () => {
  const { hub, since, user } = await office();
  await hub.session().batch(['menu/1', 'wage/1'].map((key) => ({ kind: 'put', key, value: 'x' })));
  const cook = await user('cook', { read: ['menu/'], write: ['menu/'] });
  expect(await cook.undo({ prefix: 'menu/', since })).toEqual([{ key: 'menu/1', outcome: 'batch' }]);
  expect((await hub.session().get('wage/1')).value).toBe('x');
});

test('not even an admin reads, lists or changes a revision or a setting by its key', async () => {
  const { shop, hub, user, usersOf } = await office();
  const admin = await user('admin', { ...ALL, admin: [''] });
  const { stamp } = await admin.session().put('k', 'x');
  for (const session of [admin.session(), hub.session()]) {
    for (const key of [revisionKey('k', stamp), SETTING_KEYS]) {
      const calls = [
        session.get(key),
        session.get(key, { asOf: Date.now() }),
        session.getMany([key]),
        session.history(key),
        session.put(key, ''),
        session.delete(key),
        session.batch([{ kind: 'delete', key }]),
        session.merge('k', 'x', 'if-there@1', { reads: [key] }),
      ];
      expect(await Promise.all(calls.map(codeOf))).toEqual(Array(calls.length).fill('ERR_DENIED'));
    }
    for (const prefix of ['', '\0', REVISION_KEYS])
      for (const reverse of [false, true]) {
        const keys = (await (await session.scan({ prefix, reverse })).toArray()).map(({ key }) => key);
        expect(keys).toEqual(prefix === '' ? ['k'] : []);
      }
  }
  const connection = shop.connect(hub, ['user', 'admin']);
  for (const name of ['store', 'log']) {
    const request = { after: null, entriesMax: 99, writesMax: 99 };
    const { entries } = await promised((done) => connection.call(name, request, 5_000, done));
    expect(entries.map(({ key }) => key)).toEqual(['k']);
  }
  expect(await usersOf('k')).toEqual(['admin']);
});

test('HTTP and devices record their users, and cannot reach a revision', async () => {
  const authorize = ({ token }) => (token === undefined ? null : { user: token, ...ALL });
  const { hub, usersOf } = await office({ web: { listen: 0, authorize } });
  const request = (user, method, path, body = undefined, headers = {}) =>
    fetch(`${hub.web}/${path}`, { method, body, headers: { authorization: `Bearer ${user}`, ...headers } });
  await request('ann', 'PUT', 'keys/k', '{}');
  await request('ben', 'PATCH', 'keys/k', '{"a":1}', { 'content-type': 'application/merge-patch+json' });
  await request('cy', 'PUT', 'keys/k', '{}', { 'if-match': '*' });
  await request('dee', 'DELETE', 'keys/k');
  await request('eva', 'PUT', 'attachments/k', 'photo', { 'content-type': 'image/png' });
  await request('fay', 'PUT', 'attachments/k', 'other', { 'content-type': 'image/png', 'if-match': '*' });
  const options = { name: 'pad', user: 'gil', token: 'gil', servers: [hub.web], follow: [''], dataDir: freshFolder() };
  const device = await openDevice(options);
  onTestFinished(() => device.close());
  await device.collection('').put('k', 'last');
  await device.synced();
  expect(await usersOf('k')).toEqual(['ann', 'ben', 'cy', 'dee', 'eva', 'fay', 'gil']);

  const key = revisionKey('k', (await hub.session().history('k')).writes[0].stamp);
  for (const [method, route] of [
    ['GET', 'keys'],
    ['PUT', 'keys'],
    ['DELETE', 'keys'],
    ['GET', 'attachments'],
  ])
    expect((await request('ann', method, `${route}?key=${encodeURIComponent(key)}`)).status).toBe(403);
  expect((await (await request('ann', 'GET', 'keys?prefix=')).json()).entries).toEqual([{ key: 'k', value: 'last' }]);
  expect((await device.collection('').scan().toArray()).map(({ key }) => key)).toEqual(['k']);
  expect(await codeOf(device.collection('').delete(key))).toBe('ERR_INVALID_KEY');
});

async function withTill() {
  const opened = await office();
  const { shop, hub } = opened;
  await shop.grant(hub, 'replica', 'till', { grants: { replicate: ['till/'] } });
  const till = await shop.open('till', [hub]);
  await (await hub.session({ user: 'boss' }).put('till/1', 'first')).replicated(2);
  return { ...opened, till };
}

test('a restricted replica records its writes, also in a bundle, and undoes only what it may write', async () => {
  const { hub, till, since, usersOf } = await withTill();
  await (await till.session({ user: 'ann' }).put('till/1', 'second')).replicated(2);
  await till.unlink('hub');
  await till.session({ user: 'ben' }).put('till/1', 'third');
  const bundle = join(freshFolder(), 'till.bundle');
  await till.exportBundle(bundle);
  await hub.importBundle(bundle);
  expect(await usersOf('till/1')).toEqual(['boss', 'ann', 'ben']);

  expect(await codeOf(till.keepHistory('till/', 2 * DAY))).toBe('ERR_DENIED');
  expect(await codeOf(till.keepHistory('', 0))).toBe('ERR_DENIED');
  expect(await codeOf(till.undo({ prefix: '', since }))).toBe('ERR_DENIED');
  expect(await till.undo({ prefix: 'till/', since, user: 'ben' })).toEqual([{ key: 'till/1', outcome: 'undone' }]);
});

test.each([
  ["another replica's revision", ({ stamp }) => revisionKey('till/1', stamp)],
  ['the setting', () => SETTING_KEYS],
])('a restricted replica that ignores its limits cannot overwrite %s', async (_name, keyOf) => {
  const { hub, till, usersOf } = await withTill();
  const [first] = (await hub.session().history('till/1')).writes;
  const spies = [vi.spyOn(HistoryHandler.prototype, 'accept'), vi.spyOn(PermissionStore.prototype, 'refusalOf')];
  onTestFinished(() => vi.restoreAllMocks());
  await till.session().put('till/2', 'x');
  spies[1].mockReturnValue(null);
  const operation = { kind: 'put', value: new Uint8Array(), ttlMs: DAY };
  const forged = { client: 'forger', clientTime: 1, key: keyOf(first), operation, after: 0, needs: null };
  expect(spies[0].mock.contexts[0].accept(forged, false).kind).toBe('accepted');
  await till.session().put('till/3', 'x');

  const failure = async () => (await hub.status()).links[0].lastError ?? (await hub.session().get('till/3')).value;
  await expect.poll(failure, PATIENT).toBeTruthy();
  expect(await usersOf('till/1')).toEqual(['boss']);
});

test("a restricted replica's revision must be about its own key and write, and be made in that write's step", () => {
  const stamp = { origin: 'till#1', acceptTime: 1e15 };
  const may = (key) => mayWrite(key, ['till/'], (origin) => origin === 'till#1');
  const own = revisionKey('till/1', stamp);
  expect(may(own)).toBe(true);
  const others = [
    revisionKey('wage/1', stamp),
    revisionKey('till/1', { ...stamp, origin: 'hub#1' }),
    `${REVISION_KEYS}till/`,
  ];
  expect([...others, `${SETTING_KEYS}till/`].map(may)).toEqual([false, false, false, false]);

  const expiring = { ...put('x'), ttlMs: 1, expires: 2e15 };
  expect(isForgedRevision(own, expiring, 1e15 + 1)).toBe(false);
  for (const [operation, acceptTime] of [
    [expiring, 1.1e15],
    [expiring, 1e15],
    [put('x'), 1e15 + 1],
    [{ kind: 'delete' }, 1e15 + 1],
  ])
    expect(isForgedRevision(own, operation, acceptTime)).toBe(true);
});
