import { describe, expect, test } from 'vitest';
import {
  binary,
  type Collection,
  type Conflicts,
  type History,
  json,
  type Loss,
  type Scan,
  type Session,
  type Stamp,
} from '../../../src/server/library.js';
import { errorOf, type LibraryReplica, type LibraryWorld, nextMoment, useTwoReplicas } from './world.js';

interface Pair {
  readonly orders: Collection<unknown>;
  readonly photos: Collection<Uint8Array>;
}

/** The contract of histories and conflicts, in both worlds. */
export function runConflictSuite(make: () => LibraryWorld): void {
  let world: LibraryWorld;
  let a: LibraryReplica;
  let b: LibraryReplica;
  useTwoReplicas(make, (...they) => {
    [world, a, b] = they;
  });

  const stampOf = async (write: ReturnType<Session<unknown>['put']>): Promise<Stamp> => {
    const accepted = await write;
    if (accepted.kind !== 'accepted') throw new Error(accepted.code);
    return accepted.stamp;
  };
  const historyOf = async <V>(asked: ReturnType<Session<V>['history']>): Promise<History<V>> => {
    const history = await asked;
    if (history.kind === 'missing') throw new Error(history.code);
    return history;
  };

  describe('the history of a key', () => {
    test('lists its writes, their authors and their outcomes', async () => {
      const [ana, ben] = [a.sessions.session(), a.sessions.session()];
      const first = await stampOf(ana.put('table', 'espresso'));
      const second = await stampOf(ben.put('table', 'ristretto'));
      const third = await stampOf(ana.increment('table', 2));
      const history = await historyOf(ben.history('table'));
      expect(history).toEqual({
        kind: 'history',
        base: null,
        writes: [
          {
            stamp: first,
            client: expect.stringMatching(/^[\w-]{16}$/),
            operation: { kind: 'put', value: 'espresso' },
            fate: { kind: 'overwritten', by: { stamp: second, client: history.writes[1]?.client } },
            stage: 'accepted',
            resubmitted: false,
          },
          expect.objectContaining({ stamp: second, fate: { kind: 'stands' } }),
          expect.objectContaining({
            stamp: third,
            client: history.writes[0]?.client,
            operation: { kind: 'increment', by: 2 },
            fate: { kind: 'no-effect', rule: 'inapplicable', by: { stamp: second, client: history.writes[1]?.client } },
          }),
        ],
        cursor: null,
      });
      expect(await historyOf(ana.history('nothing'))).toEqual({
        kind: 'history',
        base: null,
        writes: [],
        cursor: null,
      });
    });

    test('is paginated', async () => {
      for (let i = 0; i < 5; i++) await a.sessions.session().put('pages', `${i}`);
      const session = a.sessions.session();
      const values: unknown[] = [];
      let page = await historyOf(session.history('pages', { limit: 2 }));
      for (;;) {
        expect(page.writes.length).toBeLessThanOrEqual(2);
        values.push(...page.writes.map(({ operation }) => 'value' in operation && operation.value));
        if (page.cursor === null) break;
        page = await historyOf(session.history('pages', { limit: 2, after: page.cursor }));
      }
      expect(values).toEqual(['0', '1', '2', '3', '4']);
    });

    test('shows every kind of operation as the codec reads it', async () => {
      const session = a.sessions.session({ codec: json<number | readonly string[]>() });
      await session.put('kinds', 4);
      await session.increment('kinds', -1);
      await session.delete('kinds');
      await session.putIfAbsent('kinds', ['x']);
      await session.addToSet('kinds', 'y');
      await session.removeFromSet('kinds', 'x');
      const { writes } = await historyOf(session.history('kinds'));
      expect(writes.map(({ operation, fate }) => [operation, fate.kind])).toEqual([
        [{ kind: 'put', value: 4 }, 'overwritten'],
        [{ kind: 'increment', by: -1 }, 'overwritten'],
        [{ kind: 'delete' }, 'stands'],
        [{ kind: 'putIfAbsent', value: ['x'] }, 'stands'],
        [{ kind: 'setAdd', member: 'y' }, 'stands'],
        [{ kind: 'setRemove', member: 'x' }, 'stands'],
      ]);
      await session.put('merged', 7);
      await session.merge('merged', 5, 'highest@1', { expects: 4 });
      await session.merge('merged', 9, 'highest@1', { expectsAbsent: true });
      const merged = await historyOf(session.history('merged'));
      expect(merged.writes.slice(1).map(({ operation, fate }) => [operation, fate.kind])).toEqual([
        [{ kind: 'merge', value: 5, procedure: 'highest@1', expects: 4 }, 'no-effect'],
        [{ kind: 'merge', value: 9, procedure: 'highest@1', expectsAbsent: true }, 'stands'],
      ]);
      await a.sessions.session().append('text', 'no json');
      expect(await errorOf(session.history('text'))).toMatchObject({ code: 'ERR_INVALID_VALUE' });
      const bytes = await historyOf(a.sessions.session({ codec: binary }).history('text'));
      expect(bytes.writes).toMatchObject([
        { operation: { kind: 'append', value: new TextEncoder().encode('no json') } },
      ]);
    });

    test("honors the session's guarantees, and counts as a read", async () => {
      const session = a.sessions.session();
      await session.put('promised', 'v');
      const elsewhere = b.sessions.session({ token: session.token() });
      expect(await elsewhere.history('promised', { onMissing: 'report' })).toMatchObject({
        kind: 'missing',
        code: 'ERR_DEP',
        missing: [{ origin: expect.stringMatching(/^a#/) }],
      });
      const reader = a.sessions.session({ guarantees: ['monotonic-reads'] });
      await reader.history('promised');
      const behind = b.sessions.session({ token: reader.token() });
      expect(await behind.get('promised', { onMissing: 'report' })).toMatchObject({ kind: 'missing' });
      await world.sync(a, b);
      expect((await historyOf(elsewhere.history('promised'))).writes).toMatchObject([{ stage: 'accepted' }]);
      expect(await behind.get('promised')).toMatchObject({ value: 'v' });
    });

    test('rejects invalid arguments', async () => {
      const session = a.sessions.session();
      expect(await errorOf(session.history(''))).toMatchObject({ code: 'ERR_INVALID_KEY' });
      for (const limit of [0, -1, 1.5, Number.NaN, '1']) {
        expect(await errorOf(session.history('k', { limit } as never))).toMatchObject({ code: 'ERR_OPTION' });
      }
      for (const after of ['1@a#1', null, {}, { origin: 'a', acceptTime: 1 }, { origin: 'a#1', acceptTime: -1 }]) {
        expect(await errorOf(session.history('k', { after } as never))).toMatchObject({ code: 'ERR_OPTION' });
      }
      const signal = AbortSignal.abort();
      expect(await errorOf(session.history('k', { signal }))).toMatchObject({ code: 'ERR_ABORTED' });
    });
  });

  describe('conflicts', () => {
    async function allOf<V>(conflicts: Conflicts<V>): Promise<Loss<V>[]> {
      const told: Loss<V>[] = [];
      for await (const conflict of conflicts) told.push(conflict);
      return told;
    }
    const exchange = async (): Promise<void> => {
      await world.sync(a, b);
      await world.sync(b, a);
    };

    test('report which write lost to which, their authors, and the rule', async () => {
      const [ana, ben] = [a.sessions.session(), b.sessions.session()];
      const late = await stampOf(ana.put('conflict/k', 'ana'));
      const since = a.sessions.watch('conflict/');
      await since.begun();
      await nextMoment();
      const winner = await stampOf(ben.put('conflict/k', 'ben'));
      expect(await allOf(a.sessions.conflicts({ prefix: 'conflict/' }))).toEqual([]);
      await exchange();
      for (const { sessions } of [a, b]) {
        const told = await allOf(sessions.conflicts({ prefix: 'conflict/' }));
        expect(told).toEqual([
          {
            key: 'conflict/k',
            lost: { stamp: late, client: expect.stringMatching(/^[\w-]{16}$/) },
            operation: { kind: 'put', value: 'ana' },
            rule: 'overwritten',
            winner: { stamp: winner, client: expect.stringMatching(/^[\w-]{16}$/) },
            concurrent: 'yes',
          },
        ]);
      }
      // From the cursor of a watch.
      const cursor = since.cursor ?? '';
      since.close();
      expect(await allOf(ana.conflicts({ prefix: 'conflict/', since: cursor }))).toHaveLength(1);
    });

    test('stay listed when the session that lost restores its write, or saves the key again', async () => {
      const [ana, ben] = [a.sessions.session(), b.sessions.session()];
      const lost = await stampOf(ana.put('stays/k', 'ana', { ttlMs: 3_600_000 }));
      await nextMoment();
      await ben.put('stays/k', 'ben');
      await exchange();
      await ana.restore('stays/k', lost);
      expect(await ana.get('stays/k')).toMatchObject({ value: 'ana', expires: expect.any(Number) });
      for (const text of ['again', 'and again']) await ana.put('stays/k', text);
      await exchange();
      for (const { sessions } of [a, b])
        expect(await sessions.conflicts({ prefix: 'stays/' }).toArray()).toMatchObject([{ lost: { stamp: lost } }]);
    });

    test('restore a merge by its procedure, unless its value is a whole one', async () => {
      const [ana, ben] = [a.sessions.session({ codec: json() }), b.sessions.session({ codec: json() })];
      const added = await stampOf(ana.merge('merges/list', 'a', 'add-to-list@1'));
      const chosen = await stampOf(ana.merge('merges/score', 5, 'highest@1'));
      expect(await errorOf(ana.restore('merges/list', added))).toMatchObject({ code: 'ERR_OPTION' });
      await nextMoment();
      await ben.put('merges/list', ['b', 'c']);
      await ben.put('merges/score', 7);
      await exchange();
      await ana.restore('merges/list', added);
      await ana.restore('merges/score', chosen);
      expect(await ana.get('merges/list')).toMatchObject({ value: ['b', 'c', 'a'] });
      expect(await ana.get('merges/score')).toMatchObject({ value: 5 });
    });

    test('are counted, and are dismissed by a list or by a prefix', async () => {
      const seats = a.sessions.session().collection('seat/');
      const keys = Array.from({ length: 150 }, (_, i) => `${i % 2 === 0 ? 'a' : 'b'}${i % 140}`);
      await Promise.all([...new Set(keys)].map((key) => seats.put(key, 'taken')));
      await Promise.all(keys.map((key) => seats.putIfAbsent(key, 'mine')));
      const counts = () => Promise.all(['', 'a'].map((prefix) => seats.conflicts({ prefix }).count()));
      expect(await counts()).toEqual([150, 75]);
      const some = (await seats.conflicts({ prefix: 'a' }).toArray()).slice(0, 5);
      for (const wrong of [{}, { prefix: 1 }, { prefx: 'a' }, [...some, { key: 'a0' }], [null]])
        expect(await errorOf(seats.dismiss(wrong))).toMatchObject({ code: 'ERR_OPTION' });
      // These have the whole keys, which mean nothing in the collection.
      const whole = await a.sessions.conflicts({ prefix: 'seat/a1' }).toArray();
      expect(await seats.dismiss(whole)).toEqual({ count: 0, last: null });
      expect(await seats.dismiss([...some, ...some])).toMatchObject({ count: 5 });
      expect(await seats.dismiss(some)).toMatchObject({ count: 0 });
      expect(await counts()).toEqual([145, 70]);
      expect(await seats.dismiss({ prefix: 'a' })).toMatchObject({ count: 70 });
      expect(await counts()).toEqual([75, 0]);
      expect(await seats.dismiss({ prefix: 'a' })).toEqual({ count: 0, last: null });
      expect(await a.sessions.session().dismiss({ prefix: 'seat/' })).toMatchObject({ count: 75 });
      await exchange();
      expect(await b.sessions.conflicts({ prefix: 'seat/' }).count()).toBe(0);
      expect(await seats.get('a0')).toBe('taken');
    });

    test('resume between two parts of a batch that lost', async () => {
      const keys = ['parts/a', 'parts/b', 'parts/c'];
      await a.sessions.session().batch(keys.map((key) => ({ key, kind: 'put', value: 'ana' })));
      await nextMoment();
      for (const key of keys) await b.sessions.session().put(key, 'ben');
      await exchange();
      const listed: string[] = [];
      let since = 'start';
      for (const { sessions } of [a, b, a, b]) {
        const rest = sessions.conflicts({ prefix: 'parts/', since });
        expect(await rest.count()).toBe(keys.length - listed.length);
        for await (const { key } of rest) if (listed.push(key) > 0) break;
        since = rest.cursor;
      }
      expect(listed).toEqual(keys);
    });

    test('resume from a cursor on any replica, without gaps or duplicates', async () => {
      const begun = a.sessions.conflicts({ prefix: 'on/', since: 'now' });
      expect(begun.cursor).toBeNull();
      expect(await allOf(begun)).toEqual([]);
      for (let i = 0; i < 6; i++) await a.sessions.session().put(`on/${i}`, 'a');
      await nextMoment();
      for (let i = 0; i < 6; i++) await b.sessions.session().put(`on/${i}`, 'b');
      await exchange();
      const keys: string[] = [];
      let { cursor } = begun;
      for (const { sessions } of [a, b, a]) {
        const rest = sessions.conflicts({ prefix: 'on/', since: cursor ?? '' });
        let left = 2;
        for await (const { key, operation } of rest) {
          keys.push(key);
          expect(operation).toEqual({ kind: 'put', value: expect.any(String) });
          if (--left === 0) break;
        }
        cursor = rest.cursor;
      }
      expect(keys).toEqual([0, 1, 2, 3, 4, 5].map((i) => `on/${i}`));
      expect(await allOf(b.sessions.conflicts({ prefix: 'on/', since: cursor ?? '' }))).toEqual([]);
      await a.sessions.session().increment('on/0');
      await world.sync(a, b);
      const last = await allOf(b.sessions.conflicts({ prefix: 'on/', since: cursor ?? '' }));
      expect(last).toMatchObject([{ key: 'on/0', operation: { kind: 'increment', by: 1 }, rule: 'inapplicable' }]);
    });

    test('report that a late write was concurrent with the winner', async () => {
      const early = await stampOf(b.sessions.session().put('late/k', 'early'));
      await nextMoment();
      await a.sessions.session().put('late/k', 'later');
      const since = a.sessions.conflicts({ prefix: 'late/', since: 'now' });
      await allOf(since);
      await world.sync(b, a);
      const told = await allOf(a.sessions.conflicts({ prefix: 'late/', since: since.cursor ?? '' }));
      expect(told).toMatchObject([{ lost: { stamp: early }, concurrent: 'yes' }]);
      const stamp = told[0]?.winner?.stamp as Stamp;
      expect(await allOf(a.sessions.conflicts({ prefix: 'late/', since: stamp }))).toEqual([]);
    });

    test("honor the session's guarantees, and work with another codec", async () => {
      await b.sessions.session({ codec: json<{ readonly n: number }>() }).put('typed/k', { n: 1 });
      await nextMoment();
      const typed = a.sessions.session({ codec: json<{ readonly n: number }>() });
      await typed.put('typed/k', { n: 2 });
      await world.sync(b, a);
      await typed.put('typed/l', { n: 3 });
      const [one] = await allOf(a.sessions.conflicts({ prefix: 'typed/', codec: json<{ readonly n: number }>() }));
      expect(one).toMatchObject({ operation: { kind: 'put', value: { n: 1 } }, concurrent: 'yes' });
      const reader = a.sessions.session();
      expect(await allOf(reader.conflicts({ prefix: 'typed/' }))).toMatchObject([{ operation: { value: '{"n":1}' } }]);
      const behind = b.sessions.session({ token: reader.token() });
      expect(await behind.get('typed/k', { onMissing: 'report' })).toMatchObject({ kind: 'missing' });
      const lacking = behind.conflicts({ prefix: 'typed/', onMissing: 'report' });
      expect(await errorOf(allOf(lacking))).toMatchObject({ code: 'ERR_DEP' });
      await world.sync(a, b);
      expect(await allOf(behind.conflicts({ prefix: 'typed/' }))).toHaveLength(1);
    });

    test('of a collection have its keys and values, even if other keys hold binary data', async () => {
      const [his, hers] = [b, a].map(({ sessions }) => {
        const session = sessions.session();
        return { orders: session.collection('own/order/', json()), photos: session.collection('own/photo/', binary) };
      }) as [Pair, Pair];
      for (const [shots, { orders, photos }] of [his, hers].entries()) {
        await orders.put('7', { shots });
        await photos.put('7', Uint8Array.of(0xff, shots));
        await nextMoment();
      }
      await exchange();
      const [lost, ...others] = await hers.orders.conflicts().toArray();
      expect(others).toEqual([]);
      expect(lost).toMatchObject({ key: '7', operation: { kind: 'put', value: { shots: 0 } } });
      expect(await hers.orders.conflicts({ prefix: '8' }).toArray()).toEqual([]);
      const [photo] = await hers.photos.conflicts({ since: 'start', prefix: '7' }).toArray();
      expect(photo).toMatchObject({ key: '7', operation: { kind: 'put', value: Uint8Array.of(0xff, 0) } });
      expect(await errorOf(a.sessions.conflicts({ prefix: 'own/' }).toArray())).toMatchObject({
        code: 'ERR_INVALID_VALUE',
        advice: expect.stringContaining('collection'),
      });

      const { writes } = await hers.orders.history('7');
      expect(writes.map(({ operation }) => 'value' in operation && operation.value)).toEqual([
        { shots: 0 },
        { shots: 1 },
      ]);
      expect(await hers.orders.restore('7', lost?.lost.stamp as Stamp)).toMatchObject({ kind: 'accepted', key: '7' });
      expect(await hers.orders.get('7')).toEqual({ shots: 0 });
    });

    test('are refused from an unavailable position, and can be iterated only once', async () => {
      const wrong = [null, 12, {}, { origin: 'a', acceptTime: 1 }].map((since) => ['ERR_OPTION', { since }] as const);
      const scan = (await a.sessions.session().scan({ prefix: 'on/' })) as Scan<string>;
      const another = a.sessions.conflicts({ prefix: 'other/', since: 'now' });
      await allOf(another);
      const cursors = ['yesterday', scan.cursor, a.sessions.session().token(), another.cursor].map(
        (since) => ['ERR_TOKEN', { since }] as const,
      );
      for (const [code, options] of [...wrong, ...cursors, ['ERR_INVALID_KEY', { prefix: '\ud800' }] as const]) {
        const call = async (): Promise<unknown> => a.sessions.conflicts(options as never);
        expect(await errorOf(call()), JSON.stringify(options)).toMatchObject({ code });
      }
      const once = a.sessions.conflicts({ prefix: 'on/' });
      await allOf(once);
      expect(await errorOf(allOf(once))).toMatchObject({ code: 'ERR_OPTION' });
      const signal = AbortSignal.abort();
      expect(await errorOf(allOf(a.sessions.conflicts({ signal })))).toMatchObject({ code: 'ERR_ABORTED' });
      const since = { origin: 'a#1', acceptTime: Number.MAX_SAFE_INTEGER } as Stamp;
      expect(await errorOf(allOf(a.sessions.conflicts({ since, onMissing: 'report' })))).toMatchObject({
        code: 'ERR_DEP',
      });
    });
  });

  describe('dismiss', () => {
    test('removes one conflict at every replica, and is a dismissal in the history', async () => {
      const [his, hers] = [b, a].map(({ sessions }) => sessions.session().collection('dismiss/', json()));
      const { stamp } = await his.put('1', { n: 1 });
      await his.put('2', { n: 1 });
      await nextMoment();
      for (const key of ['1', '2']) await hers.put(key, { n: 2 });
      await world.sync(b, a);
      const write = await hers.dismiss('1', stamp);
      expect(write).toMatchObject({ kind: 'accepted', key: '1' });
      await world.sync(a, b);
      for (const collection of [his, hers]) {
        expect(await collection.conflicts().toArray()).toMatchObject([{ key: '2' }]);
        expect(await collection.get('1')).toEqual({ n: 2 });
        expect((await collection.history('1')).writes.at(-1)?.operation).toEqual({ kind: 'dismiss', stamp });
      }
      expect(await errorOf(hers.restore('1', write.stamp))).toMatchObject({ code: 'ERR_OPTION' });
      expect(await errorOf(hers.dismiss('2', stamp))).toMatchObject({ code: 'ERR_GONE' });
      expect(await errorOf(hers.dismiss('1', '1@a#1' as never))).toMatchObject({ code: 'ERR_OPTION' });
    });
  });

  describe('restore', () => {
    test('restores the lost value as a new write, ordered after the winner', async () => {
      const [ana, ben] = [a.sessions.session(), a.sessions.session()];
      const lost = await stampOf(ana.put('restore/put', 'espresso'));
      const winner = await stampOf(ben.put('restore/put', 'ristretto'));
      const write = await ben.restore('restore/put', lost);
      expect(write).toMatchObject({ kind: 'accepted', key: 'restore/put' });
      expect(write.kind === 'accepted' && write.stamp.acceptTime).toBeGreaterThan(winner.acceptTime);
      expect(await ana.get('restore/put')).toMatchObject({ value: 'espresso' });
      // A delete too, although it has no value to read.
      const deleted = await stampOf(ana.delete('restore/put'));
      await ben.put('restore/put', 'back');
      await ben.restore('restore/put', deleted);
      expect(await ana.get('restore/put')).toEqual({ kind: 'absent' });
    });

    test('turns a conditional write into a put, and reapplies a lost update', async () => {
      const [ana, ben] = [a.sessions.session(), a.sessions.session()];
      await ana.put('restore/claim', 'ana');
      const claim = await stampOf(ben.putIfAbsent('restore/claim', 'ben'));
      await ben.restore('restore/claim', claim);
      expect(await ana.get('restore/claim')).toMatchObject({ value: 'ben' });
      const sold = await stampOf(ana.increment('restore/n', 2));
      expect(await errorOf(ben.restore('restore/n', sold))).toMatchObject({ code: 'ERR_OPTION' });
      await ben.put('restore/n', '40');
      await ben.restore('restore/n', sold);
      expect(await ana.get('restore/n')).toMatchObject({ value: '42' });
      const late = await stampOf(ana.append('restore/claim', '!'));
      await ben.delete('restore/claim');
      await ben.restore('restore/claim', late);
      expect(await ana.get('restore/claim')).toMatchObject({ value: '!' });
    });

    test("handles any bytes, whatever the session's codec", async () => {
      const bytes = Uint8Array.of(0xff, 0);
      const lost = await stampOf(a.sessions.session({ codec: binary }).put('restore/bytes', bytes));
      await a.sessions.session().put('restore/bytes', 'text');
      await a.sessions.session({ codec: json() }).restore('restore/bytes', lost);
      expect(await a.sessions.session({ codec: binary }).get('restore/bytes')).toMatchObject({ value: bytes });
    });

    test('reports a write as gone if the log no longer has it or never did, and as missing if it has not arrived', async () => {
      const session = a.sessions.session();
      const gone = await stampOf(session.put('restore/gone', '1'));
      await session.put('restore/gone', '2');
      for (const key of ['restore/gone', 'restore/another']) {
        expect(await errorOf(session.restore(key, gone))).toMatchObject({ code: 'ERR_GONE' });
      }
      expect(await session.get('restore/gone')).toMatchObject({ value: '2' });
      const here = await stampOf(a.sessions.session().put('restore/here', '1'));
      const elsewhere = b.sessions.session();
      const refused = await elsewhere.restore('restore/here', here, { onMissing: 'report' });
      expect(refused).toMatchObject({ kind: 'missing', code: 'ERR_DEP', key: 'restore/here', missing: [here] });
      expect(await errorOf(refused.stable())).toMatchObject({ code: 'ERR_DEP' });
      const waiting = elsewhere.restore('restore/here', here);
      await world.sync(a, b);
      expect(await waiting).toMatchObject({ kind: 'accepted' });
      for (const stamp of [null, '1@a#1', { origin: 'a', acceptTime: 1 }]) {
        expect(await errorOf(session.restore('k', stamp as never))).toMatchObject({ code: 'ERR_OPTION' });
      }
      expect(await errorOf(session.restore('', here))).toMatchObject({ code: 'ERR_INVALID_KEY' });
    });
  });
}
