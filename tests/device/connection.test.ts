import { describe, expect, test } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { fail, succeed } from '../../src/base/outcome.js';
import { MINUTE, World } from './world.js';

const hellosOf = ({ net }) => net.sent.filter(({ type }) => type === 'hello').length;

describe('a user whose permissions change while her token is valid', () => {
  /** The token lists the prefixes that the user may read and write. */
  async function signedUp(options) {
    const world = new World(options);
    const [a] = await world.cluster('a');
    a.authorize = (user, token, done) => {
      const prefixes = JSON.parse(token);
      done(succeed({ user, read: prefixes, write: ['own/', ...prefixes], expiresAt: null }));
    };
    const claims = { prefixes: [], asked: 0 };
    const token = () => {
      claims.asked += 1;
      return JSON.stringify(claims.prefixes);
    };
    const device = await world.device([a], { follow: ['shop/'], token });
    await device.sync();
    expect(device.status.denied).toEqual(['shop/']);
    return { world, a, claims, device };
  }

  test.each([
    ['writes', (device) => device.collection('shop/').put('order', 'tea')],
    ['follows the prefix again', (device) => device.follow('shop/')],
    ['reconnects', (device) => device.reconnect()],
  ])('has the new ones when she %s', async (what, act) => {
    const { a, claims, device } = await signedUp();
    claims.prefixes = ['shop/'];
    await act(device);
    await device.sync();
    expect([device.status.denied, device.problems]).toEqual([[], []]);
    expect(a.get('shop/order')).toBe(what === 'writes' ? 'tea' : undefined);
  });

  test('has them in the validation hook too', async () => {
    const validate = (_, { read }, done) =>
      done(read.length > 0 ? succeed(undefined) : fail(new BaristaError('ERR_DENIED', 'only staff')));
    const { a, claims, device } = await signedUp({ validate });
    claims.prefixes = ['shop/'];
    await device.collection('own/').put('shift', 'early');
    await device.sync();
    expect([a.get('own/shift'), device.problems]).toEqual(['early', []]);
  });

  test('is refused after one new token, on the same connection if that has not changed', async () => {
    const { claims, device } = await signedUp();
    await device.collection('own/').put('first', 'write');
    await device.sync();
    claims.asked = 0;
    await Promise.all([1, 2, 3].map((i) => device.collection('shop/').put(`${i}`, 'tea')));
    await device.sync();
    expect([device.problems.map(({ kind }) => kind), claims.asked, hellosOf(device)]).toEqual([
      Array(3).fill('refused'),
      1,
      1,
    ]);
  });
});

test('a paused device sends nothing, and reads and writes without waiting', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  const device = await world.device([a], { follow: ['n/'] });
  await device.sync();
  device.pause();
  device.net.sent.length = 0;
  await device.counters('n/').increment('sold');
  await device.follow('other/');
  device.reconnect();
  device.core.wake();
  await expect(device.collection('other/').get('1')).rejects.toMatchObject({ code: 'ERR_NOT_LOADED' });
  await expect(device.collection('n/').conflicts()).rejects.toMatchObject({ code: 'ERR_CONN' });
  await world.pass(10 * MINUTE);
  expect([device.net.sent, a.service.connections.size]).toEqual([[], 0]);
  expect(device.status).toMatchObject({ paused: true, link: 'offline', pending: 1, caughtUp: false });
  device.resume();
  await world.until(device.synced());
  expect([a.get('n/sold'), device.status.paused]).toEqual(['1', false]);
});
