import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { openDevice } from '../../../src/device/node/library.js';
import { runHere } from '../../cli/here.js';
import { CLI } from '../../support/barista.js';
import { freePort } from '../../support/ports.js';
import { call, eventually, hello, SECRET, scratch, socketTo, tokenOf } from './site.js';

/** Runs the command line until the test ends, and returns its first line of JSON. */
async function run(words, { flags = [], env = {}, ...options } = {}) {
  const child = execa(process.execPath, [...flags, CLI, ...words.map(String)], {
    reject: false,
    env: { BARISTA_IN_MEMORY: 'true', ...env },
    ...options,
  });
  const kill = (signal = 'SIGKILL') => {
    child.kill(signal);
    return child;
  };
  onTestFinished(async () => void (await kill('SIGTERM')));
  const [line] = await Promise.race([
    once(createInterface({ input: child.stdout }), 'line'),
    child.then(({ stderr }) => [JSON.stringify({ stderr })]),
  ]);
  const said = JSON.parse(line);
  return { ...said, at: `127.0.0.1:${said.port}`, kill, signal: (name) => child.kill(name) };
}

/** Returns a function that starts a server, each time with the same ports and directory. */
async function serverAt(folder, id) {
  const [port, web] = [await freePort(), await freePort()];
  const words = ['server', '--id', id, '--port', port, '--data-dir', join(folder, id)];
  return (more = []) => run([...words, '--web', web, ...more]);
}

async function deviceOf(folder, servers, options = {}) {
  const device = await openDevice({
    name: 'pad',
    user: 'ana',
    dataDir: join(folder, 'devices'),
    servers,
    follow: [''],
    ...options,
  });
  onTestFinished(() => device.close());
  return device;
}

const stored = async ({ at }, key) => (await runHere(['get', key, '--at', at])).out.trim();

test('each write counts once through kill -9 of the server', async () => {
  const folder = scratch();
  const start = await serverAt(folder, 'a');
  let server = await start();
  const device = await deviceOf(folder, [server.web]);
  const counters = device.counters('');
  const add = () => device.batch([counters.part.increment('x'), counters.part.increment('y')]);
  let count = 0;
  for (let round = 0; round < 2; round++) {
    await (await add()).accepted();
    let isDead = false;
    setTimeout(() => server.kill().then(() => (isDead = true)), 50);
    for (count += 1; !isDead; count++) await add();
    server = await start();
  }
  await (await add()).accepted();
  expect([await stored(server, 'x'), await stored(server, 'y'), device.problems]).toEqual([
    `${count + 1}`,
    `${count + 1}`,
    [],
  ]);
});

test.each([
  ['sends again', [], '2', []],
  ['reports', ['--web-refuse-resend'], '1', ['refused']],
])('after a restore, a device %s what the backup lacks', async (_, flags, count, problems) => {
  const folder = scratch();
  const start = await serverAt(folder, 'a');
  const first = await start();
  const device = await deviceOf(folder, [first.web]);
  const backup = join(folder, 'a.backup');
  await (await device.counters('').increment('n')).accepted();
  expect(await runHere(['backup', backup, '--at', first.at])).toMatchObject({ status: 0 });
  await device.counters('').increment('n');
  await device.synced();
  await first.kill();
  rmSync(join(folder, 'a'), { recursive: true });
  expect(await runHere(['restore', backup, '--data-dir', join(folder, 'a')])).toMatchObject({ status: 0 });
  const restored = await start(flags);
  await (await device.collection('').put('later', 'x')).accepted();
  await device.synced();
  expect([await stored(restored, 'n'), await device.collection('').get('n')]).toEqual([count, count]);
  expect(device.problems.map(({ kind }) => kind)).toEqual(problems);
});

test('a cluster passes its web options on, and verifies after a device has changed servers', async () => {
  const folder = scratch();
  writeFileSync(join(folder, 'secret'), `${SECRET}\n`);
  const access = ['--web-jwt-secret-file', join(folder, 'secret'), '--web-write', 'user/{sub}/'];
  const { replicas } = await run(['cluster', 2, '--web', ...access, '--json']);
  const token = await tokenOf({ sub: 'ana' });
  for (const { web } of replicas) {
    expect((await call(web, '/keys')).status).toBe(401);
    const device = await deviceOf(folder, [web], { token, follow: ['user/ana/'] });
    await (await device.counters('user/ana/').increment('n')).replicated(2);
    await device.close();
  }
  expect((await call(replicas[0].web, '/keys/user/ana/n', { token })).text).toBe('2');
  expect(await runHere(['verify', '--at', replicas.map(({ at }) => at).join(',')])).toMatchObject({
    status: 0,
    error: '',
  });
});

