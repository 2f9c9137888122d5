import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { withAttachments } from '../../src/device/node/library.js';
import { FieldFate } from '../../src/device/service/unseen-fields.js';
import { KvFolding } from '../../src/kv/machine/kv-folding.js';
import { createCluster } from '../../src/testing/library.js';

/* The stories of a form that the oracle in form-oracle.ts does not have: removals, permissions, several servers and costs. */

const jobs = (store) => (store.session?.() ?? store).collection('job/', json());
const CUT_OFF_MS = 120_000;
const fieldsOf = (list) => list.map(({ fields }) => fields);

/** An office, a ship, and devices that have the job `1` and are offline. Ben's syncs with the server `bensServer`. */
async function site(first, waitMs, { bensServer = 'office', web } = {}) {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  const [server, ship] = [
    await cluster.openReplica({ id: 'office', ...(web && { web }) }),
    await cluster.openReplica({ id: 'ship' }),
  ];
  const open = (user, at) =>
    cluster.openDevice({ user, token: user, servers: [at], follow: ['job/'], attachments: withAttachments() });
  const [ana, ben, office] = [await open('ana', 'office'), await open('ben', bensServer), jobs(server)];
  if (first !== undefined) await office.put('1', first);
  await cluster.converge();
  cluster.partition([ana], [ben]);
  const wait = async () => {
    for (let round = 0; round < 2; round++) await cluster.advance(waitMs);
  };
  await wait();
  /** Syncs all but these groups. */
  const sync = async (...apart) => {
    await wait();
    if (apart.length > 0) cluster.partition(...apart);
    else cluster.heal();
    await cluster.converge();
  };
  return { cluster, server, ship, office, ana, ben, wait, sync, listed: (at = office) => at.conflicts().toArray() };
}

