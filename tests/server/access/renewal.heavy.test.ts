import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { secureDialer } from '../../../src/net/secure-dialer.js';
import { authorityIn } from '../../../src/net/tls/authority.js';
import { loadCredentials } from '../../../src/net/tls/credentials.js';
import { certify, issue } from '../../../src/net/tls/issue.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { publish } from '../../../src/server/access/issued-certificates.js';
import { credentialsOf } from '../../../src/server/access/manage-permissions.js';
import { keyText } from '../../net/tls/certificates.js';
import { DAY_MS, daysLeft, invitedShop } from './invited.js';
import { addressOf, codeOf, write } from './shop.js';

const linesOf = ({ out }) =>
  out
    .trimEnd()
    .replaceAll(/ until .*/g, '')
    .split('\n');
const noticesOf = async (replica) => `${(await replica.status()).notices}`;

test('each member adopts its renewal, and the others get none', async () => {
  const { local, depot, signed, invite, joinAs } = await invitedShop();
  const [till, stolen, gone] = [await joinAs('till'), await joinAs('stolen'), await joinAs('gone')];
  await invite('unused');
  await gone.close();
  await signed('limit stolen --revoke');
  await local(`retire gone --at ${addressOf(depot)} --tls-cert certs/replica-depot.crt --timeout 60s`);

  const renewal = await signed('certs renew --wait');
  expect(renewal, renewal.error).toMatchObject({ status: 0 });
  expect(linesOf(renewal).sort()).toEqual([
    'renewed depot',
    'renewed till',
    'skipped gone: retired',
    'skipped stolen: revoked',
    'skipped unused: not a member',
  ]);
  expect(await Promise.all([depot, till, stolen].map(daysLeft))).toEqual([730, 730, 100]);
});

test('a renewal passes through a restricted replica to the one behind it', async () => {
  const { open, signed, invite, joinAs } = await invitedShop();
  const front = await joinAs('front', { join: await invite('front', '--to front/ --days 100') });
  const back = await joinAs('back');
  await back.close();
  const behind = await open({ join: await invite('back', '--days 100', 'next.invite'), peers: [addressOf(front)] });
  expect(await signed('certs renew')).toMatchObject({ status: 0 });
  await expect.poll(() => daysLeft(behind)).toBe(730);
});

test('a replica keeps its renewal through a restart, a move and a restore', async () => {
  const { path, local, open, signed, joinAs } = await invitedShop();
  const till = await joinAs('till', { dataDir: path('till') });
  expect(await signed('certs renew --wait')).toMatchObject({ status: 0 });
  const backup = await local(`backup till.backup --at ${addressOf(till)} --tls-cert till.invite --timeout 60s`);
  expect(backup, backup.error).toMatchObject({ status: 0 });
  await till.close();
  cpSync(path('till'), path('moved'), { recursive: true });
  const restore = await local('restore till.backup --data-dir restored --id till');
  expect(restore, restore.error).toMatchObject({ status: 0 });
  for (const [name, newIncarnation] of [
    ['till', false],
    ['moved', true],
    ['restored', false],
  ]) {
    // Without a network, it can have the certificate only from its directory.
    const alone = await open({
      join: path('till.invite'),
      dataDir: path(name),
      newIncarnation,
      peers: [],
      antiEntropyMs: null,
    });
    expect(await daysLeft(alone), name).toBe(730);
    await alone.close();
  }
});

test('after the old end, a replica syncs, and only its own key is admitted with an expired certificate', async () => {
  const { path, open, depot, signed, joinAs } = await invitedShop();
  await (await joinAs('till', { dataDir: path('till') })).close();
  const { own, pem } = loadCredentials({ cert: path('till.invite') });
  const till = await open({ join: path('till.invite'), dataDir: path('till') });
  expect(await signed('certs renew --wait')).toMatchObject({ status: 0 });
  await till.close();

  const [authority, holder, until] = [
    authorityIn(path('certs')),
    { kind: 'replica', name: 'till' },
    Date.now() - 60_000,
  ];
  const expired = {
    cert: `${certify('shop', holder, own.publicKey, { until }, authority)}`,
    key: pem.key,
    ca: pem.ca[0],
  };
  const later = await joinAs('till', {
    join: undefined,
    id: 'till',
    cluster: 'shop',
    tls: expired,
    dataDir: path('till'),
    peers: [addressOf(depot)],
  });
  const putAt = ({ address }, tls) => {
    const connection = new ReplicaConnection({ address, secure: secureDialer(tls) });
    return write(connection, 'order/1').finally(() => connection.close());
  };
  const other = issue('shop', holder, until, authority);
  expect(await codeOf(putAt(later, expired))).toBe('done');
  expect(await codeOf(putAt(later, { ...expired, cert: `${other.certificate}`, key: keyText(other) }))).toBe('ERR_TLS');
  expect(await codeOf(putAt(depot, expired))).toBe('ERR_TLS');
});

