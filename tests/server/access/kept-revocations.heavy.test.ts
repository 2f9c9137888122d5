import { appendFileSync, copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { linesForKey } from '../../../src/server/access/revocations-file.js';
import { invitedShop } from './invited.js';
import { addressOf } from './shop.js';

/* A depot loses its disk after a theft. It gets its files from the CA's directory, and the stolen van calls first. */

async function robbedShop() {
  const shop = await invitedShop();
  const { path, local, open, signed, depot } = shop;
  const must = async (result) => {
    const { status, out, error } = await result;
    expect(status, error).toBe(0);
    return out;
  };
  await must(local('certs add certs replica van'));
  await must(signed('limit van --to van/'));
  for (const name of ['ann', 'bob', 'eve']) writeFileSync(path(name), await must(signed(`user add ${name} --read`)));
  await must(local(`backup night.backup --at ${addressOf(depot)} --tls-cert certs/replica-depot.crt --timeout 60s`));
  await must(signed('limit van --revoke'));

  /** Starts a replica with copies of some files of the CA's directory. */
  const start = (id, more = [], options = {}) => {
    const folder = path(`${id}-${more.length}`);
    mkdirSync(folder, { recursive: true });
    for (const name of ['ca.crt', `replica-${id}.crt`, `replica-${id}.key`, ...more])
      copyFileSync(path(`certs/${name}`), `${folder}/${name}`);
    return open({ id, cluster: 'shop', tls: { cert: `${folder}/replica-${id}.crt` }, ...options });
  };
  const admits = async (replica, credentials) =>
    (await local(`status --at ${addressOf(replica)} ${credentials} --timeout 60s`)).status === 0;
  return { ...shop, must, start, admits };
}

const VAN = '--tls-cert certs/replica-van.crt';
const tokenOf = (name) => `--tls-ca certs/ca.crt --token-file ${name}`;
const FILE = ['revocations.txt'];

test('an empty replica refuses the revoked van, by the file beside its certificate, and admits other replicas', async () => {
  const { local, start, admits } = await robbedShop();
  await local('certs add certs replica till');
  const depot = await start('depot', FILE);
  expect([await admits(depot, VAN), await admits(depot, '--tls-cert certs/replica-till.crt')]).toEqual([false, true]);
  expect(await admits(await start('depot'), VAN), 'files from before the theft cannot know').toBe(true);
});

test('files that are issued after the theft carry the revocation, also as PEM text', async () => {
  const { path, local, open, start, admits } = await robbedShop();
  await local('certs add certs replica spare');
  const [cert, key, ca] = ['replica-spare.crt', 'replica-spare.key', 'ca.crt'].map((name) =>
    readFileSync(path(`certs/${name}`), 'utf8').replaceAll('\n', '\r\n'),
  );
  const spares = [await start('spare'), await open({ id: 'spare', cluster: 'shop', tls: { cert, key, ca } })];
  for (const spare of spares) expect(await admits(spare, VAN)).toBe(false);
});

test('an invitation from a replica that knows less than the CA carries the revocation too', async () => {
  const { path, open, signed, must, start, admits } = await robbedShop();
  await must(signed('invite till --out till.invite', 'certs', await start('depot')));
  expect(await admits(await open({ join: path('till.invite'), peers: [] }), VAN)).toBe(false);
});

test('a restored replica refuses a removed user and a replaced token, and an empty one admits no user', async () => {
  const { path, local, signed, must, start, admits } = await robbedShop();
  await must(signed('user remove bob'));
  writeFileSync(path('ann-2'), await must(signed('user change ann --new-token')));
  await must(local('restore night.backup --data-dir restored'));
  const restored = await start('depot', FILE, { dataDir: path('restored') });
  const admitted = [];
  for (const name of ['bob', 'ann', 'ann-2', 'eve']) admitted.push(await admits(restored, tokenOf(name)));
  expect(admitted).toEqual([false, false, true, true]);
  expect([await admits(restored, VAN), await admits(await start('depot', FILE), tokenOf('ann-2'))]).toEqual([
    false,
    false,
  ]);
});

test('a replaced key is refused, and its successor admitted', async () => {
  const { invite, start, admits } = await robbedShop();
  const [stolen, next] = [await invite('till', '--days 9', 'stolen'), await invite('till', '--replace', 'next')];
  const depot = await start('depot', FILE);
  expect([await admits(depot, `--tls-cert ${stolen}`), await admits(depot, `--tls-cert ${next}`)]).toEqual([
    false,
    true,
  ]);
});

test('a new cluster with the same CA can lift a revocation, and add a removed user again', async () => {
  const { path, signed, must, start, admits } = await robbedShop();
  await must(signed('user remove bob'));
  const fresh = await start('depot', FILE);
  await must(signed('limit van --lift', 'certs', fresh));
  writeFileSync(path('bob'), await must(signed('user add bob --read', 'certs', fresh)));
  expect([await admits(fresh, VAN), await admits(fresh, tokenOf('bob'))]).toEqual([true, true]);
});

test('a lifted revocation leaves the file', async () => {
  const { signed, must, start, admits } = await robbedShop();
  await must(signed('limit van --lift'));
  expect(await admits(await start('depot', FILE), VAN)).toBe(true);
});

test('any signed change records the revocations that the file lacks, as after an upgrade', async () => {
  const { path, signed, must, start, admits } = await robbedShop();
  rmSync(path('certs/revocations.txt'));
  await must(signed('user list'));
  expect(existsSync(path('certs/revocations.txt'))).toBe(false);
  await must(signed('user reissue'));
  expect(await admits(await start('depot', FILE), VAN)).toBe(false);
});

test('a directory that cannot be written does not stop a revocation, and is reported', async () => {
  const { path, signed, depot, admits } = await robbedShop();
  mkdirSync(path('certs/revocations.txt.new/taken'), { recursive: true });
  expect(await signed('user remove bob')).toMatchObject({
    status: 0,
    error: expect.stringContaining('lacks the latest'),
  });
  expect(await admits(depot, tokenOf('bob'))).toBe(false);
});

test('a damaged file stops the start, and a long one is cut at a line for a key file', async () => {
  const { path, start } = await robbedShop();
  const line = readFileSync(path('certs/revocations.txt'), 'utf8');
  const lineOf = (name) => `Barista record: ${btoa(`${JSON.stringify({ kind: 'user', name, version: 1 })}\nAA==`)}\n`;
  appendFileSync(path('certs/revocations.txt'), Array.from({ length: 9_000 }, (_, i) => lineOf(`user-${i}`)).join(''));
  const { text, isComplete } = linesForKey(path('certs'));
  expect([isComplete, text.startsWith(line), text.endsWith('\n'), text.length <= 524_289]).toEqual([
    false,
    true,
    true,
    true,
  ]);

  for (const length of [60, line.length - 20]) {
    writeFileSync(path('certs/revocations.txt'), line.slice(0, length));
    await expect(start('depot', FILE)).rejects.toMatchObject({ code: 'ERR_OPTION', message: /damaged revocation/ });
  }
});
