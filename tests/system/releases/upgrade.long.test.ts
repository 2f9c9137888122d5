import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createConnection, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { gunzipSync } from 'node:zlib';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { initFolder } from '../../../src/net/tls/authority.js';
import { runHere } from '../../cli/here.js';
import { CLI } from '../../support/barista.js';
import { folderInPackage } from '../../support/package-folder.js';
import { freePort } from '../../support/ports.js';
import {
  releaseWithFormat3,
  releaseWithFormat5,
  releaseWithFormat6,
  releaseWithFormat7,
  releaseWithGroups,
  releaseWithHeldSnapshots,
  releaseWithSkips,
} from './released.js';

/*
 * A cluster of release 0.1.0 that is upgraded, one replica after the other, while clients write. `release-0.1.0/barista.mjs.gz` is the
 * release's command line, src/cli/main.ts, as esbuild puts it into one file (--bundle --packages=external --format=esm --minify
 * --keep-names), without what simulates. It logs with pino.
 */

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const PATIENCE_MS = 120_000;

/** The program of the release. It is put where it finds its dependencies. */
function releasedProgram() {
  const program = join(folderInPackage('7de097f'), 'barista.mjs');
  writeFileSync(program, gunzipSync(readFileSync(join(ROOT, 'tests/system/releases/release-0.1.0/barista.mjs.gz'))));
  return program;
}

async function start(program, id, port, dataDir, peers, options = []) {
  const words = [
    '--id',
    id,
    '--port',
    `${port || (await freePort())}`,
    '--data-dir',
    dataDir,
    ...peers.flatMap((peer) => ['--peer', peer]),
    ...options,
  ];
  const server = execa(process.execPath, [program, 'server', ...words], { reject: false, stderr: 'ignore' });
  onTestFinished(async () => {
    server.kill('SIGKILL');
    await server;
  });
  const lines = createInterface({ input: server.stdout });
  const [line] = await once(lines, 'line', { signal: AbortSignal.timeout(PATIENCE_MS) });
  expect(JSON.parse(line)).toMatchObject({ event: 'listening' });
  return { server, id, dataDir, port: JSON.parse(line).port };
}

const at = ({ port }) => `127.0.0.1:${port}`;
const peerOf = (replica) => `${replica.id}=${at(replica)}`;

test('release 0.1.0 takes a signed bundle like any other', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-upgrade-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const released = releasedProgram();
  const [from, to] = [
    await start(CLI, 'a', 0, join(folder, 'a'), []),
    await start(released, 'b', 0, join(folder, 'b'), []),
  ];
  initFolder(join(folder, 'certs'), 'default', [{ kind: 'user', name: 'ann' }], 365);
  await runHere(['put', 'k', 'v', '--at', at(from)]);
  const bundle = join(folder, 'bundle');
  const made = await runHere(['export', bundle, '--sign', join(folder, 'certs/user-ann.crt'), '--at', at(from)]);
  expect(made).toMatchObject({ status: 0, error: '' });
  const { stdout } = await execa(process.execPath, [released, 'import', bundle, '--at', at(to)]);
  expect(stdout).toMatch(/^from a#\d+\nentries 1$/);
  expect((await runHere(['get', 'k', '--at', at(to)])).out).toBe('v\n');
});

