import { type } from 'arktype';
import * as v from 'valibot';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { json } from '../../../src/client/session/json-codec.js';
import { STORES } from '../query/stores.js';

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