describe.each([2_000, 3_600_000])('with waits of %i ms,', (waitMs) => {
  const QUESTIONS = { wall: '', questions: { roof: { text: 'Sound?', answer: '' }, door: { answer: '' } } };
  const REMOVALS = {
    question: [
      (it) => it.put('1', { wall: '', questions: { door: { answer: '' } } }),
      { questions: { roof: { answer: 'leaks' } } },
    ],
    field: [(it) => it.put('1', { questions: QUESTIONS.questions }), { wall: 'damp' }],
    record: [(it) => it.delete('1'), { wall: 'damp' }],
  };

  describe.each(Object.keys(REMOVALS))('an edit of a removed %s', (what) => {
    const [remove, patch] = REMOVALS[what];
    // A field is whole by itself. The others would be fragments.
    const revives = what === 'field';

    test('is listed', async () => {
      const { office, ana, wait, sync, listed } = await site(QUESTIONS, waitMs);
      await remove(office);
      const removed = await office.get('1');
      await wait();
      await jobs(ana).merge('1', patch);
      for (let round = 0; round < 2; round++) {
        await sync();
        expect(await office.get('1')).toEqual(revives ? { ...removed, ...patch } : removed);
        expect(await listed()).toMatchObject([
          { rule: revives ? 'late' : 'inapplicable', operation: { value: patch } },
        ]);
        expect(ana.problems).toHaveLength(revives ? 0 : 1);
      }
    });

    test.each(['before', 'after'])('%s the removal is listed at both servers if its own was cut off', async (when) => {
      const { cluster, office, ship, ana, ben, wait, sync, listed } = await site(QUESTIONS, waitMs, {
        bensServer: 'ship',
      });
      cluster.partition([ana], [ben], [ship]);
      await cluster.advance(CUT_OFF_MS);
      const steps = [() => jobs(ben).merge('1', patch), () => remove(office)];
      for (const step of when === 'before' ? steps : steps.reverse()) {
        await step();
        await wait();
      }
      const removed = await office.get('1');
      await sync([ben, ship]);
      const rule = when === 'before' ? 'overwritten' : revives ? 'late' : 'inapplicable';
      for (let round = 0; round < 2; round++) {
        await sync();
        for (const at of [office, jobs(ship)]) {
          expect(await at.get('1')).toEqual(rule === 'late' ? { ...removed, ...patch } : removed);
          expect(await listed(at)).toMatchObject([{ rule, operation: { value: patch } }]);
        }
      }
    });
  });

  test.each(['connected', 'cut off'])("new fields beside a %s server's put hide no revival", async (how) => {
    const { cluster, office, ship, ana, ben, wait, sync, listed } = await site({ roof: '', wall: '' }, waitMs, {
      bensServer: 'ship',
    });
    await office.put('2', { roof: '', wall: '' });
    await sync();
    await sync([ana], [ben], ...(how === 'connected' ? [] : [[ship]]));
    await cluster.advance(CUT_OFF_MS);
    for (const key of ['1', '2']) await office.put(key, { roof: 'fine' });
    await wait();
    for (const key of ['1', '2']) for (const door of ['j', 'ja', 'jammed']) await jobs(ben).merge(key, { door });
    await jobs(ben).merge('2', { wall: 'damp' });
    if (how !== 'connected') await sync([ben, ship]);
    for (let round = 0; round < 2; round++) {
      await sync();
      // A replica may take the first keystroke of a new field for a revival too.
      const isAddition = ({ rule, operation }) => rule === 'late' && operation.value.door === 'j';
      const othersAt = async (at) => (await listed(at)).filter((it) => !isAddition(it));
      const revival = { key: '2', rule: 'late', operation: { value: { wall: 'damp' } } };
      expect(await othersAt(jobs(ship))).toMatchObject([revival]);
      // If the ship had the put, only the ship is sure to list the revival.
      const atOffice = await othersAt(office);
      if (how !== 'connected' || atOffice.length > 0) expect(atOffice).toMatchObject([revival]);
    }
  });

  test('a put at a cut-off server lists all fields that differ, with the other edits that it stood for', async () => {
    const first = { roof: '', door: '', wall: '' };
    const { cluster, office, ship, ana, ben, wait, sync } = await site(first, waitMs, { bensServer: 'ship' });
    await cluster.advance(CUT_OFF_MS);
    await sync([ben, ship]);
    await cluster.advance(CUT_OFF_MS);
    await jobs(ship).merge('1', { door: 'jammed' });
    await sync([ben, ship]);
    await jobs(ben).put('1', { ...first, door: 'jammed', roof: 'leaks' });
    await sync([ben, ship]);
    await wait();
    await jobs(ana).put('1', { ...first, wall: 'damp' });
    await sync([ben, ship]);
    for (let round = 0; round < 2; round++) {
      await sync();
      expect(fieldsOf(ben.problems)).toEqual([['/roof', '/door', '/wall']]);
    }
    await ben.problems[0].retry();
    await sync();
    expect(await office.get('1')).toEqual({ roof: 'leaks', door: 'jammed', wall: '' });
  });

  test("a session's write that loses a further field to another session is listed again", async () => {
    const { cluster, server, office, ship, wait, sync, listed } = await site({ roof: '', updatedAt: 0 }, waitMs);
    const van = await cluster.openReplica({ id: 'van' });
    await sync();
    await sync([server], [ship], [van]);
    for (const [at, patch] of [
      [office, { roof: 'leaks', updatedAt: 1 }],
      [jobs(ship), { updatedAt: 2 }],
      [jobs(van), { roof: 'fine' }],
    ]) {
      await at.merge('1', patch);
      await wait();
    }
    await sync([van]);
    for (const fields of [['/updatedAt'], ['/roof', '/updatedAt']]) {
      for (const at of [office, jobs(ship)]) expect(fieldsOf(await listed(at))).toEqual([fields]);
      await office.dismiss(await listed());
      expect(await listed()).toEqual([]);
      for (let round = 0; round < 2; round++) await sync();
    }
    expect([await listed(), await listed(jobs(van))]).toEqual([[], []]);
  });

  test('a patch that creates a record which its device saw deleted revives nothing', async () => {
    const { office, ana, sync, listed } = await site({ roof: '' }, waitMs);
    await office.delete('1');
    await sync();
    await jobs(ana).merge('1', { roof: 'leaks' });
    await sync();
    expect([await office.get('1'), await listed()]).toEqual([{ roof: 'leaks' }, []]);
  });

  test('a new field beside a put is no conflict', async () => {
    const { office, ana, sync, listed } = await site({ roof: '' }, waitMs);
    await office.put('1', { roof: 'fine' });
    await jobs(ana).merge('1', { door: 'jammed' });
    await sync();
    expect([await office.get('1'), await listed()]).toEqual([{ roof: 'fine', door: 'jammed' }, []]);
  });

  test('the retry of a form that lost to a delete writes only its edit to a new record', async () => {
    const { office, ana, ben, wait, sync } = await site({ roof: '', door: '' }, waitMs);
    await jobs(ana).save('1', { roof: '', door: '' }, { roof: 'leaks', door: '' });
    await wait();
    await office.delete('1');
    await sync();
    await jobs(ben).put('1', { roof: 'fine', door: 'jammed' });
    await sync();
    expect(fieldsOf(ana.problems)).toEqual([['/roof']]);
    await ana.problems[0].retry();
    await sync();
    expect(await office.get('1')).toEqual({ roof: 'leaks', door: 'jammed' });
  });

  test('a form with empty answers does not undo an answer at another server', async () => {
    const blank = { site: 'Mill Lane', roof: null, door: null };
    const { office, ship, ana, ben, sync, listed } = await site(blank, waitMs, { bensServer: 'ship' });
    await jobs(ana).save('1', blank, { ...blank, roof: 'leaks' });
    await jobs(ben).save('1', blank, { ...blank, door: 'jammed' });
    await sync([ben], [ship]);
    await sync([ben, ship]);
    await sync();
    expect([await office.get('1'), await listed()]).toEqual([{ ...blank, roof: 'leaks', door: 'jammed' }, []]);
  });

  test("a session's form does not lose the fields that it repeats", async () => {
    const { office, ana, wait, sync, listed } = await site({ roof: '', door: '' }, waitMs);
    await jobs(ana).merge('1', { roof: 'leaks' });
    await wait();
    await office.save('1', { roof: '', door: '' }, { roof: '', door: 'fine' });
    for (let round = 0; round < 2; round++) {
      await sync();
      expect([await office.get('1'), await listed(), ana.problems]).toEqual([{ roof: 'leaks', door: 'fine' }, [], []]);
    }
  });

  /** Ana's timestamp loses to the office. Ben's answer, which will replace hers, is still offline. */
  async function lostTimestamp(save, options) {
    const all = await site({ roof: '', door: '', updatedAt: 0 }, waitMs, options);
    const { office, ana, ben, wait, sync } = all;
    await jobs(ana).merge('1', { roof: 'leaks', updatedAt: 1 });
    await wait();
    await office.merge('1', { door: 'fine', updatedAt: 2 });
    await wait();
    await jobs(ben)[save]('1', { roof: 'fine', door: '', updatedAt: 3 });
    await sync([ben]);
    expect(fieldsOf(ana.problems)).toEqual([['/updatedAt']]);
    return all;
  }
  const expectRoofLost = async ({ ana, sync, listed }) => {
    for (let round = 0; round < 2; round++) {
      await sync();
      const own = (await listed()).filter(({ operation }) => operation.value.roof === 'leaks');
      expect([fieldsOf(ana.problems), fieldsOf(own)]).toEqual([[['/roof', '/updatedAt']], [['/roof', '/updatedAt']]]);
    }
    await ana.dismiss(ana.problems);
    for (let round = 0; round < 2; round++) await sync();
    expect([ana.problems, (await listed()).filter(({ operation }) => operation.value.roof === 'leaks')]).toEqual([
      [],
      [],
    ]);
  };

  describe.each(['merge', 'put'])('an answer that a %s overwrites later is listed', (save) => {
    test('beside the timestamp', async () => expectRoofLost(await lostTimestamp(save)));

    test.each(['device', 'session'])('after a %s has dismissed the timestamp', async (who) => {
      const all = await lostTimestamp(save);
      await (who === 'device' ? all.ana.problems[0].dismiss() : all.office.dismiss(await all.listed()));
      await all.sync([all.ben]);
      expect([all.ana.problems, await all.listed()]).toEqual([[], []]);
      await expectRoofLost(all);
    });

    test.each(['offline', 'from an old list'])('if the timestamp is dismissed afterwards, %s', async (how) => {
      const all = await lostTimestamp(save);
      const [problems, conflicts] = [all.ana.problems, await all.listed()];
      await all.sync(...(how === 'offline' ? [[all.ana]] : []));
      await all.ana.dismiss(problems);
      await all.office.dismiss(conflicts);
      await expectRoofLost(all);
    });

    test('if it was at a server that was cut off during the dismissal', async () => {
      const all = await lostTimestamp(save, { bensServer: 'ship' });
      await all.sync([all.ben, all.ship]);
      await all.ana.problems[0].dismiss();
      await all.sync([all.ben, all.ship]);
      await expectRoofLost(all);
    });
  });

  // Only the second patch loses the timestamp, since it sets that field again. The first then loses its answer.
  test.each(['whole', 'interrupted'])(
    'an answer before the last timestamp stays listed once it is overwritten, if its upload was %s',
    async (upload) => {
      const { cluster, office, ana, ben, wait, sync } = await site({ roof: '', door: '', updatedAt: 0 }, waitMs);
      await jobs(ana).merge('1', { door: 'jammed', updatedAt: 1 });
      // These keep the two patches in different requests.
      await Promise.all(Array.from({ length: 1_000 }, (_, at) => jobs(ana).put(`other/${at}`, {})));
      await jobs(ana).merge('1', { roof: 'leaks', updatedAt: 2 });
      await wait();
      await office.merge('1', { updatedAt: 3 });
      await wait();
      await jobs(ben).merge('1', { door: 'fine', updatedAt: 4 });
      if (upload === 'interrupted') {
        cluster.setLink(ana, { bytesPerSecond: 20_000, delayMs: 50 });
        cluster.partition([ben]);
        while ((await office.get('1')).door === '') await cluster.advance(20);
        cluster.partition([ana], [ben]);
        expect((await office.get('1')).roof).toBe('');
      } else await sync([ben]);
      await sync([ana]);
      await sync();
      await wait();
      await office.merge('1', { wall: 'damp' });
      await cluster.converge();
      expect([...new Set(fieldsOf(ana.problems).flat())].sort()).toEqual(['/door', '/updatedAt']);

      for (const problem of ana.problems) await problem.retry();
      await sync();
      expect(await office.get('1')).toEqual({ roof: 'leaks', door: 'jammed', wall: 'damp', updatedAt: 2 });
    },
  );

  test.each(['merge', 'put'])('a retry of a %s keeps what later puts have changed, and stores a null', async (save) => {
    const { office, ana, ben, wait, sync } = await site({ roof: 'old', door: '' }, waitMs);
    await jobs(ana)[save]('1', { roof: null, door: 'fine' });
    await wait();
    await jobs(ben).merge('1', { roof: 'new' });
    await sync([ben]);
    await sync();
    await office.put('1', { roof: 'new', door: 'jammed', wall: 'cracked' });
    await sync();
    await sync();
    await office.merge('1', { wall: 'damp' });
    await sync();
    expect(fieldsOf(ana.problems)).toEqual([['/roof']]);
    await ana.problems[0].retry();
    await sync();
    expect(await office.get('1')).toEqual({ ...(save === 'put' && { roof: null }), door: 'jammed', wall: 'damp' });
  });

  test.each(['retry', 'session'])(
    'a whole value that is settled by %s reports the later write that it undoes',
    async (way) => {
      const { server, office, ana, ben, wait, sync, listed } = await site('first', waitMs);
      await jobs(ana).put('1', 'of Ana');
      await wait();
      await office.put('1', 'winner');
      await sync();
      await jobs(ben).put('1', 'later');
      await sync();
      const written =
        way === 'retry'
          ? await ana.problems[0].retry()
          : await jobs(server).restore('1', (await listed())[0].lost.stamp);
      await sync();
      const undone = way === 'retry' ? ben.problems[0].writes[0].value : new TextDecoder().decode(written.undone.value);
      expect([await office.get('1'), undone]).toEqual(['of Ana', '"later"']);
    },
  );
});

