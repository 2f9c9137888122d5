import { cpSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { openDevice, withAttachments } from '../../../src/device/node/library.js';
import { codeOf } from '../access/shop.js';
import {
  at,
  contentsIn,
  expectBytes,
  folder,
  MIB,
  noise,
  photos,
  replica,
  sharedLink,
  until,
  webOf,
} from './support.js';

async function shop(access = {}, bytesPerMs = undefined) {
  const dataDir = folder();
  const a = await replica('a', { dataDir });
  const state = { a, dataDir, web: await webOf(a, access) };
  state.link = await sharedLink(() => state.web, bytesPerMs);
  state.url = `http://${at(state.link)}`;
  return state;
}

async function device(url, options = {}) {
  const defaults = {
    name: 'pad',
    user: 'ana',
    token: 'ana',
    follow: ['photo/', 'order/'],
    attachments: withAttachments(),
  };
  const opened = await openDevice({ ...defaults, servers: [url], dataDir: folder(), ...options });
  onTestFinished(() => opened.close());
  return Object.assign(opened, { photos: opened.attachments('photo/') });
}

const bytesAt = async (reader, key, options) => (await until(() => reader.photos.get(key))).bytes(options);

test('a put works offline, survives a restart, and is fetched by another device on demand', async () => {
  const { url, link, a } = await shop();
  const dataDir = folder();
  const first = await device(url, { dataDir });
  await first.synced();
  link.isDown = true;
  link.cut();
  const bytes = noise(2 * MIB + 5);
  await first.photos.put('1', new Blob([bytes]).stream(), { type: 'image/jpeg' });
  await first.photos.put('empty', new Uint8Array());
  expectBytes(await bytesAt(first, '1'), bytes);
  expect([first.status.uploads, await codeOf(first.logout())]).toEqual([2, 'ERR_OPTION']);
  await first.close();
  const again = await device(url, { dataDir });
  expect(again.status.uploads).toBe(2);
  link.isDown = false;
  await until(() => again.status.uploads === 0);
  expectBytes(await (await photos(a).get('1')).bytes(), bytes);

  const other = await device(url);
  const before = link.carried;
  await other.synced();
  expect(await other.photos.get('1')).toMatchObject({ size: bytes.length, type: 'image/jpeg' });
  expect(link.carried - before).toBeLessThan(20_000);
  expectBytes(await bytesAt(other, '1', { start: MIB - 3, end: MIB + 3 }), bytes.subarray(MIB - 3, MIB + 3));
  let cuts = 0;
  expectBytes(await bytesAt(other, '1', { onProgress: (done) => done > MIB && cuts++ === 0 && link.cut() }), bytes);
  link.isDown = true;
  link.cut();
  for (const reader of [again, other]) expectBytes(await bytesAt(reader, '1'), bytes);
});

test('an order written after a 5 MB photo is accepted first, and the upload resumes after a cut', async () => {
  const { url, link, a, dataDir } = await shop({}, 50);
  const pad = await device(url);
  const write = await pad.photos.put('1', noise(5_000_000));
  await until(() => link.carried > 60_000);
  await (await pad.collection('order/').put('1', 'espresso')).accepted();
  expect([contentsIn(dataDir), link.queuedMax < 100_000]).toEqual([[], true]);
  link.bytesPerMs = 2_000;
  await until(() => link.carried > 3_000_000);
  link.cut();
  await write.uploaded();
  expect(link.carried).toBeLessThan(6_500_000);
  expectBytes(await (await photos(a).get('1')).bytes(), noise(5_000_000));
});

test('the cache keeps the most recently read content within its limit, and never a pending upload', async () => {
  const { url, link, a } = await shop();
  for (const seed of [1, 2, 3]) await photos(a).put(`${seed}`, noise(1_000, seed));
  const pad = await device(url, { attachments: withAttachments({ cacheBytes: 2_500 }) });
  for (const key of ['1', '2', '1', '3']) {
    await bytesAt(pad, key);
    const now = Date.now();
    await until(() => Date.now() > now);
  }
  link.isDown = true;
  link.cut();
  await pad.photos.put('big', noise(9_000));
  await until(() => pad.status.link === 'offline');
  const codes = await Promise.all(['1', '2', '3', 'big'].map((key) => codeOf(bytesAt(pad, key))));
  expect(codes).toEqual(['done', 'ERR_CONN', 'done', 'done']);
});

test('content that was deleted before its upload is not sent, and does not hold up other uploads', async () => {
  const { url, link, dataDir } = await shop();
  link.isDown = true;
  const pad = await device(url, { follow: ['photo/'] });
  await pad.photos.put('deleted', noise(MIB));
  await pad.photos.delete('deleted');
  await pad.photos.put('kept', noise(10));
  const receipt = await pad.photos.upload('batch', noise(20));
  await pad.batch([pad.photos.references.part.put('batch', receipt)]);
  link.isDown = false;
  await until(() => pad.status.uploads === 0);
  expect(
    contentsIn(dataDir)
      .map((name) => name.split('-')[1])
      .sort(),
  ).toEqual(['10', '20']);
});

test('the content of a refused write stays for its retry, and goes with its dismissal', async () => {
  const { url, a, web } = await shop();
  let token = 'reader';
  const pad = await device(url, { token: () => token });
  await pad.photos.put('retried', noise(10));
  await pad.attachments('secret/').put('dismissed', noise(20));
  await until(() => pad.problems.length === 2);
  expect(pad.status.uploads).toBe(2);
  token = 'ana';
  web.devices.disconnect('ana');
  await until(() => pad.status.link !== 'online');
  await pad.problems[0].retry();
  await until(() => pad.status.uploads === 1);
  expectBytes(await (await photos(a).get('retried')).bytes(), noise(10));
  await pad.problems[0].dismiss();
  await until(() => pad.status.uploads === 0);
});

test("the content of a device's losing put reaches the server, where it can be restored", async () => {
  const { url, link, a } = await shop();
  const pad = await device(url);
  await pad.synced();
  link.isDown = true;
  link.cut();
  await pad.photos.put('1', noise(10, 1));
  const now = Date.now();
  await until(() => Date.now() > now + 1_500);
  await photos(a).put('1', noise(10, 2));
  link.isDown = false;
  await until(() => pad.status.uploads === 0);
  const [loss] = await pad.photos.references.conflicts();
  expectBytes(await photos(a).open('1', loss.operation.value).bytes(), noise(10, 1));
});

test('a device sends its content again to a server that was restored without it', async () => {
  const state = await shop();
  const pad = await device(state.url);
  const copy = folder();
  const restart = async (options) => {
    state.a = await replica('a', options);
    state.web = await webOf(state.a);
    // Meanwhile the device may have connected to the old HTTP server, which no longer answers.
    state.link.cut();
  };
  await (await pad.collection('order/').put('1', 'tea')).accepted();
  await state.a.close();
  cpSync(state.dataDir, copy, { recursive: true });
  await restart({ dataDir: state.dataDir });
  await (await pad.photos.put('1', noise(10))).uploaded();
  await state.a.close();
  await restart({ dataDir: copy, newIncarnation: true });
  await until(() => contentsIn(copy).length === 1);
});

test('HTTP stores a streamed body, if the validation accepts its reference', async () => {
  const validate = ({ changes: [{ value }] }) => value.json.type === 'image/png' || 'only pictures';
  const { url, a } = await shop({ validate });
  const put = (key, type, token = 'ana') =>
    fetch(`${url}/attachments/${key}`, {
      method: 'PUT',
      headers: { authorization: `Bearer ${token}`, 'content-type': type },
      body: new Blob([noise(MIB + 1)]).stream(),
      duplex: 'half',
    });
  expect(await (await put('photo/%C3%A9', 'image/png')).json()).toMatchObject({ size: MIB + 1, type: 'image/png' });
  expectBytes(await (await photos(a).get('é')).bytes(), noise(MIB + 1));
  const refused = [put('photo/2', 'text/html'), put('photo/2', 'image/png', 'reader'), put('photo/2', 'nonsense')];
  expect((await Promise.all(refused)).map(({ status }) => status)).toEqual([403, 403, 400]);
  expect(await photos(a).get('2')).toBeUndefined();
});

test('HTTP serves ranges under the permissions of the key, and never an active page', async () => {
  const { url, a } = await shop();
  const page = new TextEncoder().encode('<script>alert(1)</script>');
  for (const [key, type] of Object.entries({ page: 'text/html', svg: 'image/svg+xml', png: 'image/png;x,text/html' })) {
    await photos(a).put(key, page, { type });
  }
  await a.session().attachments('secret/').put('1', page);
  const { hash, size } = await photos(a).get('page');
  const ask = (path, { token = 'ana', ...headers } = {}, init = {}) =>
    fetch(`${url}/attachments/${path}`, { headers: { authorization: `Bearer ${token}`, ...headers }, ...init });
  for (const [key, type] of Object.entries({
    page: 'application/octet-stream',
    svg: 'application/octet-stream',
    png: 'image/png',
  })) {
    const response = await ask(`photo/${key}`);
    expect(Object.fromEntries(response.headers)).toMatchObject({
      'content-type': type,
      'content-disposition': 'attachment',
      'x-content-type-options': 'nosniff',
      'content-security-policy': expect.stringContaining('sandbox'),
    });
    expect(await response.text()).toBe('<script>alert(1)</script>');
  }
  const ranges = ['bytes=1-6', 'bytes=-3', 'bytes=22-99'].map(async (range) =>
    (await ask('photo/page', { range })).text(),
  );
  expect(await Promise.all(ranges)).toEqual(['script', 'pt>', 'pt>']);
  const named = `?hash=${hash}&size=${size}`;
  const patch = (path, headers, body = page) =>
    ask(path, { 'upload-offset': '0', ...headers }, { method: 'PATCH', body });
  const statuses = {
    200: [ask('photo/page', { range: 'bytes=1-2', 'if-range': '"other"' })],
    400: [ask('photo/page?hash=../x&size=1'), ask('%ff'), patch(`photo/page${named}`, { 'upload-offset': '-1' })],
    401: [ask('photo/page', { token: 'nobody' })],
    403: [ask('secret/1'), ask(`secret/1${named}`), patch(`photo/page${named}`, { token: 'reader' })],
    404: [ask('photo/none'), ask(`photo/none${named}`)],
    409: [patch(`photo/none${named}`)],
    413: [patch(`photo/page${named}`, {}, noise(MIB + 1))],
    416: [ask('photo/page', { range: 'bytes=25-' })],
  };
  for (const [status, asked] of Object.entries(statuses)) {
    expect((await Promise.all(asked)).map((response) => `${response.status}`)).toEqual(asked.map(() => status));
  }
});

test.each([
  ['a smaller put', (photos) => photos.put('7', new Blob(['second'])), 6],
  ['a delete', (photos) => photos.delete('7'), undefined],
  ['a put that fails', (photos) => photos.put('7', new Blob(['second']), { ttlMs: -1 }).catch(() => undefined), MIB],
])('a put that is still storing its content keeps its place before %s', async (_, next, size) => {
  const { url } = await shop();
  const pad = await device(url);
  const { readable, writable } = new TransformStream();
  const first = pad.photos.put('7', readable);
  await next(pad.photos);
  await new Blob([noise(MIB)]).stream().pipeTo(writable);
  await (await first).uploaded();
  await until(() => pad.status.uploads === 0);
  await pad.synced();
  const shown = await pad.photos.get('7');
  expect([(await shown?.bytes())?.length, pad.problems]).toEqual([size, []]);
});
