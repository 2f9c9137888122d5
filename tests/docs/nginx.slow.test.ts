import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { Agent, request } from 'node:https';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test } from 'vitest';
import { call, eventually, hello, JWT, scratch, socketTo, tokenOf, webReplica } from '../server/web/site.js';
import { pageOf } from '../support/as-printed.js';
import { freePort } from '../support/ports.js';
import { hasTool } from '../support/tools.js';

/* The nginx configuration of docs/operate/web.md as it is printed, but on free ports. */

const env = { ...process.env, PATH: `${process.env['PATH']}:/usr/sbin` };
const hasNginx = hasTool(spawnSync('nginx', ['-v'], { env }).error === undefined, 'nginx: apt install nginx');

const ignore = () => {};

async function behindNginx() {
  const replica = await webReplica({ jwt: JWT, hosts: ['app.example.com'] });
  const [folder, port] = [scratch(), await freePort()];
  const words = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout privkey.pem -out fullchain.pem';
  await execa('openssl', [...words.split(' '), '-subj', '/CN=app.example.com'], { cwd: folder });
  const recipe = /```nginx\n(.*?)```/s
    .exec(pageOf('operate/web.md'))[1]
    .replace('listen 443', `listen 127.0.0.1:${port}`)
    .replaceAll('/etc/barista', folder)
    .replace('http://127.0.0.1:7080', replica.web)
    .replace(/}\s*$/, 'location / { return 200 "the page"; } }');
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((it) => `${it}_temp_path ${folder}/${it};`);
  const main = `daemon off; master_process off; pid ${folder}/pid; events {}`;
  // Many sites compress everything.
  const site = 'access_log off; gzip on; gzip_types *;';
  writeFileSync(join(folder, 'nginx.conf'), `${main} http { ${site} ${paths.join(' ')}\n${recipe} }`);
  const options = ['-e', join(folder, 'errors'), '-c', join(folder, 'nginx.conf')];
  await execa('nginx', ['-t', ...options], { env });
  const nginx = spawn('nginx', options, { env, stdio: 'ignore' });
  const exited = once(nginx, 'exit');
  onTestFinished(async () => {
    nginx.kill('SIGKILL');
    await exited;
  });
  const url = `https://127.0.0.1:${port}`;
  const tls = { ca: readFileSync(join(folder, 'fullchain.pem')), servername: 'app.example.com' };
  const token = await tokenOf({ sub: 'ana' });
  const agent = new Agent({ keepAlive: true });
  onTestFinished(() => agent.destroy());
  // The upload of a refused body fails after its response.
  const send = (...args) => request(...args).on('socket', (socket) => socket.off('error', ignore).on('error', ignore));
  const ask = (path, { headers, ...more } = {}) =>
    call(url, path, { send, agent, token, ...tls, headers: { host: 'app.example.com', ...headers }, ...more });
  await eventually(async () => expect((await ask('/')).text).toBe('the page'));
  const keys = async () => (await ask('/sync/keys?prefix=user/ana/')).json.entries.map(({ key }) => key);
  return { replica, url, tls, token, ask, keys };
}

const NAMES = [
  'seen/https://example.com/a',
  'doc//7',
  'doc/./7',
  'doc/x/../7',
  'doc/7/',
  'doc/7/.',
  '../../../../page',
  'doc%2F7',
  '100%',
  'what?ttlMs=1',
  'a#b',
  'a+b@example.com',
  'a b;c&d=$uri\\',
  'line\r\nbreak',
  'crème/茶/☕',
  '€'.repeat(1_362),
];