test.each([
  ['release 0.1.0', releasedProgram],
  ['release c795b88', releaseWithGroups],
  ['release 63b92299', releaseWithFormat3],
  ['release 0.3.0', releaseWithSkips],
  ['release 0.4.0', releaseWithFormat5],
  ['release 0.5.0', releaseWithFormat6],
  ['release 0.6.0', releaseWithHeldSnapshots],
  ['release 0.7.0', releaseWithFormat7],
  ['this version', () => CLI],
])('from %s loses nothing, and no client notices', async (_, programOf) => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-upgrade-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const released = programOf();
  const replicas = [];
  for (const id of ['a', 'b', 'c']) {
    replicas.push(await start(released, id, 0, join(folder, id), replicas.map(peerOf)));
  }

  const client = await connect({ endpoints: replicas.map(at) });
  onTestFinished(() => client.close());
  const holdFrom = Date.now();
  await client.session().put('hold', 'x', { ttlMs: 3_600_000 });
  const holdTo = Date.now();
  const written = [];
  let isOver = false;
  const writers = ['x', 'y', 'z'].map(async (name) => {
    const session = client.session();
    for (let i = 0; !isOver; i++) {
      await session.put(`${name}/${i}`, `value ${i}`);
      await session.increment(`count/${name}`, 1);
      written.push(`${name}/${i}`);
      await delay(5);
    }
  });
  const count = async (more) => expect.poll(() => written.length, { timeout: PATIENCE_MS }).toBeGreaterThan(more);
  await count(20);

  for (const [i, { id, server, port, dataDir }] of replicas.entries()) {
    server.kill('SIGTERM');
    expect((await server).exitCode).toBe(0);
    const others = replicas.filter((other) => other.id !== id);
    replicas[i] = await start(CLI, id, port, dataDir, others.map(peerOf));
    await count(written.length + 20);
    if (i !== 1 || programOf !== releasedProgram) continue;
    const { status, error } = await runHere(['verify', '--at', at(replicas[0])]);
    expect([status, error]).toEqual([
      2,
      expect.stringMatching(/^barista: skipped replica c#\d+: .*\n {2}It runs an earlier version/),
    ]);
  }
  isOver = true;
  await Promise.all(writers);

  const verified = await runHere(['verify', '--patience', '30s', '--at', at(replicas[0])]);
  expect(verified).toMatchObject({ status: 0, out: expect.stringMatching(/^equal up to /m) });
  for (const replica of replicas) {
    const { out } = await runHere(['store', '--at', at(replica)]);
    const store = new Map(
      out
        .trimEnd()
        .split('\n')
        .map((line) => line.split(':')),
    );
    expect(written.filter((key) => !store.has(key))).toEqual([]);
    const { until } = JSON.parse((await runHere(['get', 'hold', '--json', '--at', at(replica)])).out);
    expect(Date.parse(until) - 3_600_000).toSatisfy((time) => holdFrom <= time && time <= holdTo + 1);
    for (const name of ['x', 'y', 'z']) {
      expect(store.get(`count/${name}`)).toBe(`${written.filter((key) => key.startsWith(name)).length}`);
    }
  }
});

/** A link to a replica that is cut, and stays so, once that has sent `bytesLeft` bytes. */
async function meteredLink({ id, port }) {
  const link = { id, port: 0, bytesLeft: Number.POSITIVE_INFINITY };
  const relay = createServer((near) => {
    if (link.bytesLeft <= 0) return void near.destroy();
    const far = createConnection(port, '127.0.0.1');
    near.on('error', () => undefined).on('close', () => far.destroy());
    far.on('error', () => undefined).on('close', () => near.end());
    near.pipe(far);
    far.on('data', (bytes) => {
      link.bytesLeft -= bytes.length;
      if (link.bytesLeft > 0) near.write(bytes);
      else far.destroy();
    });
  });
  onTestFinished(() => void relay.close());
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  link.port = relay.address().port;
  return link;
}

