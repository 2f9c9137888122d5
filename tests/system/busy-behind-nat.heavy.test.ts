import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { openReplica } from '../../src/server/library.js';

test('a van that sells without a pause counts as connected, although calls to it go unanswered', async () => {
  // A NAT drops the office's packets, so its pulls neither fail nor succeed before the next push.
  const silent = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const office = await openReplica({ id: 'office', listen: '127.0.0.1:0' });
  const advertise = `127.0.0.1:${silent.address().port}`;
  const peers = [`127.0.0.1:${office.address.port}`];
  const van = await openReplica({ id: 'van', listen: '127.0.0.1:0', advertise, peers });
  const sales = van.session().collection('sale/');
  const selling = setInterval(() => void sales.put(`${Date.now()}`, 'espresso').catch(() => undefined), 100);
  onTestFinished(async () => {
    clearInterval(selling);
    await Promise.all([van.close(), office.close()]);
    silent.close();
  });

  await expect
    .poll(async () => (await office.status()).links, { timeout: 30_000 })
    .toMatchObject([{ oneWay: 'in', lastError: null }]);
});
