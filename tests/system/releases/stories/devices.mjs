import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { constants, inflateRawSync } from 'node:zlib';
import { DAY, eventually } from '../shop.mjs';
import { inChromium } from './pages.mjs';

/* A device syncs, has writes refused, and goes on offline. Meanwhile the office changes some of the same records. */

const PATCH = 'json-merge-patch@1';
const CHART = { name: 'Rex', room: 4, dose: { amount: 5, unit: 'ml' } };
const DOSES = { office: { amount: 1, unit: 'tsp' }, device: { amount: 10, unit: 'ml' } };
const OPTIONS = { name: 'pad', user: 'ana', follow: ['n/'] };
const CHARTS = ['n/patch', 'n/form', 'n/saved'];
const PHOTO_BYTES = 300_000;

/**
 * A platform's `open` opens the device, and returns a function that runs a step on it. `save` and `load` move its storage
 * to and from the shop's folder.
 */
export function inNode(shop) {
  const open = async (options) => {
    const library = await shop.library('./device');
    const all = { ...OPTIONS, ...options, dataDir: shop.path('pad'), attachments: library.withAttachments() };
    const device = shop.closing(await library.openDevice(all));
    return async (step, argument) => step(device, argument, library);
  };
  return { open, save: () => undefined, load: () => undefined };
}

export async function openServer(shop, write) {
  const { openReplica } = await shop.library('.');
  const web = { listen: 0, origins: ['*'], authorize: () => ({ user: 'ana', read: [''], write }) };
  return shop.closing(await openReplica({ id: 'cafe', dataDir: shop.path('cafe'), web }));
}

/* Each step is a function of only its arguments, so that it also runs in a page. */

async function whileOnline(device) {
  await device.synced();
  for (let from = 0; from < 300; from += 100)
    await device.batch(Array.from({ length: 100 }, (_, i) => ({ kind: 'put', key: `n/row/${from + i}`, value: 'x' })));
  await device.counters('n/').increment('sold');
  const photos = device.attachments('n/photo/');
  await (await photos.get('fetched')).bytes();
  await (await photos.put('sent', new Blob(['sent']))).uploaded();
  await device.collection('secret/').put('note', 'refused');
  await device.attachments('secret/').put('photo', new Blob(['refused']));
  await device.synced();
  await device.close();
}

async function whileOffline(device, { chart, dose, bytes, hasForms }, { json }) {
  for (let i = 0; i < 200; i++) await device.counters('n/').increment('sold');
  const records = device.collection('n/');
  const patch = (key, fields) => records.merge(key, JSON.stringify(fields), 'json-merge-patch@1');
  await records.put('sale', 'tea');
  await patch('order', { note: 'old', paid: true });
  await patch('gone', { note: 'old' });
  await device.sets('n/').removeFromSet('card', '7');
  await patch('patch', { dose });
  await patch('form', { ...chart, room: 7 });
  if (hasForms) await device.collection('n/', json()).save('saved', chart, { ...chart, room: 7 });
  const photos = device.attachments('n/photo/');
  await photos.put('pending', new Uint8Array(bytes).fill(7), { type: 'image/png' });
  const draft = await photos.upload('draft', new Blob(['draft']));
  await device.close();
  return draft;
}

async function inventory(device) {
  const sizeOf = async (key) => (await (await device.attachments('n/photo/').get(key)).bytes()).length;
  return {
    pending: device.status.pending,
    uploads: device.status.uploads,
    problems: device.problems.map(({ writes }) => writes[0].key),
    rows: (await device.collection('n/row/').scan().toArray()).length,
    sold: await device.counters('n/').get('sold'),
    sizes: await Promise.all(['fetched', 'sent', 'pending'].map(sizeOf)),
  };
}

async function finish(device, draft) {
  await device.attachments('n/photo/').references.put('draft', draft);
  for (const problem of device.problems) if (problem.writes[0].key.startsWith('secret/')) await problem.retry();
  await device.synced();
  return device.problems.map(({ writes }) => writes[0].key).sort();
}

