import { once } from 'node:events';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { promised } from '../../../src/base/outcome.js';
import { openDevice, withAttachments } from '../../../src/device/node/library.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { MemoryFiles } from '../../../src/server/attachments/files.js';
import { UnsentContent } from '../../../src/server/attachments/unsent-content.js';
import { run } from '../../cli/running.js';
import { lastRelease } from '../../system/releases/released.js';
import { codeOf, Shop } from '../access/shop.js';
import { at, client, contentsIn, expectBytes, folder, noise, photos, replica, sharedLink, webOf } from './support.js';

/* A till passes a photo to a van, and is then lost. The van has the only copy, unless an office has another. */

const NAT = { advertise: '127.0.0.1:1' };
const REACH = [
  ['that can be reached', {}],
  ['behind NAT', NAT],
];
const PHOTO = noise(100_000);
const WAIT = { timeout: 120_000, interval: 20 };
const REFUSED = { status: 1, error: expect.stringContaining('ERR_UNSENT') };

const unsentAt = async (it) => (await it.status()).unsent ?? 0;
const hasNotice = async (it) => (await it.status()).noticeCodes?.includes('unsent') ?? false;
const expectContents = (dataDir, count) => expect.poll(() => contentsIn(dataDir).length, WAIT).toBe(count);
const expectPhoto = async (it) => expectBytes(await (await photos(it).get('1')).bytes({ timeoutMs: 1_000 }), PHOTO);
const marksIn = (dataDir) => readdirSync(join(dataDir, 'attachments')).filter((it) => /\.[0-9a-f]{16}$/.test(it));
const retire = (id, where, ...more) => run(['retire', id, '--at', at(where), ...more]);
const expectRetired = (id, where) => expect.poll(async () => (await retire(id, where)).status, WAIT).toBe(0);

/** A write that is still on its way also counts, so the count must hold for several polls. */
async function expectUnsent(it, count) {
  const counts = [];
  await expect
    .poll(async () => counts.push(await unsentAt(it)) && counts.slice(-15), WAIT)
    .toEqual(Array(15).fill(count));
}

/** Waits until `it` has the writes that `source` has now. */
async function synced(source, it) {
  const session = source.session();
  await session.put('synced', crypto.randomUUID());
  const expected = await session.get('synced');
  await expect.poll(async () => (await it.session().get('synced')).value, WAIT).toEqual(expected.value);
}

/** Replicas without a data directory have no room for content until the result is called. */
function fillMemory() {
  const spy = vi.spyOn(MemoryFiles.prototype, 'checkRoom').mockRejectedValue(new BaristaError('ERR_NO_ROOM', 'full'));
  onTestFinished(() => spy.mockRestore());
  return () => spy.mockRestore();
}

/** The office is in memory, so `fillMemory` keeps the content from it. It still receives the references. */
async function shop(vanOptions = {}, terms = {}) {
  const [vanDir, tillDir] = [folder(), folder()];
  const office = await replica('office', terms);
  const till = await replica('till', { dataDir: tillDir, ...terms });
  const van = await replica('van', { dataDir: vanDir, peers: [at(office), at(till)], ...terms, ...vanOptions });
  return { office, van, till, vanDir, tillDir };
}

/** The till has passed its photo to the van, and has stopped. */
async function sold(vanOptions, terms) {
  const story = await shop(vanOptions, terms);
  const { office, van, till, vanDir } = story;
  await photos(till).put('1', PHOTO);
  await expectContents(vanDir, 1);
  await expectUnsent(till, 0);
  await synced(van, office);
  await expectUnsent(van, 0);
  const tillPort = till.address.port;
  await till.close();
  return { ...story, tillPort };
}

async function oldServer(id, ...words) {
  const child = execa(process.execPath, [lastRelease(), 'server', '--id', id, '--port', '0', ...words], {
    reject: false,
  });
  const close = async () => {
    child.kill();
    await child;
  };
  onTestFinished(close);
  return { address: { port: JSON.parse(`${await once(child.stdout, 'data')}`).port }, close };
}