test.each(['put', 'merge'])(
  'a backend that reacts during an upload keeps its number, and the %s its note',
  async (save) => {
    const { cluster, office, ana, sync } = await site(undefined, 2_000);
    const backend = async () => {
      for await (const { key } of office.watch({ from: 'start', timeoutMs: 3_600_000 }))
        return office.merge(key, { number: 17 });
    };
    const reaction = backend();
    await jobs(ana).put('1', { number: 0, note: '' });
    const repeated = save === 'put' && { number: 0 };
    for (let length = 1; length <= 300; length++) await jobs(ana)[save]('1', { ...repeated, note: 'x'.repeat(length) });
    await sync();
    await reaction;
    await cluster.converge();
    expect([await office.get('1'), ana.problems]).toEqual([{ number: 17, note: 'x'.repeat(300) }, []]);
  },
);

test.each(['delete', 'put', 'refusal'])('twenty answers that one %s undoes are one problem', async (cause) => {
  let isAllowed = cause !== 'refusal';
  const answers = (text) => Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`q${at}`, text]));
  const web = { authorize: ({ user }) => ({ user, read: ['job/'], write: isAllowed ? ['job/'] : [] }) };
  const { office, ana, wait, sync, listed } = await site(answers(''), 2_000, { web });
  for (const [at, name] of Object.keys(answers()).entries()) await jobs(ana).merge('1', { [name]: 'yes', at });
  await wait();
  if (cause !== 'refusal') await (cause === 'put' ? office.put('1', answers('no')) : office.delete('1'));
  await sync();
  const shown = ana.problems.map(({ writes }) => writes.map(({ value }) => JSON.parse(value)));
  expect(shown).toEqual([[{ ...answers('yes'), at: 19 }]]);

  isAllowed = true;
  ana.reconnect();
  await ana.problems[0].retry();
  await sync();
  expect([await office.get('1'), ana.problems, await listed()]).toEqual([{ ...answers('yes'), at: 19 }, [], []]);
});

