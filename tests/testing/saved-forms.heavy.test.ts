import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';

/* What a patch means, and what becomes of a form or a retry that meets a removal. */

const STOP = { customer: 'Hill', parcels: 2, address: { street: 'Mill Lane 1', city: 'Ely' } };
const MOVED = { ...STOP, address: { street: 'Mill Lane 2', city: 'Ely' } };
const CHART = { gate: 'locked', by: 'ana', dose: { amount: 5, unit: 'ml' } };

const docs = (store, codec = json()) => (store.session?.() ?? store).collection('doc/', codec);
const fieldsOf = (list) => list.map(({ fields }) => fields);

/** An office and a ship with the record `1`, and the devices of Ana and Ben at the office. */
async function site(first, waitMs = 2_000, { web, anasServer = 'office' } = {}) {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  const server = await cluster.openReplica({ id: 'office', ...(web && { web }) });
  const ship = await cluster.openReplica({ id: 'ship' });
  const open = (user, at) => cluster.openDevice({ user, token: user, servers: [at], follow: ['doc/'] });
  const [ana, ben, office] = [await open('ana', anasServer), await open('ben', 'office'), docs(server)];
  if (first !== undefined) await office.put('1', first);
  await cluster.converge();
  /** Lets time pass, and then syncs all but these groups. */
  const sync = async (...apart) => {
    for (let round = 0; round < 2; round++) await cluster.advance(waitMs);
    if (apart.length > 0) cluster.partition(...apart);
    else cluster.heal();
    await cluster.converge();
  };
  return { cluster, server, ship, office, ana, ben, sync, listed: (at = office) => at.conflicts().toArray() };
}