describe.each(REACH)('a van %s', (_, options) => {
  test('has the photo of a retired till as unsent, and cannot be retired, until the office has it', async () => {
    const free = fillMemory();
    const { office, van } = await sold(options);
    await expectRetired('till', van);
    expect(await unsentAt(van)).toBeGreaterThan(0);
    await expect.poll(async () => (await office.status()).awaitsContentOf, WAIT).toContain('van');
    await expectUnsent(van, 1);
    expect(await retire('van', office)).toMatchObject(REFUSED);

    free();
    await expectUnsent(van, 0);
    await van.close();
    await expectRetired('van', office);
    await expectPhoto(office);
  });

  test('has nothing unsent if the office has the photo too, even while the office is away', async () => {
    const { office, van, vanDir } = await sold(options);
    await expect.poll(() => marksIn(vanDir).length, WAIT).toBe(2);
    // Only a pull stores which of the van's writes the office has. Until then, a restart counts them again.
    await synced(office, van);
    await office.close();
    await expectRetired('till', van);
    expect(await unsentAt(van)).toBe(0);
    await van.close();
    expect(await unsentAt(await replica('van', { ...options, dataDir: vanDir }))).toBe(0);
  });

  test('has the photo as unsent if the till comes back empty, until the till has it again', async () => {
    const free = fillMemory();
    const { van, tillPort } = await sold(options);
    const emptied = await replica('till', { listen: tillPort });
    await synced(van, emptied);
    await expectUnsent(van, 1);
    free();
    await expectUnsent(van, 0);
  });
});

test('the last holder has a notice, and can be retired with --force', async () => {
  fillMemory();
  const { office, van } = await sold();
  await expectRetired('till', van);
  await expect.poll(() => hasNotice(van), WAIT).toBe(true);
  expect(await hasNotice(office)).toBe(false);
  await van.close();
  expect(await retire('van', office)).toMatchObject(REFUSED);
  expect(await retire('van', office, '--force')).toMatchObject({ status: 0 });

  // The photo is lost for good, which is no reason to keep other replicas.
  const next = await replica('next', { peers: [at(office)] });
  await synced(next, office);
  await next.close();
  await expectRetired('next', office);
});

test.each([
  ['after the retirement', true],
  ['before it', false],
])('the photo is unsent although the van restarts %s', async (_, isAfter) => {
  fillMemory();
  const { office, van, vanDir } = await sold();
  if (isAfter) await expectRetired('till', van);
  await van.close();
  if (!isAfter) await retire('till', office, '--force');
  const again = await replica('van', { dataDir: vanDir, peers: [at(office)] });
  await expect.poll(async () => (await again.status()).retired, WAIT).toHaveLength(1);
  expect(await unsentAt(again)).toBeGreaterThan(0);
  await expect.poll(async () => (await office.status()).awaitsContentOf, WAIT).toContain('van');
  await expectUnsent(again, 1);
});

test('the photo is unsent if the till was unlinked before it is retired', async () => {
  fillMemory();
  const { van } = await sold();
  await run(['unlink', 'till', '--at', at(van)]);
  expect(await unsentAt(van)).toBe(0);
  await expectRetired('till', van);
  await expectUnsent(van, 1);
});

test('the photo that a device has uploaded to the van is unsent again once the till that fetched it is retired', async () => {
  fillMemory();
  const { office, van, till, tillDir } = await shop();
  const servers = [`http://${at(await webOf(van))}`];
  const options = { name: 'pad', user: 'ana', token: 'ana', follow: ['photo/'], attachments: withAttachments() };
  const pad = await openDevice({ ...options, servers, dataDir: folder() });
  onTestFinished(() => pad.close());
  await (await pad.attachments('photo/').put('1', PHOTO)).uploaded();
  await expectContents(tillDir, 1);
  await synced(van, office);
  await expectUnsent(van, 0);
  await till.close();
  await expectRetired('till', van);
  await expectUnsent(van, 1);
});

