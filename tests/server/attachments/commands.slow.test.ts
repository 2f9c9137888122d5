import { once } from 'node:events';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { CLI } from '../../support/barista.js';
import { codeOf } from '../access/shop.js';
import {
  at,
  client,
  contentsIn,
  expectBytes,
  failureOf,
  folder,
  MIB,
  noise,
  photos,
  replica,
  until,
} from './support.js';

const barista = (words, options = {}) => execa(process.execPath, [CLI, ...words], { reject: false, ...options });

async function server(program, words) {
  const child = execa(process.execPath, [program, 'server', '--port', '0', ...words], { reject: false });
  const kill = async () => {
    child.kill('SIGKILL');
    await child;
  };
  onTestFinished(kill);
  const announced = JSON.parse((await once(child.stdout, 'data')).toString());
  return { address: { port: announced.port }, announced, kill };
}

test('the command puts, lists, gets and deletes, and resumes a download', async () => {
  const cwd = folder();
  const a = await replica('a');
  const run = (words, options) => barista(['attachment', ...words, '--at', at(a)], { cwd, ...options });
  const bytes = noise(MIB + 9);
  writeFileSync(join(cwd, 'cake.jpg'), bytes);
  const { stdout: hash } = await run(['put', 'photo/7', 'cake.jpg', '--type', 'image/jpeg']);
  expect((await run(['put', 'photo/8', '-'], { input: bytes })).stdout).toBe(hash);
  await a.session().put('photo/note', 'text');
  expect((await run(['list', 'photo/'])).stdout).toBe(
    'photo/7\t1048585\timage/jpeg\nphoto/8\t1048585\tapplication/octet-stream',
  );
  const part = join(cwd, `copy.jpg.${hash.slice(0, 12)}.part`);
  writeFileSync(part, bytes.subarray(0, 1_000));
  await run(['get', 'photo/7', 'copy.jpg']);
  expectBytes(readFileSync(join(cwd, 'copy.jpg')), bytes);
  expect(existsSync(part)).toBe(false);
  expectBytes((await run(['get', 'photo/8'], { encoding: 'buffer', stripFinalNewline: false })).stdout, bytes);
  await run(['delete', 'photo/7']);
  expect(await run(['get', 'photo/7'])).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('ERR_KEY') });
  expect((await run(['put', 'photo/9', 'none.jpg'])).stderr).toContain('cannot read none.jpg: no such file');
});

test('a backup restores the content, and reports what the replica did not have', async () => {
  const cwd = folder();
  const target = await replica('a');
  const store = photos(target);
  await store.put('big', noise(3 * MIB + 1));
  await store.put('same', noise(3 * MIB + 1));
  await store.put('empty', noise(0));
  await store.references.put('absent', await store.references.get('big'));
  const backup = await barista(['backup', 'a.backup', '--at', at(target)], { cwd });
  expect(backup.stdout).toContain('attachments 2 3145729\nattachments-missing 1');
  expect(backup.stderr).toContain('omits the content of 1 attachment');
  expect(backup.exitCode).toBe(3);
  expect((await barista(['backup', '--verify', 'a.backup'], { cwd })).stdout).toContain('attachments 2 3145729');
  expect((await barista(['restore', 'a.backup', '--data-dir', 'restored'], { cwd })).stdout).toContain('attachments 2');
  const restored = photos(await replica('a', { dataDir: join(cwd, 'restored') }));
  for (const key of ['big', 'same']) expectBytes(await (await restored.get(key)).bytes(), noise(3 * MIB + 1));
  expect((await restored.get('empty')).size).toBe(0);
  expect(await failureOf(await restored.get('absent'))).toMatchObject({ code: 'ERR_NO_CONTENT' });
});

test('a bundle carries the reference, and the content follows over a link', async () => {
  const [path, dataDir] = [join(folder(), 'bundle'), folder()];
  const a = await replica('a');
  await photos(a).put('1', noise(100));
  await a.exportBundle(path);
  const b = await replica('b', { dataDir });
  await b.importBundle(path);
  expect(await failureOf(await photos(b).get('1'))).toMatchObject({ code: 'ERR_NO_CONTENT' });
  expect((await barista(['link', `a=${at(a)}`, '--at', at(b)])).exitCode).toBe(0);
  await until(() => contentsIn(dataDir).length === 1);
});

test('verify repairs content from a peer, and fails for content that no replica has', async () => {
  const dirs = [folder(), folder()];
  const a = await replica('a', { dataDir: dirs[0] });
  await replica('b', { dataDir: dirs[1], peers: [at(a)] });
  await photos(a).put('1', noise(MIB));
  await until(() => contentsIn(dirs[1]).length === 1);
  const [one, other] = dirs.map((dir) => join(dir, 'attachments', contentsIn(dir)[0]));
  writeFileSync(one, 'rot', { flag: 'r+' });
  expect(await barista(['verify', '--at', at(a)])).toMatchObject({
    exitCode: 0,
    stdout: expect.stringContaining('attachments 1\nequal'),
  });
  expectBytes(readFileSync(one), noise(MIB));
  for (const path of [one, other]) rmSync(path);
  const { exitCode, stdout } = await barista(['verify', '--at', at(a), '--replication-timeout', '300ms', '--json']);
  expect([exitCode, JSON.parse(stdout)]).toMatchObject([
    1,
    { result: 'different', noContent: [{ key: 'photo/1' }, { key: 'photo/1' }] },
  ]);
});

test('a killed server keeps acknowledged content and the start of an upload, and exports their metrics', async () => {
  const words = ['--id', 'a', '--data-dir', folder(), '--metrics-port', '0', '--attachment-grace', '2d'];
  const first = await server(CLI, words);
  const store = photos(await client(first));
  await store.put('1', noise(MIB));
  const onProgress = (done) => done > MIB && void first.kill();
  expect(await codeOf(store.put('2', noise(16 * MIB, 2), { onProgress, timeoutMs: 2_000 }))).toMatch(
    /ERR_(CONN|TIMEOUT)/,
  );
  const second = await server(CLI, words);
  const again = photos(await client(second));
  const progress = [];
  await again.put('2', noise(16 * MIB, 2), { onProgress: (done) => progress.push(done) });
  expect(progress[0]).toBeGreaterThan(MIB);
  expectBytes(await (await again.get('1')).bytes(), noise(MIB));
  const metrics = await (await fetch(`http://127.0.0.1:${second.announced.metricsPort}/metrics`)).text();
  for (const line of ['attachments 2', `attachment_bytes ${17 * MIB}`, 'attachments_missing 0']) {
    expect(metrics).toContain(`\nbarista_${line}\n`);
  }
});
