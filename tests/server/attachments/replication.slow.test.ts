import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import {
  at,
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

const PHOTO = noise(5_000_000);
/** What a link of 50 kB/s carries in two seconds. Without pacing it would queue at least 1 MiB. */
const QUEUED_MAX = 100_000;

test('an order written after a 5 MB photo reaches a slow peer first, and the photo does not fill the queue', async () => {
  const link = await sharedLink(() => till, 50);
  const till = await replica('till', { advertise: at(link) });
  const dataDir = folder();
  const office = await replica('office', { dataDir, peers: [at(link)] });
  await photos(till).put('1', PHOTO);
  for (const carried of [0, 30_000, 90_000]) {
    await until(() => link.carried >= carried);
    await till.session().put(`order/${carried}`, 'espresso');
    const before = link.carried;
    await until(async () => (await office.session().get(`order/${carried}`)).kind === 'found');
    expect(link.carried - before).toBeLessThan(2 * QUEUED_MAX);
  }
  expect(contentsIn(dataDir)).toEqual([]);
  expect(link.queuedMax).toBeLessThan(QUEUED_MAX);
  link.bytesPerMs = Number.POSITIVE_INFINITY;
  expectBytes(await (await photos(office).get('1')).bytes(), PHOTO);
});

test("a client's order overtakes its ten uploads, which together do not fill the queue", async () => {
  const a = await replica('a');
  const link = await sharedLink(() => a, 50);
  const remote = await client(link);
  let finished = 0;
  const puts = Array.from({ length: 10 }, (_, i) =>
    photos(remote)
      .put(`${i}`, noise(500_000, i))
      .then(() => finished++),
  );
  await until(() => link.carried > 80_000);
  await remote.session().put('order/1', 'espresso');
  expect([finished, link.queuedMax < QUEUED_MAX]).toEqual([0, true]);
  link.bytesPerMs = Number.POSITIVE_INFINITY;
  await Promise.all(puts);
});

test('many attachments travel along a chain, and outlive the replica that accepted them', async () => {
  const dataDir = folder();
  const a = await replica('a');
  const b = await replica('b', { peers: [at(a)] });
  const c = await replica('c', { dataDir, peers: [at(b)] });
  await Promise.all(Array.from({ length: 100 }, (_, i) => photos(a).put(`${i}`, noise(i * 100, i))));
  await until(() => contentsIn(dataDir).length === 100);
  await Promise.all([a.close(), b.close()]);
  expectBytes(await (await photos(c).get('99')).bytes(), noise(9_900, 99));
});

test('a replica that cannot be reached pushes its content', async () => {
  const dataDir = folder();
  const closed = await sharedLink(() => laptop);
  closed.isDown = true;
  const server = await replica('server', { dataDir });
  const laptop = await replica('laptop', { peers: [at(server)], advertise: at(closed) });
  await photos(laptop).put('1', noise(MIB));
  await until(() => contentsIn(dataDir).length === 1);
  expectBytes(await (await photos(server).get('1')).bytes(), noise(MIB));
});

test('a fetch resumes after a restart, and a read says how much has arrived', async () => {
  const link = await sharedLink(() => a, 1_000);
  const a = await replica('a', { advertise: at(link) });
  const dataDir = folder();
  await photos(a).put('1', PHOTO);
  const first = await replica('b', { dataDir, peers: [at(link)] });
  await until(() => link.carried > 2_000_000);
  link.isDown = true;
  link.cut();
  const failure = await failureOf(await photos(first).get('1'));
  expect(failure).toMatchObject({ code: 'ERR_NO_CONTENT', message: expect.stringMatching(/\d{7} of 5000000 bytes/) });
  await first.close();
  Object.assign(link, { isDown: false, bytesPerMs: Number.POSITIVE_INFINITY });
  await replica('b', { dataDir, peers: [at(link)] });
  await until(() => contentsIn(dataDir).length === 1);
  expect(link.carried).toBeLessThan(6_000_000);
});

test('corrupt content is never served, and is fetched again', async () => {
  const dataDir = folder();
  const a = await replica('a', { dataDir });
  await photos(a).put('1', noise(MIB));
  const b = await replica('b', { peers: [at(a)] });
  await (await until(() => photos(b).get('1'))).bytes();
  const path = join(dataDir, 'attachments', contentsIn(dataDir)[0]);
  for (const damaged of [`${path}.sums`, path]) {
    writeFileSync(damaged, 'rot', { flag: 'r+' });
    expectBytes(await (await photos(a).get('1')).bytes({ end: 10 }), noise(10));
  }
  await b.close();
  writeFileSync(path, 'rot', { flag: 'r+' });
  expect(await failureOf(await photos(a).get('1'))).toMatchObject({ code: 'ERR_NO_CONTENT' });
});

test('the loser of a conflict can be restored after it has left the log', async () => {
  const options = { attachmentGraceMs: 500, retryWindowMs: 0 };
  const dataDir = folder();
  const first = await replica('a', { dataDir, ...options });
  await photos(first).put('1', noise(100, 1));
  await first.close();
  const b = await replica('b', options);
  await photos(b).put('1', noise(100, 2));
  const a = await replica('a', { dataDir, peers: [at(b)], ...options });
  await until(async () => (await a.status()).writes === 0 && contentsIn(dataDir).length === 2);
  // Once this is gone, a grace period has passed since the compaction.
  await photos(a).upload('unreferenced', noise(3));
  await until(() => !contentsIn(dataDir).some((name) => name.endsWith('-3')));
  const store = photos(a);
  const losses = [];
  for await (const loss of store.references.conflicts()) losses.push(loss);
  expect(losses).toHaveLength(1);
  expectBytes(await store.open('1', losses[0].operation.value).bytes(), noise(100, 1));
  await store.references.restore('1', losses[0].lost.stamp);
  expectBytes(await (await store.get('1')).bytes(), noise(100, 1));
});
