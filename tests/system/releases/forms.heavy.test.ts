import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { constants, inflateRawSync } from 'node:zlib';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import * as deviceNow from '../../../src/device/node/library.js';
import * as serverNow from '../../../src/server/library.js';
import { createCluster } from '../../../src/testing/library.js';
import { libraryOf } from './released.js';

const COMMITS = { '0.6.0': '8a5f8edc', '0.7.0': '4a79b3f8' };
const CHART = { name: 'Rex', room: 4, dose: { amount: 5, unit: 'ml' } };
const DOSE = { amount: 10, unit: 'ml' };
const SLOW = { timeout: 120_000 };

function temporaryFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-forms-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** The text of each compressed frame in a bundle. */
function inflated(bundle) {
  const textAt = (at) => {
    try {
      return inflateRawSync(bundle.subarray(at), { finishFlush: constants.Z_SYNC_FLUSH }).toString();
    } catch {
      return '';
    }
  };
  return Array.from(bundle.keys(), textAt).join('');
}

/** A server with these charts, and the function that opens a device of a release on one storage. */
async function clinic(release, keys) {
  const { openReplica, json } = release === 'now' ? serverNow : await import(libraryOf(COMMITS[release], 'library.js'));
  const server = await openReplica({ id: 'a', listen: 0, web: 0 });
  onTestFinished(() => server.close());
  const office = server.session().collection('', json());
  for (const key of keys) await office.put(key, CHART);
  const dataDir = temporaryFolder();
  const open = async (name) => {
    const library = name === 'now' ? deviceNow : await import(libraryOf(COMMITS[name], 'device.js'));
    const device = await library.openDevice({ name: 'pad', dataDir, follow: [''], servers: [server.web] });
    onTestFinished(() => device.close());
    await device.synced();
    return { device, charts: device.collection('', library.json()) };
  };
  return { server, office, open };
}

test.each([
  ['0.6.0', '0.6.0'],
  ['0.7.0', '0.7.0'],
  ['0.7.0', 'now'],
])('a patch that %s makes and %s sends is written whole, unless it is a whole form', SLOW, async (maker, sender) => {
  const { office, open } = await clinic('now', ['patch', 'form']);
  const { device, charts } = await open(maker);
  device.pause();
  for (const key of ['patch', 'form']) await office.merge(key, { dose: { amount: 1, unit: 'tsp' } });
  // The device's estimate of the server's clock is off by up to a round trip.
  await pause(2_000);
  await charts.merge('patch', { dose: DOSE });
  await charts.merge('form', { ...CHART, room: 7 });
  await device.close();

  await open(sender);
  expect([await office.get('patch'), await office.get('form')]).toEqual([
    { ...CHART, dose: DOSE },
    { ...CHART, room: 7, dose: { amount: 1, unit: 'tsp' } },
  ]);
});

test.each(Object.keys(COMMITS))(
  'a server of %s applies the saves of a device and of a session',
  SLOW,
  async (release) => {
    const { server, office, open } = await clinic(release, ['1', '2', '3']);
    const { device, charts } = await open('now');
    const client = await connect({ endpoints: [`127.0.0.1:${server.address.port}`] });
    onTestFinished(() => client.close());
    for (const key of ['1', '2']) await office.merge(key, { room: 7, dose: { unit: 'tsp' } });
    await office.merge('3', { dose: null });
    await expect.poll(() => charts.get('3'), SLOW).not.toHaveProperty('dose');
    await pause(2_000);

    await charts.save('1', CHART, { ...CHART, dose: DOSE }, { whole: ['dose'] });
    await client
      .session()
      .collection('', serverNow.json())
      .save('2', CHART, { ...CHART, dose: DOSE }, { whole: ['dose'] });
    await charts.save('3', CHART, { ...CHART, dose: DOSE });
    await device.synced();
    const saved = { ...CHART, room: 7, dose: DOSE };
    expect([...(await office.getMany(['1', '2', '3'])).values()]).toEqual([saved, saved, { ...CHART, dose: DOSE }]);
    expect(await office.conflicts({ prefix: '1' }).toArray()).toMatchObject([{ fields: ['/dose/unit'] }]);
  },
);

test('the hidden records of a quiet cluster of 0.7.0 open, and go when they expire', SLOW, async () => {
  const folder = temporaryFolder();
  const { json } = await import(libraryOf(COMMITS['0.7.0'], 'library.js'));
  const old = (await import(libraryOf(COMMITS['0.7.0'], 'testing.js'))).createCluster();
  onTestFinished(() => old.close());
  const source = await old.openReplica({ id: 'office' });
  await old.openReplica({ id: 'shop' });
  const tablet = await old.openDevice({ servers: ['office'], follow: [''] });
  await old.converge();
  for (let at = 0; at < 5; at++) {
    await old.advance(110_000);
    await tablet.collection('', json()).putIfAbsent(`${at}`, CHART);
  }
  await old.converge();
  await source.exportBundle(join(folder, 'old'));

  const cluster = createCluster({ now: old.now });
  onTestFinished(() => cluster.close());
  const server = await cluster.openReplica({ id: 'depot' });
  await server.importBundle(join(folder, 'old'));
  const hasRecordsAfter = async (days) => {
    for (let round = 0; round < 3; round++) await cluster.advance((days * 86_400_000) / 3);
    await server.exportBundle(join(folder, `${days}`));
    return inflated(readFileSync(join(folder, `${days}`))).includes('edit device');
  };
  expect([await hasRecordsAfter(60), await hasRecordsAfter(120)]).toEqual([true, false]);
  expect(await server.session().collection('', serverNow.json()).scan().toArray()).toHaveLength(5);
});