const deviceStory = (name, needs, platformOf) => ({
  name,
  needs,
  first: '0.2.0',
  async write(shop) {
    const [server, platform] = [await openServer(shop, ['n/']), await platformOf(shop)];
    const office = server.session();
    for (const key of ['n/order', 'n/gone']) await office.put(key, '{"note":""}');
    for (const key of CHARTS) await office.put(key, JSON.stringify(CHART));
    await office.addToSet('n/card', '7');
    await office.attachments('n/photo/').put('fetched', new Uint8Array(PHOTO_BYTES).fill(1));
    await (await platform.open({ ...OPTIONS, servers: [server.web] }))(whileOnline);

    // The device's estimate of the server's clock is off by up to a round trip, so the edits lie seconds apart.
    for (const key of CHARTS) await office.merge(key, JSON.stringify({ dose: DOSES.office }), PATCH);
    await pause(2_000);
    const offline = await platform.open({ ...OPTIONS, servers: [] });
    const hasForms = shop.since('0.8.0');
    shop.notes.draft = await offline(whileOffline, { chart: CHART, dose: DOSES.device, bytes: PHOTO_BYTES, hasForms });
    await platform.save();
    await pause(2_000);
    await server.session().put('n/order', '{"note":"new"}');
    await office.delete('n/gone');
    await office.addToSet('n/card', '7');
  },
  checks: {
    async 'keys, problems and attachments open, and each pending write counts once'(shop) {
      const platform = await platformOf(shop);
      await platform.load();
      const stored = { uploads: 3, problems: ['secret/note', 'secret/photo'], rows: 300 };
      // The second round opens what the first has converted.
      for (const added of [0, 1]) {
        const offline = await platform.open({ ...OPTIONS, servers: [] });
        const counts = {
          pending: (shop.since('0.8.0') ? 208 : 207) + added,
          sold: 201 + added,
          sizes: [PHOTO_BYTES, 4, PHOTO_BYTES],
        };
        assert.deepEqual(await offline(inventory), { ...stored, ...counts });
        await offline((device) =>
          device
            .counters('n/')
            .increment('sold')
            .then(() => device.close()),
        );
      }

      const server = await openServer(shop, ['']);
      const online = await platform.open({ ...OPTIONS, servers: [server.web] });
      const problems = await online(finish, shop.notes.draft);
      await eventually(async () => assert.equal(await online((device) => device.status.uploads), 0));
      const office = server.session();
      const read = async (key) => (await office.get(key)).value;
      assert.deepEqual(await Array.fromAsync(['n/sold', 'n/sale', 'secret/note'], read), ['203', 'tea', 'refused']);
      const bytesOf = async (key) => Buffer.from(await (await office.attachments('').get(key)).bytes());
      assert((await bytesOf('n/photo/pending')).equals(Buffer.alloc(PHOTO_BYTES, 7)));
      const texts = await Array.fromAsync(['n/photo/sent', 'n/photo/draft', 'secret/photo'], bytesOf);
      assert.deepEqual(texts.map(String), ['sent', 'draft', 'refused']);

      // The office's later edits win, and the device lists its own. A whole form changes only the field that was edited.
      const recordOf = async (key) => JSON.parse((await read(`n/${key}`)) ?? 'null');
      assert.deepEqual(
        [problems, ...(await Array.fromAsync(['order', 'gone', 'card', 'patch', 'form', 'saved'], recordOf))],
        [
          ['n/card', 'n/gone', 'n/order'],
          { note: 'new', paid: true },
          null,
          ['7'],
          { ...CHART, dose: DOSES.device },
          { ...CHART, room: 7, dose: DOSES.office },
          { ...CHART, room: shop.since('0.8.0') ? 7 : 4, dose: DOSES.office },
        ],
      );
    },
  },
});

export const DEVICE = deviceStory('device', undefined, inNode);
export const BROWSER = deviceStory('browser', 'Chromium', inChromium);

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

/** A quiet cluster of 0.7.0 kept a hidden record for each edit of a device. */
export const QUIET_EDITS = {
  name: 'quiet-edits',
  first: '0.7.0',
  last: '0.7.0',
  async write(shop) {
    const cluster = shop.closing((await shop.library('./testing')).createCluster());
    const office = await cluster.openReplica({ id: 'office' });
    await cluster.openReplica({ id: 'shop' });
    const tablet = await cluster.openDevice({ servers: ['office'], follow: [''] });
    await cluster.converge();
    for (let key = 0; key < 5; key++) {
      await cluster.advance(110_000);
      await tablet.collection('').putIfAbsent(`${key}`, JSON.stringify(CHART));
    }
    await cluster.converge();
    await office.exportBundle(shop.path('bundle'));
    shop.notes.now = cluster.now;
  },
  checks: {
    async 'the hidden records open, and go when they expire'(shop) {
      const cluster = shop.closing((await shop.library('./testing')).createCluster({ now: shop.notes.now }));
      const depot = await cluster.openReplica({ id: 'depot' });
      await depot.importBundle(shop.path('bundle'));
      const hasRecordsAfter = async (days) => {
        for (let round = 0; round < 3; round++) await cluster.advance((days * DAY) / 3);
        await depot.exportBundle(shop.path(`${days}`));
        return inflated(readFileSync(shop.path(`${days}`))).includes('edit device');
      };
      assert.deepEqual([await hasRecordsAfter(60), await hasRecordsAfter(120)], [true, false]);
      assert.equal((await depot.session().collection('').scan().toArray()).length, 5);
    },
  },
};
