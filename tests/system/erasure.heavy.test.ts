import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { openDevice, withAttachments } from '../../src/device/node/library.js';
import { json, openReplica } from '../../src/server/library.js';
import { Shop } from '../server/access/shop.js';
import { CLI } from '../support/barista.js';

/* The procedure of docs/operate/erasure.md. */

const SECRET = '555-0100-secret';
const KEY = 'customer/17';
const PATIENT = { timeout: 90_000, interval: 200 };

/** The directories in `folder` that have a file with this text. */
function holdersOf(folder: string, text: string): string[] {
  const has = (path: string): boolean =>
    statSync(path).isDirectory()
      ? readdirSync(path).some((name) => has(join(path, name)))
      : statSync(path).isFile() && readFileSync(path).includes(text);
  return readdirSync(folder)
    .filter((name) => has(join(folder, name)))
    .sort();
}

test.each([
  [['a'], 'steps'],
  [['a', 'b'], 'steps'],
  [['a', 'b'], 'erase'],
])(
  'an erased record is in no file of the replicas %j or their devices, by %s',
  async (ids, way) => {
    const folder = mkdtempSync(join(tmpdir(), 'barista-erasure-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const closedAtEnd = async <T extends { close(): Promise<void> }>(opening: Promise<T>): Promise<T> => {
      const opened = await opening;
      onTestFinished(() => opened.close());
      return opened;
    };
    const start = (id: string) =>
      closedAtEnd(openReplica({ id, dataDir: join(folder, id), listen: 0, web: 0, retryWindowMs: 1_000 }));

    // The record gets a long history in each table. Its last values at two replicas conflict.
    for (const id of ids) {
      const replica = await start(id);
      await Promise.all(
        Array.from({ length: 500 }, (_, i) =>
          replica.session().put(KEY, JSON.stringify({ phone: SECRET, note: `${i}`.padEnd(150) })),
        ),
      );
      await replica.close();
    }
    const replicas = await Promise.all(ids.map(start));
    const addresses = replicas.map(({ address }) => `127.0.0.1:${address.port}`);
    const barista = async (at: string, ...words: string[]) =>
      (await execa('node', [CLI, ...words, '--at', at, '--timeout', '1m'])).stdout;
    if (ids.length > 1) await barista(addresses[0], 'link', `b=${addresses[1]}`);
    const deviceOf = (user: string) =>
      closedAtEnd(
        openDevice({
          name: 'crm',
          user,
          servers: [replicas[0].web],
          follow: ['customer/'],
          dataDir: join(folder, user),
        }),
      );
    const [writer, reader] = [await deviceOf('writer'), await deviceOf('reader')];
    await (await replicas.at(-1).session().put('linked', 'yes')).stable();
    await writer.synced();
    const customers = writer.collection('customer/', json());
    await customers.put('17', { phone: SECRET });
    await customers.merge('17', { mobile: SECRET });
    await (await customers.put('18', { phone: 'another-number' })).stable();
    await expect.poll(() => reader.collection('customer/').get('17'), PATIENT).toContain('mobile');
    // This moves the record from the device's journal into a page.
    await reader.purge();
    const everyone = [...ids, 'reader', 'writer'];
    expect(holdersOf(folder, SECRET)).toEqual(everyone);

    if (way === 'erase')
      expect(await barista(addresses[0], 'erase', KEY, '--yes')).toBe(ids.map((id) => `erased ${id}`).join('\n'));
    else {
      await barista(addresses[0], 'delete', KEY, '--stable');
      const session = replicas[0].session();
      const conflicts = await session.conflicts({ prefix: KEY }).toArray();
      expect(conflicts.length).toBeGreaterThanOrEqual(ids.length - 1);
      await session.dismiss(conflicts);
      for (const at of addresses) {
        await expect.poll(() => barista(at, 'compact').then(() => barista(at, 'history', KEY)), PATIENT).toBe('');
        expect(await barista(at, 'conflicts', KEY)).toBe('');
      }
      expect(holdersOf(folder, SECRET)).toEqual(everyone);
      for (const at of addresses) await barista(at, 'compact', '--purge');
    }
    for (const device of [writer, reader]) {
      await device.dismiss(device.problems);
      await device.purge();
    }

    expect(holdersOf(folder, SECRET)).toEqual([]);
    expect(holdersOf(folder, 'another-number')).toEqual(everyone);
    await writer.close();
    await (await (await deviceOf('writer')).collection('customer/').put('19', 'new')).stable();
    await replicas[0].close();
    const entries = await (await start('a')).session().collection('customer/').scan().toArray();
    expect(entries.map(({ key }) => key)).toEqual(['18', '19']);
  },
  240_000,
);

/** Opens replicas and devices in a folder. They end with the test. */
function newShop() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-erasure-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const start = async (id: string, options = {}) => {
    const replica = await openReplica({
      id,
      dataDir: join(folder, id),
      listen: 0,
      web: 0,
      retryWindowMs: 2_000,
      ...options,
    });
    onTestFinished(() => replica.close());
    return replica;
  };
  const open = async (user: string, web: string) => {
    const device = await openDevice({
      name: 'crm',
      user,
      servers: [web],
      follow: [''],
      dataDir: join(folder, user),
      attachments: withAttachments(),
    });
    onTestFinished(() => device.close());
    await device.synced();
    return device;
  };
  return { folder, start, open };
}