test('options come from the file and the environment, and devices show in status and metrics', async () => {
  const folder = scratch();
  writeFileSync(join(folder, 'secret'), SECRET);
  writeFileSync(
    join(folder, 'rules.mjs'),
    "export default ({ changes }) => changes[0].value.text === 'yes' || 'say yes';",
  );
  writeFileSync(
    join(folder, 'a.yaml'),
    "id: a\nweb: 0\nmetrics-port: 0\nweb-write: ['user/{sub}/']\nweb-validate: rules.mjs\n",
  );
  const env = { BARISTA_WEB_JWT_SECRET_FILE: 'secret', BARISTA_WEB_READ: 'menu/,news/' };
  const server = await run(['server', '--config', 'a.yaml'], { cwd: folder, env });
  const device = await deviceOf(folder, [server.web], {
    token: await tokenOf({ sub: 'ana' }),
    follow: ['news/', 'user/'],
  });
  await device.collection('user/ana/').put('1', 'yes');
  await expect((await device.collection('user/ana/').put('2', 'no')).accepted()).rejects.toThrow('say yes');
  expect(device.status.denied).toEqual(['user/']);
  await call(server.web, '/keys');
  expect((await runHere(['status', '--at', server.at])).out).toContain(`web ${server.web}\ndevices 1\n`);
  expect((await call(`http://127.0.0.1:${server.metricsPort}`, '/metrics')).text.split('\n')).toEqual(
    expect.arrayContaining([
      'barista_devices 1',
      'barista_device_writes_total{outcome="accepted"} 1',
      'barista_device_writes_total{outcome="refused"} 1',
      'barista_web_rejections_total 1',
    ]),
  );
});

test('HTTPS takes a renewed certificate, and keeps its own if the new one is broken', async () => {
  const folder = scratch();
  const [cert, key] = [join(folder, 'web.crt'), join(folder, 'web.key')];
  const issue = async () => {
    const words =
      'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=web -addext subjectAltName=IP:127.0.0.1';
    await execa('openssl', [...words.split(' '), '-out', cert, '-keyout', key]);
    return readFileSync(cert);
  };
  const first = await issue();
  const server = await run(['server', '--id', 'a', '--web', 0, '--web-tls-cert', cert, '--web-tls-key', key]);
  const list = async (ca) => (await call(server.web, '/keys', { send: request, ca })).status;
  expect((await (await socketTo(server.web, { ca: first })).ask(hello())).type).toBe('welcome');
  const device = await deviceOf(folder, [server.web]);
  await eventually(() => expect(device.status.error?.message).toMatch(/self.signed/));
  writeFileSync(cert, 'half a renewal');
  server.signal('SIGHUP');
  expect(await list(first)).toBe(200);
  const second = await issue();
  server.signal('SIGHUP');
  await eventually(async () => expect(await list(second)).toBe(200));
});

test('only a server with a web port loads ws, and only one with tokens loads jose', async () => {
  const folder = scratch();
  const hooks =
    "export const resolve = (name, context, next) => /^(ws|jose)$/.test(name) ? Promise.reject(new Error('loads ' + name)) : next(name, context)";
  const spy = (only) => {
    writeFileSync(join(folder, 'hooks.mjs'), hooks.replace('ws|jose', only));
    const preload = `const Module = require('node:module'), load = Module._load;
      Module.register(require('node:url').pathToFileURL(__dirname + '/hooks.mjs'));
      Module._load = (name, ...rest) => { if (/^(${only})$/.test(name)) throw new Error('loads ' + name); return load(name, ...rest); };`;
    writeFileSync(join(folder, 'spy.cjs'), preload);
    return { flags: ['--require', join(folder, 'spy.cjs')] };
  };
  expect(await run(['server', '--id', 'a'], spy('ws|jose'))).toMatchObject({ event: 'listening' });
  expect(await run(['server', '--id', 'a', '--web', 0], spy('jose'))).toMatchObject({ event: 'listening' });
  expect((await run(['server', '--id', 'a', '--web', 0], spy('ws'))).stderr).toContain('loads ws');
});
