import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { nameOf } from '../../../src/server/backup/folder.js';
import { openReplica } from '../../../src/server/library.js';
import { runHere } from '../../cli/here.js';
import { freshFolder } from '../../net/tls/certificates.js';

/** A shop with a nightly job. `start` runs its server on a directory, and `night` returns the name of the new backup. */
function shop() {
  const cwd = freshFolder();
  mkdirSync(join(cwd, 'daily'));
  const files = () => readdirSync(join(cwd, 'daily')).sort();
  let [server, nights] = [null, 0];
  onTestFinished(() => server?.close());
  const run = (line) => runHere(line.split(' '), { cwd });
  const backUp = (line) => run(`backup ${line} --at 127.0.0.1:${server.address.port}`);
  const start = async (dir, sale) => {
    await server?.close();
    server = await openReplica({ id: 'shop', listen: 0, dataDir: join(cwd, dir) });
    if (sale !== undefined) await server.session().put(sale, 'x');
  };
  const night = async (options = '') => {
    const { status, error } = await backUp(`daily --keep 2${options}`);
    expect(status).toBe(0);
    const name = nameOf('default-shop-', new Date(Date.UTC(2020, 0, ++nights)), false);
    renameSync(join(cwd, 'daily', files().at(-1)), join(cwd, 'daily', name));
    return { name, error };
  };
  return { cwd, files, run, backUp, start, night };
}

test.each([
  ['empty', undefined],
  ['new', 'sale/2'],
])('backups of an %s directory rotate among themselves, and `restore` asks for a file', async (_, sale) => {
  const { files, run, start, night } = shop();
  await start('volume', 'sale/1');
  const good = [await night(), await night()];
  await start('unmounted', sale);
  const later = [await night(), await night(), await night()];
  expect(files()).toEqual([...good, ...later.slice(1)].map(({ name }) => name));
  expect(later[2].error).toContain(good[1].name);

  const { status, error } = await run('restore daily --data-dir restored');
  expect(status).toBe(2);
  for (const { name } of [good[1], later[2]]) expect(error).toContain(name);
  expect(await run(`restore daily/${good[1].name} --data-dir restored`)).toMatchObject({ status: 0 });
});

test('backups of a restored directory displace the earlier ones', async () => {
  const { files, run, start, night } = shop();
  await start('first', 'sale/1');
  await night();
  await night();
  await run('restore daily --data-dir second');
  await start('second', 'sale/2');
  const later = [await night(), await night()];
  expect([files(), later[1].error]).toEqual([later.map(({ name }) => name), '']);
  expect(await run('restore daily --data-dir third')).toMatchObject({ status: 0 });
});

test('a file is replaced only by a backup of the same data', async () => {
  const { cwd, backUp, start } = shop();
  await start('volume', 'sale/1');
  for (let night = 0; night < 2; night++) expect(await backUp('last.backup')).toMatchObject({ status: 0 });
  const good = readFileSync(join(cwd, 'last.backup'));
  await start('unmounted');
  expect(await backUp('last.backup')).toMatchObject({
    status: 1,
    error: expect.stringContaining('ERR_CLUSTER_MISMATCH'),
  });
  expect(readFileSync(join(cwd, 'last.backup'))).toEqual(good);
});

test('rotation keeps a file that is cut or has another passphrase, and reads only the vector of the others', async () => {
  const { cwd, files, start, night } = shop();
  for (const name of ['old', 'new']) writeFileSync(join(cwd, name), `the ${name} passphrase`);
  const change = ({ name }, how) =>
    writeFileSync(join(cwd, 'daily', name), how(readFileSync(join(cwd, 'daily', name))));
  await start('volume', 'sale/1');
  const cut = await night();
  change(cut, (bytes) => bytes.subarray(0, -1));
  const sealed = await night(' --encrypt old');
  // The content of its first block begins after the magic bytes and the block's header.
  change(await night(), (bytes) => bytes.fill(0, 18, 22));
  const later = [await night(' --encrypt new'), await night(' --encrypt new'), await night(' --encrypt new')];
  expect(files()).toEqual([cut, sealed, ...later.slice(1)].map(({ name }) => name));
  expect(later[2].error).toContain(sealed.name);
});
