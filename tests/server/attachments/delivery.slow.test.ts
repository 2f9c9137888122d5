import { cpSync } from 'node:fs';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { openDevice, withAttachments } from '../../../src/device/node/library.js';
import { emptyData, memoryStorage } from '../../device/memory-storage.js';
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

/** Carries the HTTP requests of devices, so that a test can spy on them. */
const http = vi.hoisted(() => ({ fetch: undefined }));
vi.mock('../../../src/net/dial-http.js', async (importOriginal) => {
  const original = await importOriginal();
  http.fetch = (url, init) => original.dialedFetch(new URL(url), init);
  return { ...original, dialedFetch: (url, init) => http.fetch(`${url}`, init) };
});

/** A server behind a link. `restore` goes back to the last `backup`. */
async function shop(access = {}) {
  const state = { dataDir: folder(), copy: folder() };
  const start = async (options) => {
    state.a = await replica('a', { dataDir: state.dataDir, ...options });
    state.web = await webOf(state.a, access);
    state.link?.cut();
  };
  await start();
  state.link = await sharedLink(() => state.web);
  return Object.assign(state, {
    url: `http://${at(state.link)}`,
    backup: async () => {
      await state.a.close();
      cpSync(state.dataDir, state.copy, { recursive: true });
      await start();
    },
    restore: async () => {
      await state.a.close();
      state.dataDir = state.copy;
      await start({ newIncarnation: true });
    },
  });
}

async function device(url, options = {}) {
  const defaults = { name: 'pad', user: 'ana', token: 'ana', follow: ['photo/'], attachments: withAttachments() };
  const opened = await openDevice({ ...defaults, servers: [url], dataDir: folder(), ...options });
  onTestFinished(() => opened.close());
  return Object.assign(opened, { photos: opened.attachments('photo/') });
}

const bytesAt = async (from, key, options) => (await until(() => from.get(key))).bytes(options);

/** Passes the requests for attachments to `intercept`, which may answer them itself. */
function intercepting(intercept) {
  const { fetch } = http;
  const spy = vi
    .spyOn(http, 'fetch')
    .mockImplementation(async (url, init) =>
      url.includes('/attachments?') ? intercept(init, () => fetch(url, init), url) : fetch(url, init),
    );
  onTestFinished(() => spy.mockRestore());
  return spy;
}

/** A storage in memory that refuses every write which would exceed `quota`. */
function limitedStorage(quota) {
  const [data, blobs] = [emptyData(), new Map()];
  const inner = memoryStorage(data);
  const check = (more) => {
    const all = [data.outbox, data.journal, data.pages, blobs].flatMap((records) => [...records.values()]);
    if (all.reduce((sum, { length }) => sum + length, more) > storage.quota) {
      throw new BaristaError('ERR_STORAGE', 'the storage is full', { advice: '' });
    }
  };
  const under = (prefix) => [...blobs].filter(([name]) => name.startsWith(prefix));
  const storage = {
    ...inner,
    quota,
    append: async (record) => check(record.length) ?? inner.append(record),
    commit: async (commit) => check(JSON.stringify(commit).length) ?? inner.commit(commit),
    blobs: {
      put: async (name, bytes) => check(bytes.length) ?? void blobs.set(name, bytes),
      list: async (prefix) => under(prefix).map(([, bytes]) => bytes),
      delete: async (prefix) => void under(prefix).map(([name]) => blobs.delete(name)),
    },
  };
  return storage;
}