// Release 0.6.0 holds a snapshot in memory. After two restarts have discarded one, it merges the pages as they arrive.
// Release 0.7.0 stores the pages of a snapshot, and shows the beginning of a log.
test.each([
  { what: 'a log', from: '0.6.0', isSnapshot: false, visits: 1, sender: '0.6.0' },
  { what: 'a log', from: '0.6.0', isSnapshot: false, visits: 1, sender: 'this version' },
  { what: 'a held snapshot', from: '0.6.0', isSnapshot: true, visits: 1, sender: 'this version' },
  { what: 'a merged snapshot', from: '0.6.0', isSnapshot: true, visits: 3, sender: '0.6.0', shows: 'yes\n' },
  { what: 'a merged snapshot', from: '0.6.0', isSnapshot: true, visits: 3, sender: 'this version', shows: 'yes\n' },
  { what: 'a log', from: '0.7.0', isSnapshot: false, visits: 1, sender: '0.7.0', shows: 'yes\n' },
  { what: 'a log', from: '0.7.0', isSnapshot: false, visits: 1, sender: 'this version', shows: 'yes\n' },
  { what: 'a snapshot', from: '0.7.0', isSnapshot: true, visits: 1, sender: '0.7.0' },
  { what: 'a snapshot', from: '0.7.0', isSnapshot: true, visits: 1, sender: 'this version' },
])('$what that release $from left unfinished is completed from $sender', async (story) => {
  const { from, isSnapshot, visits, sender, shows = '' } = story;
  const folder = mkdtempSync(join(tmpdir(), 'barista-upgrade-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const released = from === '0.6.0' ? releaseWithHeldSnapshots() : releaseWithFormat7();
  const options = ['--retry-window', '1s', '--anti-entropy', '300ms', '--horizon', isSnapshot ? '2s' : '1h'];
  const run = async (replica, ...words) => (await runHere([...words, '--timeout', '20s', '--at', at(replica)])).out;
  const stop = async ({ server }) => {
    server.kill('SIGTERM');
    expect((await server).exitCode).toBe(0);
  };
  const restart = async (program, replica) => {
    await stop(replica);
    return start(
      program,
      replica.id,
      replica.port,
      replica.dataDir,
      replica.id === 'van' ? [peerOf(link)] : [],
      options,
    );
  };
  const eventually = (read) => expect.poll(read, { timeout: PATIENCE_MS, interval: 200 });

  let office = await start(released, 'office', 0, join(folder, 'office'), [], options);
  const link = await meteredLink(office);
  let van = await start(released, 'van', 0, join(folder, 'van'), [peerOf(link)], options);
  await run(office, 'put', 'gone', 'soon');
  await eventually(() => run(van, 'store')).toBe('gone:soon\n');
  await stop(van);

  // The photos take 8 MB, and lie between the two parts of the batch.
  const client = await connect({ endpoints: [at(office)] });
  onTestFinished(() => client.close());
  const session = client.session();
  await session.put('first', 'yes');
  await session.increment('count', 2);
  await session.delete('gone');
  const { part } = session.collection('');
  await session.batch([part.put('order', 'tea'), part.put('stock', '9')]);
  const photos = Array.from({ length: 200 }, (_, i) => [`photo/${100 + i}`, randomBytes(30_000).toString('base64')]);
  for (const [key, value] of photos) await session.put(key, value);
  if (isSnapshot) await eventually(() => run(office, 'compact')).toMatch(/^writes \d+ 0$/m);

  for (let visit = 0; visit < visits; visit++) {
    await stop(van);
    link.bytesLeft = 4_000_000;
    van = await restart(released, van);
    await eventually(() => link.bytesLeft).toBeLessThanOrEqual(0);
  }
  await run(van, 'increment', 'count', '5');
  await eventually(() => run(van, 'get', 'first')).toBe(shows);

  van = await restart(CLI, van);
  // In the log, the whole batch precedes the photos.
  const batch = from === '0.7.0' && !isSnapshot ? ['tea\n', '9\n'] : ['', ''];
  expect([await run(van, 'get', 'order'), await run(van, 'get', 'stock')]).toEqual(batch);
  expect(await run(van, 'get', 'photo/299')).toBe('');
  await run(van, 'increment', 'count', '10');
  if (sender === 'this version') office = await restart(CLI, office);
  link.bytesLeft = Number.POSITIVE_INFINITY;

  const expected = ['count:17', 'first:yes', 'order:tea', ...photos.map((it) => it.join(':')), 'stock:9', ''];
  for (const replica of [van, office]) {
    await eventually(() => run(replica, 'get', 'count')).toBe('17\n');
    await eventually(() => run(replica, 'get', 'photo/299')).not.toBe('');
  }
  expect(await run(van, 'verify', '--patience', '60s')).toMatch(/^equal up to /m);
  for (const replica of [van, office]) expect((await run(replica, 'store')).split('\n')).toEqual(expected);
});

test('what release 63b92299 compacted opens whole, and merges with the writes of a replica that was away', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-upgrade-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const released = releaseWithFormat3();
  const options = ['--retry-window', '1s', '--anti-entropy', '300ms'];
  const run = async (replica, ...words) => {
    const { status, out, error } = await runHere([...words, '--timeout', '20s', '--at', at(replica)]);
    expect(status, error).toBe(0);
    return out;
  };
  const stop = async ({ server }) => {
    server.kill('SIGTERM');
    expect((await server).exitCode).toBe(0);
  };
  const restart = (program, { id, port, dataDir }) => start(program, id, port, dataDir, [], options);
  const eventually = (read) => expect.poll(read, { timeout: PATIENCE_MS, interval: 500 });

  let office = await start(released, 'office', 0, join(folder, 'office'), [], [...options, '--horizon', '2s']);
  let ship = await start(released, 'ship', 0, join(folder, 'ship'), [peerOf(office)], options);
  // That release compacts without a member only where a majority has the writes. The desk is never upgraded.
  const desk = await start(released, 'desk', 0, join(folder, 'desk'), [peerOf(office)], options);
  await run(office, 'put', 'gone', 'soon');
  for (const replica of [ship, desk]) await eventually(() => run(replica, 'store')).toBe('gone:soon\n');
  await stop(office);
  await run(ship, 'increment', 'sold', '5');
  await run(ship, 'add-to-set', 'blocked', 'card-2');
  await run(ship, 'put', 'gone', 'older than its delete');
  await stop(ship);

  office = await restart(released, office);
  await run(office, 'increment', 'sold', '2');
  await run(office, 'add-to-set', 'blocked', 'card-1');
  await run(office, 'append', 'notes', 'first');
  await run(office, 'delete', 'gone');
  // It compacts, and fails because the ship is unreachable.
  await eventually(async () => (await runHere(['compact', '--at', at(office)])).out).toMatch(/^writes \d+ 0$/m);
  await run(office, 'put', 'recent', 'in the log');
  const before = await run(office, 'store');
  await stop(office);

  office = await restart(CLI, office);
  expect(await run(office, 'store')).toBe(before);
  await run(office, 'append', 'notes', ', second');
  ship = await restart(CLI, ship);
  const merged = 'blocked:["card-1","card-2"]\nnotes:first, second\nrecent:in the log\nsold:7\n';
  for (const replica of [office, ship, desk]) await eventually(() => run(replica, 'store')).toBe(merged);
  expect(await run(office, 'verify', '--patience', '30s')).toMatch(/^equal up to /m);
});

test('a replica of release 63b92299 does not overwrite the exact values of upgraded ones', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-upgrade-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const options = ['--retry-window', '1s', '--anti-entropy', '300ms'];
  const run = async (replica, ...words) => (await runHere([...words, '--timeout', '20s', '--at', at(replica)])).out;
  const stop = async ({ server }) => {
    server.kill('SIGTERM');
    await server;
  };
  const restart = ({ id, port, dataDir }) => start(CLI, id, port, dataDir, [], options);
  const eventually = (read) => expect.poll(read, { timeout: PATIENCE_MS, interval: 500 });
  const compacted = async (...replicas) => {
    for (const replica of replicas) await eventually(() => run(replica, 'compact')).toMatch(/^writes \d+ 0$/m);
  };

  let hub = await start(CLI, 'hub', 0, join(folder, 'hub'), [], [...options, '--horizon', '2s']);
  let van = await start(CLI, 'van', 0, join(folder, 'van'), [peerOf(hub)], options);
  let till = await start(releaseWithFormat3(), 'till', 0, join(folder, 'till'), [peerOf(hub)], options);
  await run(hub, 'put', 'open', 'yes');
  for (const replica of [van, till]) await eventually(() => run(replica, 'store')).toBe('open:yes\n');
  await stop(hub);
  await run(van, 'add-to-set', 'cards', 'x');
  await stop(van);
  hub = await restart(hub);
  await run(hub, 'add-to-set', 'cards', 'y');
  await run(hub, 'remove-from-set', 'cards', 'x');
  await eventually(() => run(till, 'get', 'cards')).toBe('["y"]\n');
  await compacted(hub, till);

  van = await restart(van);
  await eventually(() => run(van, 'get', 'cards')).toBe('["y"]\n');
  await compacted(hub, till, van);
  await stop(till);
  till = await restart(till);
  await eventually(() => run(hub, 'verify')).toMatch(/^equal up to /m);
  for (const replica of [hub, van, till]) expect(await run(replica, 'get', 'cards')).toBe('["y"]\n');
});
