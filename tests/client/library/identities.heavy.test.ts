import { cpSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type EmbeddedReplica, type OpenOptions, openReplica } from '../../../src/server/library.js';
import { onlyLong } from '../../support/length.js';
import { eventually } from './world.js';

/* Replicas that are started wrongly: without their data, with a clock that is behind, or two machines under one id. */

const realNow = Date.now;
let folder: string;
let opened: EmbeddedReplica[] = [];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-identities-'));
});
afterEach(async () => {
  Date.now = realNow;
  await Promise.all(opened.map((replica) => replica.close()));
  opened = [];
  rmSync(folder, { recursive: true, force: true });
});

async function open(options: OpenOptions): Promise<EmbeddedReplica> {
  const replica = await openReplica({ listen: 0, antiEntropyMs: 100, ...options });
  opened.push(replica);
  return replica;
}

const nameOf = ({ address }: EmbeddedReplica): string => `${address?.host}:${address?.port}`;

async function valueAt(replica: EmbeddedReplica, key: string): Promise<string | null> {
  const read = await replica.session().get(key);
  return read.kind === 'found' ? read.value : null;
}

test('a replica that repeatedly starts without its data directory loses no write and applies none twice', async () => {
  const dataDir = join(folder, 'till');
  let hub = await open({ id: 'hub', dataDir: join(folder, 'hub') });
  for (let turn = 1; turn <= 3; turn++) {
    for (const data of [{ dataDir }, {}]) {
      const till = await open({ id: 'till', peers: [nameOf(hub)], ...data });
      const session = till.session();
      await session.increment('sales', 1);
      await session.batch(['one', 'two'].map((key) => ({ kind: 'put', key, value: `${turn}` })));
      await (await session.increment('sales', 10)).replicated(2);
      await till.close();
    }
    await hub.close();
    hub = await open({ id: 'hub', dataDir: join(folder, 'hub') });
  }
  const till = await open({ id: 'till', peers: [nameOf(hub)], dataDir });
  for (const replica of [hub, till]) {
    await eventually('all sales are counted', async () => (await valueAt(replica, 'sales')) === '66');
  }
  for (const key of ['one', 'two']) expect(await valueAt(hub, key)).toBe('3');
  expect((await till.status()).seen.size).toBeLessThan(20);
});

test('an in-memory replica whose clock was behind at startup has its writes accepted after it syncs', async () => {
  let behindMs = 0;
  Date.now = () => realNow() - behindMs;
  const hub = await open({ id: 'hub' });
  const first = await open({ id: 'till', peers: [nameOf(hub)] });
  await (await first.session().put('a', '1')).replicated(2);
  await first.close();
  behindMs = 50_000;
  const till = await open({ id: 'till', peers: [nameOf(hub)] });
  await till.session().put('b', '2');
  await eventually('the hub has what was written since', async () => (await valueAt(hub, 'b')) === '2');
  await eventually('the till has what it wrote before', async () => (await valueAt(till, 'a')) === '1');
});

/** Both write continuously. In the end each has all that both accepted, and reports the duplicate id. */
async function expectBothKept(hub: EmbeddedReplica, tills: readonly EmbeddedReplica[], before: number): Promise<void> {
  let sales = before;
  const areApart = (): boolean => new Set(tills.map(({ origin }) => origin.split('#')[0])).size === tills.length;
  await eventually('the two have names of their own', async () => {
    for (const till of tills) await till.session().increment('sales', 1);
    sales += tills.length;
    return areApart();
  });
  for (const till of tills) await till.session().increment('sales', 1);
  sales += tills.length;
  for (const replica of [hub, ...tills]) {
    await eventually('all sales are everywhere', async () => (await valueAt(replica, 'sales')) === `${sales}`);
  }
  for (const till of tills) {
    // A till may warn of unsent writes until the hub's next request shows that they have arrived.
    await expect
      .poll(async () => (await till.status()).notices)
      .toEqual([expect.stringMatching(/^several machines were started as replica till: .*--id/)]);
    // They stop taking turns.
    expect((await till.status()).seen.size).toBeLessThan(12);
  }
}

test('two machines with one id report it, and lose no write of either', async () => {
  const hub = await open({ id: 'hub' });
  const tills = [];
  for (let i = 0; i < 2; i++) tills.push(await open({ id: 'till', peers: [nameOf(hub)] }));
  await expectBothKept(hub, tills, 0);
});

test('two replicas that one program opens under one id in the same millisecond have different origins', async () => {
  const now = realNow();
  Date.now = () => now;
  const [first, second] = [await open({ id: 'till' }), await open({ id: 'till' })];
  expect(first.origin).not.toBe(second.origin);
});

onlyLong('no write is lost by two on images of one disk, of which neither tells that it is a copy', async () => {
  const hub = await open({ id: 'hub', dataDir: join(folder, 'hub') });
  const peers = [nameOf(hub)];
  const [original, image] = ['original', 'image'].map((name) => join(folder, name)) as [string, string];
  const first = await open({ id: 'till', dataDir: original, peers });
  await (await first.session().increment('sales', 1)).replicated(2);
  await first.close();
  cpSync(original, image, { recursive: true });
  const { ino, birthtimeNs } = statSync(join(image, 'mark'), { bigint: true });
  const identity = JSON.parse(readFileSync(join(image, 'replica.json'), 'utf8')) as object;
  const mark = { inode: `${ino}`, bornNs: `${birthtimeNs}` };
  writeFileSync(join(image, 'replica.json'), JSON.stringify({ ...identity, mark }));
  // Each is used, and restarted, before it syncs with the others.
  for (const dataDir of [original, image, original, image]) {
    const alone = await open({ id: 'till', dataDir });
    await alone.session().increment('sales', 1);
    await alone.close();
  }
  const tills = [];
  for (const dataDir of [original, image]) tills.push(await open({ id: 'till', dataDir, peers }));
  await expectBothKept(hub, tills, 5);
  const [till] = tills.filter(({ origin }) => origin.startsWith('till~')) as [EmbeddedReplica];
  await till.close();
  const dataDir = tills[0] === till ? original : image;
  // It has its name for good, and may be given another.
  const again = await open({ id: 'till', dataDir });
  expect(again.origin).toBe(till.origin);
  await again.close();
  expect((await open({ id: 'second', dataDir, newIncarnation: true })).origin).toMatch(/^second#/);
});