test('a hook sees the fields of a patch that apply', async () => {
  const judged = [];
  const validate = ({ changes }) => judged.push(changes[0].value.json) > 0;
  const { office, ana, ben, wait, sync } = await site({ by: 'ana', roof: '', door: '' }, 2_000, { web: { validate } });
  await jobs(ana).merge('1', { by: 'ana', roof: 'leaks', door: '' });
  await wait();
  await office.merge('1', { door: 'fine' });
  await sync([ben]);
  expect(judged).toEqual([{ by: 'ana', roof: 'leaks' }]);
});

test.each([[['job/']], [[]]])(
  'a reassigned inspector who may read %j opens her photo, and dismisses all',
  async (read) => {
    let grant = { read: [], write: ['job/'] };
    const web = { authorize: ({ user }) => ({ user, ...grant }) };
    const { cluster, office, ana, wait, sync } = await site({ roof: '' }, 2_000, { web });
    await jobs(ana).merge('1', { roof: 'leaks' });
    await wait();
    await office.merge('1', { roof: 'fine' });
    await sync();
    await sync([ana]);
    const photos = ana.attachments('job/photo/');
    await photos.put('roof', new Blob(['a picture']));
    grant = { read, write: [] };
    cluster.heal();
    await cluster.advance(60_000);

    const [, { writes }] = ana.problems;
    expect(await (await photos.open('roof', writes[0].value).blob()).text()).toBe('a picture');
    expect(() => photos.open('roof', '{}')).toThrow(expect.objectContaining({ code: 'ERR_OPTION' }));
    await ana.dismiss(ana.problems);
    await sync([ana]);
    await sync();
    expect([ana.problems, ana.status.uploads]).toEqual([[], 0]);
    await ana.logout();
  },
);

test('the work of an upload beside a backlog on the same record grows linearly', { timeout: 180_000 }, async () => {
  const workOf = async (count) => {
    const { cluster, office, ana, ben, wait, sync } = await site({ ana: 0, ben: 0 }, 2_000);
    for (const device of [ana, ben]) {
      for (let at = 1; at <= count; at++)
        await jobs(device).merge('1', { [device.user]: at, by: `${device.user} ${at}` });
      await wait();
    }
    await sync([ana]);
    const spies = [vi.spyOn(KvFolding.prototype, 'apply'), vi.spyOn(FieldFate.prototype, 'add')];
    await sync();
    const work = spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0);
    vi.restoreAllMocks();
    expect([await office.get('1'), fieldsOf(ana.problems)]).toEqual([
      { ana: count, ben: count, by: `ben ${count}` },
      [['/by']],
    ]);
    await cluster.close();
    return work;
  };
  expect((await workOf(2_400)) / (await workOf(600))).toBeLessThan(6);
});
