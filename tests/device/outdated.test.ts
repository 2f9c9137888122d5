import { expect, test } from 'vitest';
import { succeed } from '../../src/base/outcome.js';
import { json } from '../../src/client/session/json-codec.js';
import { digestAt } from '../../src/kv/machine/kv-edits.js';
import { fieldsIn } from '../../src/kv/machine/kv-fields.js';
import { outdated } from '../../src/kv/machine/kv-outdated.js';
import { DAY, World } from './world.js';

/* Outdated edits and retries, together with the faults of servers and devices. */

const docs = (device) => device.collection('', json());

/** Two servers with the key `k`, and a device that has it and is offline. */
async function offline(options = {}) {
  const world = new World(options);
  const [a, b] = await world.cluster('a', 'b');
  a.put('k', '{"x":0,"y":0}');
  await world.exchange(a, b);
  const ana = await world.device([a, b]);
  await ana.sync();
  await ana.offline();
  world.jump(1_000);
  const putLater = async (text) => {
    world.jump(DAY);
    a.put('k', text);
    await world.exchange(a, b);
  };
  return { world, a, b, ana, putLater };
}

test('the validation hook judges the fields that will apply', async () => {
  const judged = [];
  const validate = (parts, _, done) => {
    judged.push(new TextDecoder().decode(parts[0].operation.value));
    done(succeed(undefined));
  };
  const { ana, putLater } = await offline({ validate });
  await ana.collection('').merge('k', '{"x":1,"y":1e400}', 'json-merge-patch@1');
  await putLater('{"x":2,"y":0}');
  await ana.sync();
  expect([judged, await ana.values()]).toEqual([['{"y":1e400}'], { k: '{"x":2,"y":1e400}' }]);
});

test('a device cannot pass a write off as outdated', async () => {
  const { ana } = await offline();
  const expects = new TextDecoder().decode(outdated({ kind: 'delete' }, { isLoss: true }).expects);
  await ana.collection('').merge('k', '{}', 'json-merge-patch@1', { expects });
  await ana.sync();
  expect(ana.problems).toMatchObject([{ kind: 'refused', error: { code: 'ERR_INVALID_VALUE' } }]);
});

test('an outdated patch loses again when it is sent to a restored server', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  const ana = await world.device([a]);
  await ana.sync();
  await ana.offline();
  await docs(ana).merge('k', { x: 1 });
  world.jump(DAY);
  a.put('k', '{"x":2}');
  const backup = a.backup();
  await ana.sync();

  const restored = world.server('a', backup, 2);
  await ana.offline();
  await ana.sync();
  expect([restored.get('k'), restored.losers()]).toEqual(['{"x":2}', ['{"x":1}']]);
});

test('patches do not revive a key whose tombstone is gone', async () => {
  const { world, a, b, ana, putLater } = await offline({ limits: { tombstonesMax: 0 } });
  for (const x of [1, 2]) await docs(ana).merge('k', { x });
  await putLater(null);
  await world.compact([a, b]);
  await ana.sync();
  expect([await ana.values(), ana.problems]).toMatchObject([{}, [{ writes: [{ value: '{"x":2}' }] }]]);
  expect([a.get('k'), b.get('k')]).toEqual([undefined, undefined]);
});

test('the rest of a push that was interrupted for an hour still loses, and is one problem', async () => {
  let left = 2;
  const validate = (_, __, done) => left-- > 0 && done(succeed(undefined));
  const { world, a, b, ana, putLater } = await offline({ validate });
  for (const patch of [{ x: 1 }, { z: 1 }, { x: 12 }]) await docs(ana).merge('k', patch);
  await putLater('{"x":2}');
  ana.net.up = true;
  ana.core.wake();
  await world.pass(100);
  await ana.offline();
  await world.compact([a, b], 3_600_000);
  expect(a.losers()).toEqual(['{"x":1}']);

  left = 1;
  await ana.sync();
  await world.exchange(a, b);
  expect([a.get('k'), a.losers(), b.losers(), ana.problems.length]).toEqual([
    '{"x":2,"z":1}',
    ['{"x":12}'],
    ['{"x":12}'],
    1,
  ]);
});

test('a patch that is too large to be replaced applies, and the later put is listed', async () => {
  const { world, a, b, ana, putLater } = await offline();
  await docs(ana).merge('k', { x: 1, y: 'y'.repeat(600_000) });
  await putLater('{"x":2,"y":0}');
  await ana.sync();
  await world.exchange(a, b);
  expect([JSON.parse(b.get('k')).x, b.losers()]).toEqual([1, ['{"x":2,"y":0}']]);
});

test.each(['two tabs', 'a full storage and a restart'])('a retry counts once with %s', async (fault) => {
  const world = new World();
  const [a] = await world.cluster('a');
  const { grant } = a;
  a.grant = { ...grant, write: [] };
  const ana = await world.device([a]);
  await ana.counters('').increment('sold');
  await ana.sync();
  await ana.offline();
  a.grant = grant;

  const { storage } = ana;
  if (fault !== 'two tabs') {
    const { commit } = storage;
    storage.commit = () => Promise.reject(new Error('the disk is full'));
    await expect(ana.problems[0].retry()).rejects.toMatchObject({ code: 'ERR_STORAGE' });
    await ana.close();
    storage.commit = commit;
  }
  const next = await world.device([a], { storage, net: { up: false } });
  await Promise.all((fault === 'two tabs' ? [ana, next] : [next]).map((tab) => tab.problems[0].retry()));
  expect(await next.values()).toEqual({ sold: '1' });
  await next.sync();
  expect([a.get('sold'), next.problems]).toEqual(['1', []]);
});

test('the digest of a field ignores formatting and the order of members', () => {
  const digestOf = (text) => digestAt(fieldsIn(new TextEncoder().encode(text)), { path: ['to'], value: 'null' });
  expect(digestOf('{"to":{"a":1,"b":[2]}}')).toBe(digestOf('{ "x": 1, "to": { "b": [ 2 ], "a": 1.0 } }'));
  expect(new Set(['{"to":{"a":1}}', '{"to":{"a":2}}', '{"to":1}', '{}', '1', 'null'].map(digestOf)).size).toBe(6);
});

test('a patch of a key that the device does not follow claims no knowledge of its fields', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  a.put('k', '{"x":0}');
  const ana = await world.device([a], { follow: ['own/'] });
  await ana.sync();
  await docs(ana).merge('k', { x: 1 });
  await docs(ana).merge('own/k', { x: 1 });
  await ana.sync();
  const pushed = ana.net.sent.flatMap(({ writes = [] }) => writes);
  expect(pushed.map(({ had = [] }) => had.flat().length)).toEqual([0, 1]);
});
