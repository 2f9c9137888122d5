import { expect, test } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { fail } from '../../src/base/outcome.js';
import { MINUTE, World } from './world.js';

const HOUR = 60 * MINUTE;
/** At about 7 kB for each TLS connection, 50 MB a month allow this many in an hour. */
const HELLOS_PER_HOUR = 9;

/** A device with a pending write, whose servers refuse every token but those in `accepted`. */
async function refused(ids, token) {
  const world = new World();
  const servers = await world.cluster(...ids);
  const accepted = new Set();
  for (const server of servers) {
    const { authorize } = server;
    server.authorize = (user, given, done) =>
      accepted.has(given)
        ? authorize(user, undefined, done)
        : done(fail(new BaristaError('ERR_DENIED', 'unknown token')));
  }
  const device = await world.device(servers, { token });
  await device.collection('').put('order', 'tea');
  await world.pass(HOUR);
  const hellosIn = async (ms) => {
    device.net.sent.length = 0;
    await world.pass(ms);
    return device.net.sent.length;
  };
  return { world, servers, accepted, device, hellosIn };
}

test.each([
  ['a token function', ['a'], () => 'old'],
  ['a fixed token and three servers', ['a', 'b', 'c'], 'old'],
])('a refused device with %s tries rarely, and syncs within 30 minutes of being accepted', async (_, ids, token) => {
  const { world, accepted, device, hellosIn } = await refused(ids, token);
  expect(await hellosIn(HOUR)).toBeLessThanOrEqual(HELLOS_PER_HOUR);
  expect(device.status).toMatchObject({ link: 'offline', pending: 1, error: { code: 'ERR_DENIED' } });
  accepted.add('old');
  await world.pass(30 * MINUTE);
  expect(device.status).toMatchObject({ link: 'online', pending: 0, error: null });
});

test('a new token connects at once, even just after a refusal', async () => {
  let token = 'old';
  const { world, accepted, device, hellosIn } = await refused(['a'], () => token);
  while ((await hellosIn(1_000)) === 0);
  accepted.add('new');
  token = 'new';
  await world.pass(1_100);
  expect(device.status).toMatchObject({ link: 'online', pending: 0 });
});

test('reconnect ends the pause, and so does a login by cookie', async () => {
  for (const act of [(device) => device.reconnect(), ({ core }) => core.mayHaveLoggedIn()]) {
    const { world, accepted, device, hellosIn } = await refused(['a'], undefined);
    while ((await hellosIn(1_000)) === 0);
    accepted.add(undefined);
    act(device);
    await world.pass(31_000);
    expect(device.status.link).toBe('online');
    await device.close();
  }
});

test('tokens that are all new and all refused are tried every 30 seconds', async () => {
  let count = 0;
  const { hellosIn } = await refused(['a'], () => `token ${count++}`);
  expect(await hellosIn(10 * MINUTE)).toBeCloseTo(20, -0.5);
});

test('one server that refuses does not delay the return of another', async () => {
  const world = new World();
  const [a, b] = await world.cluster('a', 'b');
  a.authorize = (_user, _token, done) => done(fail(new BaristaError('ERR_DENIED', 'wrong secret')));
  b.isUp = false;
  const device = await world.device([a, b], { token: 'ana' });
  await world.pass(HOUR);
  b.isUp = true;
  await world.pass(31_000);
  expect(device.status).toMatchObject({ link: 'online', server: 'http://b' });
});
