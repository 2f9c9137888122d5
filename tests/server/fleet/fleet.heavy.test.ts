import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { DAY_MS, daysLeft, invitedShop, valueAt } from '../access/invited.js';
import { addressOf } from '../access/shop.js';

const NOWHERE = '127.0.0.1:1';
const PATIENCE = { timeout: 60_000, interval: 500 };
const codesOf = (replica) => async () => (await replica.status()).noticeCodes ?? [];

async function fleetOf({ local }, at, cert = 'certs/replica-depot.crt') {
  const { status, out } = await local(`fleet --json --at ${addressOf(at)} --tls-cert ${cert} --timeout 60s`);
  const rows = out
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line));
  const short = (row) => ({
    ...row,
    days: Math.round((row.certificatesEnd - Date.now()) / DAY_MS),
    codes: row.notices.map(({ code }) => code),
  });
  return { status, ...Object.fromEntries(rows.map((row) => [row.id, short(row)])) };
}

test('a member two links away and behind NAT is listed and renewed, and is remembered when it is off', async () => {
  const shop = await invitedShop();
  const { path, open, depot, signed, invite, joinAs } = shop;
  const van = await joinAs('van', { advertise: NOWHERE, dataDir: path('van') });
  const till = await joinAs('till', { join: await invite('till', '--days 20 --to till/') });
  await expect
    .poll(() => fleetOf(shop, van, 'van.invite'), PATIENCE)
    .toMatchObject({
      status: 1,
      van: { days: 100 },
      till: {
        state: 'connected',
        release: expect.stringMatching(/^\d/),
        days: 20,
        behindMs: 0,
        codes: ['certificate'],
      },
    });
  expect(await fleetOf(shop, till, 'till.invite')).toEqual({ status: 2 });

  expect(await signed('certs renew --wait')).toMatchObject({ status: 0 });
  expect(await daysLeft(van)).toBe(730);
  await expect.poll(() => fleetOf(shop, van, 'van.invite'), PATIENCE).toMatchObject({ status: 0, till: { days: 730 } });

  await till.close();
  const late = await signed('certs renew --days 900 --wait --replication-timeout 2s');
  expect(late).toMatchObject({ status: 1, error: expect.stringContaining('replica till has not adopted') });
  const off = { status: 1, till: { state: 'absent', days: 730, codes: ['absent'] } };
  await expect.poll(() => fleetOf(shop, van, 'van.invite'), PATIENCE).toMatchObject(off);

  await Promise.all([van.close(), depot.close()]);
  const again = await open({ join: path('van.invite'), dataDir: path('van') });
  const remembered = await fleetOf(shop, again, 'van.invite');
  expect(remembered).toMatchObject({ ...off, depot: { state: 'absent' } });
  expect(remembered.till.behindMs).toBeGreaterThan(0);

  await again.close();
  writeFileSync(path('van/fleet.json'), '{"savedAt":1,"attested":[],"records":[{"author":5}]}');
  const damaged = await open({ join: path('van.invite'), dataDir: path('van') });
  expect(await fleetOf(shop, damaged, 'van.invite')).toMatchObject({ status: 1, till: { release: null } });
});

test('--replace cuts off a connected key at each replica, and at one that has never synced', async () => {
  const { open, depot, invite, joinAs } = await invitedShop();
  const annex = await joinAs('annex');
  const stolen = await joinAs('till', { peers: [addressOf(annex)] });
  const next = await invite('till', '--replace', 'next.invite');
  for (const replica of [annex, stolen]) await expect.poll(codesOf(replica), PATIENCE).toContain('rejected');

  await depot.session().put('secret', 'new');
  const fresh = await joinAs('till', { join: next, peers: [addressOf(annex)] });
  expect(await valueAt(fresh, 'secret')).toBe('new');
  expect(await valueAt(stolen, 'secret')).toBeUndefined();

  const file = await invite('late');
  await depot.close();
  const late = await open({ join: file, peers: [addressOf(stolen)] });
  await expect.poll(async () => `${(await late.status()).notices}`, PATIENCE).toContain('--replace');
});

test('two keys in use are a notice until they are replaced, and a new file on the same machine is none', async () => {
  const { path, open, depot, invite, joinAs } = await invitedShop();
  const till = await joinAs('till');
  cpSync(path('till.invite'), path('lost.invite'));
  cpSync(await invite('till', '--days 200', 'next.invite'), path('till.invite'));
  await till.close();
  await joinAs('till', { join: path('till.invite') });
  expect(await codesOf(depot)()).not.toContain('two-keys');

  await open({ join: path('lost.invite') });
  await expect.poll(codesOf(depot), PATIENCE).toContain('two-keys');
  await invite('till', '--replace', 'third.invite');
  expect(await codesOf(depot)()).not.toContain('two-keys');
});

test("a user's certificate is announced, but not to other users, until the advice is followed", async () => {
  const { path, local, depot, signed } = await invitedShop();
  const statusAs = (name) => local(`status --at ${addressOf(depot)} --tls-cert certs/user-${name}.crt --timeout 60s`);
  for (const [name, days] of [
    ['checkout', 10],
    ['ben', 31],
  ]) {
    await local(`certs add certs user ${name} --days ${days}`);
    await signed(`user add ${name} --read --no-token`);
  }
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  await statusAs('checkout');
  expect(await statusAs('ben')).toMatchObject({ status: 0, error: '', out: expect.not.stringContaining('checkout') });
  expect(await codesOf(depot)()).toEqual(['user-certificate']);

  for (const end of ['crt', 'key']) rmSync(path(`certs/user-checkout.${end}`));
  await local('certs add certs user checkout');
  expect(await statusAs('checkout')).toMatchObject({ status: 0, error: '' });
  expect(await codesOf(depot)()).toEqual([]);
  expect(warn.mock.calls).toMatchObject([[expect.stringContaining('user checkout'), { code: 'BARISTA_CERTIFICATE' }]]);
});