test('only the newest key of an ID is renewed, also from an outdated copy of the CA', async () => {
  const { path, open, signed, invite, joinAs } = await invitedShop();
  const first = await joinAs('till');
  cpSync(path('certs'), path('copy'), { recursive: true });
  const next = await invite('till', '--days 100', 'next.invite');
  expect((await signed('certs renew', 'copy')).error).toMatch(/replica till has had several keys/);
  const unadopted = expect.stringMatching(/replica till has not adopted its renewal.*newest invitation/);
  expect(await signed('certs renew --wait', 'copy')).toMatchObject({ status: 1, error: unadopted });
  expect(await daysLeft(first)).toBe(100);
  expect(await noticesOf(first)).toMatch(/certified another key/);
  await first.close();
  const second = await open({ join: next });
  await expect.poll(() => daysLeft(second)).toBe(730);
  await expect.poll(async () => (await signed('certs renew --wait')).status).toBe(0);
  expect(await noticesOf(second)).not.toMatch(/certified another key/);
});

test('a certificate that `certs add` has replaced is not renewed', async () => {
  const { path, local, depot, signed } = await invitedShop();
  await signed('certs renew --days 200');
  for (const end of ['crt', 'key']) renameSync(path(`certs/replica-depot.${end}`), path(`old.${end}`));
  await local('certs add certs replica depot --days 50');
  await expect.poll(() => daysLeft(depot)).toBe(50);
  expect(await signed('certs renew --days 300')).toMatchObject({ status: 0 });
  expect(await daysLeft(depot)).toBe(300);
});

test('a shorter renewal does not shorten a certificate', async () => {
  const { depot, signed } = await invitedShop();
  expect((await signed('certs renew --days 10')).out).toMatch(/it keeps the one/);
  expect(await daysLeft(depot)).toBe(100);
});

test('a certificate that the CA did not issue is neither renewed nor adopted', async () => {
  const { path, local, depot, signed, joinAs } = await invitedShop();
  const till = await joinAs('till');
  // Certificates count whole seconds, and the forged one must be the newest.
  await sleep(1_000);
  await local('certs init forged --cluster shop --replicas till');
  cpSync(path('forged/replica-till.crt'), path('certs/replica-till.crt'));
  const [authority, forger] = [authorityIn(path('certs')), authorityIn(path('forged'))];
  const { publicKey } = loadCredentials({ cert: path('till.invite') }).own;
  const validity = { until: Date.now() + 3_000 * DAY_MS };
  const tls = credentialsOf({ authority: path('certs') }, null);
  const connection = new ReplicaConnection({ address: depot.address, secure: secureDialer(tls) });
  const forged = certify('shop', { kind: 'replica', name: 'till' }, publicKey, validity, forger);
  const ofOtherId = certify('shop', { kind: 'replica', name: 'admin' }, publicKey, validity, authority);
  expect(await codeOf(publish(connection, 60_000, forger, 'till', forged))).toBe('ERR_DENIED');
  for (const certificate of [forged, ofOtherId]) await publish(connection, 60_000, authority, 'till', certificate);
  connection.close();

  expect(await signed('certs renew --wait')).toMatchObject({ status: 0 });
  expect(await daysLeft(till)).toBe(730);
});

test('a member whose key is unknown, or whose certificate has expired, is named, and the others are renewed', async () => {
  const { path, local, depot, signed, joinAs } = await invitedShop();
  const options = (id) => ({
    join: undefined,
    id,
    cluster: 'shop',
    peers: [addressOf(depot)],
    tls: { cert: path('certs') },
  });
  for (const id of ['lost', 'late']) {
    await local(`certs add certs replica ${id}`);
    await (await joinAs(id, options(id))).close();
  }
  rmSync(path('certs/replica-lost.crt'));
  const expired = issue('shop', { kind: 'replica', name: 'late' }, Date.now() - 60_000, authorityIn(path('certs')));
  writeFileSync(path('certs/replica-late.crt'), `${expired.certificate}`);

  const { status, error } = await signed('certs renew');
  expect(status).toBe(1);
  expect(error).toMatch(/replica late was not renewed: its certificate expired.*barista invite/);
  expect((await signed('certs renew')).error).toMatch(/replica late was not renewed/);
  expect(error).toMatch(/replica lost was not renewed/);
  expect(await daysLeft(depot)).toBe(730);

  // It may have been the newest.
  writeFileSync(
    path('certs/replica-late.crt'),
    readFileSync(path('certs/replica-late.crt'), 'utf8').replace('MII', 'XII'),
  );
  expect(await signed('certs renew')).toMatchObject({ status: 2, error: expect.stringContaining('replica-late.crt') });
});
