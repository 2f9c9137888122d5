import { expect, onTestFinished, test, vi } from 'vitest';
import { succeed } from '../../../src/base/outcome.js';
import { guarded } from '../../../src/server/access/guard.js';
import { freshFolder } from '../../net/tls/certificates.js';
import { Shop } from '../access/shop.js';
import { call, deviceAt, eventually, webReplica } from './site.js';

/* Each test fails without one check on a path that serves data. */

const RECORD = '\u0000access/user/ann';
const granting = (read) => ({ authorize: () => ({ user: 'ana', read, write: ['note/'] }) });

/** A replica whose store has a permission record, and whose web users may read every key. */
async function withRecord() {
  const [shop, dataDir] = [new Shop(), freshFolder()];
  const secure = await shop.open('hub', [], { dataDir });
  await shop.grant(secure, 'user', 'ann', { grants: { read: [''] } });
  await secure.close();
  const hub = await webReplica(granting(['']), { cluster: 'shop', dataDir, insecure: true });
  await hub.session().put('menu/tea', '2');
  return hub;
}

test('HTTP serves only the keys that the user may read', async () => {
  const hub = await webReplica(granting(['menu/']));
  for (const key of ['menu/tea', 'salary/ben']) await hub.session().put(key, '2');
  const paths = ['/keys/menu/tea', '/keys/salary/ben', '/keys?prefix=menu/', '/keys?prefix=salary/'];
  const replies = await Promise.all(paths.map((path) => call(hub.web, path, { token: 't' })));
  expect(replies.map(({ status }) => status)).toEqual([200, 403, 200, 403]);
});

test('HTTP refuses a reserved prefix, even to a user who may read every key', async () => {
  const hub = await withRecord();
  const paths = ['/keys?prefix=menu/', `/keys?prefix=${encodeURIComponent(RECORD)}`];
  const replies = await Promise.all(paths.map((path) => call(hub.web, path, { token: 't' })));
  expect(replies.map(({ status }) => status)).toEqual([200, 403]);
});

test('a session reads no reserved key among others, nor its history', async () => {
  const session = (await withRecord()).session();
  await expect(session.getMany(['menu/tea', RECORD])).rejects.toMatchObject({ code: 'ERR_DENIED' });
  await expect(async () => Array.fromAsync(await session.history(RECORD))).rejects.toMatchObject({
    code: 'ERR_DENIED',
  });
});

test.for([
  ['from the start', ['']],
  ['later', ['note/']],
])('a device that follows all keys is sent no reserved key: %s', async ([, follow]) => {
  const hub = await withRecord();
  const stringify = vi.spyOn(JSON, 'stringify');
  onTestFinished(() => stringify.mockRestore());
  const pad = await deviceAt(hub.web, { follow });
  await pad.synced();
  await pad.follow('');
  await pad.collection('note/').put('1', 'x');
  await pad.synced();
  await eventually(async () => expect(await pad.collection('menu/').get('tea')).toBeDefined());

  const states = stringify.mock.calls.filter(([message]) => message?.type === 'state');
  const keys = new Set(states.flatMap(([{ changes }]) => changes.map(([key]) => key)));
  expect(keys).toContain('menu/tea');
  expect([...keys].filter((key) => key.startsWith('\u0000'))).toEqual([]);
});

test('a device receives conflicts only for keys that it may read', async () => {
  const hub = await webReplica(granting(['menu/']));
  const pad = await deviceAt(hub.web, { follow: ['menu/'] });
  await pad.synced();
  expect(await pad.collection('menu/').conflicts()).toEqual([]);
  await expect(pad.collection('salary/').conflicts()).rejects.toMatchObject({ code: 'ERR_DENIED' });
});

test.for([
  ['one that it may not read', ['menu/'], 'salary/ben'],
  ['a reserved one', [''], RECORD],
])("a device's merge does not learn whether another key exists: %s", async ([, read, hidden]) => {
  const hub = await webReplica(granting(read), { history: 'whole' });
  const pad = await deviceAt(hub.web, { follow: ['menu/'] });
  const notes = pad.collection('note/');
  await notes.merge('open', 'x', 'unless-there@1', { reads: ['menu/tea'] });
  await notes.merge('probe', 'x', 'unless-there@1', { reads: [hidden] });
  await pad.synced();
  expect(pad.problems).toMatchObject([{ error: { code: 'ERR_DENIED' } }]);
  expect([await hub.stored('note/open'), await hub.stored('note/probe')]).toEqual(['x', undefined]);
});

test('the reply to a waiting call is withheld from a user who has lost the permission meanwhile', () => {
  let read = ['menu/'];
  const permissions = { grantsOf: () => ({ read, write: ['note/'], replicate: [], admin: [] }) };
  const [waiting, outcomes] = [[], []];
  const service = guarded({ watch: (_request, done) => waiting.push(done) }, permissions);
  for (const _ of [1, 2]) service.watch({ prefix: 'menu/' }, (it) => outcomes.push(it), { kind: 'user', name: 'ann' });

  waiting[0](succeed('changes'));
  read = [];
  waiting[1](succeed('changes'));
  expect(outcomes).toMatchObject([{ value: 'changes' }, { error: { code: 'ERR_DENIED' } }]);
});
