import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { openReplica } from '../../src/server/library.js';
import { MISSING } from '../group/postgres/installed.js';
import { blocksOf, pageOf, runAsPrinted } from '../support/as-printed.js';
import { CLI } from '../support/barista.js';
import { freePort } from '../support/ports.js';
import { PostgresServer, sql } from './postgres-server.js';
import { Daemon, hub } from './processes.js';
import { until } from './until.js';

function newFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-hub-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

test('an unreachable engine is named without its password', async () => {
  const { exitCode, stderr } = await hub(`postgres://hub:secret@127.0.0.1:${await freePort()}/chain`, ['status']);
  expect([exitCode, stderr]).toEqual([1, expect.stringMatching(/ERR_ENGINE.*ECONNREFUSED/)]);
  expect(stderr).not.toContain('secret');
});

test('without the MongoDB driver, the message names the install command', async () => {
  const [folder, root] = [newFolder(), join(dirname(CLI), '../../..')];
  cpSync(dirname(CLI), join(folder, 'dist/src/bin'), { recursive: true });
  cpSync(join(root, 'package.json'), join(folder, 'package.json'));
  mkdirSync(join(folder, 'node_modules'));
  for (const name of readdirSync(join(root, 'node_modules')).filter((one) => one !== 'mongodb')) {
    symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name));
  }
  const words = ['dist/src/bin/main.cjs', 'hub', 'init', '--engine', `mongodb://127.0.0.1:${await freePort()}/chain`];
  expect((await execa(process.execPath, words, { cwd: folder, reject: false })).stderr).toContain(
    'npm install mongodb',
  );
});

test('a replica without a hub loads neither its WebSocket library nor a driver', async () => {
  const program = `
    const { openReplica } = await import('barista');
    await (await openReplica({ id: 'till' })).close();
    const { cache } = (await import('node:module')).createRequire(import.meta.url);
    console.log(JSON.stringify(Object.keys(cache).filter((path) => /node_modules.(?:ws|pg|mongodb)\\b/.test(path))));`;
  const { stdout } = await execa(process.execPath, ['--input-type=module', '-e', program], { cwd: dirname(CLI) });
  expect(stdout).toBe('[]');
});

test.each([
  [{ hub: 'hub:7080', hubToken: 't' }, 'hub must be an array'],
  [{ hub: ['hub'], hubToken: 't' }, 'is not the address of a hub worker'],
  [{ hub: ['127.0.0.1:1'] }, 'a site needs a token'],
  [{ hub: ['127.0.0.1:1'], hubToken: 'a\nb' }, 'the hub token is malformed'],
  [{ hubToken: 't' }, 'hubToken and hubCa require hub'],
])('openReplica rejects %j', async (options, message) => {
  await expect(openReplica({ id: 'till', ...options })).rejects.toMatchObject({
    code: 'ERR_OPTION',
    message: expect.stringContaining(message),
  });
});

