import { expect, onTestFinished, test } from 'vitest';
import { promised } from '../../../src/base/outcome.js';
import { connect } from '../../../src/client/library.js';
import { openReplica } from '../../../src/server/library.js';
import { freshFolder } from '../../net/tls/certificates.js';
import { addressOf, codeOf, Shop, write } from './shop.js';

test('permission records stay hidden and intact when their directory is opened without certificates', async () => {
  const [shop, dataDir] = [new Shop(), freshFolder()];
  const secure = await shop.open('hub', [], { dataDir });
  await shop.grant(secure, 'user', 'ann', { grants: { read: [''] } });
  await secure.close();
  const plain = await openReplica({ id: 'hub', cluster: 'shop', dataDir, listen: 0, group: 'g', insecure: true });
  onTestFinished(() => plain.close());
  await using client = await connect({ endpoints: [addressOf(plain)] });
  await client.initGroup();
  for (const caller of [plain, client]) {
    const session = caller.session();
    await session.put('\u0000mine', 'x');
    for (const [prefix, expected] of [
      ['', ['\u0000mine']],
      ['\u0000access/', []],
    ]) {
      const keys = [];
      for await (const { key } of await session.scan({ prefix })) keys.push(key);
      expect(keys).toEqual(expected);
    }
    for (const key of ['\u0000access/user/ann', '\u0000postgres/office']) {
      const calls = [session.put(key, 'x'), session.delete(key), session.get(key), caller.group.keys.put(key, 'x')];
      expect(await Promise.all(calls.map(codeOf))).toEqual([
        'ERR_DENIED',
        'ERR_DENIED',
        'ERR_DENIED',
        'ERR_INVALID_KEY',
      ]);
    }
  }
});

test('small pages skip the records, and reveal no name', async () => {
  const shop = new Shop();
  const hub = await shop.open('hub');
  for (const name of ['ann', 'ben', 'cy'])
    await shop.grant(hub, 'user', name, { grants: { read: [''], write: [''], admin: [''] } });
  const ann = shop.connect(hub, ['user', 'ann']);
  for (const key of ['\u0000a', 'z']) await write(ann, key);
  const ask = (name, request) => promised((done) => ann.call(name, request, 5_000, done));
  for (const reverse of [false, true]) {
    const pages = [];
    const request = {
      range: { from: null, before: null },
      reverse,
      entriesMax: 1,
      hold: false,
      snapshot: null,
      needs: null,
    };
    do pages.push(await ask('scan', { ...request, after: pages.at(-1)?.upTo ?? null }));
    while (pages.at(-1).upTo !== null);
    expect(pages.flatMap(({ entries }) => entries.map(({ key }) => key)).sort()).toEqual(['\u0000a', 'z']);
    expect(JSON.stringify(pages.map(({ upTo }) => upTo))).not.toContain('user');
  }
  expect((await ask('store', { after: '\u0000a', entriesMax: 1 })).entries).toMatchObject([{ key: 'z' }]);
  expect((await ask('log', { after: null, writesMax: 1 })).entries).toMatchObject([{ key: '\u0000a' }]);
  const merge = {
    kind: 'merge',
    procedure: 'if-there@1',
    value: Buffer.from('x'),
    expects: null,
    reads: ['\u0000access/x'],
  };
  expect(await codeOf(write(ann, 'z', merge))).toBe('ERR_DENIED');
});

test('a scan that continues from a key outside its range returns only keys that the user may read', async () => {
  const shop = new Shop();
  const hub = await shop.open('hub');
  await shop.grant(hub, 'user', 'ann', { grants: { read: ['menu/'] } });
  for (const key of ['cash', 'menu/', 'menu/tea', 'menu0', 'wages']) await hub.session().put(key, 'x');
  const ann = shop.connect(hub, ['user', 'ann']);
  const request = {
    range: { from: 'menu/', before: 'menu0' },
    entriesMax: 9,
    hold: false,
    snapshot: null,
    needs: null,
  };
  for (const [reverse, after, expected] of [
    [false, 'a', ['menu/', 'menu/tea']],
    [false, 'menu/', ['menu/tea']],
    [false, 'menu0', []],
    [true, 'z', ['menu/tea', 'menu/']],
    [true, 'menu0', ['menu/tea', 'menu/']],
    [true, 'd', []],
  ]) {
    const { entries } = await promised((done) => ann.call('scan', { reverse, after, ...request }, 60_000, done));
    expect(
      entries.map(({ key }) => key),
      after,
    ).toEqual(expected);
  }
});
