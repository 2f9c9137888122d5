import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { secureDialer } from '../../../src/net/secure-dialer.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { billing } from '../../server/access/tenant.js';
import {
  releaseWithFormat3,
  releaseWithFormat5,
  releaseWithFormat6,
  releaseWithFormat7,
  releaseWithGroups,
  releaseWithHeldSnapshots,
  releaseWithSkips,
} from '../../system/releases/released.js';
import { IDS, Site } from '../../system/runbooks/site.js';

/* A group beside members of earlier releases. The first release of 0.1.0 had no groups. */

const SLOW = { timeoutMs: 60_000 };
const DAY = { ttlMs: 86_400_000, ...SLOW };

test.each([
  ['0.1.0', releaseWithGroups],
  ['0.2.0', releaseWithFormat3],
  ['0.3.0', releaseWithSkips],
  ['0.4.0', releaseWithFormat5],
  ['0.5.0', releaseWithFormat6],
  ['0.6.0', releaseWithHeldSnapshots],
  ['0.7.0', releaseWithFormat7],
])(
  'a group of %s keeps its keys and nodes, and accepts writes, while its members are upgraded one by one',
  async (_, release) => {
    const site = await new Site().begin({ program: release() });
    const written = [];
    const write = async (name, ids) => {
      await site.withClient(ids, async ({ group }) => {
        await group.keys.put(`upgrade/${name}`, name, SLOW);
        await group.tree.put(`/${name}`, name, SLOW);
      });
      written.push(name);
    };
    await write('before', IDS);
    for (const id of IDS) {
      await site.stop([id]);
      const others = IDS.filter((other) => other !== id);
      await write(`without-${id}`, others);
      await site.start([id]);
      await write(`through-${id}`, [id]);
    }
    for (const id of IDS) {
      // Reads are linearizable, so the leader's own state answers them.
      await site.must(['group', 'lead', id], IDS);
      await site.withClient([id], async ({ group }) => {
        for (const name of written) {
          expect(await group.keys.get(`upgrade/${name}`, SLOW)).toMatchObject({ value: name, version: 1 });
          expect(await group.tree.get(`/${name}`, SLOW)).toMatchObject({ value: name });
        }
      });
    }
  },
  600_000,
);

// The archive of 0.2.0 has no SQL process.
test.each([
  ['0.1.0', releaseWithGroups],
  ['0.3.0', releaseWithSkips],
  ['0.4.0', releaseWithFormat5],
  ['0.5.0', releaseWithFormat6],
  ['0.6.0', releaseWithHeldSnapshots],
  ['0.7.0', releaseWithFormat7],
])(
  'a database of %s keeps its rows, and accepts statements, while its members are upgraded one by one',
  async (_, release) => {
    const site = await new Site().begin({ program: release() });
    const insert = (name, ids) => site.must(['sql', 'shop', `insert into orders values ('${name}')`], ids);
    await site.must(['sql', 'shop', 'create table orders(name)'], IDS);
    await insert('before', IDS);
    for (const id of IDS) {
      await site.stop([id]);
      const others = IDS.filter((other) => other !== id);
      await insert(`without-${id}`, others);
      await site.start([id]);
      await site.must(['group', 'lead', id], IDS);
      await insert(`led-by-${id}`, [id]);
    }
    for (const id of IDS) {
      await site.must(['group', 'lead', id], IDS);
      expect(await site.must(['sql', 'shop', 'select group_concat(name) from orders'], [id])).toContain(
        'before,without-a,led-by-a,without-b,led-by-b,without-c,led-by-c',
      );
    }
  },
  600_000,
);

