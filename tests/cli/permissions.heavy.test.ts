import { beforeEach, expect, test } from 'vitest';
import { initFolder } from '../../src/net/tls/authority.js';
import { freshFolder } from '../net/tls/certificates.js';
import { addressOf, Shop } from '../server/access/shop.js';
import { runHere } from './here.js';

/* `barista user` and `barista limit` with mistyped input, and in a group. */

let at: string;
let certs: string;

beforeEach(async () => {
  certs = freshFolder();
  initFolder(`${certs}/c`, 'shop', [{ kind: 'replica', name: 'hub' }], 1);
  const shop = new Shop();
  const replica = await shop.open('hub', [], { tls: { cert: `${certs}/c/replica-hub.crt` } });
  at = `127.0.0.1:${replica.address.port}`;
});

const barista = (words) => runHere([...words.split(' '), '--authority', `${certs}/c`, '--at', at]);

async function refused(words, message, advice = '') {
  const { status, error } = await barista(words);
  expect([status === 0, error]).toEqual([false, expect.stringContaining(message)]);
  expect(error).toContain(advice);
}

test('limits can be set in advance for an unknown replica, but not removed', async () => {
  await refused('limit hut --revoke', 'ERR_UNKNOWN_ID: replica hub does not know replica hut, only itself');
  await refused('limit hut --lift', 'does not know replica hut', 'Nothing was changed. Check the ID.');
  expect((await barista('user list')).out).toBe('');
  expect(await barista('limit hut --to hut/')).toMatchObject({
    status: 0,
    error: expect.stringMatching(/does not know replica hut, .*; the limits apply when it joins\n.*replicate "hut\/"/),
  });
  expect((await barista('limit hut --revoke')).error).toBe('barista: permissions of replica hut: nothing\n');
  expect((await barista('limit hub --to a/')).error).toBe('barista: permissions of replica hub: replicate "a/"\n');
});

test('a prefix of bundles or administration is refused, with the reason', async () => {
  await refused('user add ann --admin order/', 'unexpected argument "order/"', '--admin take no prefix');
  await refused('user add ann --replicate=order/', '--replicate takes no value', 'covers all keys');
  await refused('user add --read ann', 'user add requires NAME', 'Put NAME before the options');
  expect((await barista('user add ann --admin --replicate --read order/ --no-token')).status).toBe(0);
  expect((await barista('user list ann')).out).toBe('user ann: read "order/", replicate all, admin\n');
  await refused('user list ben', 'no user or replica named ben');
});

test('exact permissions are validated, listed, and kept when only the token changes', async () => {
  await refused('user add ann --read-database a/b', 'is not a valid database name');
  await refused('user add ann --write-tree config', 'does not begin with /');
  await refused('user add authority --read', 'ERR_OPTION');
  await barista('user add ann --write-database shop --read-database s --read-tree /config/');
  await barista('user change ann --new-token');
  expect(JSON.parse((await barista('user list ann --json')).out)).toMatchObject({
    read: [],
    readDatabases: ['s', 'shop'],
    writeDatabases: ['shop'],
    readSubtrees: ['/config'],
  });
});

test('only the CA and current admins list users', async () => {
  const list = async (token) => {
    const env = { BARISTA_TOKEN: token.trim() };
    return (await runHere(['user', 'list', '--tls-ca', `${certs}/c/ca.crt`, '--at', at], { env })).error;
  };
  expect(await list((await barista('user add ann --read --write')).out)).toContain('ERR_DENIED');
  expect(await list((await barista('user add ben --admin')).out)).toBe('');
  await runHere(['certs', 'add', `${certs}/c`, 'user', 'ben']);
  await barista('user remove ben');
  expect((await runHere(['user', 'list', '--tls-cert', `${certs}/c/user-ben.crt`, '--at', at])).error).toContain(
    'ERR_DENIED',
  );
});

test('a member of the group can be revoked without a link, and each change names the members that it misses', async () => {
  const folder = freshFolder();
  const ids = ['a', 'b', 'c'];
  initFolder(
    `${folder}/c`,
    'shop',
    [...ids.map((name) => ({ kind: 'replica', name })), { kind: 'user', name: 'root' }],
    1,
  );
  const shop = new Shop();
  const open = (id) => shop.open(id, [], { group: 'g', tls: { cert: `${folder}/c/replica-${id}.crt` } });
  const [a, b, c] = (await Promise.all(ids.map(open))).map(addressOf);
  const signed = (words, to) => runHere([...words.split(' '), '--authority', `${folder}/c`, '--at', to]);
  const asRoot = (words) => runHere([...words.split(' '), '--tls-cert', `${folder}/c/user-root.crt`]);
  for (const to of [a, b, c])
    expect((await signed('user add root --admin --no-token', to)).error).not.toContain('does not reach');
  expect((await asRoot(`group init --at ${a},${b},${c}`)).status).toBe(0);

  const missed = (names) => ({ status: 0, error: expect.stringContaining(`has not synced with them: ${names}. `) });
  expect(await signed('user add ann --read', a)).toMatchObject(missed('b, c'));
  expect(await signed('user remove ann', a)).toMatchObject(missed('b, c'));
  expect((await asRoot(`link b=${b} --at ${a}`)).status).toBe(0);
  await expect.poll(async () => (await signed('user list ann', b)).out).toBe('user ann: nothing\n');
  expect(await signed('limit c --revoke', a)).toMatchObject(missed('c'));
  await expect.poll(async () => (await signed('user list c', b)).out).toBe('replica c: nothing\n');
  expect((await signed('limit d --revoke', a)).error).toContain('ERR_UNKNOWN_ID');
});
