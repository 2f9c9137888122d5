import { createHash } from 'node:crypto';
import { readdirSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { SILENT_LOG } from '../../../src/base/log.js';
import { ContentStore } from '../../../src/server/attachments/content-store.js';
import { DiskFiles } from '../../../src/server/attachments/files.js';
import { codeOf, Shop } from '../access/shop.js';
import {
  client,
  contentsIn,
  expectBytes,
  failureOf,
  folder,
  MIB,
  noise,
  photos,
  replica,
  sharedLink,
  until,
} from './support.js';

test.each([0, 1, 256 * 1024, MIB + 1])('every kind of source stores the same %i bytes, once', async (size) => {
  const dataDir = folder();
  const store = photos(await client(await replica('a', { dataDir })));
  const bytes = noise(size);
  const sources = {
    bytes,
    buffer: new Uint8Array(bytes).buffer,
    blob: new Blob([bytes], { type: 'image/png' }),
    web: new Blob([bytes]).stream(),
    node: Readable.from([bytes.subarray(0, 7), bytes.subarray(7)]),
  };
  const sha256 = (data) => createHash('sha256').update(data).digest();
  const chunks = Array.from({ length: Math.ceil(size / 262_144) }, (_, i) =>
    bytes.subarray(i * 262_144, (i + 1) * 262_144),
  );
  const hash = sha256(Buffer.concat(chunks.map(sha256))).toString('hex');
  for (const [key, source] of Object.entries(sources)) {
    await store.put(key, source);
    const found = await store.get(key);
    expect(found).toMatchObject({ hash, size, type: key === 'blob' ? 'image/png' : 'application/octet-stream' });
    expectBytes(Buffer.from(await new Response(found.stream()).arrayBuffer()), bytes);
  }
  expect(contentsIn(dataDir)).toEqual([`${hash}-${size}`]);
});

test('a range crosses chunks, and is clamped to the size', async () => {
  const store = photos(await replica('a'));
  const bytes = noise(2 * MIB);
  await store.put('1', bytes);
  const found = await store.get('1');
  for (const [start, end] of [
    [5, 6],
    [262_000, 1_400_000],
    [2 * MIB - 3, 9 * MIB],
    [9, 9],
    [3 * MIB, 4 * MIB],
  ]) {
    expectBytes(await found.bytes({ start, end }), bytes.subarray(start, end));
  }
  expect(await codeOf(found.bytes({ start: -1 }))).toBe('ERR_OPTION');
});

test('bad input fails, and leaves the key unchanged', async () => {
  const a = await replica('a');
  const store = photos(a);
  await store.put('1', noise(10));
  async function* failing() {
    yield noise(MIB + 5);
    throw Object.assign(new Error('unplugged'), { code: 'EIO' });
  }
  const huge = new Blob(Array(1_025).fill(new Blob([Buffer.alloc(MIB)])));
  const puts = {
    ERR_INVALID_VALUE: [['cake.jpg'], [null], [Readable.from(['text'])], [huge]],
    ERR_OPTION: [
      [noise(1), { type: 'text/html\r\nx: y' }],
      [noise(1), { typ: 'a/b' }],
      [noise(1), { onProgress: 1 }],
    ],
    ERR_ABORTED: [[noise(1), { signal: AbortSignal.abort() }]],
    EIO: [[failing()]],
  };
  for (const [code, calls] of Object.entries(puts)) {
    for (const call of calls) expect(await codeOf(store.put('1', ...call))).toBe(code);
  }
  expectBytes(await (await store.get('1')).bytes(), noise(10));
  await a.session().put('photo/text', 'no reference');
  expect(await codeOf(store.get('text'))).toBe('ERR_INVALID_VALUE');
});

describe('resuming', () => {
  test('a stream continues over a broken connection, in both directions', async () => {
    const a = await replica('a');
    const link = await sharedLink(() => a);
    const store = photos(await client(link));
    const bytes = noise(3 * MIB);
    let cuts = 0;
    const cutting = () => {
      let next = MIB;
      return (done) => {
        if (done < next) return;
        next += 5 * MIB;
        cuts++;
        setImmediate(link.cut);
      };
    };
    await store.put('1', Readable.from([bytes]), { onProgress: cutting() });
    expectBytes(await (await store.get('1')).bytes({ onProgress: cutting() }), bytes);
    expect(cuts).toBe(2);
    expect(link.carried).toBeLessThan(8.1 * MIB);
  });

  test('another client continues an upload after the replica has restarted', async () => {
    const dataDir = folder();
    const first = await replica('a', { dataDir });
    const bytes = noise(4 * MIB);
    const stop = new AbortController();
    const options = { signal: stop.signal, onProgress: (done) => done > MIB && stop.abort() };
    expect(await codeOf(photos(first).put('1', bytes, options))).toBe('ERR_ABORTED');
    expect(await photos(first).get('1')).toBeUndefined();
    await first.close();
    const store = photos(await client(await replica('a', { dataDir })));
    const progress = [];
    await store.put('1', new Blob([bytes]), { onProgress: (done) => progress.push(done) });
    expect(progress[0]).toBeGreaterThan(MIB);
    expectBytes(await (await store.get('1')).bytes(), bytes);
  });

  test('two clients upload the same file to one key at the same time', async () => {
    const a = await replica('a', { dataDir: folder() });
    const bytes = noise(2 * MIB);
    const stores = [photos(await client(a)), photos(await client(a))];
    await Promise.all(stores.map((store) => store.put('1', bytes)));
    expectBytes(await (await stores[0].get('1')).bytes(), bytes);
  });

  test('bytes that change during the upload are refused', async () => {
    const store = photos(await replica('a'));
    const bytes = noise(MIB);
    expect(await codeOf(store.put('1', bytes, { onProgress: () => bytes.fill(0) }))).toBe('ERR_CONTENT_MISMATCH');
    expect(await store.get('1')).toBeUndefined();
  });
});

test('a hash gives no access: content is read only through a key that it was uploaded under', async () => {
  const shop = new Shop();
  const a = await shop.open('a');
  const b = await shop.open('b', [a]);
  await shop.grant(a, 'user', 'eve', { grants: { read: ['eve/'], write: ['eve/'] } });
  await photos(a).put('secret', noise(100));
  const secret = await photos(a).references.get('secret');
  await until(() => photos(b).get('secret'));
  expectBytes(await (await photos(b).get('secret')).bytes(), noise(100));
  for (const target of [a, b]) {
    const session = (await shop.client([target], 'user', 'eve')).session();
    const own = session.attachments('eve/');
    await (await own.references.put('copy', secret)).replicated(2);
    expect(await failureOf(await own.get('copy'))).toMatchObject({ code: 'ERR_NO_CONTENT' });
    expect(await codeOf(session.attachments('photo/').open('secret', secret).bytes())).toBe('ERR_DENIED');
    expect(await codeOf(session.attachments('photo/').put('secret', noise(1)))).toBe('ERR_DENIED');
  }
});

describe('collection', () => {
  const options = { attachmentGraceMs: 300 };

  test('removes replaced, deleted and unreferenced content, and keeps what another key shares', async () => {
    const dataDir = folder();
    const store = photos(await replica('a', { dataDir, attachmentGraceMs: 1_000, retryWindowMs: 0 }));
    for (const [key, seed] of [
      ['replaced', 1],
      ['replaced', 2],
      ['deleted', 3],
      ['shared', 4],
      ['kept', 4],
    ]) {
      await store.put(key, noise(seed, seed));
    }
    await store.upload('never', noise(5));
    await store.delete('deleted');
    await store.delete('shared');
    await until(() => contentsIn(dataDir).length === 2);
    expectBytes(await (await store.get('replaced')).bytes(), noise(2, 2));
    expectBytes(await (await store.get('kept')).bytes(), noise(4, 4));
  });

  test('removes an abandoned upload, but not a recent one', async () => {
    const dataDir = folder();
    const store = photos(await replica('a', { dataDir, ...options }));
    const parts = () => readdirSync(join(dataDir, 'attachments')).filter((name) => name.endsWith('.part'));
    const abandon = (key) => {
      const stop = new AbortController();
      return codeOf(store.put(key, noise(MIB), { signal: stop.signal, onProgress: () => stop.abort() }));
    };
    await abandon('recent');
    const [recent] = parts();
    const future = new Date(Date.now() + 3_600_000);
    utimesSync(join(dataDir, 'attachments', recent), future, future);
    expect(await abandon('old')).toBe('ERR_ABORTED');
    await until(() => parts().length < 2);
    expect(parts()).toEqual([recent]);
  });
});

test('content leaves the reserve of the disk to other writes', async () => {
  const dataDir = folder();
  const store = await ContentStore.open(new DiskFiles(dataDir, Number.MAX_SAFE_INTEGER), SILENT_LOG);
  const request = { key: 'k', upload: '0'.repeat(32), content: null, offset: 0, bytes: noise(1) };
  expect(await codeOf(store.write(request))).toBe('ERR_NO_ROOM');
  for (const upload of ['../replica.json', null])
    expect(await codeOf(store.write({ ...request, upload }))).toBe('ERR_PROTOCOL');
  expect(readdirSync(dataDir)).toEqual([]);
});