const addressOf = ({ address }): string => `127.0.0.1:${address.port}`;

const erase = (replica, words: string[], input?: string) =>
  execa('node', [CLI, 'erase', '--at', addressOf(replica), '--timeout', '1m', ...words], { reject: false, input });

test('a prefix is erased with its photos, indexes and hidden values, despite an interruption', async () => {
  const { folder, start, open } = newShop();
  const replica = await start('a');
  const session = replica.session();
  for (let i = 0; i < 6; i++)
    await Promise.all(Array.from({ length: 50 }, (_, k) => session.put(`c/17/${i}-${k}`, SECRET)));
  await session.addToSet('c/17/phones', SECRET);
  await session.removeFromSet('c/17/phones', SECRET);
  await session.put('c/17/', SECRET, { ttlMs: 1 });
  await session.put('c/17/card/1', JSON.stringify({ phone: SECRET }));
  const writer = await open('writer', replica.web);
  const photos = [
    ['17/scan', `${SECRET} 1`],
    ['17/scan', `${SECRET} 2`],
    ['17/logo', 'shared'],
    ['170', 'shared'],
  ];
  for (const [key, text] of photos) await (await writer.attachments('c/').put(key, Buffer.from(text))).uploaded();
  const reader = await open('reader', replica.web);
  await reader.attachments('c/').pin('17/scan');
  await reader.attachments('c/').pin('170');
  await reader.purge();
  reader.collection('c/17/card/', json()).index('phone', ({ phone }) => phone.toUpperCase());
  await reader.collection('c/17/card/', json()).query({ index: 'phone' });
  await expect.poll(() => holdersOf(folder, SECRET.toUpperCase()), PATIENT).toEqual(['reader']);

  const words = ['--prefix', 'c/17/'];
  expect(await erase(replica, words, '')).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('"c/17/0-"...: 50 keys'),
  });
  expect(await session.collection('').get('c/17/0-0')).toBe(SECRET);
  const interrupted = erase(replica, [...words, '--yes']);
  await expect.poll(() => session.collection('').get('c/17/0-0'), PATIENT).toBeUndefined();
  interrupted.kill('SIGKILL');
  await interrupted;
  const { exitCode, stderr } = await erase(replica, words, 'y\n');
  expect(exitCode, stderr).toBe(0);
  expect(holdersOf(folder, SECRET)).toEqual(['reader', 'writer']);

  for (const device of [writer, reader]) await device.purge();
  expect([SECRET, SECRET.toUpperCase()].flatMap((text) => holdersOf(folder, text))).toEqual([]);
  expect(holdersOf(folder, 'shared')).toEqual(['a', 'reader', 'writer']);
  for (const holder of [session, writer, reader])
    expect(`${Buffer.from(await (await holder.attachments('c/').get('170')).bytes())}`).toBe('shared');
}, 240_000);

test('erase fails while a member is absent, and succeeds when it has returned', async () => {
  const { folder, start } = newShop();
  const a = await start('a');
  const peers = [addressOf(a)];
  const b = await start('b', { peers });
  await b.session().put(KEY, SECRET);
  await expect.poll(() => a.session().collection('').get(KEY), PATIENT).toBe(SECRET);
  await b.close();

  const failed = await erase(a, [KEY, '--yes', '--replication-timeout', '1s']);
  expect([failed.exitCode, failed.stdout], failed.stderr).toEqual([1, 'remains a\nremains b']);
  expect(failed.stderr).toContain(`barista erase --at ${addressOf(a)} -- ${KEY}`);

  const { exitCode, stderr } = await erase(await start('b', { peers }), [KEY, '--yes']);
  expect(exitCode, stderr).toBe(0);
  expect(holdersOf(folder, SECRET)).toEqual([]);
}, 240_000);

