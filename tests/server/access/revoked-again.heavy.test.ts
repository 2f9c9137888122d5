import { readdirSync, renameSync, rmSync } from 'node:fs';
import { expect, test } from 'vitest';
import { pageOf } from '../../support/as-printed.js';
import { invitedShop, valueAt } from './invited.js';
import { addressOf } from './shop.js';

const PATIENCE = { timeout: 60_000, interval: 200 };
const verdictsOf = ({ out }) => out.match(/^\w+ \w+/gm);

/** A till was stolen and replaced. The depot is then restored from a backup that was taken before, without the CA's revocations. */
async function restoredShop() {
  const shop = await invitedShop();
  const { path, local, open, depot, invite } = shop;
  const stolen = await invite('till', '--days 100', 'stolen.invite');
  await local(`backup night.backup --at ${addressOf(depot)} --tls-cert certs/replica-depot.crt --timeout 60s`);
  const next = await invite('till', '--replace', 'next.invite');
  await depot.close();
  expect(await local('restore night.backup --data-dir restored')).toMatchObject({ status: 0 });
  rmSync(path('certs/revocations.txt'));
  const tls = { cert: path('certs/replica-depot.crt') };
  const restored = await open({ id: 'depot', cluster: 'shop', dataDir: path('restored'), tls });

  const statusWith = async (file) =>
    (await local(`status --at ${addressOf(restored)} --tls-cert ${file} --timeout 60s`)).status;
  expect(await statusWith(stolen)).toBe(0);
  return { ...shop, restored, stolen, next, statusWith, signed: (words) => shop.signed(words, 'certs', restored) };
}

test('the command of the manual locks out the stolen key again, and not its replacement', async () => {
  const { local, open, restored, stolen, next, statusWith, signed } = await restoredShop();
  const [, words] = /After you \[restore an earlier backup.*?```bash\nbarista (.*?)\n/s.exec(
    pageOf('operate/security.md'),
  );

  for (let round = 0; round < 2; round++) {
    const result = await local(`${words.replace('$DEPOT', addressOf(restored))} --timeout 60s`);
    expect([result.status, verdictsOf(result)], result.error).toEqual([0, ['revoked till', 'kept till']]);
  }

  expect([await statusWith(stolen), await statusWith(next)]).toEqual([1, 0]);
  const till = await open({ join: next, peers: [addressOf(restored)] });
  await till.session().put('sale/2', 'tea');
  await expect.poll(() => valueAt(restored, 'sale/2'), PATIENCE).toBe('tea');
  expect(await signed('certs renew --wait')).toMatchObject({ status: 0 });
  expect([await statusWith(stolen), await statusWith(next)]).toEqual([1, 0]);
});

test('--keep names the replacement if a spare invitation is newer, and cannot name a revoked key', async () => {
  const { stolen, next, statusWith, signed } = await restoredShop();
  await signed('invite till --out spare.invite');

  expect(verdictsOf(await signed('certs revoke till --keep next.invite'))).toEqual([
    'revoked till',
    'kept till',
    'kept till',
  ]);
  expect(await signed('certs revoke till --keep stolen.invite')).toMatchObject({ status: 1, out: '' });
  expect(await signed('certs revoke till --keep certs/replica-depot.crt')).toMatchObject({ status: 2, out: '' });

  expect([await statusWith(stolen), await statusWith(next)]).toEqual([1, 0]);
});

test("a copy of the CA's directory that lacks the replacement claims no success, until it is named", async () => {
  const { stolen, next, path, statusWith, signed } = await restoredShop();
  rmSync(path('certs/issued'), { recursive: true });

  for (const id of ['till', 'tlil']) expect(await signed(`certs revoke ${id}`)).toMatchObject({ status: 1, out: '' });
  expect(await signed('certs revoke till --keep next.invite')).toMatchObject({ status: 0 });

  expect([await statusWith(stolen), await statusWith(next)]).toEqual([1, 0]);
});

test('an unused invitation does not take the place of the replacement', async () => {
  const { stolen, next, statusWith, signed } = await restoredShop();
  await signed('invite till --out spare.invite');

  expect(verdictsOf(await signed('certs revoke till'))).toEqual(['revoked till', 'kept till', 'kept till']);
  expect([await statusWith(stolen), await statusWith(next)]).toEqual([1, 0]);
});

test('without a replacement, the operator must say which key is in use', async () => {
  const { local, depot, invite, signed } = await invitedShop();
  const [first, second] = [
    await invite('till', '--days 100', 'first.invite'),
    await invite('till', '--days 100', 'second.invite'),
  ];
  const statusWith = async (file) =>
    (await local(`status --at ${addressOf(depot)} --tls-cert ${file} --timeout 60s`)).status;

  expect(await signed('certs revoke till')).toMatchObject({
    status: 2,
    out: '',
    error: expect.stringContaining('--keep'),
  });
  expect([await statusWith(first), await statusWith(second)]).toEqual([0, 0]);
  expect(await signed('certs revoke till --keep second.invite')).toMatchObject({ status: 0 });
  expect([await statusWith(first), await statusWith(second)]).toEqual([1, 0]);
});

test.each([
  ['keeps the second of two keys', 0, [1, 0]],
  ['does not choose among three', 2, [0, 0]],
])("with the CA's directory of release 0.7.0, it %s", async (_, status, admitted) => {
  const { stolen, next, path, statusWith, signed } = await restoredShop();
  if (status !== 0) await signed('invite till --out spare.invite');
  for (const name of readdirSync(path('certs/issued')))
    renameSync(path(`certs/issued/${name}`), path(`certs/issued/${name.replace(/\.[a-z]+\.crt$/, '.crt')}`));

  expect(await signed('certs revoke till')).toMatchObject({ status });
  expect([await statusWith(stolen), await statusWith(next)]).toEqual(admitted);
});