describe('content', () => {
  test('of a retried write is sent with the new token', async () => {
    const { url, a } = await shop({ authorize: ({ token }) => ({ user: 'ana', write: token.split(' ') }) });
    let token = 'photo/';
    const pad = await device(url, { token: () => token });
    await (await pad.photos.put('door', noise(10))).uploaded();
    await pad.attachments('shop/').put('roof', noise(20));
    await until(() => pad.problems.length === 1);
    token = 'photo/ shop/';
    pad.reconnect();
    await (await pad.problems[0].retry()).accepted();
    await until(() => pad.status.uploads === 0);
    expectBytes(await bytesAt(a.session().attachments('shop/'), 'roof'), noise(20));
  });

  test('that is refused although its reference was accepted is a problem, until it is retried or dismissed', async () => {
    let mayUpload = false;
    const authorize = ({ headers }) => ({
      user: 'ana',
      [headers['barista-user'] && !mayUpload ? 'read' : 'write']: [''],
    });
    const { url, a } = await shop({ authorize });
    const [dataDir, token] = [folder(), vi.fn(() => 'ana')];
    const first = await device(url, { dataDir, token });
    expect(await codeOf((await first.photos.put('kept', noise(10))).uploaded())).toBe('ERR_DENIED');
    await first.photos.put('dropped', noise(20));
    await until(() => first.problems.length === 2);
    expect(token).toHaveBeenCalledTimes(2);
    await first.close();
    const pad = await device(url, { dataDir });
    pad.pause();
    const problemOn = (key) => pad.problems.find(({ writes }) => writes[0].key === `photo/${key}`);
    expect([problemOn('kept').kind, await codeOf(pad.logout())]).toEqual(['refused', 'ERR_OPTION']);
    await pad.dismiss([problemOn('dropped')]);
    mayUpload = true;
    const retried = await problemOn('kept').retry();
    pad.resume();
    await retried.accepted();
    await until(() => pad.status.uploads === 0);
    expectBytes(await bytesAt(photos(a), 'kept'), noise(10));
    expect(pad.problems).toEqual([]);
  });

  test('that a proxy keeps refusing is a problem, which ends when the upload succeeds', async () => {
    const { url } = await shop();
    const spy = intercepting(() => new Response('too large', { status: 413 }));
    const pad = await device(url);
    await pad.photos.put('1', noise(10));
    await until(() => pad.problems.length === 1);
    expect(pad.problems[0].error.message).toContain('413');
    spy.mockRestore();
    pad.reconnect();
    await until(() => pad.status.uploads + pad.problems.length === 0);
    expect(pad.status.error).toBeNull();
  });

  test('is sent to a restored server after a reload, also if the backup has its reference', async () => {
    const state = await shop();
    const dataDir = folder();
    const spy = intercepting(() => Promise.reject(new TypeError('offline')));
    const first = await device(state.url, { dataDir });
    const early = await first.photos.put('early', noise(10));
    await early.accepted();
    await state.backup();
    spy.mockRestore();
    await early.uploaded();
    await (await first.photos.put('late', noise(20))).uploaded();
    await first.close();
    await state.restore();
    const blocked = intercepting(() => Promise.reject(new TypeError('offline')));
    const second = await device(state.url, { dataDir });
    await second.synced();
    await second.close();
    blocked.mockRestore();
    await device(state.url, { dataDir });
    await until(() => contentsIn(state.dataDir).length === 2);
  });

  test('that a restored server lacks and the device has evicted is a problem', async () => {
    const state = await shop();
    const pad = await device(state.url, { attachments: withAttachments({ cacheBytes: 0 }) });
    await (await pad.collection('photo/').put('note', 'tea')).accepted();
    await state.backup();
    await (await pad.photos.put('1', noise(10))).uploaded();
    await state.restore();
    await until(() => pad.problems.length === 1);
    expect(pad.problems[0]).toMatchObject({ kind: 'lost', error: { code: 'ERR_NO_CONTENT' } });
    expect(await codeOf(pad.problems[0].retry())).toBe('ERR_GONE');
    await pad.problems[0].dismiss();
    await pad.logout();
  });

  test('stays beyond the limit of the cache until a second replica has it', async () => {
    const peerDir = folder();
    const between = await sharedLink(() => b);
    const b = await replica('b', { dataDir: peerDir, advertise: at(between) });
    const a = await replica('a', { peers: [at(between)] });
    const url = `http://${at(await webOf(a))}`;
    await (await a.session().put('linked', 'yes')).replicated(2);
    between.isDown = true;
    between.cut();
    const pad = await device(url, { attachments: withAttachments({ cacheBytes: 0 }) });
    const readOffline = async () => {
      pad.pause();
      return codeOf(bytesAt(pad.photos, '1')).finally(() => pad.resume());
    };
    await (await pad.photos.put('1', noise(10))).uploaded();
    expect(await readOffline()).toBe('done');
    between.isDown = false;
    await until(() => contentsIn(peerDir).length === 1);
    await vi.waitUntil(async () => (await readOffline()) === 'ERR_CONN', { timeout: 120_000, interval: 1_000 });
  });

  test('costs one request for each connection once servers have it, and one authorization', async () => {
    const authorize = vi.fn(({ user }) => ({ user, write: ['photo/'] }));
    const { url } = await shop({ authorize });
    const dataDir = folder();
    const first = await device(url, { dataDir });
    for (let i = 0; i < 10; i++) await (await first.photos.put(`${i}`, noise(20_000, i))).uploaded();
    expect(authorize.mock.calls.map(([{ user }]) => user)).toEqual(['ana', 'ana']);
    await first.close();
    const spy = intercepting((_, send) => send());
    const pad = await device(url, { dataDir });
    await pad.synced();
    await pad.logout();
    expect(spy.mock.calls.filter(([url]) => url.includes('/attachments?'))).toHaveLength(1);
  });
});

