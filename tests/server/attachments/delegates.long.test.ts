import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { openReplica } from '../../../src/server/library.js';
import { until } from '../../hub/until.js';
import { slowLink } from '../../rpc/slow-link.js';
import { freePort } from '../../support/ports.js';

test('a van behind NAT uploads a photo to one of three offices, and to another once that one is gone', async () => {
  const open = async (options) => {
    const replica = await openReplica({ listen: 0, ...options });
    onTestFinished(() => replica.close());
    return replica;
  };
  const addressOf = ({ address }) => `127.0.0.1:${address.port}`;
  const offices = [];
  for (const id of ['a', 'b', 'c']) offices.push(await open({ id, peers: offices.map(addressOf) }));
  const links = await Promise.all(offices.map(({ address }) => slowLink(address, { bytesPerMs: 100, delayMs: 30 })));
  const van = await open({ id: 'van', advertise: `127.0.0.1:${await freePort()}`, peers: links.map(addressOf) });
  await until('the van pushes to all', async () => (await van.status()).links.filter((it) => it.oneWay).length === 3);
  // A push makes each office name its neighbours, so the van has a delegate from then on.
  for (const key of ['a', 'b']) await (await van.session().put(key, '1')).replicated(4, { timeoutMs: 120_000 });

  const crossingsOf = async (key, receivers) => {
    const [photo, before] = [randomBytes(1_500_000), links.map(({ carried }) => carried.to)];
    await van.session().attachments('photo/').put(key, photo);
    const isAt = async (it) => photo.equals(await (await it.session().attachments('photo/').get(key)).bytes());
    for (const office of receivers) await until('the photo has arrived', () => isAt(office), { timeoutMs: 120_000 });
    return links.map(({ carried }, i) => (carried.to - before[i]) / photo.length);
  };
  const sum = (numbers) => numbers.reduce((a, b) => a + b);
  const first = await crossingsOf('1', offices);
  expect(sum(first)).toBeLessThan(1.3);

  const [delegate] = offices.splice(first.indexOf(Math.max(...first)), 1);
  await delegate.close();
  expect(sum(await crossingsOf('2', offices))).toBeLessThan(1.5);
});
