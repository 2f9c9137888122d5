import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { DAY, eventually } from '../shop.mjs';

/*
 * An office and a van share some writes, and compact them. They then part, and both write. The office gets some of the van's
 * writes in a bundle. A stop leaves writes in the table, and the final kill leaves others in the write-ahead log.
 */

export const TERMS = '--retry-window 1s';
/** So many writes of a key fill several pages of its history. */
const ROUNDS = 100;
const NUMBERS = Array.from({ length: ROUNDS }, (_, i) => `${i}`);
const PHOTO = 'a photo, '.repeat(40_000);
const PATCH = 'json-merge-patch@1';

async function writeEachKind(session, prefix) {
  await session.put(`${prefix}/put`, 'thé');
  await session.put(`${prefix}/empty`, '');
  await session.put(`${prefix}/deleted`, 'milk');
  await session.delete(`${prefix}/deleted`);
  await session.put(`${prefix}/lasting`, 'soup', { ttlMs: DAY });
  await session.put(`${prefix}/expired`, 'ice', { ttlMs: 1_000 });
  await session.putIfAbsent(`${prefix}/first`, 'ana');
  for (const by of [5, -2]) await session.increment(`${prefix}/counter`, by);
  for (const text of ['one', ', two']) await session.append(`${prefix}/text`, text);
  for (const member of ['x', 'y']) await session.addToSet(`${prefix}/set`, member);
  await session.removeFromSet(`${prefix}/set`, 'x');
  await session.put(`${prefix}/record`, '{"a":1,"b":1}');
  await session.merge(`${prefix}/record`, '{"b":null,"c":12345678901234567891}', PATCH);
  await session.batch([
    { kind: 'put', key: `${prefix}/order`, value: 'cake' },
    { kind: 'increment', key: `${prefix}/stock`, by: -1 },
  ]);
}

const eachKind = (shop, prefix) => ({
  [`${prefix}/put`]: 'thé',
  [`${prefix}/empty`]: '',
  [`${prefix}/lasting`]: 'soup',
  [`${prefix}/first`]: 'ana',
  [`${prefix}/counter`]: '3',
  [`${prefix}/text`]: 'one, two',
  [`${prefix}/set`]: '["y"]',
  // The merges of the first release round.
  [`${prefix}/record`]: `{"a":1,"c":${shop.since('0.1.0-2') ? '12345678901234567891' : '12345678901234567000'}}`,
  [`${prefix}/order`]: 'cake',
  [`${prefix}/stock`]: '-1',
});

const shared = (shop) => ({ ...eachKind(shop, 'compacted'), ...shop.notes.references });
const BY_BUNDLE = { 'table/1': 'van', 'table/2': 'van', 'table/3': 'van' };

export const atOffice = (shop) => ({
  ...shared(shop),
  ...eachKind(shop, 'table'),
  ...eachKind(shop, 'log'),
  ...BY_BUNDLE,
  sold: '5',
  visits: `${ROUNDS}`,
  guests: JSON.stringify(NUMBERS.toSorted()),
  form: JSON.stringify(Object.fromEntries(NUMBERS.map((i) => [i, 1]))),
});
export const atVan = (shop) => ({ ...shared(shop), ...BY_BUNDLE, sold: '3', sale: 'tea' });
export const atBoth = (shop) => ({ ...atOffice(shop), sold: '7', sale: 'tea' });

async function conflictsAt({ client }, options) {
  return (await Array.fromAsync(client.conflicts(options))).map(({ key }) => key);
}

/** Release 0.2.0 brought dismissals, and the conflicts that outlast the log. */
const conflictsOf = (shop) =>
  shop.since('0.2.0') ? ['compacted/first', 'table/1', 'table/2'] : ['table/1', 'table/2', 'table/3'];