describe.each([2_000, 3_600_000])('with waits of %i ms,', (waitMs) => {
  const PATCHES = {
    'a dose keeps its unit': [
      { dose: { amount: 1, unit: 'tsp' } },
      { dose: { amount: 10, unit: 'ml' } },
      ['/dose/amount', '/dose/unit'],
    ],
    'a confirmed value is written': [{ gate: 'open' }, { gate: 'locked' }, ['/gate']],
    'an edit keeps its author': [{ gate: 'open', by: 'ben' }, { gate: 'shut', by: 'ana' }, ['/gate', '/by']],
  };

  describe.each(Object.entries(PATCHES))('%s', (_, [earlier, later, lost]) => {
    test.each(['session', 'device'])('if an offline device writes after a %s', async (other) => {
      const { office, ana, ben, sync, listed } = await site(CHART, waitMs);
      await sync([ana]);
      await (other === 'device' ? docs(ben) : office).merge('1', earlier);
      await sync([ana]);
      await docs(ana).merge('1', later);
      await sync();
      expect([await office.get('1'), fieldsOf(await listed()), ana.problems]).toEqual([
        { ...CHART, ...later },
        [lost],
        [],
      ]);
      expect(fieldsOf(ben.problems)).toEqual(other === 'device' ? [lost] : []);
    });

    test.each(['session', 'device'])('if a %s writes after an offline device', async (other) => {
      const { office, ana, ben, sync } = await site(CHART, waitMs);
      await sync([ana]);
      await docs(ana).merge('1', earlier);
      await sync([ana]);
      await (other === 'device' ? docs(ben) : office).merge('1', later);
      await sync();
      expect([await office.get('1'), fieldsOf(ana.problems)]).toEqual([{ ...CHART, ...later }, [lost]]);
      await ana.problems[0].retry();
      await sync();
      expect(await office.get('1')).toEqual({ ...CHART, ...earlier });
    });
  });

  test.each([
    ['put', 'office'],
    ['merge', 'ship'],
  ])('a confirmation beside an earlier %s at the %s is in effect or listed', async (call, anasServer) => {
    const { office, ship, ana, sync, listed } = await site(CHART, waitMs, { anasServer });
    await sync([ana], [ship]);
    await docs(ana)[call]('1', { ...CHART, gate: 'open' });
    await sync([ana], [ship]);
    await office.merge('1', { gate: 'locked' });
    await sync([ana, ship]);
    await sync();
    // The ship lacked the confirmation.
    const gate = anasServer === 'ship' ? 'open' : 'locked';
    expect([(await office.get('1')).gate, fieldsOf(await listed())]).toEqual([gate, [['/gate']]]);
  });

  test('a patch of all fields writes all of them', async () => {
    const { office, ana, sync, listed } = await site(CHART, waitMs);
    await sync([ana]);
    await office.merge('1', { gate: 'open' });
    await sync([ana]);
    await docs(ana).merge('1', { ...CHART, by: 'cem' });
    await sync();
    expect([await office.get('1'), await listed()]).toMatchObject([{ ...CHART, by: 'cem' }, [{ fields: ['/gate'] }]]);
  });

  test("a patch of a record's only object is no form unless it names all members", async () => {
    const { office, ana, sync } = await site({ gates: { north: 'locked', south: 'locked' } }, waitMs);
    await sync([ana]);
    await office.merge('1', { gates: { north: 'open' } });
    await sync([ana]);
    await docs(ana).merge('1', { gates: { north: 'locked' } });
    await sync();
    expect((await office.get('1')).gates.north).toBe('locked');
  });

  const FORMS = {
    save: (it) => it.save('1', STOP, MOVED),
    merge: (it) => it.merge('1', MOVED),
    put: (it) => it.put('1', MOVED),
  };
  const REMOVALS = {
    record: [(it) => it.delete('1'), undefined],
    'object, by a patch': [(it) => it.merge('1', { address: null }), { customer: 'Hill', parcels: 2 }],
    'object, by a put': [(it) => it.put('1', { customer: 'Hill', parcels: 2 }), { customer: 'Hill', parcels: 2 }],
  };

  describe.each(Object.entries(REMOVALS))('beside the removal of the %s,', (_, [remove, removed]) => {
    const ORDERS = ['form first', 'removal first'].flatMap((made) => ['ana', 'ben'].map((first) => [made, first]));

    describe.each(Object.keys(FORMS))('a form that uses %s is whole, or a problem whose retry is whole', (how) => {
      test.each(ORDERS)('with the %s, if %s syncs first', async (made, first) => {
        const { office, ana, ben, sync } = await site(STOP, waitMs);
        const steps = [() => FORMS[how](docs(ana)), () => remove(docs(ben))];
        for (const step of made === 'form first' ? steps : steps.reverse()) {
          await sync([ana], [ben]);
          await step();
        }
        await sync([first === 'ana' ? ben : ana]);
        await sync();
        const isLost = made === 'form first' || (how === 'save' && removed === undefined && first === 'ben');
        expect([await office.get('1'), ana.problems.length]).toEqual(isLost ? [removed, 1] : [MOVED, 0]);

        for (const problem of ana.problems) await problem.retry();
        expect(await docs(ana).get('1')).toEqual(MOVED);
        await sync();
        expect([await office.get('1'), ana.problems]).toEqual([MOVED, []]);
      });
    });

    test.each(['ana', 'ben'])('the retry of a partial patch is a problem again, if %s syncs first', async (first) => {
      const { office, ana, ben, sync } = await site(STOP, waitMs);
      await sync([ana], [ben]);
      await docs(ana).merge('1', { address: { street: 'Mill Lane 2' } });
      await sync([ana], [ben]);
      await remove(docs(ben));
      await sync([first === 'ana' ? ben : ana]);
      await sync();
      await ana.problems[0].retry();
      await sync();
      expect([await office.get('1'), ana.problems.length]).toEqual([removed, 1]);

      // Once the address is back, the patch has something to change.
      await office.put('1', STOP);
      await sync();
      await ana.problems[0].retry();
      await sync();
      expect([await office.get('1'), ana.problems]).toEqual([MOVED, []]);
    });

    test('a retry that has not seen it makes no fragment', async () => {
      const { office, ana, sync } = await site(STOP, waitMs);
      await sync([ana]);
      await docs(ana).merge('1', { address: { street: 'Mill Lane 2' } });
      await sync([ana]);
      await office.merge('1', { address: { street: 'Elm Row' } });
      await sync();
      await sync([ana]);
      await remove(office);
      await sync([ana]);
      await ana.problems[0].retry();
      await sync();
      expect([await office.get('1'), ana.problems.length]).toEqual(removed ? [MOVED, 0] : [undefined, 1]);
    });

    test.each(['session', 'device'])('a form of a %s that was open during it makes no fragment', async (who) => {
      const { office, ana, sync, listed } = await site(STOP, waitMs);
      await remove(office);
      await sync();
      await (who === 'device' ? docs(ana) : office).save('1', STOP, MOVED);
      await sync();
      expect(await office.get('1')).toEqual(removed && MOVED);
      if (removed === undefined) expect(await listed()).toMatchObject([{ rule: 'inapplicable' }]);
    });
  });

  test('a form makes no fragment beside a delete that its server lacks', async () => {
    const { office, ship, ana, sync } = await site(STOP, waitMs, { anasServer: 'ship' });
    await sync([ana, ship]);
    await office.delete('1');
    await sync([ana, ship]);
    await docs(ana).save('1', STOP, MOVED);
    await sync([ana, ship]);
    await sync();
    expect([await office.get('1'), ana.problems.length]).toEqual([undefined, 1]);
    await ana.problems[0].retry();
    await sync();
    expect(await office.get('1')).toEqual(MOVED);
  });

  test.each([
    ['a part', { dose: { unit: 'tsp' } }, { amount: 5, unit: 'tsp' }],
    ['other members', { dose: { amount: null, unit: null, drops: 3 } }, { drops: 3 }],
  ])('a whole object never mixes with a change of %s', async (_, patch, theirs) => {
    for (const isLater of [true, false]) {
      const { office, ana, sync } = await site(CHART, waitMs);
      const dose = { amount: 10, unit: 'ml' };
      const steps = [
        () => office.merge('1', patch),
        () => docs(ana).save('1', CHART, { ...CHART, dose }, { whole: ['dose'] }),
      ];
      for (const step of isLater ? steps : steps.reverse()) {
        await sync([ana]);
        await step();
      }
      await sync();
      expect((await office.get('1')).dose).toEqual(isLater ? dose : theirs);
      for (const problem of ana.problems) await problem.retry();
      await sync();
      expect((await office.get('1')).dose).toEqual(dose);
    }
  });

  test('a change that arrived while the form was open is listed behind later changes of other fields', async () => {
    const { office, ana, ben, sync } = await site(STOP, waitMs);
    await docs(ben).merge('1', { parcels: 7 });
    await sync();
    await office.merge('1', { customer: 'Dale' });
    await sync();
    await docs(ana).save('1', STOP, { ...STOP, parcels: 3 });
    await sync();
    expect([await office.get('1'), fieldsOf(ben.problems)]).toEqual([
      { ...STOP, customer: 'Dale', parcels: 3 },
      [['/parcels']],
    ]);
  });
});

