import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { deviceAt, webReplica } from './site.js';

const DELAY_MS = 2_000;

/** A link with a round trip of 4 seconds, on which a connection takes one to open. */
async function distant(target) {
  const sockets = [];
  const carry = (from, to) => {
    sockets.push(from.on('error', () => undefined));
    from.on('data', (data) => setTimeout(() => to.write(data), DELAY_MS));
    from.on('close', () => setTimeout(() => to.end(), DELAY_MS));
  };
  const proxy = createServer((near) => {
    const far = connect(Number(new URL(target).port), '127.0.0.1');
    carry(far, near);
    carry(near, far);
    near.pause();
    setTimeout(() => near.resume(), 2 * DELAY_MS);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    proxy.close();
    for (const socket of sockets) socket.destroy();
  });
  return `http://127.0.0.1:${proxy.address().port}`;
}

test('a device syncs with a server that is 4 seconds away', async () => {
  const replica = await webReplica();
  await replica.session().put('a/price', '2');
  const device = await deviceAt(await distant(replica.web), { follow: ['a/'] });
  await expect.poll(() => device.isLoaded('a/'), { timeout: 150_000, interval: 500 }).toBe(true);
  expect(await device.collection('a/').get('price')).toBe('2');
});
