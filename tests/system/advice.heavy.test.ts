import { once } from 'node:events';
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { execa } from 'execa';
import { describe, expect, test } from 'vitest';
import { connect as connectClient } from '../../src/client/library.js';
import { addressOf, Shop } from '../server/access/shop.js';
import { deviceAt, eventually, httpServer, scratch, webReplica } from '../server/web/site.js';

/* An application's tools and mistakes: what an error advises is then done, and works. tests/server/web/origins has more. */

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** A project that has installed Barista. */
function project() {
  const folder = scratch();
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules/barista'));
  for (const name of ['zod', 'valibot', 'arktype', '@types'])
    symlinkSync(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));
  return folder;
}

async function run(folder, file, program) {
  if (program !== undefined) writeFileSync(join(folder, file), program);
  return (await execa(process.execPath, ['--no-warnings', file], { cwd: folder, all: true, reject: false })).all;
}

test.each([
  ['device', "import { openDevice } from 'barista/device'; openDevice({ name: 'till', servers: [], dataDir: 'data' })"],
  ['replica', "import { openReplica } from 'barista'; openReplica({ id: 'till', dataDir: 'data' })"],
])('a %s that was bundled as CommonJS opens once barista is external', async (_, opening) => {
  const folder = project();
  const contents = `${opening}.then((it) => it.close()).then(() => console.log('opened'), (error) => console.log(error.advice));`;
  const bundledWithout = async (...external) => {
    const stdin = { contents, resolveDir: folder };
    const outfile = join(folder, 'main.cjs');
    await build({ stdin, external, outfile, bundle: true, platform: 'node', format: 'cjs', logLevel: 'silent' });
    return run(folder, 'main.cjs');
  };
  expect(await bundledWithout('fs-native-extensions', 'lmdb')).toContain('mark barista as external');
  expect(await bundledWithout('barista')).toBe('opened');
});

test('a device opens where only ws and the file lock are deployed', async () => {
  const folder = scratch();
  const installed = join(folder, 'node_modules/barista');
  for (const path of ['package.json', 'dist/src/bin'])
    cpSync(join(ROOT, path), join(installed, path), { recursive: true });
  const deploy = (name) => symlinkSync(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));
  for (const name of ['ws', 'fs-native-extensions']) deploy(name);
  const program = `import { openDevice } from 'barista/device';
    const opening = openDevice({ name: 'till', servers: [], dataDir: 'data' });
    console.log(await opening.then((it) => it.close().then(() => 'opened'), ({ advice }) => advice));`;
  expect(await run(folder, 'main.mjs', program)).toBe('opened');
});

test('a durable replica opens and is locked where the errors of Node.js are of another realm, as under Jest', async () => {
  const program = `
    globalThis.Error = (await import('node:vm')).runInNewContext('Error');
    const { openReplica } = await import('barista');
    const open = () => openReplica({ id: 'hq', dataDir: 'hq' });
    await (await open()).close();
    const replica = await open();
    console.log(await open().catch(({ code }) => code));
    await replica.close();`;
  expect(await run(project(), 'main.mjs', program)).toBe('ERR_LOCKED');
});

test('a test cluster works under the mock timers of node:test, and at their date once that is as advised', async () => {
  const program = `
    import { mock } from 'node:test';
    import { createCluster } from 'barista/testing';
    async function sync(options) {
      const cluster = createCluster(options);
      const server = await cluster.openReplica({ id: 'server' });
      await (await cluster.openDevice({ follow: [''] })).collection('').put('k', 'synced', { ttlMs: 60_000 });
      await cluster.converge();
      const { value } = await server.session().get('k');
      await cluster.close();
      return value;
    }
    const before = Date.now();
    mock.timers.enable();
    console.log(await sync(), Math.abs(createCluster().now - before) < 600_000);
    console.log(await sync({ now: Date.now() }).catch(({ advice }) => /fake timers/.test(advice)));
    mock.timers.setTime(Date.UTC(2030, 0));
    console.log(await sync({ now: Date.now() }));`;
  expect((await run(project(), 'main.mjs', program)).split('\n')).toEqual(['synced true', 'true', 'synced']);
});

