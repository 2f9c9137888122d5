import { type } from 'arktype';
import * as v from 'valibot';
import { describe, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { connect } from '../../../src/client/library.js';
import { json } from '../../../src/client/session/json-codec.js';
import { createCluster } from '../../../src/testing/library.js';
import { World } from '../../device/world.js';
import { record, replicaOf, STORES } from '../query/stores.js';

const SCHEMAS = {
  Zod: z.object({
    name: z.string().min(1),
    size: z.object({ width: z.number(), height: z.number() }),
    tags: z.array(z.object({ text: z.string() })).optional(),
    count: z.number().default(1),
  }),
  Valibot: v.object({
    name: v.pipe(v.string(), v.minLength(1)),
    size: v.object({ width: v.number(), height: v.number() }),
    tags: v.optional(v.array(v.object({ text: v.string() }))),
    count: v.optional(v.number(), 1),
  }),
  ArkType: type({
    name: 'string > 0',
    size: { width: 'number', height: 'number' },
    'tags?': type({ text: 'string' }).array(),
    count: 'number = 1',
  }),
};
const DOOR = { name: 'door', size: { width: 1, height: 2 } };
const invalid = (text) => ({ code: 'ERR_INVALID_VALUE', message: expect.stringContaining(text) });

describe.each(Object.entries(STORES))('on %s', (_, open) => {
  test.each(Object.entries(SCHEMAS))('a schema of %s validates puts, merges and reads', async (_, schema) => {
    const store = await open();
    const parts = store.collection('part/', json(schema));
    await parts.put('1', DOOR);
    await expect(parts.put('1', { ...DOOR, size: { width: 1 } })).rejects.toMatchObject(invalid('(at size.height)'));
    for (const [patch, path] of [
      [{ name: '' }, 'name'],
      [{ name: null }, 'name'],
      [{ size: { width: 'wide' } }, 'size.width'],
      [{ size: 3 }, 'size'],
      [{ tags: [{}] }, 'tags.0.text'],
    ])
      await expect(parts.merge('1', patch)).rejects.toMatchObject(invalid(`(at ${path})`));
    await expect(store.batch([parts.part.merge('1', { name: 7 })])).rejects.toMatchObject(invalid('(at name)'));
    await parts.merge('1', { size: { width: 5 }, tags: null });
    expect(await parts.get('1')).toEqual({ name: 'door', size: { width: 5, height: 2 }, count: 1 });
    await store.collection('part/').put('2', '{"name":3}');
    await expect(parts.get('2')).rejects.toMatchObject(invalid('(at name)'));
  });

  const Item = z
    .object({
      name: z.string(),
      size: z.object({ w: z.number(), h: z.number() }).optional(),
      low: z.number().optional(),
      high: z.number().optional(),
      tags: z.array(z.string().nullable()).optional(),
      owner: z.string().nullable().default(null),
    })
    .refine(({ low = 0, high = 9 }) => low <= high, 'low exceeds high');
  const TEA = { name: 'tea', high: 5, owner: null };
  async function withTea(validator = Item) {
    const store = await open();
    const items = store.collection('item/', json(validator));
    await items.put('1', TEA);
    return { store, items };
  }

  test('a patch that would make the value invalid is refused on every route, and never shows', async () => {
    const { store, items } = await withTea();
    const shown = record(items, '1');
    await items.count();
    const [half, sold] = [{ size: { w: 5 } }, store.counters('sold/')];
    for (const [write, text] of [
      [() => items.merge('1', half), 'would make "item/1" invalid'],
      [() => items.merge('1', half, { create: false }), '(at size.h)'],
      [() => items.merge('1', half, 'json-merge-patch-existing@1'), '(at size.h)'],
      [() => items.merge('1', { low: 6 }), 'low exceeds high'],
      [() => items.merge('1', { name: 'tea', low: 6 }, { expectsAbsent: true }), 'low exceeds high'],
      [() => items.merge('2', { low: 1 }), '(at name)'],
      [() => store.batch([sold.part.increment('tea'), items.part.merge('1', half)]), '(at size.h)'],
    ])
      await expect(write()).rejects.toMatchObject(invalid(text));
    await items.merge('2', { low: 1 }, { create: false });
    expect([await items.count(), await sold.get('tea'), [...shown]]).toEqual([1, 0, [TEA]]);
  });

  test('a type guard checks the result of a patch too', async () => {
    const { items } = await withTea((item) => typeof item.name === 'string');
    await expect(items.merge('1', { name: null })).rejects.toMatchObject(invalid('would make'));
    await items.merge('1', { high: null });
    expect(await items.get('1')).toEqual({ name: 'tea', owner: null });
  });

  test('null removes a field, except in an array, and an invalid value can be repaired in steps', async () => {
    const { store, items } = await withTea();
    await items.merge('1', { owner: 'ana' });
    await items.merge('1', { owner: null, tags: [null] });
    expect(await items.get('1')).toEqual({ ...TEA, tags: [null] });
    await store.collection('item/').put('2', '{"size":{}}');
    for (const patch of [{ name: 'pot' }, { size: { w: 1 } }, { size: { h: 2 } }]) await items.merge('2', patch);
    expect(await items.get('2')).toEqual({ name: 'pot', size: { w: 1, h: 2 }, owner: null });
  });

  test('writes that are not awaited keep their order, and each patch sees the earlier ones', async () => {
    const { store, items } = await withTea();
    const outcomes = await Promise.allSettled([
      items.merge('1', { size: { w: 1, h: 1 } }),
      items.merge('1', { size: { w: 2 } }),
      items.merge('1', { low: 4 }),
      items.merge('1', { high: 3 }),
      store.batch([store.collection('item/', json()).part.put('1', { name: 'pot' })]),
      items.merge('1', { size: { w: 3 } }),
      items.merge('1', { high: 3 }),
    ]);
    expect(outcomes.flatMap(({ status }, i) => (status === 'rejected' ? i : []))).toEqual([3, 5]);
    expect(await items.get('1')).toEqual({ name: 'pot', high: 3, owner: null });
  });

  test('the error for an oversized batch has its size', async () => {
    const { store, items } = await withTea();
    const parts = Array.from({ length: 500 }, (_, i) => items.part.put(`${i}`, TEA));
    await expect(store.batch(parts)).rejects.toMatchObject({ code: 'ERR_BATCH', message: 'the batch has 500 writes' });
  });
});

const Box = z.object({ size: z.object({ w: z.number(), h: z.number() }).optional() });

test('a remote session checks patches, also restored ones, without recording the read', async () => {
  const replica = await replicaOf({ listen: 0 });
  const client = await connect({ endpoints: [`127.0.0.1:${replica.address.port}`] });
  onTestFinished(() => client.close());
  const own = replica.session().collection('box/', json(Box));
  await own.put('1', { size: { w: 1, h: 1 } });
  const session = client.session();
  const [boxes, token] = [session.collection('box/', json(Box)), session.token()];
  await expect(boxes.merge('1', { size: { h: null } })).rejects.toMatchObject(invalid('(at size.h)'));
  await expect(boxes.merge('2', { size: { w: 2 } })).rejects.toMatchObject(invalid('(at size.h)'));
  await own.put('3', {});
  await expect(boxes.merge('3', { size: { w: 2 } })).rejects.toMatchObject(invalid('(at size.h)'));
  expect(session.token()).toBe(token);
  const { stamp } = await boxes.merge('1', { size: { w: 2 } });
  await own.put('1', {});
  await expect(boxes.restore('1', stamp)).rejects.toMatchObject(invalid('(at size.h)'));
  const raw = client.session({ codec: json(Box) });
  await expect(raw.merge('box/1', { size: { w: 2 } }, 'json-merge-patch@1')).rejects.toMatchObject(invalid('size.h'));
});

test('closing a replica completes the validated patches in flight', async () => {
  const cluster = createCluster();
  const replica = await cluster.openReplica({ id: 'a' });
  const boxes = replica.session().collection('box/', json(Box));
  await boxes.put('1', { size: { w: 1, h: 1 } });
  const merges = [2, 3].map((w) => boxes.merge('1', { size: { w } }));
  const again = await cluster.restart(replica);
  await Promise.all(merges);
  expect(await again.session().collection('box/', json(Box)).get('1')).toMatchObject({ size: { w: 3 } });
  await cluster.close();
});

test('a device checks a restored patch and one after a restart, but not one on a key that it lacks', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  a.put('box/1', '{"size":{"w":1,"h":1}}');
  const first = await world.device([a], { follow: ['box/'] });
  await first.sync();
  await first.offline();
  a.put('box/1', null);
  await first.collection('box/', json(Box)).merge('1', { size: { w: 2 } }, { create: false });
  await first.collection('other/', json(Box)).merge('1', { size: { w: 2 } });
  await first.sync();
  a.put('box/1', '{}');
  await first.sync();
  await first.close();
  const device = await world.device([a], { follow: ['box/'], storage: first.storage });
  const boxes = device.collection('box/', json(Box));
  await expect(boxes.merge('1', { size: { w: 2 } })).rejects.toMatchObject(invalid('(at size.h)'));
  const [conflict] = await world.until(boxes.conflicts());
  await expect(conflict.restore()).rejects.toMatchObject(invalid('(at size.h)'));
  expect([await boxes.get('1'), device.status.pending, a.get('other/1')]).toEqual([{}, 0, '{"size":{"w":2}}']);
});

const roundTrip = (schema, value) => json(schema).decode(json(schema).encode(value));

test('the output of a schema is stored, and must be stable', () => {
  const at = new Date('2026-04-01T08:00Z');
  expect(roundTrip(z.object({ at: z.coerce.date() }), { at })).toEqual({ at });
  const stored = json(z.object({ name: z.string().trim() })).encode({ name: ' a ', password: 'b' });
  expect(Buffer.from(stored).toString()).toBe('{"name":"a"}');
  expect(() => roundTrip(z.object({ at: z.date() }), { at })).toThrow('(at at)');
  const euros = z.number().transform((cents) => cents / 100);
  expect(() => json(euros).encode(250)).toThrow('changes its own output');
});

test('an asynchronous schema is refused, and leaves no unhandled rejection', () => {
  const failing = z.string().refine(() => Promise.reject(new Error('offline')));
  const schema = { '~standard': { validate: (value) => failing.parseAsync(value) } };
  for (const each of [schema, z.string().refine(async () => true)])
    expect(() => json(each).encode('a')).toThrow('asynchronous');
  expect(() => json({ bigints: true })).toThrow('Standard Schema');
});