test('a problem keeps its form after its write has left the outbox, and across a restart', async () => {
  const { cluster, office, ana, ben, sync } = await site(STOP);
  await sync([ben]);
  await docs(ana).save('1', STOP, MOVED);
  await sync([ben]);
  await docs(ben).delete('1');
  await sync();
  await ana.purge();
  const reopened = await cluster.restart(ana);
  await reopened.problems[0].retry();
  await sync();
  expect(await office.get('1')).toEqual(MOVED);
});

test('a device learns of a compacted loss from a server that has restarted', async () => {
  const { cluster, server, ana, ben, sync } = await site(STOP, 3_600_000);
  await docs(ana).merge('1', { parcels: 7 });
  await sync([ana]);
  await docs(ben).save('1', STOP, { ...STOP, parcels: 3 });
  await sync([ana]);
  await sync([ana]);
  await cluster.restart(server);
  cluster.heal();
  await cluster.converge();
  expect(fieldsOf(ana.problems)).toEqual([['/parcels']]);
});

test('a write that is retried, and then loses another field, can be retried again', async () => {
  const { office, ana, ben, sync } = await site(STOP);
  await sync([ana], [ben]);
  await docs(ana).merge('1', { customer: 'Dale', parcels: 3 });
  await sync([ana], [ben]);
  await office.merge('1', { parcels: 4 });
  await docs(ben).merge('1', { customer: 'Moor' });
  for (const apart of [[[ben]], []]) {
    await sync(...apart);
    await ana.problems[0].retry();
    await sync(...apart);
  }
  expect(await office.get('1')).toEqual({ ...STOP, customer: 'Dale', parcels: 3 });
});

