/**
 * `tour.mjs DIR` uses each feature that touches files, threads or child processes, in the library and on the command line.
 * It keeps its files in DIR. A module that NODE_OPTIONS preloads may print anything.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { openReplica } from 'barista';
import { connect } from 'barista/client';
import { openDevice } from 'barista/device';

const folder = resolve(process.argv[2]);
// The commands run in DIR.
const nodeOptions = process.execArgv.map((word) => (word.startsWith('./') ? resolve(word) : word));
const require = createRequire(import.meta.url);
const CLI = join(dirname(require.resolve('barista/package.json')), require('barista/package.json').bin.barista);

const start = (words) => spawn(process.execPath, [...nodeOptions, CLI, ...words], { cwd: folder });

/** Runs a command, and resolves to its output. */
async function barista(line, input = '', ...more) {
  const child = start([...line.split(' '), ...more]);
  child.stdin.end(input);
  const [output, errors, [status]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')]);
  assert.equal(status, 0, `barista ${line}: ${errors}`);
  return output;
}

/** Runs a command until it prints a match, and passes that to `use`. */
async function running(line, pattern, use) {
  const child = start(line.split(' '));
  const [errors, exited] = [text(child.stderr), once(child, 'exit')];
  try {
    for await (const printed of createInterface(child.stdout)) {
      const found = pattern.exec(printed);
      if (found !== null) return await use(found[0]);
    }
    assert.fail(`barista ${line}: ${await errors}`);
  } finally {
    child.kill();
    await exited;
  }
}

const options = { id: 'till', listen: 0, web: 0, group: 'shop', sql: true, dataDir: join(folder, 'till') };
const replica = await openReplica(options);
const address = `127.0.0.1:${replica.address.port}`;
const at = `--at ${address}`;
await replica.session().collection('').put('menu', 'tea');
await replica
  .session()
  .attachments('photo/')
  .put('1', new Blob(['pixels']));

const device = await openDevice({ name: 'pad', user: 'ana', servers: [replica.web], dataDir: join(folder, 'pad') });
await (await device.collection('').put('order', 'mocha')).accepted();
await device.logout();

const client = await connect({ endpoints: [address] });
await client.initGroup();
const database = client.group.sql('shop');
await database.exec('create table t (n); insert into t values (7)');
await database.backup(join(folder, 'shop.db'));
await barista(`sql copy ${at} -c`, readFileSync(join(folder, 'shop.db')), '.restore -');
assert.match(await barista(`sql copy ${at} -c .dump`), /VALUES\(7\)/);
await client.close();

writeFileSync(join(folder, 'cake.jpg'), 'cake');
await barista(`attachment put photo/2 cake.jpg ${at}`);
await barista(`attachment get photo/2 copy.jpg ${at}`);
assert.equal(readFileSync(join(folder, 'copy.jpg'), 'utf8'), 'cake');
await barista(`export all.bundle ${at}`);
await barista(`dump all.csv --prefix menu ${at}`);
await barista(`backup all.backup ${at}`);
await running(`console --port 0 ${at}`, /http:\/\/\S+/, async (url) =>
  assert.match(await (await fetch(url)).text(), /<script/),
);
await replica.close();

await barista('backup all.backup --verify');
await barista('restore all.backup --data-dir restored');
await barista('repair till');
await running('cluster 2 --data-dir cluster --json', /(?<="replicas".*)127\.0\.0\.1:\d+/, async (first) => {
  await barista(`import - --at ${first}`, readFileSync(join(folder, 'all.bundle')));
  await barista(`load all.csv --at ${first}`);
  assert.match(await barista(`get order --at ${first}`), /mocha/);
});
writeFileSync(join(folder, 'script.txt'), 'joinServer s\njoinClient c s\nput c key espresso\nget c key\n');
assert.match(await barista('master script.txt'), /key:espresso/);
await barista('sim --seeds 1 --replicas 2 --clients 1 --hours 0.01');
console.log('the tour is complete');