async function write(shop) {
  let office = await shop.start('office', TERMS);
  let van = await shop.start('van', `${TERMS} ${office.peer}`);
  shop.notes.begunAt = Date.now();
  await writeEachKind(office.session, 'compacted');
  await van.session.increment('sold', 1);
  if (shop.since('0.2.0')) {
    await office.session.putIfAbsent('compacted/first', 'too late');
    writeFileSync(shop.path('photo'), PHOTO);
    await office.run('attachment put photo photo');
    shop.notes.references = { photo: (await office.session.get('photo')).value };
  }
  for (const replica of [office, van]) await replica.shows({ ...shared(shop), sold: '1' });
  for (const replica of [office, van]) await replica.compact();
  await van.stop();

  await writeEachKind(office.session, 'table');
  await office.session.increment('sold', 4);
  for (const key of Object.keys(BY_BUNDLE)) await office.session.put(key, 'office');
  // Each write has its own session, so that all stay in the histories.
  const fresh = () => office.client.session();
  for (const i of NUMBERS) {
    await Promise.all([
      fresh().increment('visits', 1),
      fresh().addToSet('guests', i),
      fresh().merge('form', `{"${i}":1}`, PATCH),
    ]);
  }
  await office.stop();

  van = await shop.start('van', TERMS);
  for (const key of Object.keys(BY_BUNDLE)) await van.session.put(key, 'van');
  await van.run('export van.bundle');
  await van.session.increment('sold', 2);
  await van.session.put('sale', 'tea');
  shop.notes.token = van.session.token();
  await van.stop('SIGKILL');

  office = await shop.start('office', TERMS);
  await office.run('import van.bundle');
  await writeEachKind(office.session, 'log');
  if (shop.since('0.2.0')) {
    const [{ lost }] = await Array.fromAsync(office.client.conflicts({ prefix: 'table/3' }));
    await office.session.dismiss('table/3', lost.stamp);
  }
  const conflicts = office.client.conflicts();
  for await (const { key } of conflicts) if (key === 'table/1') break;
  shop.notes.cursor = conflicts.cursor;
  await office.shows(atOffice(shop));
  assert.deepEqual(await conflictsAt(office), conflictsOf(shop));
  await office.run('export office.bundle');
  if (shop.since('0.1.0-2')) await office.run('backup office.backup');
  if (shop.since('0.8.0')) await office.run('throttle van --rate 500kB');
  shop.notes.endedAt = Date.now();
}

async function expectOffice(shop, replica, values = atOffice(shop)) {
  await replica.shows(values);
  assert.deepEqual((await conflictsAt(replica)).toSorted(), conflictsOf(shop));
  for (const prefix of ['compacted', 'table', 'log']) {
    const putAt = (await replica.expiryOf(`${prefix}/lasting`)) - DAY;
    assert(shop.notes.begunAt <= putAt && putAt <= shop.notes.endedAt, `${prefix}/lasting keeps its time to live`);
  }
}

async function expectPhoto(shop, replica) {
  if (!shop.since('0.2.0')) return;
  await replica.run('attachment get photo fetched');
  assert.equal(readFileSync(shop.path('fetched'), 'utf8'), PHOTO);
}

const checks = {
  async 'the directories, a token and a cursor open, and each unsent write counts once'(shop) {
    let van = await shop.start('van', TERMS);
    await van.shows(atVan(shop));
    await van.stop();

    let office = await shop.start('office', TERMS);
    await expectOffice(shop, office);
    await expectPhoto(shop, office);
    assert.deepEqual(
      await conflictsAt(office, { since: shop.notes.cursor }),
      conflictsOf(shop).slice(shop.since('0.2.0') ? 2 : 1),
    );
    const resumed = office.client.session({ token: shop.notes.token, onMissing: 'report' });
    assert.equal((await resumed.get('sale')).kind, 'missing');
    if (shop.since('0.8.0')) {
      const { links } = JSON.parse(await office.run('status --json'));
      assert.partialDeepStrictEqual(links, [{ id: 'van', throttle: { bytesPerSecond: 500_000 } }]);
    }

    // The first release did not store its links.
    van = await shop.start('van', `${TERMS} ${shop.since('0.1.0-2') ? '' : office.peer}`);
    for (const replica of [office, van]) await expectOffice(shop, replica, atBoth(shop));
    await eventually(async () => assert.equal((await resumed.get('sale')).value, 'tea'));
    await resumed.increment('visits', 1);
    await office.compact();
    await office.stop('SIGKILL');
    office = await shop.start('office', TERMS);
    await expectOffice(shop, office, { ...atBoth(shop), visits: `${ROUNDS + 1}` });
    await office.verify();
  },

  async 'a bundle is imported, and a backup is restored'(shop) {
    const empty = await shop.start('empty', TERMS);
    await empty.run('import office.bundle');
    await expectOffice(shop, empty);
    if (!shop.since('0.1.0-2')) return;

    await shop.run('restore office.backup --data-dir spare --id spare');
    const spare = await shop.start('spare', TERMS);
    await expectOffice(shop, spare);
    await expectPhoto(shop, spare);
  },
};

export const REPLICAS = { name: 'replicas', write, checks };