describe.skipIf(!hasNginx)('behind the nginx of the manual', () => {
  test.each([
    ['an encoded path', (key) => `/${encodeURIComponent(key)}`, NAMES],
    ['a path with plain slashes', (key) => `/${key.split('/').map(encodeURIComponent).join('/')}`, NAMES],
    ['the query', (key) => `?key=${encodeURIComponent(key)}`, [...NAMES, '../'.repeat(9), 'a\0b']],
  ])('every key in %s is preserved', async (_, target, names) => {
    const { replica, ask, keys } = await behindNginx();
    await replica.session().put('user/ana/doc/7', 'keep');
    for (const key of names.map((name) => `user/ana/${name}`)) {
      for (const route of ['keys', 'attachments']) {
        await ask(`/sync/${route}${target(key)}`, { method: 'PUT', body: route });
        expect((await ask(`/sync/${route}${target(key)}`)).text, key).toBe(route);
        expect(new Set(await keys())).toEqual(new Set([key, 'user/ana/doc/7']));
      }
      expect((await ask(`/sync/keys${target(key)}`, { method: 'DELETE' })).status).toBe(204);
      expect(await keys()).toEqual(['user/ana/doc/7']);
    }
    expect(await replica.stored('user/ana/doc/7')).toBe('keep');
  });

  test('a path that nginx cannot forward unchanged is refused', async () => {
    const { ask, keys } = await behindNginx();
    for (const [path, status] of [
      [`/sync/keys/user/ana/${'../'.repeat(9)}`, 400],
      ['/sync/keys/user/ana/a%00b', 400],
      ['//sync/keys/user/ana/a', 404],
    ]) {
      expect((await ask(path, { method: 'PUT', body: 'x' })).status, path).toBe(status);
    }
    expect(await keys()).toEqual([]);
  });

  test('a refusal or other early response to a large upload reaches the client', async () => {
    const { ask } = await behindNginx();
    const expired = await tokenOf({ sub: 'ana', exp: 1 });
    const body = Buffer.alloc(12e6);
    const chunked = { 'transfer-encoding': 'chunked' };
    for (const [status, code, path, more] of [
      [401, 'ERR_DENIED', 'attachments/user/ana/video', { token: expired }],
      [401, 'ERR_DENIED', 'keys/user/ana/video', { token: expired, headers: chunked }],
      [403, 'ERR_DENIED', 'attachments/user/bob/video', {}],
      [403, 'ERR_DENIED', 'attachments/user/ana/video', { headers: { origin: 'https://other.example' } }],
      [204, undefined, 'keys/user/ana/video', { method: 'DELETE', headers: chunked }],
      [400, 'ERR_OPTION', 'attachments/user/ana/video?ttlMs=0', {}],
      [404, 'ERR_NOT_FOUND', 'nothing', {}],
      [405, 'ERR_UNKNOWN_METHOD', 'keys/user/ana/video', { method: 'POST' }],
      [413, 'ERR_FRAME_TOO_LARGE', 'keys/user/ana/video', {}],
      [413, 'ERR_FRAME_TOO_LARGE', 'keys/user/ana/video', { headers: chunked }],
      [413, 'ERR_INVALID_VALUE', 'attachments/user/ana/video', { headers: { 'content-length': 2 ** 31 } }],
    ]) {
      // Whether a reset overtakes the response is a race.
      for (let round = 0; round < 3; round++) {
        // Without keep-alive, this client would close the connection itself while it is sending.
        const headers = { connection: 'keep-alive', ...more.headers };
        const reply = await ask(`/sync/${path}`, { method: 'PUT', agent: false, body, ...more, headers });
        expect([reply.status, reply.error?.code], path).toEqual([status, code]);
      }
    }
  });

  test('a client that accepts gzip gets ETags for conditional writes and ranges', async () => {
    const { ask } = await behindNginx();
    const body = 'two espressos, '.repeat(100);
    const gzip = { 'accept-encoding': 'gzip' };
    const etagOf = async (path) => {
      await ask(path, { method: 'PUT', body, headers: { 'content-type': 'text/plain' } });
      return (await ask(path, { headers: gzip })).headers.etag;
    };

    const [key, file] = ['/sync/keys/user/ana/order', '/sync/attachments/user/ana/menu'];
    const put = await ask(key, { method: 'PUT', body: 'tea', headers: { 'if-match': await etagOf(key) } });
    const part = await ask(file, { headers: { ...gzip, range: 'bytes=0-2', 'if-range': await etagOf(file) } });

    expect([put.status, part.status, part.text]).toEqual([204, 206, 'two']);
  });

  test('a device connects by WebSocket, or opens a channel for polling', async () => {
    const { url, tls, token, ask } = await behindNginx();
    const socket = await socketTo(`${url}/sync`, { ...tls, headers: { host: 'app.example.com' } });
    expect(await socket.ask(hello({ token }))).toMatchObject({ type: 'welcome' });
    expect((await ask('/sync/device/open', { method: 'POST' })).json).toEqual({ channel: expect.any(String) });
  });
});