describe('the transport', () => {
  /** get(GetRequest(key="k")), with the sequence id 7. */
  const getNamed = (name) =>
    Buffer.concat([
      Buffer.of(0x80, 1, 0, 1, 0, 0, 0, name.length),
      Buffer.from(name),
      Buffer.from('00000007 0c0001 0b0001000000016b 0000'.replaceAll(' ', ''), 'hex'),
    ]);
  const framed = (message) => Buffer.concat([Buffer.of(0, 0, 0, message.length), message]);

  async function replyTo({ address }, ...pieces) {
    const socket = connect(address.port, '127.0.0.1').setNoDelay();
    const replied = once(socket, 'data');
    for (const piece of pieces) await new Promise((resolve) => socket.write(piece, () => setTimeout(resolve, 5)));
    const [reply] = await replied;
    socket.destroy();
    return reply;
  }

  test('of a Thrift client is corrected step by step, in replies that the client can read', async () => {
    const replica = await webReplica(null, { listen: 0 });
    const unframed = await replyTo(replica, getNamed('get'));
    expect(unframed.subarray(0, 15).toString('hex')).toBe('800100030000000367657400000007');
    expect([`${unframed}`, ...replica.warnings]).toEqual(Array(2).fill(expect.stringContaining('TFramedTransport')));
    const inPieces = await replyTo(replica, getNamed('get').subarray(0, 2), getNamed('get').subarray(2));
    expect([inPieces[0], `${inPieces}`]).toEqual([0x80, expect.stringContaining('TFramedTransport')]);
    const compact = Buffer.from('8221070367657400', 'hex');
    for (const message of [compact, framed(compact), Buffer.from('[1,"get",1,7,{}]')])
      expect(`${await replyTo(replica, message)}`).toContain('TBinaryProtocol');
    expect(`${await replyTo(replica, framed(getNamed('get')))}`).toContain('TMultiplexedProtocol');
    // The type of a reply.
    expect((await replyTo(replica, framed(getNamed('KeyValue:get'))))[7]).toBe(2);
  });

  async function read(options) {
    await using client = await connectClient(options);
    return (await client.session().get('k')).kind;
  }

  test('of a client works once both sides or neither use TLS, and the address is not that of the web port', async () => {
    const shop = new Shop();
    const [plain, secure] = [await webReplica({}, { listen: 0 }), await shop.open('hub')];
    await shop.grant(secure, 'user', 'ann', { grants: { read: [''] } });
    const tls = shop.tls('user', 'ann');
    const [atPlain, atSecure, atWeb] = [addressOf(plain), addressOf(secure), new URL(plain.web).host].map((it) => ({
      endpoints: [it],
    }));
    const mistakes = [atSecure, { ...atPlain, tls }, atWeb];
    const told = await Promise.all(
      mistakes.map((it) => read(it).catch(({ message, advice }) => `${message}. ${advice}`)),
    );
    expect(told).toEqual(
      [/requires TLS.*library: tls/, /does not use TLS/, /HTTP.*--port/].map((it) => expect.stringMatching(it)),
    );
    expect([await read({ ...atSecure, tls }), await read(atPlain)]).toEqual(['absent', 'absent']);
  });

  test('of a device works once its address is that of the web port', async () => {
    const replica = await webReplica({}, { listen: 0 });
    const [atPage, atThrift] = await Promise.all(
      [(await httpServer((_, response) => response.end('<html>'))).url, `http://${addressOf(replica)}`].map((url) =>
        deviceAt(url),
      ),
    );
    await eventually(() => expect(atPage.status.error?.message).toContain('not the web port'));
    await eventually(() => expect(atThrift.status.error?.advice).toContain('the web port'));
    expect(replica.warnings[0]).toContain('--web');
    await (await deviceAt(replica.web)).synced();
  });
});

test('useField compiles with the schemas that the manual recommends, and with no field of another type', async () => {
  const folder = project();
  const program = `
    import { type } from 'arktype';
    import { type Device, json } from 'barista/device';
    import { useField } from 'barista/react';
    import * as v from 'valibot';
    import { z } from 'zod';
    declare const device: Device;
    const shape = { title: z.string(), note: z.string().optional(), rank: z.number(), tip: z.number().nullish(), done: z.boolean() };
    const fields = { title: v.string(), note: v.optional(v.string()), rank: v.number(), tip: v.nullish(v.number()), done: v.boolean() };
    type Plain = { title: string; note?: string; rank: number; tip?: number | null; done: boolean };
    ${[
      'json(z.object(shape))',
      'json(z.looseObject(shape))',
      'json(z.looseObject({ ...shape, title: z.string().default("") }).transform((it) => ({ ...it, more: 1 })))',
      'json(v.object(fields))',
      'json(v.looseObject(fields))',
      "json(type({ title: 'string', 'note?': 'string', rank: 'number', 'tip?': 'number | null', done: 'boolean' }))",
      'json<Plain>()',
      'json<Readonly<Plain> & { [name: string]: unknown }>()',
    ]
      .map(
        (codec) => `{
          const issues = device.collection('issue/', ${codec});
          for (const field of ['title', 'note', 'rank'] as const) useField(issues, '1', { field });
          useField(issues, '1', { field: 'tip', type: 'number' });
          // @ts-expect-error
          useField(issues, '1', { field: 'done' });
          // @ts-expect-error
          useField(issues, '1', { field: 'titel' });
        }`,
      )
      .join('\n')}
    useField(device.collection('issue/', json()), '1', { field: 'any' });
    useField(device.collection('issue/', json<Record<string, string>>()), '1', { field: 'any' });
    useField(device.collection('issue/', json<{ title: string; a: 1 } | { title: string; b: 2 }>()), '1', { field: 'title' });
    useField(device.collection('issue/', json(z.looseObject({}))), '1', { field: 'any' });
    useField(device.collection('issue/', json(z.record(z.string(), z.unknown()))), '1', { field: 'any', type: 'number' });
    useField(device.collection('issue/', json<any>()), '1', { field: 'any' });`;
  writeFileSync(join(folder, 'app.mts'), program);
  const options = ['--ignoreConfig', '--strict', '--noEmit', '--skipLibCheck', '--module', 'nodenext', 'app.mts'];
  const { all } = await execa(join(ROOT, 'node_modules/.bin/tsc'), options, { cwd: folder, all: true, reject: false });
  expect(all).toBe('');
});
