import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { secureDialer } from '../../../src/net/secure-dialer.js';
import { authorityIn } from '../../../src/net/tls/authority.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { credentialsOf, writeSigned } from '../../../src/server/access/manage-permissions.js';
import { keyOf } from '../../../src/server/access/record.js';
import { signText } from '../../../src/server/access/signature.js';
import { invitedShop } from './invited.js';
import { addressOf, codeOf } from './shop.js';

test('a new prefix covers no database, while all keys and a prefix of 0.8.0 do', async () => {
  const { path, local, signed, depot } = await invitedShop({ group: 'shop', sql: true });
  const as = async (cert) => {
    const client = await connect({ endpoints: [addressOf(depot)], tls: { cert: path(`certs/${cert}.crt`) } });
    onTestFinished(() => client.close());
    return client;
  };
  const own = await as('replica-depot');
  await own.initGroup();
  await own.group.sql('pay').exec('create table pay(sum)');
  await own.group.keys.put('page', 'open');
  for (const name of ['ann', 'all', 'old']) await local(`certs add certs user ${name}`);
  await signed('user add ann --read pa --write pa --no-token');
  await signed('user add all --read-all --write order/ --no-token');

  const grants = { read: ['pa'], write: [], replicate: [], admin: [] };
  const record = { cluster: 'shop', kind: 'user', name: 'old', version: 1, token: null, expires: null, note: null };
  const value = signText(JSON.stringify({ ...record, ...grants }), authorityIn(path('certs')).key);
  const secure = secureDialer(credentialsOf({ authority: path('certs') }, null));
  const connection = new ReplicaConnection({ address: depot.address, secure });
  onTestFinished(() => connection.close());
  await writeSigned(connection, 60_000, keyOf(record, value), value);

  const [ann, all, old] = [await as('user-ann'), await as('user-all'), await as('user-old')];
  const reads = (client) => codeOf(client.group.sql('pay').all('select * from pay'));
  expect([await reads(ann), await reads(all), await reads(old)]).toEqual(['ERR_DENIED', 'done', 'done']);
  expect(await codeOf(ann.group.sql('pay').drop())).toBe('ERR_DENIED');
  expect([await ann.group.databases(), (await all.group.databases()).length]).toEqual([[], 1]);
  expect((await ann.group.keys.get('page')).value).toBe('open');

  await signed('user change old --note kept');
  expect(await reads(old)).toBe('done');
  expect((await signed('user list --json')).out.match(/"name":"\w+".*prefixesCoverDatabases/g)).toEqual([
    expect.stringContaining('"old"'),
  ]);
  await signed('user change old --read pa');
  expect(await reads(old)).toBe('ERR_DENIED');
});