describe('an upload', () => {
  test('reports its progress', async () => {
    const { url } = await shop();
    const pad = await device(url);
    pad.pause();
    const write = await pad.photos.put('1', noise(MIB));
    expect([pad.photos.progress('1'), pad.status.uploadBytes]).toEqual([{ sent: 0, size: MIB }, MIB]);
    const [sent, left] = [[], new Set()];
    pad.subscribe(() => left.add(pad.status.uploadBytes));
    pad.resume();
    await write.uploaded({ onProgress: (bytes) => sent.push(bytes) });
    expect([sent.length > 3, left.size > 3, sent.at(-1)]).toEqual([true, true, MIB]);
    expect(sent).toEqual(sent.toSorted((a, b) => a - b));
    expect([pad.photos.progress('1'), pad.status.uploadBytes]).toEqual([undefined, 0]);
  });

  test('that is cancelled leaves neither content nor a reference', async () => {
    const { url, link, a, dataDir } = await shop();
    link.bytesPerMs = 50;
    const pad = await device(url);
    const write = await pad.photos.put('1', noise(5 * MIB));
    const outcome = codeOf(write.uploaded());
    await until(() => pad.photos.progress('1').sent > 0);
    expect([await write.cancel(), await outcome, await pad.photos.cancel('1')]).toEqual([true, 'ERR_ABORTED', false]);
    await pad.synced();
    expect([await photos(a).get('1'), contentsIn(dataDir)]).toEqual([undefined, []]);
    await pad.logout();
  });

  test.each(['delete', 'cancel'])('without a reference ends with %s, and does not block the logout', async (call) => {
    const pad = await device((await shop()).url);
    await pad.photos.upload('draft', noise(10));
    expect(await codeOf(pad.logout())).toBe('ERR_OPTION');
    await pad.photos[call]('draft');
    await pad.synced();
    await pad.logout();
  });
});

describe('a full storage', () => {
  test('evicts the cache for writes, in their order, also without the code for attachments', async () => {
    const { url, a } = await shop();
    for (let i = 0; i < 5; i++) await photos(a).put(`${i}`, noise(100_000, i));
    const storage = limitedStorage(520_000);
    const viewer = await device(url, { storage });
    for (let i = 0; i < 5; i++) await bytesAt(viewer.photos, `${i}`);
    await viewer.close();
    const pad = await openDevice({ name: 'pad', user: 'ana', token: 'ana', servers: [url], storage });
    onTestFinished(() => pad.close());
    const notes = pad.collection('order/');
    await Promise.all(Array.from({ length: 20 }, (_, i) => notes.put('note', `${i}`.padEnd(10_000))));
    await pad.synced();
    expect((await a.session().collection('order/').get('note')).trim()).toBe('19');
  });

  test('uploads, and then has room for the state', async () => {
    const { url, a, dataDir } = await shop();
    const storage = limitedStorage(Number.POSITIVE_INFINITY);
    const pad = await device(url, { storage });
    await pad.synced();
    pad.pause();
    for (let i = 0; i < 5; i++) await pad.photos.put(`${i}`, noise(100_000, i));
    await a.session().put('photo/news', 'x'.repeat(50_000));
    storage.quota = 400_000;
    pad.resume();
    await pad.synced();
    await until(() => pad.status.uploads === 0);
    expect(contentsIn(dataDir)).toHaveLength(5);
  });

  test('uploads although the device has never been online, and not one more byte fits', async () => {
    const { url, link, dataDir } = await shop();
    link.isDown = true;
    const pad = await device(url, { storage: limitedStorage(400_000) });
    let saved = 0;
    for (const size of [100_000, 10_000, 1_000]) {
      while ((await codeOf(pad.photos.put(`${saved}`, noise(size, saved)))) === 'done') saved++;
    }
    while ((await codeOf(pad.collection('order/').put('1', ''))) === 'done');
    link.isDown = false;
    pad.reconnect();
    await pad.synced();
    await until(() => contentsIn(dataDir).length === saved);
  });

  test('lets the user cancel an upload', async () => {
    const storage = limitedStorage(Number.POSITIVE_INFINITY);
    const pad = await device('http://127.0.0.1:1', { servers: [], storage });
    await pad.photos.put('1', noise(100_000));
    storage.quota = 100_000;
    expect([await pad.photos.cancel('1'), await pad.photos.get('1')]).toEqual([true, undefined]);
  });
});