test('a van that is restored from its backup has the photo as unsent, until the office has it', async () => {
  const free = fillMemory();
  const { office, van } = await sold();
  await expectRetired('till', van);
  const [file, dataDir] = [join(folder(), 'van.backup'), folder()];
  expect(await run(['backup', file, '--at', at(van)])).toMatchObject({ status: 0 });
  await van.close();
  expect(await run(['restore', file, '--data-dir', dataDir])).toMatchObject({ status: 0 });
  const restored = await replica('van', { dataDir, peers: [at(office)] });
  await synced(restored, office);
  await expectUnsent(restored, 1);
  free();
  await expectUnsent(restored, 0);
  await expectPhoto(office);
});

test('a copy that the office finds corrupt no longer counts', async () => {
  const [officeDir, vanDir] = [folder(), folder()];
  const office = await replica('office', { dataDir: officeDir });
  const van = await replica('van', { ...NAT, dataDir: vanDir, peers: [at(office)] });
  await photos(van).put('1', PHOTO);
  await expectContents(officeDir, 1);
  await expectUnsent(van, 0);

  const { writeAttachment } = ReplicaConnection.prototype;
  const failing = vi.spyOn(ReplicaConnection.prototype, 'writeAttachment').mockImplementation((_, __, done) => {
    done({ ok: false, error: new BaristaError('ERR_CONN', 'cut') });
  });
  onTestFinished(() => failing.mockRestore());
  writeFileSync(join(officeDir, 'attachments', contentsIn(officeDir)[0]), noise(PHOTO.length, 2));
  await codeOf((await photos(office).get('1')).bytes({ timeoutMs: 300 }));
  await expectUnsent(van, 1);
  failing.mockImplementation(writeAttachment);
  await expectUnsent(van, 0);
  await expectPhoto(office);
});

test('a part of the photo at the office is no copy', async () => {
  const [officeDir, vanDir] = [folder(), folder()];
  const office = await replica('office', { dataDir: officeDir });
  const link = await sharedLink(() => office, 50);
  const till = await replica('till');
  const van = await replica('van', { ...NAT, dataDir: vanDir, peers: [at(link), at(till)], antiEntropyMs: 1_000 });
  await photos(till).put('1', noise(20_000_000));
  await expectContents(vanDir, 1);
  const isBegun = () => contentsIn(officeDir).length === 0 && readdirSync(join(officeDir, 'attachments')).length > 0;
  await expect.poll(isBegun, WAIT).toBe(true);
  await till.close();
  await expectRetired('till', van);
  await expect.poll(async () => (await office.status()).awaitsContentOf, WAIT).toContain('van');
  await expectUnsent(van, 1);
  expect(await retire('van', office)).toMatchObject(REFUSED);
});

test('a last copy that is corrupt is not unsent, since no wait can save it', async () => {
  fillMemory();
  const { van, vanDir } = await sold();
  await expectRetired('till', van);
  await expectUnsent(van, 1);
  writeFileSync(join(vanDir, 'attachments', contentsIn(vanDir)[0]), noise(PHOTO.length, 2));
  await codeOf((await photos(van).get('1')).bytes({ timeoutMs: 300 }));
  await expectUnsent(van, 0);
});

test('a photo that is deleted stops being unsent, and leaves no file', async () => {
  fillMemory();
  const { van, vanDir } = await sold({ attachmentGraceMs: 1_000 }, { retryWindowMs: 0 });
  await expectRetired('till', van);
  await expectUnsent(van, 1);
  await photos(van).delete('1');
  await expectUnsent(van, 0);
  const files = () => readdirSync(join(vanDir, 'attachments'));
  await expect.poll(files, WAIT).toEqual(['unreferenced.json']);
});

test('an office that reaches no till asks the others about the photos of two that it has lost', async () => {
  const dirs = [folder(), folder(), folder(), folder()];
  const office = await replica('office', { dataDir: dirs[0] });
  const open = (i) => replica(`till${i}`, { ...NAT, dataDir: dirs[i], peers: [at(office)] });
  const lost = [await open(1), await open(2)];
  for (let i = 0; i < 70; i++) await photos(lost[0]).put(`${i}`, noise(5_000, i));
  await expect.poll(() => contentsIn(dirs[0]).length && marksIn(dirs[0]).length, WAIT).toBe(140);
  const kept = await open(3);
  await expectContents(dirs[3], 70);
  for (const till of lost) await till.close();
  for (const id of ['till1', 'till2']) await expectRetired(id, office);
  await expectUnsent(office, 0);
  expect(await unsentAt(kept)).toBe(0);
});