describe.skipIf(MISSING !== null)('barista hub', () => {
  let server = null;
  beforeAll(async () => {
    server = await PostgresServer.start();
  });
  afterAll(() => server?.end());

  test('the first try of docs/start/scaling.md runs as printed', async () => {
    const { status, errors } = await runAsPrinted(blocksOf(pageOf('start/scaling.md')).join(''), { isShared: true });
    expect(status, errors).toBe(0);
  });

  test('a site is added, fed, monitored, restored and revoked', async () => {
    const [url, folder] = [await server.newDatabase(), newFolder()];
    const run = (line, options) => hub(url, line.split(' '), { cwd: folder, ...options });
    const fails = async (line, status, message) =>
      expect(await run(line)).toMatchObject({ exitCode: status, stderr: expect.stringContaining(message) });
    await fails('serve --port 0', 1, 'Run `barista hub init` first');
    await run('init');
    const { stdout: hubToken } = await run('add shop --feeds all,north');
    await Promise.all([
      fails('add shop', 1, 'already registered'),
      fails('put --feed nort a 1', 1, 'north'),
      fails('get nobody a', 1, 'the hub has no site "nobody"'),
      fails('get shop a', 1, 'ERR_KEY'),
      fails('reset shop', 2, 'Add --yes'),
      fails('remove shop', 2, 'Add --yes'),
      fails('forget shop till', 1, 'has no replica'),
      fails('status --port 1', 2, 'hub status has no option --port'),
    ]);
    expect(await run('status --behind 1h')).toMatchObject({
      exitCode: 1,
      stdout: expect.stringMatching(/shop +never +never +- +all, north/),
    });

    writeFileSync(join(folder, 'prices.csv'), 'key,value\nprice/tea,1\nprice/tea,2\nprice/milk,1\n');
    expect((await run('load prices.csv')).stdout).toBe('sent 2 entries to the feed all');
    const list = Array.from({ length: 3_000 }, (_, i) => `price/${i === 2_498 ? 'caf\xe9' : i};2,40\r\n`);
    writeFileSync(join(folder, 'sheet.csv'), `article;price\r\nprice/tea;3\r\n${list.join('')}`, 'latin1');
    const sheet = 'load sheet.csv --key article --value price';
    expect(await run(sheet)).toMatchObject({
      stderr: expect.stringMatching(/line 2501.*--encoding.*Nothing was sent/s),
    });
    const { stdout: differences, stderr: deletes } = await run(`${sheet} --encoding windows-1252 --replace --dry-run`);
    expect(deletes).toMatch(/--replace deletes .* of the feed all.*\n {2}"/);
    expect(differences.split('\n')).toEqual(
      expect.arrayContaining([
        '~ "price/tea" "2" -> "3"',
        '+ "price/café" "2,40"',
        '- "price/milk" "1"',
        'would send 3,002 entries to the feed all, 1 of them deletes',
      ]),
    );
    expect((await run('load prices.csv')).stdout).toBe('sent 0 entries to the feed all, 2 unchanged');
    writeFileSync(join(folder, 'doubtful.csv'), 'key,value\nprice/tea,2\nprice/jam,\nprice/tea,9\nprice/ham,\n');
    expect((await run('load doubtful.csv --dry-run')).stderr.trim().split('\n')).toEqual([
      'barista: line 3: the key "price/jam" has an empty value (2 such entries)',
      'barista: line 4: the key "price/tea" occurs again, and its last value counts',
    ]);
    writeFileSync(join(folder, 'empty.csv'), 'key,value\n');
    await fails('load empty.csv --replace', 2, 'would delete all keys');
    await Promise.all([run('delete price/milk'), run('put --feed north notice -', { input: 'closed\non Monday' })]);
    const worker = await new Daemon(['hub', 'serve', '--engine', url, '--port', '0', '--metrics-port', '0']).start();
    const till = await openReplica({ id: 'till', cluster: 'shop', history: 'whole', hub: [worker.at], hubToken });
    onTestFinished(() => till.close());
    await till.session().increment('sold', 3);
    const metrics = () =>
      fetch(`http://127.0.0.1:${worker.said.metricsPort}/metrics`).then((response) => response.text());
    const count = 'select count(*)::int from hub.values';
    await until('the site has sent all', async () => (await sql(url, count))[0].count === 3);
    await until('the site has no backlog', async () =>
      (await metrics()).includes('barista_hub_site_backlog{site="shop"} 0'),
    );
    expect(Number(/^barista_hub_rows_total (\d+)$/m.exec(await metrics())[1])).toBeGreaterThanOrEqual(3);
    expect((await run('get shop notice')).stdout).toBe('closed\non Monday');
    await until('the site is caught up', async () =>
      expect(await run('status --behind 1h')).toMatchObject({ exitCode: 0, stdout: '' }),
    );
    expect(JSON.parse((await run('status --json')).stdout)).toMatchObject({
      site: 'shop',
      replica: 'till',
      backlog: 0,
      feeds: { all: true, north: true },
      problem: null,
      replicas: [{ replica: 'till', backlog: 0 }],
    });
    await till.close();

    const { stdout } = await run('restore shop --id new-till --data-dir data');
    expect(stdout).toMatch(
      /^Restored 3 keys of site shop.*\n {2}barista server --id new-till --cluster shop --data-dir data --history whole$/,
    );
    await fails('restore shop --id new-till --data-dir data', 2, 'already contains the data of a replica');
    await run('revoke shop');
    const restored = await openReplica({
      id: 'new-till',
      cluster: 'shop',
      history: 'whole',
      dataDir: join(folder, 'data'),
      hub: [worker.at],
      hubToken,
    });
    onTestFinished(() => restored.close());
    expect(await restored.session().get('sold')).toMatchObject({ value: '3' });
    await until('the replica shows the refusal', async () =>
      (await restored.status()).notices.join().includes('does not accept these credentials'),
    );
    expect((await run('rename shop closed')).exitCode).toBe(0);
    expect((await run('get closed sold')).stdout).toBe('3');
    expect((await run('remove closed --yes')).exitCode).toBe(0);
    expect([(await run('status')).stdout, (await sql(url, count))[0].count]).toEqual(['', 0]);
  });
});