test('a batch lists the change that its form overwrites, and no write on its other keys', async () => {
  const { office, ana, sync, listed } = await site(STOP);
  await office.merge('1', { parcels: 7 });
  await office.put('2', { state: 'open' });
  await sync();
  const { part } = docs(ana);
  await ana.batch([part.save('1', STOP, { ...STOP, parcels: 3 }), part.put('2', { state: 'done' })]);
  await sync();
  expect(await listed()).toMatchObject([{ key: '1', fields: ['/parcels'] }]);
});

test('a refused form is retried with only its difference', async () => {
  let isAllowed = false;
  const { office, ana, sync } = await site(STOP, 2_000, { web: { validate: () => isAllowed } });
  await docs(ana).save('1', STOP, MOVED);
  await office.merge('1', { address: { city: 'Wells' } });
  await sync();
  isAllowed = true;
  await ana.problems[0].retry();
  await sync();
  expect((await office.get('1')).address).toEqual({ street: 'Mill Lane 2', city: 'Wells' });
});

test('a form is saved on a key that the device does not follow', async () => {
  const { office, ana, sync } = await site(STOP);
  await ana.unfollow('doc/');
  await office.merge('1', { parcels: 7, address: null });
  await sync();
  await docs(ana).save('1', STOP, MOVED);
  await sync();
  expect(await office.get('1')).toEqual({ ...MOVED, parcels: 7 });
});

test.each(['offline', 'online'])(
  'the keystrokes on a refused record are one problem, if they are typed %s',
  async (link) => {
    const authorize = ({ user }) => ({ user, read: [], write: ['doc/'] });
    const { cluster, ana, sync, listed } = await site(undefined, 2_000, { web: { authorize } });
    if (link === 'offline') await sync([ana]);
    await ana.batch([docs(ana).part.put('1', { note: '' }), ana.counters('site/').part.increment('defects')]);
    for (const note of ['L', 'Le', 'Lea', 'Leak']) {
      await docs(ana).merge('1', { note }, { create: false });
      await cluster.advance(200);
    }
    await sync();
    expect(ana.problems).toMatchObject([{ kind: 'refused' }, { kind: 'lost', writes: [{ value: '{"note":"Leak"}' }] }]);
    if (link === 'offline') expect(await listed()).toHaveLength(1);
    await ana.dismiss(ana.problems);
    await sync();
    expect([ana.problems, await listed()]).toEqual([[], []]);
  },
);