describe('a pinned key', () => {
  test('is readable offline whatever the cache holds, follows changes, and survives a reload', async () => {
    const { url, a } = await shop();
    await photos(a).put('plan', noise(MIB + 1, 1));
    const options = { dataDir: folder(), attachments: withAttachments({ cacheBytes: 0 }) };
    const first = await device(url, options);
    await first.photos.pin('plan');
    first.pause();
    expectBytes(await bytesAt(first.photos, 'plan'), noise(MIB + 1, 1));
    await first.close();
    await photos(a).put('plan', noise(100, 2));
    const spy = intercepting((_, send) => send());
    const pad = await device(url, options);
    await until(() => spy.mock.settledResults.length > 0);
    spy.mockImplementation(() => Promise.reject(new TypeError('offline')));
    await until(() => bytesAt(pad.photos, 'plan', { timeoutMs: 1 }).catch(() => null));
    pad.pause();
    expectBytes(await bytesAt(pad.photos, 'plan'), noise(100, 2));
    expect(pad.photos.pinned()).toEqual(['plan']);
    await pad.photos.unpin('plan');
    await until(async () => (await codeOf(bytesAt(pad.photos, 'plan'))) === 'ERR_CONN');
  });

  test('is completed after a failure, although a range has read its last block', async () => {
    const { url, a } = await shop();
    await photos(a).put('film', noise(MIB + 1, 1));
    const options = { dataDir: folder() };
    const first = await device(url, options);
    await bytesAt(first.photos, 'film', { start: MIB });
    first.pause();
    expect(await codeOf(first.photos.pin('film'))).toBe('ERR_CONN');
    await first.close();
    const spy = intercepting((_, send) => send());
    const pad = await device(url, options);
    // An earlier pause would fail the fetch, which is retried only after 30 seconds.
    await until(() => spy.mock.calls.some(([url]) => `${url}`.endsWith(`-${MIB}`)));
    pad.pause();
    expectBytes(await until(() => bytesAt(pad.photos, 'film').catch(() => null)), noise(MIB + 1, 1));
  });

  test('stays pinned if a second call is aborted', async () => {
    const { url, a } = await shop();
    for (const key of ['plan', 'map']) await photos(a).put(key, noise(100));
    const pad = await device(url);
    await pad.photos.pin('plan');
    const signal = AbortSignal.abort();
    for (const key of ['plan', 'map']) expect(await codeOf(pad.photos.pin(key, { signal }))).toBe('ERR_ABORTED');
    expect(pad.photos.pinned()).toEqual(['plan']);
  });

  test('fails to be pinned if it does not fit, and ends with its prefix', async () => {
    const { url, a } = await shop();
    await photos(a).put('plan', noise(100_000));
    const pad = await device(url, { storage: limitedStorage(50_000) });
    expect(await codeOf(pad.photos.pin('plan'))).toBe('ERR_STORAGE');
    await photos(a).put('small', noise(10));
    await until(() => pad.photos.get('small'));
    await pad.photos.pin('small');
    expect(pad.photos.pinned()).toEqual(['small']);
    await pad.unfollow('photo/');
    await until(() => pad.photos.pinned().length === 0);
  });
});

describe('downloads', () => {
  test('of a range fail without a retry while the device is offline', async () => {
    const { url, a, link } = await shop();
    await photos(a).put('film', noise(1_000));
    const pad = await device(url);
    await until(() => pad.photos.get('film'));
    link.isDown = true;
    link.cut();
    await until(() => pad.status.link === 'offline');
    const spy = intercepting((_, send) => send());
    expect(await codeOf(bytesAt(pad.photos, 'film', { start: 500 }))).toBe('ERR_CONN');
    expect(spy.mock.calls.filter(([url]) => String(url).includes('/attachments?'))).toHaveLength(1);
  });

  test('of small contents run concurrently', async () => {
    const { url, a } = await shop();
    const keys = Array.from({ length: 40 }, (_, i) => `${i}`);
    for (const key of keys) await photos(a).put(key, noise(2_000, Number(key)));
    const pad = await device(url);
    await pad.synced();
    let [inFlight, most] = [0, 0];
    intercepting((_, send) => {
      most = Math.max(most, ++inFlight);
      return send().finally(() => inFlight--);
    });
    await Promise.all(keys.map((key) => bytesAt(pad.photos, key)));
    expect(most).toBeGreaterThan(2);
    expect(most).toBeLessThanOrEqual(6);
  });

  test('do not shrink their pieces because other content is missing', async () => {
    const { url, a } = await shop();
    for (const seed of [1, 2]) await photos(a).put(`${seed}`, noise(500_000, seed));
    for (let i = 0; i < 10; i++) {
      await photos(a).references.put(`missing${i}`, { hash: `${i}`.repeat(64), size: 500_000, type: 'image/png' });
    }
    const pad = await device(url);
    const spy = intercepting((_, send) => send());
    const requestsFor = (key) => spy.mock.calls.filter(([url]) => url.includes(`key=photo%2F${key}&`)).length;
    await bytesAt(pad.photos, '1');
    for (let i = 0; i < 10; i++) void codeOf(bytesAt(pad.photos, `missing${i}`));
    await until(() => requestsFor('missing9') > 1);
    await bytesAt(pad.photos, '2');
    expect(requestsFor('2')).toBeLessThanOrEqual(2 * requestsFor('1'));
  });
});

