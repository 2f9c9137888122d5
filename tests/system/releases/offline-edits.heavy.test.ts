import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import * as deviceNow from '../../../src/device/node/library.js';
import * as serverNow from '../../../src/server/library.js';
import { releaseWithFormat6 } from './released.js';

const JUDGED = { card: '["7"]', order: '{"note":"new","paid":true}' };
const BY_ARRIVAL = { card: '[]', gone: '{"note":"old"}', order: '{"note":"old","paid":true}' };

const patch = (store, key, fields) => store.collection('').merge(key, JSON.stringify(fields), 'json-merge-patch@1');
const valuesOf = async (store) =>
  Object.fromEntries((await store.collection('').scan().toArray()).map(({ key, value }) => [key, value]));

test.each([
  ['old', 'old', 'now', JUDGED],
  ['old', 'now', 'now', JUDGED],
  ['now', 'old', 'now', JUDGED],
  ['now', 'now', 'old', BY_ARRIVAL],
])(
  'beside 0.5.0, all agree on edits that %s makes, %s sends and %s accepts',
  { timeout: 120_000 },
  async (maker, sender, acceptor, expected) => {
    const devices = { now: deviceNow, old: await import(releaseWithFormat6('device.js')) };
    const servers = { now: serverNow, old: await import(releaseWithFormat6('library.js')) };
    const dataDir = mkdtempSync(join(tmpdir(), 'barista-device-'));
    onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
    const closing = (opened) => {
      onTestFinished(() => opened.close());
      return opened;
    };
    const server = closing(await servers[acceptor].openReplica({ id: 'a', listen: 0, web: 0 }));
    const peers = [`127.0.0.1:${server.address.port}`];
    const peer = closing(await servers[acceptor === 'now' ? 'old' : 'now'].openReplica({ id: 'b', listen: 0, peers }));
    const options = { name: 'pad', user: 'ana', dataDir, follow: [''], servers: [server.web] };
    const office = server.session();
    for (const key of ['order', 'gone']) await office.put(key, '{"note":""}');
    await office.addToSet('card', '7');

    const offline = closing(await devices[maker].openDevice(options));
    await offline.synced();
    offline.pause();
    await patch(offline, 'order', { note: 'old', paid: true });
    await patch(offline, 'gone', { note: 'old' });
    await offline.sets('').removeFromSet('card', '7');
    await offline.close();
    // The device's estimate of the server's clock is off by up to a round trip.
    await pause(2_000);
    await server.session().put('order', '{"note":"new"}');
    await office.delete('gone');
    await office.addToSet('card', '7');

    const device = closing(await devices[sender].openDevice(options));
    await device.synced();
    for (const store of [device, office, peer.session()])
      await expect.poll(() => valuesOf(store), { timeout: 30_000 }).toEqual(expected);
    expect(device.problems.map(({ writes }) => writes[0].key).sort()).toEqual(
      expected === JUDGED ? ['card', 'gone', 'order'] : [],
    );
  },
);