test('a key that is written after the question is kept, and fails the erasure', async () => {
  const replica = await newShop().start('a');
  const values = replica.session().collection('c/');
  await values.put('1', SECRET);
  const erasing = erase(replica, ['--prefix', 'c/']);
  await once(erasing.stderr, 'data');
  await values.put('2', 'new');
  erasing.stdin.end('yes\n');

  expect(await erasing).toMatchObject({ exitCode: 1, stdout: 'remains a' });
  expect([await values.get('1'), await values.get('2')]).toEqual([undefined, 'new']);
}, 240_000);

test('erase names a member that has only read, and is no longer linked', async () => {
  const { folder, start } = newShop();
  const a = await start('a');
  await a.session().put(KEY, SECRET);
  const b = await start('b', { peers: [addressOf(a)] });
  await expect.poll(() => b.session().collection('').get(KEY), PATIENT).toBe(SECRET);
  await (await a.session().put('other', 'x')).stable();
  await b.close();
  await execa('node', [CLI, 'unlink', 'b', '--at', addressOf(a), '--timeout', '1m']);

  const { exitCode, stdout, stderr } = await erase(a, [KEY, '--yes', '--replication-timeout', '1s']);
  expect([exitCode, stdout], stderr).toEqual([1, expect.stringContaining('remains b')]);
  expect(holdersOf(folder, SECRET)).toContain('b');
}, 240_000);

test('erase says what each argument matches, and reports no mistyped key as erased', async () => {
  const replica = await newShop().start('a', { retryWindowMs: 500 });
  const values = replica.session().collection('');
  for (let i = 0; i < 25; i++) await values.put(`customer/1/order/${i}`, SECRET);
  for (const key of ['customer/10/name', KEY]) await values.put(key, SECRET);

  const asked = await erase(replica, ['--prefix', 'customer/1'], 'n\n');
  expect(asked.stderr).toMatch(/matches 27 keys.*"customer\/1\/"...: 25 keys.*"customer\/10\/name".*Warning.*y\/N/s);

  for (const words of [['customer/1/'], ['--prefix', 'costumer/']]) {
    const { exitCode, stdout, stderr } = await erase(replica, [...words, '--yes']);
    expect([exitCode, stdout], stderr).toEqual([1, 'purged a']);
    expect(stderr).toContain(`"${words.at(-1)}": not found`);
    expect(stderr.includes('Only --prefix')).toBe(words.length === 1);
  }
  expect(await values.scan().toArray()).toHaveLength(27);

  // A script may repeat the command, and may name a key that this customer never had.
  for (const state of ['has a value', 'deleted earlier']) {
    const { exitCode, stdout, stderr } = await erase(replica, [KEY, 'scan/17', '--yes']);
    expect([exitCode, stdout], stderr).toEqual([0, 'erased a']);
    expect(stderr).toContain(`  "${KEY}": ${state}`);
    expect(stderr).toContain('  "scan/17": not found\n');
    expect(stderr).toContain(`key "${KEY}": erased\nkey "scan/17": not found\n`);
  }
}, 240_000);

const BEHIND_NAT = { advertise: '127.0.0.1:1' };

test('a till behind NAT is erased over its link, with its photo, its conflict and the reason of its refusal', async () => {
  const { folder, start, open } = newShop();
  const validate = ({ changes: [{ key }] }) => key !== 'customer/18' || `${SECRET} is already registered`;
  for (const id of ['depot', 'till']) {
    const alone = await start(id);
    await alone.session().put(KEY, `${SECRET} at ${id}`);
    await alone.close();
  }
  const depot = await start('depot');
  const tillOptions = { peers: [addressOf(depot)], ...BEHIND_NAT, web: { listen: 0, validate } };
  const till = await start('till', tillOptions);
  await till.session().attachments('').put('scan/17', Buffer.from(SECRET));
  await (await till.session().put('linked', 'yes')).stable();
  expect(await till.session().conflicts().toArray()).toHaveLength(1);
  const desk = await open('desk', till.web);
  await desk.counters('').increment('visits');
  await desk.collection('').put('customer/18', 'a name');
  await desk.synced();
  expect(desk.problems).toMatchObject([{ error: { message: expect.stringContaining(SECRET) } }]);
  await (await till.session().put('linked', 'still')).stable();

  const { exitCode, stdout, stderr } = await erase(depot, [KEY, 'scan/17', '--yes']);

  expect([exitCode, stdout], stderr).toEqual([0, 'erased depot\nerased till']);
  expect(holdersOf(folder, SECRET)).toEqual(['desk']);
  await desk.dismiss(desk.problems);
  await desk.purge();
  expect(holdersOf(folder, SECRET)).toEqual([]);
  await (await desk.counters('').increment('visits')).stable();
  expect([await depot.session().collection('').get('visits'), desk.problems]).toEqual(['2', []]);
  expect(await execa('node', [CLI, 'verify', '--at', addressOf(depot)])).toMatchObject({ exitCode: 0 });
}, 240_000);