test('HTTP heeds preconditions, ignores the range of a HEAD, and keeps a charset', async () => {
  const { url, a } = await shop();
  const ask = (headers, method = 'GET') =>
    fetch(`${url}/attachments/photo/1`, { method, headers: { authorization: 'Bearer ana', ...headers } });
  await photos(a).put('1', noise(8, 1), { type: 'text/plain; x=y; charset="iso-8859-1"' });
  const head = await ask({ range: 'bytes=0-3' }, 'HEAD');
  const { etag, ...headers } = Object.fromEntries(head.headers);
  expect([head.status, headers]).toMatchObject([
    200,
    { 'content-length': '8', 'content-type': 'text/plain; charset=iso-8859-1' },
  ]);
  const conditions = [{ 'if-match': `"x", ${etag}` }, { 'if-match': `W/${etag}` }, { 'if-none-match': `W/${etag}` }];
  const statuses = () => Promise.all(conditions.map(async (it) => (await ask({ range: 'bytes=4-', ...it })).status));
  expect(await statuses()).toEqual([206, 412, 304]);
  await photos(a).put('1', noise(8, 2));
  expect(await statuses()).toEqual([412, 412, 206]);
});

test("a device's requests for content lose their authorization with a disconnect, and are refused for another user", async () => {
  let write = ['photo/'];
  const { url, a, web } = await shop({ authorize: () => ({ user: 'ana', write }) });
  await photos(a).put('1', noise(8));
  const statusOf = async (user) =>
    (await fetch(`${url}/attachments/photo/1`, { headers: { 'barista-user': user } })).status;
  expect([await statusOf('ana'), await statusOf('bo'), await statusOf('%')]).toEqual([200, 401, 400]);
  write = [];
  web.devices.disconnect('ana');
  expect(await statusOf('ana')).toBe(403);
});

test('after a restart, a device checks its content in few requests, and sends again only what the server lacks', async () => {
  const state = await shop();
  const pad = await device(state.url);
  const put = async (key) => (await pad.photos.put(key, noise(100 + key.length))).uploaded();
  for (let i = 0; i < 30; i++) await put(`${i}`);
  await state.backup();
  await (await pad.photos.put('late', noise(77))).uploaded();
  await pad.synced();

  const bodies = [];
  intercepting((init, send) => {
    bodies.push(init.body?.length ?? 0);
    return send();
  });
  await state.restore();
  await until(async () => (await (await photos(state.a).get('late'))?.bytes().catch(() => null))?.length === 77);
  await until(() => bodies.some((length) => length > 1_000));
  expect(bodies.length).toBeLessThan(12);
});

test('a check of several contents tells nothing of keys that the user may not read', async () => {
  const state = await shop({ authorize: ({ user }) => ({ user, read: ['photo/open/'], write: [] }) });
  const names = [];
  for (const key of ['open/1', 'secret/1']) {
    await photos(state.a).put(key, noise(100));
    const { hash, size } = await photos(state.a).get(key);
    names.push({ key: `photo/${key}`, hash, size });
  }
  const headers = { authorization: 'Bearer ana', 'barista-user': 'ana' };
  const check = (body) => fetch(`${state.url}/attachments?check`, { method: 'PATCH', headers, body });
  expect(await (await check(JSON.stringify(names))).json()).toEqual({ held: [true, false] });
  for (const body of ['{', 'null', '"ab"', '[null]', JSON.stringify(Array(201).fill(names[0]))])
    expect((await check(body)).status).toBe(400);
});
