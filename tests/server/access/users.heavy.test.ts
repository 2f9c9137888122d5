import { describe, expect, test } from 'vitest';
import { endOfPrefix } from '../../../src/base/key-prefix.js';
import { promised } from '../../../src/base/outcome.js';
import { connect } from '../../../src/client/library.js';
import { issue } from '../../../src/net/tls/issue.js';
import { keyOf, RESERVED } from '../../../src/server/access/record.js';
import { signRecord } from '../../../src/server/access/signature.js';
import { addressOf, codeOf, eventually, put, read, Shop, write } from './shop.js';

const DENIED = { code: 'ERR_DENIED' };
const scan = (connection, from, before) => {
  const range = { from, before };
  const request = { range, reverse: false, after: null, entriesMax: 10, hold: false, snapshot: null, needs: null };
  return promised((done) => connection.scan(request, 5_000, done));
};

describe('a user', () => {
  test('can do what the permissions allow, and nothing else', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    const ann = shop.connect(hub, ['user', 'ann']);
    await expect(write(ann, 'menu/tea')).rejects.toMatchObject({ ...DENIED, message: 'user ann has no permissions' });
    await shop.grant(hub, 'user', 'ann', { grants: { read: ['menu/', 'order/1'], write: ['menu/'] } });
    await write(ann, 'menu/tea', put('green'));
    expect(await read(ann, 'menu/tea')).toBe('green');
    expect(await read(ann, 'order/12')).toBe('absent');
    for (const [call, role, where] of [
      [write(ann, 'order/1'), 'write', '"order/1"'],
      [read(ann, 'menu'), 'read', '"menu"'],
      [scan(ann, null, null), 'read', 'all keys'],
      [scan(ann, 'menu/', 'menu1'), 'read', 'all keys from "menu/" before "menu1"'],
      [promised((done) => ann.readMany({ keys: ['menu/tea', 'plan'], needs: null }, 5_000, done)), 'read', '"plan"'],
    ]) {
      const message = `user ann may not ${role} ${where}: that requires the ${role} role`;
      await expect(call).rejects.toMatchObject({ ...DENIED, message });
    }
    expect((await scan(ann, 'menu/', endOfPrefix('menu/'))).entries).toHaveLength(1);
    const merge = { kind: 'merge', procedure: 'if-there@1', value: Buffer.from('x'), expects: null, reads: ['plan'] };
    await expect(write(ann, 'menu/tea', merge)).rejects.toMatchObject(DENIED);
  });

  test('calls nothing that is for admins or replicas', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    await shop.grant(hub, 'user', 'ann', { grants: { read: [''], write: [''] } });
    const ann = shop.connect(hub, ['user', 'ann']);
    const calls = {
      retire: (done) => ann.retire({ id: 'till' }, 5_000, done),
      unlink: (done) => ann.unlink({ peer: 'till' }, 5_000, done),
      log: (done) => ann.log({ after: null, writesMax: 1 }, 5_000, done),
      store: (done) => ann.store({ after: null, entriesMax: 1 }, 5_000, done),
      shutdown: (done) => ann.shutdown(5_000, done),
    };
    for (const call of Object.values(calls)) {
      await expect(promised(call)).rejects.toMatchObject({ ...DENIED, message: expect.stringContaining('admin') });
    }
    expect(await codeOf(promised((done) => ann.status(5_000, done)))).toBe('done');
  });

  test('is identified by a token until it is changed, expires or is revoked', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    await shop.grant(hub, 'user', 'ann', { grants: { read: [''] }, token: 'ann:one' });
    const ann = shop.connect(hub, { token: 'ann:one' });
    expect(await read(ann, 'k')).toBe('absent');
    expect(await codeOf(read(shop.connect(hub, { token: 'ann:two' }), 'k'))).toBe('ERR_DENIED');
    expect(await codeOf(read(shop.connect(hub, { token: 'one' }), 'k'))).toBe('ERR_DENIED');
    expect(await codeOf(read(shop.connect(hub, {}), 'k'))).toBe('ERR_DENIED');
    await shop.grant(hub, 'user', 'ann', { grants: { read: [''] }, token: 'ann:two' });
    // Also on a connection that showed it before.
    expect(await codeOf(read(ann, 'k'))).toBe('ERR_DENIED');
    expect(await read(shop.connect(hub, { token: 'ann:two' }), 'k')).toBe('absent');
    const soon = Date.now() + 1_500;
    await shop.grant(hub, 'user', 'ann', { grants: { read: [''] }, token: 'ann:two', expires: soon });
    const last = shop.connect(hub, { token: 'ann:two' });
    expect(await read(last, 'k')).toBe('absent');
    await new Promise((resolve) => setTimeout(resolve, soon - Date.now() + 20));
    expect(await codeOf(read(last, 'k'))).toBe('ERR_DENIED');
    expect(await codeOf(read(shop.connect(hub, { token: 'ann:two' }), 'k'))).toBe('ERR_DENIED');
  });

  test('calls through the library, with a token', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    await shop.grant(hub, 'user', 'ann', { grants: { read: ['menu/'], write: ['menu/'] }, token: 'ann:one' });
    const client = await connect({ endpoints: [addressOf(hub)], tls: { ca: shop.ca, token: 'ann:one' } });
    const menu = client.session().collection('menu/');
    await menu.put('tea', 'green');
    expect(await menu.get('tea')).toBe('green');
    await expect(client.session().put('plan', 'x')).rejects.toMatchObject(DENIED);
    await client.close();
    await expect(
      connect({ endpoints: [addressOf(hub)], tls: { ca: shop.ca, token: 'ann:two' }, timeoutMs: 2_000 }),
    ).rejects.toMatchObject(DENIED);
  });
});