test('keys expire only after the last member is upgraded, and keep their time to live in a backup', async () => {
  const program = releaseWithGroups();
  const site = await new Site().begin({ program });
  const keysAt = (id, work) => site.withClient([id], ({ group }) => work(group.keys));
  await keysAt('c', async (keys) => {
    for (const key of ['p/1', 'p/2', 'p/3']) await keys.put(key, key, SLOW);
    const page = await keys.list('p/', { values: true, after: 'p/1', limit: 1 });
    expect(page).toMatchObject({ entries: [{ value: 'p/2' }], next: 'p/2' });
    await expect(keys.put('lease', 'v', DAY)).rejects.toMatchObject({ code: 'ERR_PROTOCOL' });
    // These members cannot take several changes in one message.
    const concurrent = await Promise.all(Array.from({ length: 300 }, () => keys.put('busy', 'v', SLOW)));
    expect(concurrent.map(({ version }) => version)).toEqual(concurrent.map((_, i) => i + 1));
  });
  for (const id of IDS) {
    await site.stop([id]);
    await site.start([id]);
    if (id === 'c') break;
    await site.must(['group', 'lead', id], IDS);
    await expect(keysAt(id, (keys) => keys.put('lease', 'v', DAY))).rejects.toMatchObject({ code: 'ERR_GROUP' });
  }
  await expect.poll(() => keysAt('a', (keys) => keys.put('lease', 'v', DAY)), { timeout: 60_000 }).toBeDefined();

  await site.start(['d'], { program });
  await site.admitted('d');
  expect((await site.run(['group', 'add', site.at('d')], ['a'])).error).toContain('ERR_GROUP');

  const file = join(site.folder, 'all.backup');
  await site.must(['backup', file], ['b']);
  await site.lose([...IDS, 'd']);
  await site.must(['restore', file, '--data-dir', site.dataDir('a'), '--id', 'a']);
  await site.start(IDS);
  await site.found(IDS);
  const { ttlMs } = await keysAt('c', (keys) => keys.get('lease', SLOW));
  expect(ttlMs).toBeGreaterThan(DAY.ttlMs - 600_000);
  expect(ttlMs).toBeLessThanOrEqual(DAY.ttlMs);
}, 600_000);

test('a released replica cannot join a group with an election policy other than Raft', async () => {
  const site = await new Site().begin({ words: ['--order', 'paxos'] });
  await site.start(['d'], { program: releaseWithGroups() });
  await site.admitted('d');
  expect((await site.run(['group', 'add', site.at('d')], ['a'])).error).toContain('ERR_GROUP');
  expect(JSON.parse(await site.must(['group', 'status', '--json'], ['a'])).members).toHaveLength(3);
}, 600_000);

test.each([
  ['0.1.0', releaseWithGroups],
  ['0.2.0', releaseWithFormat3],
])(
  'a group goes quiet only after its last member of %s is upgraded, and then survives the loss of its leader',
  async (_, release) => {
    const site = await new Site().begin({ program: release() });
    const status = async () => JSON.parse(await site.must(['group', 'status', '--json'], IDS));
    const upgrade = async (id) => {
      await site.stop([id]);
      await site.start([id]);
    };
    await upgrade('a');
    await upgrade('b');
    await site.must(['group', 'lead', 'a'], IDS);
    for (const until = Date.now() + 25_000; Date.now() < until;) expect(await status()).not.toHaveProperty('quiet');

    await upgrade('c');
    await expect.poll(status, { timeout: 120_000, interval: 1_000 }).toMatchObject({ quiet: true });
    const { leader } = await status();
    await site.lose([leader]);
    const others = IDS.filter((id) => id !== leader);
    const put = await site.withClient(others, ({ group }) => group.keys.put('k', 'v', SLOW));
    expect(put.version).toBe(1);
  },
  600_000,
);

test('a retry counts once at members of both releases, and stays with its user after the upgrade', async () => {
  const site = await new Site().begin({ program: releaseWithFormat6() });
  await site.must(['sql', 'shop', 'create table t(v)'], IDS);
  const tokens = {};
  for (const name of ['ann', 'ben'])
    tokens[name] = (
      await site.run(['user', 'add', name, '--read', '--write', '--authority', site.certs], ['a'])
    ).out.trim();
  const write = async (name, id, time) => {
    const secure = secureDialer({ ca: readFileSync(site.certOf('ca'), 'utf8'), token: tokens[name] });
    const connection = new ReplicaConnection({
      address: { host: '127.0.0.1', port: site.machines.get(id).port },
      secure,
    });
    onTestFinished(() => connection.close());
    const client = billing(connection, 'shop');
    await expect.poll(() => client.put(time, name)).toEqual([{ path: name, version: time }]);
    const insert = `insert into t values ('${name}') returning v, (select count(*) from t where v = '${name}')`;
    expect(await client.sql(time, insert)).toEqual([[name, time]]);
  };

  await site.stop(['a']);
  await site.start(['a']);
  for (const [time, leaders] of [
    [1, 'ba'],
    [2, 'ab'],
  ]) {
    for (const leader of leaders) {
      await site.must(['group', 'lead', leader], IDS);
      for (const id of IDS) await write('ann', id, time);
    }
  }

  await site.stop(IDS);
  await site.start(IDS);
  for (const leader of IDS) {
    await site.must(['group', 'lead', leader], IDS);
    for (const time of [1, 2]) for (const name of ['ben', 'ann']) await write(name, 'b', time);
  }
});
