import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { deviceAt, eventually, webReplica } from '../server/web/site.js';
import { freePort } from '../support/ports.js';

/* The recipe of docs/guide/offline.md, on an uplink whose one queue all connections share. */

const BYTES_PER_MS = 20;
const DELAY_MS = 50;
const PACKET_BYTES = 1_400;
const SALES = 1_000;

function uplink() {
  let freeAt = 0;
  let passed = Promise.resolve();
  return async (port) => {
    const server = createServer((near) => {
      const far = connect({ port, host: '127.0.0.1', noDelay: true });
      const end = () => near.destroy() && far.destroy();
      onTestFinished(end);
      far.on('error', end).pipe(near);
      near.on('error', end).on('data', (bytes) => {
        for (let at = 0; at < bytes.length; at += PACKET_BYTES) {
          const packet = bytes.subarray(at, at + PACKET_BYTES);
          freeAt = Math.max(freeAt, performance.now()) + packet.length / BYTES_PER_MS;
          const due = pause(freeAt + DELAY_MS - performance.now(), undefined, { ref: false });
          passed = Promise.all([passed, due]).then(() => void far.write(packet));
        }
      });
    });
    onTestFinished(() => void server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return `127.0.0.1:${server.address().port}`;
  };
}

test.each(['replica', 'device'])("an alarm through a device overtakes a %s's backlog", async (kind) => {
  const through = uplink();
  const shore = await webReplica({}, { id: 'shore', listen: 0 });
  const web = `http://${await through(Number(new URL(shore.web).port))}`;
  const peers = [await through(shore.address.port)];
  // The ship is behind NAT.
  const advertise = `127.0.0.1:${await freePort()}`;
  const ship =
    kind === 'device'
      ? await deviceAt(web, { follow: [] })
      : (await webReplica(null, { id: 'ship', listen: 0, peers, advertise })).session();
  const siren = await deviceAt(web, { name: 'alarms', follow: [] });
  await (await ship.collection('log/').put('1', 'departed'))[kind === 'device' ? 'accepted' : 'stable']();
  await siren.synced();
  const sell = (_, i) => ship.collection('sale/').put(`${i}`, randomBytes(750).toString('base64'));
  await Promise.all(Array.from({ length: SALES }, sell));
  const arrived = async () => (await shore.session().collection('sale/').scan().toArray()).length;
  await eventually(async () => expect(await arrived()).toBeGreaterThan(20));

  const before = await arrived();
  await (await siren.collection('alarm/').put('fire', 'engine room')).accepted();
  expect(await shore.stored('alarm/fire')).toBe('engine room');
  expect((await arrived()) - before).toBeLessThan(SALES / 10);
  expect(before).toBeLessThan(SALES / 2);
});