describe('permission records', () => {
  test('are accepted only as the CA signed them', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    const known = shop.connect(hub, ['user', 'mallory']);
    const authority = shop.connect(hub, ['user', 'authority']);
    const record = shop.record('user', 'mallory', { grants: { admin: [''] } });
    const value = signRecord(record, shop.authority.key);
    const other = issue('shop', { kind: 'authority', name: 'another' }, Date.now() + 60_000, null);
    const forged = signRecord(record, other.key);
    const changed = Buffer.from(Buffer.from(value).toString().replace('"admin":[""]', '"write":[""]'));
    const ofOthers = signRecord(shop.record('user', 'mallory', { cluster: 'bar' }), shop.authority.key);
    for (const [key, operation] of [
      [`${RESERVED}user/mallory`, put('admin')],
      [keyOf(record, forged), { kind: 'put', value: forged }],
      [keyOf(record, changed), { kind: 'put', value: changed }],
      [keyOf(record, ofOthers), { kind: 'put', value: ofOthers }],
      [keyOf(record, forged), { kind: 'put', value }],
      [keyOf({ ...record, name: 'ann' }, value), { kind: 'put', value }],
      [keyOf(record, value), { kind: 'delete' }],
      [keyOf(record, value), { kind: 'append', bytes: value }],
      [keyOf(record, value), { kind: 'put', value, ttlMs: 1_000 }],
    ]) {
      await expect(write(authority, key, operation)).rejects.toMatchObject(DENIED);
    }
    // Also from the program of the replica itself.
    await expect(hub.session().put(`${RESERVED}x`, 'x')).rejects.toMatchObject(DENIED);
    await shop.bring(hub, record);
    expect(await codeOf(promised((done) => known.unlink({ peer: 'x' }, 5_000, done)))).toBe('done');
  });

  test('change nothing when an old one is replayed', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    const old = await shop.grant(hub, 'user', 'ann', { grants: { read: [''] } });
    await shop.grant(hub, 'user', 'ann');
    await shop.bring(hub, old);
    expect(await codeOf(read(shop.connect(hub, ['user', 'ann']), 'k'))).toBe('ERR_DENIED');
  });

  test('reach replicas that were offline, and survive a restart', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    await shop.grant(hub, 'user', 'ann', { grants: { read: [''] }, token: 'ann:one' });
    const till = await shop.open('till', [hub]);
    const readAt = (replica) => codeOf(read(shop.connect(replica, { token: 'ann:one' }), 'k'));
    expect(
      await eventually(
        () => readAt(till),
        (found) => found === 'done',
      ),
    ).toBe('done');
    await till.close();
    await shop.grant(hub, 'user', 'ann');
    const back = await shop.open('till', [hub]);
    // A replica that knows nothing yet serves nobody.
    expect(await readAt(back)).toBe('ERR_DENIED');
    await eventually(
      () => back.status(),
      ({ seen }) => `${seen}`.includes('hub'),
    );
    expect(await readAt(back)).toBe('ERR_DENIED');
  });

  test('are hidden from users and programs', async () => {
    const shop = new Shop();
    const hub = await shop.open('hub');
    await shop.grant(hub, 'user', 'ann', { grants: { read: [''], write: [''] } });
    const ann = shop.connect(hub, ['user', 'ann']);
    await write(ann, 'menu');
    expect((await scan(ann, null, null)).entries.map(({ key }) => key)).toEqual(['menu']);
    await expect(scan(ann, RESERVED, endOfPrefix(RESERVED))).rejects.toMatchObject(DENIED);
    const found = [];
    for await (const { key } of (await hub.session().scan()).entries ?? []) found.push(key);
    expect(found.filter((key) => key.startsWith(RESERVED))).toEqual([]);
  });
});