describe.each(['session', 'device'])('save on a %s', (who) => {
  async function opened(first, codec = json()) {
    const { server, office, ana, sync } = await site(first);
    const store = who === 'device' ? ana : server.session();
    const written = async () => {
      await sync();
      return (await office.history('1')).writes.slice(1).map(({ operation }) => operation.value);
    };
    return { store, forms: docs(store, codec), office, sync, written };
  }

  const FORM = { name: 'Rex', tags: ['a'], 'a/b': 1, vet: { name: 'Hill', dose: { amount: 5, unit: 'ml' } } };
  const vetWith = (more) => ({ vet: { ...FORM.vet, ...more } });

  test.each([
    ['nothing', {}, {}, null],
    ['nothing for an untouched whole object', {}, { whole: ['vet'] }, null],
    ['nothing for null in place of an absent field', { owner: null }, {}, null],
    ['a changed field', { name: 'Max' }, {}, { name: 'Max' }],
    ['a removal', { name: undefined, vet: null }, {}, { name: null, vet: null }],
    ['an array whole', { tags: ['a', null] }, {}, { tags: ['a', null] }],
    ['one member of an object', vetWith({ name: 'Dale' }), {}, { vet: { name: 'Dale' } }],
    ['a new empty object', { notes: {} }, {}, { notes: {} }],
    ['an object in place of a text', { name: { first: 'Rex' } }, {}, { name: { first: 'Rex' } }],
    [
      'the fields in always',
      {},
      { always: ['a/b', 'owner', '/vet/name'] },
      { 'a/b': 1, owner: null, vet: { name: 'Hill' } },
    ],
    ['an absent field in always, whatever its name', {}, { always: ['km/h', 'a~1'] }, { 'km/h': null, 'a~1': null }],
    [
      'a whole object',
      vetWith({ dose: { unit: 'ml', drops: 3 } }),
      { whole: ['/vet/dose'] },
      { vet: { dose: { amount: null, unit: 'ml', drops: 3 } } },
    ],
  ])('writes %s', async (_, edit, options, patch) => {
    const { forms, written } = await opened(FORM);
    const write = await forms.save('1', FORM, { ...FORM, ...edit }, options);
    expect([write === null, await written()]).toEqual(patch ? [false, [patch]] : [true, []]);
  });

  test('creates a record whose form opened with undefined', async () => {
    const { forms, office, sync } = await opened(undefined);
    await forms.save('1', undefined, STOP);
    await sync();
    expect(await office.get('1')).toEqual(STOP);
  });

  test('is a part of a batch, which omits an unchanged form', async () => {
    const { store, forms, sync, written } = await opened(STOP);
    const saves = store.counters('doc/count/');
    expect(await store.batch([forms.part.save('1', STOP, STOP)])).toBeNull();
    for (const edited of [STOP, MOVED])
      await store.batch([forms.part.save('1', STOP, edited), saves.part.increment('1')]);
    await sync();
    expect([await written(), await saves.get('1')]).toEqual([[{ address: { street: 'Mill Lane 2' } }], 2]);
  });

  test('compares the outputs of a schema, and keeps the fields that it strips', async () => {
    const schema = z.object({
      name: z.string().trim().min(1),
      size: z.object({ w: z.int(), h: z.int() }).default({ w: 1, h: 1 }),
    });
    const { forms, office, sync } = await opened({ name: 'Rex', extra: 1 }, json(schema));
    const form = await forms.get('1');
    expect(await forms.save('1', form, { ...form, name: ' Rex ' })).toBeNull();
    await expect(forms.save('1', form, { ...form, name: ' ' })).rejects.toMatchObject({ code: 'ERR_INVALID_VALUE' });
    await forms.save('1', form, { ...form, size: { w: 2, h: 1 } });
    await sync();
    expect(await office.get('1')).toEqual({ name: 'Rex', extra: 1, size: { w: 2, h: 1 } });
  });

  test('rounds no integer', async () => {
    const { forms, sync } = await opened({}, json(undefined, { bigints: true }));
    await forms.save('1', { id: 2n ** 60n }, { id: 2n ** 60n + 1n });
    await sync();
    expect(await forms.get('1')).toEqual({ id: 2n ** 60n + 1n });
  });

  test('rejects bad input, and writes nothing', async () => {
    const { store, forms, written } = await opened(STOP);
    const codeOf = (call) => call.catch(({ code }) => code);
    for (const values of [[STOP], [STOP, [1]], ['text', STOP], [null, STOP], [STOP, { parcels: Number.NaN }]])
      expect(await codeOf(forms.save('1', ...values))).toBe('ERR_INVALID_VALUE');
    for (const options of [
      { always: 'parcels' },
      { whole: [1] },
      { allways: [] },
      { whole: Array(257).fill('a') },
      null,
    ])
      expect(await codeOf(forms.save('1', STOP, MOVED, options))).toBe('ERR_OPTION');
    expect(await codeOf(store.collection('doc/').save('1', '{}', '{"a":1}'))).toBe('ERR_OPTION');
    expect(await written()).toEqual([]);
  });
});

