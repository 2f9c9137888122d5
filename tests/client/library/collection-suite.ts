import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { binary, type InvalidValue, json } from '../../../src/server/library.js';
import { errorOf, type LibraryReplica, type LibraryWorld, nextMoment, useTwoReplicas } from './world.js';

interface Order {
  readonly drink: string;
  readonly shots: number;
}

/** The contract of collections, in both worlds. */
export function runCollectionSuite(make: () => LibraryWorld): void {
  let world: LibraryWorld;
  let a: LibraryReplica;
  let b: LibraryReplica;
  useTwoReplicas(make, (...they) => {
    [world, a, b] = they;
  });
  const ristretto = { drink: 'ristretto', shots: 1 };
  const doppio = { drink: 'doppio', shots: 2 };

  const entriesOf = async <V>(scan: AsyncIterable<{ readonly key: string; readonly value: V }>) => {
    const entries: (readonly [string, V])[] = [];
    for await (const { key, value } of scan) entries.push([key, value]);
    return entries;
  };

  describe('the collections of a session', () => {
    test('each give plain values of their own type', async () => {
      const session = a.sessions.session();
      const orders = session.collection('order/', json<Order>());
      const stock = session.counters('stock/');
      const open = session.sets('open/');
      expect([await orders.get('1'), await stock.get('tea'), await open.get('4')]).toEqual([undefined, 0, []]);
      expect(await orders.put('1', ristretto)).toMatchObject({ kind: 'accepted', key: '1' });
      await stock.increment('tea', 5);
      await stock.increment('tea');
      for (const member of ['1', '2', '1']) await open.addToSet('4', member);
      await open.removeFromSet('4', '2');
      expect([await orders.get('1'), await stock.get('tea'), await open.get('4')]).toEqual([ristretto, 6, ['1']]);
      expect(await session.get('order/1')).toMatchObject({ value: JSON.stringify(ristretto) });
      expect(await session.get('stock/tea')).toMatchObject({ value: '6' });

      await orders.putIfAbsent('1', doppio);
      expect(await orders.get('1')).toEqual(ristretto);
      await orders.merge('1', { shots: 3 });
      expect(await orders.get('1')).toEqual({ drink: 'ristretto', shots: 3 });
      const isOrder = (value: unknown): value is Order =>
        typeof value === 'object' && value !== null && 'drink' in value;
      const checked = session.collection('order/', json(isOrder));
      await checked.merge('1', { shots: 4 });
      expect(await checked.get('1')).toEqual({ drink: 'ristretto', shots: 4 });
      for (const terms of [{ expectsAbsent: true }, { expects: ristretto }]) {
        const whole = checked.merge('1', { shots: 4 }, 'json-merge-patch@1', terms);
        expect(await errorOf(whole)).toMatchObject({ code: 'ERR_INVALID_VALUE' });
      }
      const history = await a.sessions.session({ codec: json(isOrder) }).history('order/1');
      expect(history).toMatchObject({
        writes: expect.arrayContaining([expect.objectContaining({ stage: 'accepted' })]),
      });
      const write = await orders.delete('1');
      expect((await write.state()).holders).toHaveLength(1);
      expect(await orders.get('1')).toBeUndefined();

      await stock.put('tea', 2);
      await open.put('4', ['b', 'a', 'b']);
      expect([await stock.get('tea'), await open.get('4')]).toEqual([2, ['a', 'b']]);
      await open.addToSet('4', 'c');
      expect(await open.get('4')).toEqual(['a', 'b', 'c']);
      await session.put('stock/tea', 'many');
      expect(await errorOf(stock.get('tea'))).toMatchObject({ code: 'ERR_INVALID_VALUE' });
    });

    const isWhole = (value: unknown): value is Order => typeof (value as Order | null)?.drink === 'string';

    test("save a form with the version of its read, and leave the key's next record alone", async () => {
      const orders = a.sessions.session().collection('posted/', json<Order>());
      await orders.put('1', ristretto);
      const version = orders.versionOf('1', await orders.get('1'));
      await orders.save('1', ristretto, { ...ristretto, shots: 3 }, { version });
      expect(await orders.get('1')).toEqual({ ...ristretto, shots: 3 });
      await orders.delete('1');
      await orders.put('1', ristretto);
      await orders.save('1', ristretto, { ...ristretto, shots: 4 }, { version });
      expect(await orders.get('1')).toEqual(ristretto);
    });

    test('save only the difference of a form, and return the changes that this overwrites', async () => {
      const [hers, his] = [a, a].map(({ sessions }) => sessions.session().collection('form/', json<Order>()));
      await hers.put('1', ristretto);
      await his.merge('1', { drink: 'lungo' });
      expect(await hers.save('1', ristretto, ristretto)).toBeNull();
      expect(await hers.save('1', ristretto, { ...ristretto, shots: 3 })).not.toHaveProperty('overwritten');
      const write = await hers.save('1', ristretto, { ...ristretto, drink: 'tea' }, { timeoutMs: 60_000 });
      expect([write.overwritten, await hers.get('1')]).toEqual([{ drink: 'lungo' }, { drink: 'tea', shots: 3 }]);
    });

    test('leave a deleted value deleted if a merge has create: false', async () => {
      const session = b.sessions.session();
      const hers = a.sessions.session().collection('patched/', json(isWhole));
      const his = session.collection('patched/', json(isWhole));
      for (const key of ['1', '2']) await hers.put(key, ristretto);
      await world.sync(a, b);
      await hers.delete('1');
      await nextMoment();
      const late = await his.merge('1', { shots: 2 }, { create: false });
      expect(await his.get('1')).toEqual({ drink: 'ristretto', shots: 2 });
      await session.batch(['2', '3'].map((key) => his.part.merge(key, { shots: 3 }, { create: false })));
      await session.merge('patched/4', '{}', 'json-merge-patch@1', { create: false });
      await world.sync(a, b);
      await world.sync(b, a);
      for (const orders of [hers, his]) {
        expect(await entriesOf(orders.scan({ onInvalid: 'fail' }))).toEqual([['2', { drink: 'ristretto', shots: 3 }]]);
      }
      expect(await late.effect()).toMatchObject({ kind: 'no-effect', rule: 'inapplicable' });
      expect(await hers.conflicts({ prefix: '1', onInvalid: 'fail' }).toArray()).toContainEqual(
        expect.objectContaining({
          operation: { kind: 'merge', value: { shots: 2 }, procedure: 'json-merge-patch-existing@1' },
        }),
      );
      for (const call of [
        () => his.merge('1', doppio, 'keep-both@1', { create: false }),
        () => his.merge('1', doppio, { create: false, expectsAbsent: true }),
        () => his.merge('1', doppio, { create: 'no' as never }),
      ]) {
        expect(await errorOf(call())).toMatchObject({ code: 'ERR_OPTION' });
      }
    });

    test('skip and report invalid values in calls that read several', async () => {
      const session = a.sessions.session();
      const orders = session.collection('mixed/', json(isWhole));
      const { stamp } = await session.collection('mixed/', json()).merge('1', { shots: 1 });
      await session.put('mixed/3', '{');
      for (const key of ['2', '4', '5']) await orders.put(key, doppio);
      const invalid: InvalidValue[] = [];
      const onInvalid = (value: InvalidValue): void => void invalid.push(value);
      const reported = (): string[] => invalid.splice(0).map(({ key }) => key);
      const keysOf = (entries: readonly { readonly key: string }[]): string[] => entries.map(({ key }) => key);

      const scan = orders.scan({ limit: 2, onInvalid });
      const keys: string[] = [];
      for await (const { key } of scan) {
        keys.push(key);
        // The scan needs a second page, which must show the state of the first.
        if (key === '2') await orders.delete('4');
      }
      expect(invalid[0]).toMatchObject({ stamp, error: { code: 'ERR_INVALID_VALUE' } });
      expect([keys, reported()]).toEqual([
        ['2', '4'],
        ['1', '3'],
      ]);
      expect(keysOf(await orders.scan({ cursor: scan.cursor, onInvalid }).toArray())).toEqual(['5']);
      expect([...(await orders.getMany(['1', '2', '1'], { onInvalid })).keys()]).toEqual(['2']);
      expect(reported()).toEqual(['1']);

      const changed: string[] = [];
      for await (const { key, value } of orders.watch({ from: 'start', onInvalid })) {
        if (value !== undefined) changed.push(key);
        if (key === '5') break;
      }
      expect([changed, reported()]).toEqual([
        ['2', '5'],
        ['1', '3'],
      ]);

      await b.sessions.session().put('mixed/5', '[]');
      await b.sessions.session().put('mixed/3', JSON.stringify(doppio));
      await nextMoment();
      for (const key of ['3', '5']) await a.sessions.session().put(`mixed/${key}`, JSON.stringify(ristretto));
      await world.sync(b, a);
      const { writes } = await orders.history('5', { onInvalid });
      expect(writes.at(-1)?.operation).toEqual({ kind: 'put', value: ristretto });
      expect(reported()).toEqual(['5']);
      const losses = await orders.conflicts({ onInvalid }).toArray();
      expect(losses).toContainEqual(expect.objectContaining({ key: '3', operation: { kind: 'put', value: doppio } }));
      expect(reported()).toContain('5');

      const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
      onTestFinished(() => warn.mockRestore());
      const prefix = `warned/${stamp.acceptTime}/`;
      await session.put(`${prefix}1`, 'many');
      for (let i = 0; i < 2; i++) expect(await session.counters(prefix).scan().toArray()).toEqual([]);
      expect(warn.mock.calls).toEqual([
        [expect.stringContaining(`${prefix}1`), expect.objectContaining({ code: 'ERR_INVALID_VALUE' })],
      ]);

      const typed = a.sessions.session({ codec: json(isWhole) });
      const rethrow = ({ error }: InvalidValue): never => {
        throw error;
      };
      for (const call of [
        () => orders.get('1'),
        () => orders.scan({ onInvalid: 'fail' }).toArray(),
        () => orders.getMany(['1'], { onInvalid: rethrow }),
        () => typed.getMany(['mixed/1']),
      ]) {
        expect(await errorOf(call())).toMatchObject({ code: 'ERR_INVALID_VALUE' });
      }
      await typed.getMany(['mixed/1'], { onInvalid });
      expect(reported()).toEqual(['mixed/1']);
      expect(await errorOf(orders.getMany([], { onInvalid: 'skip' as never }))).toMatchObject({ code: 'ERR_OPTION' });
    });

    test("use the session's codec by default", async () => {
      const names = a.sessions.session().collection('name/');
      await names.put('1', 'Ana');
      const typed = a.sessions.session({ codec: json<Order>() }).collection('typed/');
      await typed.put('1', ristretto);
      expect([await names.get('1'), await typed.get('1')]).toEqual(['Ana', ristretto]);
      // The whole store is a collection too.
      expect(await a.sessions.session().collection('').get('name/1')).toBe('Ana');
    });

    test('are written atomically by the parts of a batch', async () => {
      const session = a.sessions.session();
      const orders = session.collection('shop/order/', json<Order>());
      const stock = session.counters('shop/stock/');
      const open = session.sets('shop/open/');
      await orders.put('old', ristretto);
      await orders.put('9', doppio);
      await open.addToSet('4', 'old');
      const batch = await session.batch([
        orders.part.put('7', doppio, { ttlMs: 3_600_000 }),
        orders.part.putIfAbsent('8', ristretto),
        orders.part.merge('9', { shots: 5 }),
        orders.part.delete('old'),
        stock.part.increment('espresso', -2),
        stock.part.put('tea', 4),
        open.part.addToSet('5', '7'),
        open.part.removeFromSet('4', 'old'),
        { key: 'shop/note', kind: 'put', value: 'as text' },
        { key: 'shop/by-name', kind: 'addToSet', member: 'a' },
      ]);
      expect(batch).toMatchObject({ kind: 'accepted', keys: expect.arrayContaining(['shop/order/7', 'shop/note']) });
      expect(await entriesOf(orders.scan())).toEqual([
        ['7', doppio],
        ['8', ristretto],
        ['9', { drink: 'doppio', shots: 5 }],
      ]);
      expect(await entriesOf(stock.scan())).toEqual([
        ['espresso', -2],
        ['tea', 4],
      ]);
      expect(await entriesOf(open.scan())).toEqual([
        ['4', []],
        ['5', ['7']],
      ]);
      expect(await session.get('shop/note')).toMatchObject({ value: 'as text' });
      await session.write('shop/by-name', { kind: 'addToSet', member: 'b' });
      await session.write('shop/by-name', { kind: 'removeFromSet', member: 'a' });
      expect(await session.get('shop/by-name')).toMatchObject({ value: '["b"]' });
      // A write that was already started is not a batch part.
      const begun = orders.put('9', doppio);
      expect(await errorOf(session.batch([begun as never]))).toMatchObject({ code: 'ERR_BATCH' });
      await begun;
    });

    test('are paged and watched without their prefix', async () => {
      const session = a.sessions.session();
      const rooms = session.collection('room/');
      const others = session.collection('room2/');
      for (const key of ['a1', 'a2', 'b1', 'b2']) await rooms.put(key, `in ${key}`);
      // Neither is one of the collection.
      await others.put('a1', 'elsewhere');
      await session.put('room/', 'nowhere');
      const keysOf = async (...[options]: Parameters<typeof rooms.scan>) =>
        (await entriesOf(rooms.scan(options))).map(([key]) => key);
      expect(await keysOf()).toEqual(['a1', 'a2', 'b1', 'b2']);
      expect(await keysOf({ prefix: 'b' })).toEqual(['b1', 'b2']);
      const [b1, ...more] = await rooms.scan({ prefix: 'b', limit: 1 }).toArray();
      expect([b1, more]).toMatchObject([{ key: 'b1', value: 'in b1' }, []]);
      expect(await keysOf({ from: 'a2', before: 'b2', reverse: true })).toEqual(['b1', 'a2']);
      const first = rooms.scan({ limit: 3 });
      expect(await keysOf({ cursor: first.cursor })).toHaveLength(4);
      await entriesOf(first);
      expect(await keysOf({ cursor: first.cursor })).toEqual(['b2']);
      expect(await errorOf(entriesOf(first))).toMatchObject({ code: 'ERR_OPTION' });
      for (const scan of [others.scan(), session.collection('').scan()]) {
        expect(() => rooms.scan({ cursor: scan.cursor })).toThrow(expect.objectContaining({ code: 'ERR_TOKEN' }));
      }
      expect(await rooms.getMany(['a1', 'none', 'b2'])).toEqual(
        new Map([
          ['a1', 'in a1'],
          ['b2', 'in b2'],
        ]),
      );

      const told: unknown[] = [];
      const watch = rooms.watch({ from: 'start' });
      for await (const { key, value } of watch) {
        told.push([key, value]);
        if (told.length === 4) await rooms.delete('a1');
        if (told.length === 5) break;
      }
      expect(told.slice(0, 4).sort()).toEqual(['a1', 'a2', 'b1', 'b2'].map((key) => [key, `in ${key}`]));
      expect(told[4]).toEqual(['a1', undefined]);
      const some = rooms.watch({ prefix: 'b', from: 'start' });
      for await (const { key } of some) {
        expect(key).toMatch(/^b/);
        break;
      }
    });

    test("share the session's dependencies, and report a replica that lacks them", async () => {
      const options = { guarantees: ['causal'] } as const;
      const first = a.sessions.session(options);
      await first.counters('seen/n/').increment('1');
      const elsewhere = b.sessions.session({ token: first.token(), onMissing: 'report' });
      const [orders, counts] = [elsewhere.collection('seen/order/', json<Order>()), elsewhere.counters('seen/n/')];
      const lacking = { code: 'ERR_DEP', message: expect.stringMatching(/is missing .*a#/) };
      for (const call of [
        orders.get('1'),
        orders.getMany(['1']),
        entriesOf(orders.scan()),
        orders.put('1', ristretto),
        elsewhere.batch([orders.part.put('1', ristretto)]),
        counts.get('1'),
        counts.increment('1'),
      ]) {
        expect(await errorOf(call)).toMatchObject(lacking);
      }
      await world.sync(a, b);
      expect(await counts.get('1')).toBe(1);
      await orders.put('1', ristretto);
      // One collection's write is the session's, and so another's.
      const back = a.sessions.session({ token: elsewhere.token(), onMissing: 'report' });
      expect(await errorOf(back.counters('seen/n/').get('1'))).toMatchObject({ code: 'ERR_DEP' });
    });

    test('hold the same value as the session under any key', async () => {
      const session = a.sessions.session();
      const key = fc.oneof(fc.string({ minLength: 1, unit: 'binary' }), fc.constantFrom('/', 'x/', '\0', '\u{10ffff}'));
      const prefix = fc.constantFrom('any/', 'any:é:', 'any\u{10ffff}', 'any-🧋');
      await fc.assert(
        fc.property(prefix, fc.uniqueArray(key, { minLength: 1, maxLength: 5 }), async (prefix, keys) => {
          const texts = session.collection(prefix);
          await Promise.all(keys.map((key) => texts.put(key, key)));
          expect(new Map(await entriesOf(texts.scan()))).toEqual(new Map(keys.map((key) => [key, key])));
          expect([...(await texts.getMany(keys))]).toEqual(keys.map((key) => [key, key]));
          for (const key of keys) expect(await session.get(prefix + key)).toMatchObject({ value: key });
          await Promise.all(keys.map((key) => texts.delete(key)));
          expect(await entriesOf(texts.scan())).toEqual([]);
        }),
        { numRuns: 10 },
      );
    });

    test('reject an invalid key, value, option or codec, with advice', async () => {
      const session = a.sessions.session();
      const orders = session.collection('order/', json<unknown>());
      const stock = session.counters('stock/');
      const open = session.sets('open/');
      const photos = session.collection('photo/', binary);
      const calls: readonly (readonly [string, string, () => unknown])[] = [
        ['ERR_INVALID_KEY', 'use "order/"', () => session.collection('order')],
        ['ERR_INVALID_KEY', 'undefined', () => session.counters(undefined as never)],
        ['ERR_OPTION', 'as in json()', () => session.collection('order/', json as never)],
        ['ERR_OPTION', 'as in json()', () => a.sessions.session({ codec: json as never })],
        ['ERR_OPTION', 'not { codec }', () => session.collection('order/', { codec: json() } as never)],
        ['ERR_INVALID_KEY', 'undefined', () => orders.get(undefined as never)],
        ['ERR_INVALID_KEY', 'the number 7', () => orders.put(7 as never, 'v')],
        ['ERR_INVALID_KEY', 'empty', () => orders.delete('')],
        ['ERR_INVALID_KEY', 'with the prefix "order/"', () => orders.get('x'.repeat(4_092))],
        ['ERR_INVALID_KEY', '5,120 bytes', () => orders.get('x'.repeat(5_120))],
        ['ERR_INVALID_KEY', 'null', () => orders.part.delete(null as never)],
        ['ERR_INVALID_VALUE', 'undefined', () => orders.put('1', undefined)],
        ['ERR_INVALID_VALUE', 'await it', () => orders.put('1', Promise.resolve(1))],
        ['ERR_INVALID_VALUE', '1,048,576', () => orders.put('1', 'x'.repeat(2 ** 21))],
        ['ERR_INVALID_VALUE', 'pass new Uint8Array(value)', () => photos.put('1', new ArrayBuffer(1) as never)],
        ['ERR_INVALID_VALUE', 'not 0.5', () => stock.put('1', 0.5)],
        ['ERR_INVALID_VALUE', 'not an object', () => stock.increment('1', { timeoutMs: 5 } as never)],
        ['ERR_INVALID_VALUE', 'a Set', () => open.put('1', new Set(['a']) as never)],
        ['ERR_INVALID_VALUE', '4,097 bytes', () => open.put('1', ['x'.repeat(4_097)])],
        ['ERR_OPTION', 'did you mean "ttlMs"', () => orders.put('1', 'v', { ttl: 5 } as never)],
        ['ERR_OPTION', 'did you mean "ttlMs"', () => orders.part.put('1', 'v', { ttl: 5 } as never)],
        ['ERR_OPTION', '{ prefix: "1" }', () => orders.scan('1' as never)],
        ['ERR_OPTION', 'did you mean "from"', () => orders.scan({ start: '1' } as never)],
        ['ERR_OPTION', 'did you mean "from"', () => orders.watch({ since: 'start' } as never)],
        ['ERR_OPTION', '{ prefix: "1" }', () => orders.watch('1' as never)],
        ['ERR_INVALID_KEY', 'the number 5', () => orders.scan({ from: 5 as never })],
        ['ERR_INVALID_VALUE', 'merge procedure', () => session.collection('name/').merge('1', 'v')],
        ['ERR_OPTION', 'getMany takes', () => orders.getMany('1' as never)],
      ];
      for (const [code, message, call] of calls) {
        const outcome = errorOf((async () => call())());
        expect(await outcome, message).toMatchObject({ code, message: expect.stringContaining(message) });
      }
      expect(await orders.get('1')).toBeUndefined();
    });
  });
}