test('a retirement causes no question about content that another peer is known to have', async () => {
  const { office, van, vanDir } = await sold();
  await expect.poll(() => marksIn(vanDir).length, WAIT).toBe(2);
  const spies = ['readAttachment', 'writeAttachment', 'missingAttachments'].map((call) =>
    vi.spyOn(ReplicaConnection.prototype, call),
  );
  onTestFinished(() => spies.map((spy) => spy.mockRestore()));
  const rounds = vi.spyOn(UnsentContent.prototype, 'next');
  onTestFinished(() => rounds.mockRestore());
  await expectRetired('till', van);
  await synced(van, office);
  await expect.poll(() => rounds.mock.calls.length, WAIT).toBeGreaterThan(5);
  expect(spies.flatMap((spy) => spy.mock.calls)).toEqual([]);
});

describe('with the last release', () => {
  test.each(REACH)(
    'the copy at an old office %s counts, and that at an old till until it is retired',
    async (_, options) => {
      const vanDir = folder();
      const van = await replica('van', { dataDir: vanDir });
      const words = ['--peer', `van=${at(van)}`, ...(options === NAT ? ['--advertise', NAT.advertise] : [])];
      fillMemory();
      await synced(await replica('depot', { peers: [at(van)] }), van);
      const till = await oldServer('till', ...words);
      await photos(await client(till)).put('1', PHOTO);
      await expectContents(vanDir, 1);
      await expectUnsent(van, 0);
      await till.close();
      await expectRetired('till', van);
      await expectUnsent(van, 1);

      const office = await oldServer('office', ...words);
      await expectUnsent(van, 0);
      await expectPhoto(await client(office));
    },
  );

  test('the photos of an upgraded van are unsent only if the office lacks them', async () => {
    const dataDir = folder();
    const office = await replica('office');
    const old = await oldServer('van', '--data-dir', dataDir, '--peer', `office=${at(office)}`);
    const taken = photos(await client(old));
    for (let i = 0; i < 20; i++) await taken.put(`early/${i}`, noise(100, i));
    for (let i = 0; i < 20; i++) {
      const read = async () => (await photos(office).get(`early/${i}`))?.bytes({ timeoutMs: 1_000 });
      await expect.poll(read, WAIT).toHaveLength(100);
    }
    fillMemory();
    await taken.put('1', PHOTO);
    await old.close();
    const van = await replica('van', { dataDir, peers: [at(office)] });
    await synced(van, office);
    await expectUnsent(van, 1);
  });
});

describe('with certificates', () => {
  async function secured() {
    fillMemory();
    const [shop, dataDir] = [new Shop(), folder()];
    const office = await shop.open('office');
    const van = await shop.open('van', [office], { dataDir });
    const till = await shop.open('till', [van], { dataDir: folder() });
    await photos(till).put('1', PHOTO);
    await expectContents(dataDir, 1);
    await expectUnsent(till, 0);
    await synced(van, office);
    await expectUnsent(van, 0);
    await shop.grant(van, 'replica', 'till');
    return { shop, office, van };
  }

  test('the copy at a revoked till does not count', async () => {
    const { van } = await secured();
    await expectUnsent(van, 1);
  });

  test('neither a user nor another replica can say that the office has the photo', async () => {
    const { shop, office, van } = await secured();
    await shop.grant(van, 'user', 'ana', { grants: { write: ['photo/'] } });
    const { hash, size } = await photos(van).references.get('1');
    const piece = { key: 'photo/1', upload: null, content: { hash, size }, offset: size, bytes: new Uint8Array() };
    const send = (as, from) =>
      codeOf(promised((done) => shop.connect(van, as).writeAttachment({ ...piece, from }, 10_000, done)));
    const { origin } = await office.status();
    expect(await send(['user', 'ana'], origin)).toBe('ERR_DENIED');
    expect(await send(['replica', 'other'], origin)).toBe('ERR_DENIED');
    expect(await send(['user', 'ana'], undefined)).toBe('done');
    await expectUnsent(van, 1);
  });
});