test('a quiet cluster stores no hidden key for ordinary writes', async () => {
  const { cluster, server, ana, sync } = await site(undefined);
  for (let at = 0; at < 5; at++) {
    for (const [call, value] of [
      ['putIfAbsent', { a: 1, b: 1 }],
      ['merge', { c: 1 }],
      ['put', { a: 2, b: 1 }],
    ]) {
      await cluster.advance(110_000);
      await docs(ana)[call](`${at}`, value);
    }
  }
  for (let round = 0; round < 3; round++) await cluster.advance(86_400_000);
  await sync();
  const folder = mkdtempSync(join(tmpdir(), 'barista-forms-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  // Beside the five records, it has the mark of the device.
  expect((await server.exportBundle(join(folder, 'bundle'))).entries).toBe(6);
});

test.each([0, 10_000, 600_000])(
  'a revival is listed at both servers %i ms after they are cut off',
  async (silentMs) => {
    const { cluster, office, ship, ana, sync, listed } = await site(STOP, 500, { anasServer: 'ship' });
    cluster.partition([ana, ship]);
    await cluster.advance(silentMs);
    await office.delete('1');
    await cluster.advance(1_000);
    await docs(ana).merge('1', { parcels: 3 }, { create: true });
    await sync([ana, ship]);
    await sync();
    for (const at of [office, docs(ship)]) expect(await listed(at)).toMatchObject([{ rule: 'late' }]);
  },
);

describe.each(['session', 'device'])('the patch of a %s that found no record is restored whole', (writer) => {
  test.each([
    ['session', 'merge'],
    ['session', 'put'],
    ['device', 'merge'],
    ['device', 'put'],
  ])('after a %s has created the record with %s', async (creator, verb) => {
    const { office, ana, ben, sync, listed } = await site(undefined);
    await (writer === 'device' ? docs(ana) : office).merge('1', CHART, { create: false });
    await sync();
    await (creator === 'device' ? docs(ben) : office)[verb]('1', { gate: 'locked', by: 'ben', note: 'new' });
    await sync();
    const conflicts = await listed();
    expect(fieldsOf(conflicts)).toEqual([['/by', '/dose/amount', '/dose/unit']]);
    await office.restore('1', conflicts[0].lost.stamp);
    expect(await office.get('1')).toEqual({ ...CHART, note: 'new' });
  });

  test('after a delete has arrived late, and a device has set one of its fields', async () => {
    const { ship, office, ana, ben, sync, listed } = await site({ note: 'old' });
    await sync([ship], [ben]);
    await docs(ship).delete('1');
    await sync([ship], [ben]);
    await (writer === 'device' ? docs(ana) : office).merge('1', CHART, { create: false });
    await sync([ship], [ben]);
    await docs(ben).merge('1', { by: 'ben' }, { create: true });
    await sync([ship]);
    await sync();
    const patch = (await listed()).find(({ rule }) => rule === 'inapplicable');
    await office.restore('1', patch.lost.stamp);
    expect(await office.get('1')).toEqual(CHART);
  });

  test('but only on request, if one of its fields has been removed on purpose', async () => {
    const { office, ana, ben, sync, listed } = await site(undefined);
    await (writer === 'device' ? docs(ana) : office).merge('1', CHART, { create: false });
    await sync();
    await docs(ben).merge('1', CHART);
    await sync();
    await docs(ben).merge('1', { by: null });
    await sync();
    const conflicts = await listed();
    expect([await office.get('1'), fieldsOf(conflicts)]).toEqual([{ gate: 'locked', dose: CHART.dose }, [['/by']]]);
    await office.restore('1', conflicts[0].lost.stamp);
    expect(await office.get('1')).toEqual(CHART);
  });
});

test.each(['before', 'after'])(
  'an offline patch that arrives %s the creation of its record is in effect or listed whole',
  async (when) => {
    const { office, ana, ben, sync, listed } = await site(undefined);
    await sync([ana]);
    await docs(ana).merge('1', CHART, { create: false });
    await (when === 'before' ? sync() : sync([ana]));
    await docs(ben).merge('1', { gate: 'locked', by: 'ben', note: 'new' });
    await sync([ana]);
    await sync();
    for (const { lost } of await listed()) await office.restore('1', lost.stamp);
    expect(await office.get('1')).toEqual({ ...CHART, note: 'new' });
  },
);

describe.each([2_000, 3_600_000])('with waits of %i ms, a later patch that found no record', (waitMs) => {
  const CREATIONS = {
    put: (at) => at.put('1', CHART),
    merge: (at) => at.merge('1', CHART),
    save: (at) => at.save('1', undefined, CHART),
    'pair of merges': async (at) => {
      await at.merge('1', { by: 'ana' });
      await at.merge('1', { gate: 'locked', dose: CHART.dose }, { create: false });
    },
  };
  const PATCH = { gate: 'open', by: 'ana', dose: { amount: 9 }, note: 'new' };

  const PASTS = {
    'was never written': () => undefined,
    'was deleted': (office) => office.put('1', STOP).then(() => office.delete('1')),
    'had expired': (office) => office.put('1', STOP, { ttlMs: waitMs }),
    'expired while the device was offline': (office) => office.put('1', STOP, { ttlMs: 3.5 * waitMs }),
  };

  describe.each(Object.keys(PASTS))('on a key that %s', (past) => {
    const stories = Object.keys(CREATIONS).flatMap((how) => ['session', 'device'].map((writer) => [how, writer]));

    test.each(stories)('takes nothing from an offline %s, if a %s made it', async (how, writer) => {
      const { cluster, office, ana, ben, sync, listed } = await site(undefined, waitMs);
      await PASTS[past](office);
      await sync([ana]);
      await cluster.advance(2 * waitMs);
      await CREATIONS[how](docs(ana));
      await sync([ana]);
      await (writer === 'device' ? docs(ben) : office).merge('1', PATCH, { create: false });
      await sync([ana]);
      await sync();
      const conflicts = await listed();
      expect([await office.get('1'), fieldsOf(conflicts), ana.problems]).toEqual([
        CHART,
        [['/gate', '/dose/amount', '/note']],
        [],
      ]);
      await office.restore('1', conflicts[0].lost.stamp);
      expect(await office.get('1')).toEqual({ ...PATCH, dose: { amount: 9, unit: 'ml' } });
    });
  });

  test.each(['before', 'after'])('differs from one on a value that expires later, put %s the cut', async (when) => {
    const { cluster, office, ana, sync } = await site(undefined, waitMs);
    if (when === 'after') cluster.partition([ana]);
    await office.put('1', { gate: 'shut' }, { ttlMs: 20 * waitMs });
    await sync([ana]);
    await docs(ana).merge('1', { gate: 'locked', note: 'new' });
    await sync([ana]);
    await office.merge('1', { gate: 'open' }, { create: false });
    await sync([ana]);
    await sync();
    expect([await office.get('1'), fieldsOf(ana.problems)]).toEqual([{ gate: 'open', note: 'new' }, [['/gate']]]);
  });

  test('differs from one on a record that was created again after it had expired', async () => {
    const { cluster, office, ana, sync } = await site(undefined, waitMs);
    await office.put('1', STOP, { ttlMs: waitMs });
    await cluster.advance(100 * waitMs);
    await office.merge('1', { gate: 'shut' });
    await cluster.converge();
    cluster.partition([ana]);
    await docs(ana).merge('1', { gate: 'locked', note: 'new' });
    await cluster.advance(2_000);
    await office.merge('1', { gate: 'open' }, { create: false });
    await sync();
    expect([await office.get('1'), fieldsOf(ana.problems)]).toEqual([{ gate: 'open', note: 'new' }, [['/gate']]]);
  });

  test.each(['put', 'merge', 'putIfAbsent'])('differs from one that follows a %s, which wins', async (verb) => {
    const { office, ana, sync } = await site(undefined, waitMs);
    await sync([ana]);
    await office[verb]('1', { gate: 'shut' });
    await sync([ana]);
    await docs(ana).merge('1', { gate: 'locked', note: 'new' });
    await sync([ana]);
    await office.merge('1', { gate: 'open' }, { create: false });
    await sync([ana]);
    await sync();
    expect([await office.get('1'), fieldsOf(ana.problems)]).toEqual([{ gate: 'open', note: 'new' }, [['/gate']]]);
  });
});

describe('a session creates a record with a null field that an offline device has set', () => {
  async function createdTwice() {
    const world = await site(undefined);
    await world.sync([world.ana]);
    await docs(world.ana).merge('1', { drink: 'tea', tag: 'x' });
    await world.sync([world.ana]);
    await world.office.merge('1', { state: 'paid', tag: null });
    return world;
  }

  test('the null removes the field, which is listed', async () => {
    const { office, sync, listed } = await createdTwice();
    await sync();
    expect([await office.get('1'), fieldsOf(await listed())]).toEqual([{ state: 'paid', drink: 'tea' }, [['/tag']]]);
  });

  test('a patch of the existing record removes the field', async () => {
    const { office, ana, sync } = await createdTwice();
    await office.merge('1', { tag: null }, { create: false });
    await sync();
    expect([await office.get('1'), fieldsOf(ana.problems)]).toEqual([{ state: 'paid', drink: 'tea' }, [['/tag']]]);
  });
});

test('a later patch that found no record takes nothing from an offline device whose expired value was dropped', async () => {
  const { cluster, office, ana, sync } = await site(undefined);
  await office.put('1', STOP, { ttlMs: 60_000 });
  await sync([ana]);
  await cluster.advance(2 * 86_400_000);
  await docs(ana).merge('1', CHART);
  await cluster.advance(2_000);
  await office.merge('1', { gate: 'open' }, { create: false });
  await sync();
  expect([await office.get('1'), ana.problems]).toEqual([CHART, []]);
});

describe("a session's patch during the upload of a backlog", () => {
  /** Ana's last write is `last`. The office patches the gate just before the server judges it. */
  async function upload(first, last) {
    // A server continues from the previous write only in a long history.
    const KEYSTROKES = 20;
    let judged = 0;
    const validate = async () => {
      if (++judged === KEYSTROKES + 1) await office.merge('1', { gate: 'open' }, { create: false });
      return true;
    };
    const { office, ana, sync } = await site(first, 2_000, { web: { validate } });
    await sync([ana]);
    await office.merge('1', { by: 'ben' }, { create: false });
    for (let at = 0; at < KEYSTROKES; at++) await docs(ana).merge('1', { [`note${at}`]: null }, { create: false });
    await last(docs(ana));
    await sync([ana]);
    await sync();
    expect(judged).toBe(KEYSTROKES + 1);
    return office.get('1');
  }

  test('beats an older edit', async () => {
    const edit = (at) => at.merge('1', { gate: 'locked' }, { create: false });
    expect(await upload({ gate: 'shut' }, edit)).toEqual({ gate: 'open', by: 'ben' });
  });

  test('takes nothing from a new record, which it has not found', async () => {
    expect(await upload(undefined, (at) => at.merge('1', CHART))).toEqual(CHART);
  });
});