test('the reason of a refusal is erased, although its record was deleted long before', async () => {
  const { folder, start, open } = newShop();
  const validate = ({ changes: [{ current, value }] }) => !(current && value) || `${value.text} is already registered`;
  const replica = await start('a', { retryWindowMs: 500, web: { listen: 0, validate } });
  const desk = await open('desk', replica.web);
  for (let i = 0; i < 2; i++) await desk.collection('').put(KEY, SECRET);
  await desk.synced();
  expect(desk.problems).toHaveLength(1);
  await desk.close();
  await replica.session().delete(KEY);
  const barista = async (...words) => (await execa('node', [CLI, ...words, '--at', addressOf(replica)])).stdout;
  await expect.poll(() => barista('compact').then(() => barista('history', KEY)), PATIENT).toBe('');
  await barista('compact', '--purge', '--timeout', '1m');
  expect(holdersOf(folder, SECRET)).toEqual(['a', 'desk']);

  const { exitCode, stderr } = await erase(replica, [KEY, '--yes']);

  expect([exitCode, holdersOf(folder, SECRET)], stderr).toEqual([0, ['desk']]);
}, 240_000);

test('erasure over a link takes the permissions of an erasure, and an unrestricted replica', async () => {
  const { folder } = newShop();
  const shop = new Shop();
  const start = (id, peers, more) => shop.open(id, peers, { dataDir: join(folder, id), retryWindowMs: 1_000, ...more });
  const depot = await start('depot', []);
  const till = await start('till', [depot], BEHIND_NAT);
  await shop.grant(depot, 'replica', 'till', { grants: { replicate: ['till/'] } });
  const as = async (name, grants) => {
    await shop.grant(depot, 'user', name, { grants });
    writeFileSync(join(folder, `${name}.pem`), Object.values(shop.tls('user', name)).slice(0, 2).join(''));
    writeFileSync(join(folder, 'ca.crt'), shop.ca);
    return [KEY, '--yes', '--tls-cert', join(folder, `${name}.pem`)];
  };
  const officer = await as('officer', { read: [''], write: ['customer/'], admin: [''] });
  await depot.session().put(KEY, SECRET);
  await expect.poll(() => till.session().collection('').get(KEY), PATIENT).toBe(SECRET);

  for (const grants of [
    { read: [''], write: [''] },
    { read: [''], admin: [''] },
  ]) {
    const denied = await erase(depot, await as('clerk', grants));
    expect([denied.exitCode, denied.stdout], denied.stderr).toEqual([1, 'remains depot\nremains till']);
    expect(denied.stderr).toContain('ERR_DENIED');
    expect(await till.session().collection('').get(KEY)).toBe(SECRET);
  }

  const { exitCode, stdout, stderr } = await erase(depot, officer);
  expect([exitCode, stdout], stderr).toEqual([0, 'erased depot\nerased till']);
  expect(holdersOf(folder, SECRET)).toEqual([]);

  const van = await start('van', [depot], BEHIND_NAT);
  await shop.grant(depot, 'replica', 'kiosk', { grants: { replicate: ['kiosk/'] } });
  const kiosk = await start('kiosk', [depot]);
  await expect
    .poll(
      async () =>
        (await execa('node', [CLI, 'user', 'list', '--at', addressOf(van), ...officer.slice(2)], { reject: false }))
          .stdout,
      PATIENT,
    )
    .toContain('kiosk');
  await van.close();
  await start('van', [kiosk], BEHIND_NAT);
  await expect
    .poll(async () => (await erase(kiosk, officer)).stderr, PATIENT)
    .toMatch(/ERR_DENIED: replica kiosk is restricted/);
}, 240_000);
