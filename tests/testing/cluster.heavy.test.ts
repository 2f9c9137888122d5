import { createServer } from 'node:http';
import { json } from 'barista';
import { withAttachments } from 'barista/device';
import { createCluster } from 'barista/testing';
import { SignJWT } from 'jose';
import { describe, expect, onTestFinished, test, vi } from 'vitest';

/* environments.slow.test.ts repeats this file under jsdom and happy-dom. */

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

async function clusterOf(ids, options = {}) {
  const cluster = createCluster(options);
  onTestFinished(cluster.close);
  return [cluster, ...(await Promise.all(ids.map((id) => cluster.openReplica({ id }))))];
}

const keysOf = (node) => (node.session?.() ?? node).collection('');
const valuesOf = (nodes, key) => Promise.all(nodes.map((node) => keysOf(node).get(key)));

describe('partitions', () => {
  test('two sides conflict, and the later write wins whichever replica accepts it', async () => {
    const [cluster, a, b] = await clusterOf(['a', 'b']);
    cluster.partition(a);
    await keysOf(b).put('price', 'earlier');
    await keysOf(a).put('price', 'later');
    await cluster.advance(HOUR_MS);
    expect(await valuesOf([a, b], 'price')).toEqual(['later', 'earlier']);
    cluster.heal();
    await cluster.converge();
    expect(await valuesOf([a, b], 'price')).toEqual(['later', 'later']);
    expect(await b.conflicts().toArray()).toMatchObject([{ key: 'price', operation: { value: 'earlier' } }]);
  });

  test('a partition drops what is in flight, and each side converges', async () => {
    const [cluster, a, b, c] = await clusterOf(['a', 'b', 'c']);
    const phone = await cluster.openDevice({ follow: [''] });
    await cluster.converge();
    await keysOf(a).put('k', 'v');
    cluster.partition([a, b]);
    await keysOf(phone).put('own', 'v');
    await cluster.converge();
    expect(await valuesOf([a, b, c, phone], 'k')).toEqual(['v', 'v', undefined, undefined]);
    expect(await valuesOf([a, b, c, phone], 'own')).toEqual([undefined, undefined, 'v', 'v']);
  });

  test('a device waits if it has seen more than the servers on its side', async () => {
    const [cluster, a, b] = await clusterOf(['a', 'b']);
    const phone = await cluster.openDevice({ follow: [''] });
    cluster.partition(b);
    await keysOf(a).put('k', 'v');
    await cluster.converge();
    cluster.partition(a);
    await cluster.converge();
    expect(phone.status.link).toBe('behind');
    cluster.heal();
    await cluster.converge();
    expect(phone.status.link).toBe('online');
  });

  test('the waits of writes end, or time out, without help', async () => {
    const [cluster, a] = await clusterOf(['a', 'b', 'c']);
    const phone = await cluster.openDevice({ follow: [''] });
    for (const node of [a, phone]) await (await keysOf(node).put('k', 'v')).stable();
    cluster.partition(a);
    const write = await keysOf(a).put('k', 'w');
    await expect(write.replicated(2, { timeoutMs: 20 })).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
    cluster.heal();
    expect((await write.replicated(3)).holders).toHaveLength(3);
  });

  test('after converge, the writer knows who holds its write', async () => {
    const [cluster, a] = await clusterOf(['a', 'b', 'c']);
    const write = await keysOf(a).put('k', 'v');
    await cluster.converge();
    cluster.partition(a);
    expect((await write.state()).holders).toHaveLength(3);
  });

  test('a machine stays cut off when another user logs in', async () => {
    const [cluster, a] = await clusterOf(['a']);
    const first = await cluster.openDevice({ id: 'tablet', user: 'ana' });
    cluster.partition(first);
    await first.logout();
    await keysOf(await cluster.openDevice({ id: 'tablet', user: 'bo' })).put('k', 'v');
    await cluster.converge();
    expect(await keysOf(a).get('k')).toBeUndefined();
  });

  test('writes become stable without a retired replica', async () => {
    const [cluster, a, b] = await clusterOf(['a', 'b', 'c']);
    await cluster.converge();
    await cluster.retire(b);
    expect((await (await keysOf(a).put('k', 'v')).stable()).holders).toHaveLength(2);
  });

  test('peers, link and unlink shape the cluster, also across a restart', async () => {
    const [cluster, a, b] = await clusterOf(['a', 'b']);
    let c = await cluster.openReplica({ id: 'c', peers: ['b'] });
    await cluster.openReplica({ id: 'd' });
    await cluster.converge();
    expect((await c.status()).links.map(({ peer }) => peer)).toEqual(['b']);
    await c.unlink('b');
    c = await cluster.restart(c);
    await keysOf(a).put('k', 'v');
    await cluster.converge();
    expect(await valuesOf([b, c], 'k')).toEqual(['v', undefined]);
    await c.link('a', `${a.address.host}:${a.address.port}`);
    await cluster.converge();
    expect(await keysOf(c).get('k')).toBe('v');
  });
});

describe('restarts', () => {
  test('a replica keeps its writes and its origin, unless it is erased', async () => {
    const [cluster, a, b] = await clusterOf(['a', 'b']);
    await keysOf(a).put('shared', 'v');
    await cluster.converge();
    cluster.partition(b);
    await keysOf(a).put('own', 'v');
    const again = await cluster.restart(a);
    await expect(keysOf(a).get('own')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
    expect([again.origin, await keysOf(again).get('own')]).toEqual([a.origin, 'v']);

    const erased = await cluster.restart(a, { erase: true });
    cluster.heal();
    await cluster.converge();
    expect(erased.origin).not.toBe(a.origin);
    expect([await keysOf(erased).get('own'), await keysOf(erased).get('shared')]).toEqual([undefined, 'v']);
  });

  test('a device keeps its outbox, and each increment counts once', async () => {
    for (let seed = 0; seed < 10; seed++) {
      const [cluster, a] = await clusterOf(['a'], { seed });
      let phone = await cluster.openDevice({ follow: [''] });
      for (let i = 0; i < 5; i++) {
        await phone.counters('').increment('n');
        await cluster.advance(10 * i);
        phone = await cluster.restart(phone);
      }
      await cluster.converge();
      expect(await valuesOf([a, phone], 'n')).toEqual(['5', '5']);
    }
  });

  test('a closed node opens with its data, and only once at a time', async () => {
    const [cluster, a] = await clusterOf(['a']);
    const phone = await cluster.openDevice({ user: 'ana', servers: [] });
    await keysOf(phone).put('k', 'v');
    await expect(cluster.openDevice({ user: 'ana' })).rejects.toMatchObject({ code: 'ERR_LOCKED' });
    await expect(cluster.openReplica({ id: 'a' })).rejects.toMatchObject({ code: 'ERR_LOCKED' });
    expect((await cluster.openDevice({ user: 'ana', id: 'tablet' })).status.pending).toBe(0);
    await Promise.all([phone.close(), a.close()]);
    await cluster.openDevice({ user: 'ana', servers: [a.web] });
    const again = await cluster.openReplica({ id: 'a' });
    await cluster.converge();
    expect(await keysOf(again).get('k')).toBe('v');
  });
});

describe('time', () => {
  test.each([500, HOUR_MS, 400 * DAY_MS])(
    'a value that lives %i ms expires in reads and live queries',
    async (ttlMs) => {
      const [cluster, a, b] = await clusterOf(['a', 'b']);
      const phone = await cluster.openDevice({ follow: [''] });
      const shown = [];
      for (const [i, node] of [b, phone].entries()) keysOf(node).live('offer', (value) => (shown[i] = value));
      await keysOf(a).put('offer', 'tea', { ttlMs });
      await cluster.converge();
      await cluster.advance(ttlMs - 100);
      expect([...shown, ...(await valuesOf([a, b, phone], 'offer'))]).toEqual(Array(5).fill('tea'));
      await cluster.advance(200);
      expect([...shown, ...(await valuesOf([a, b, phone], 'offer'))]).toEqual(Array(5).fill(undefined));
      expect(phone.status.link).toBe('online');
    },
  );

  test('a fast clock wins a conflict, also after a restart', async () => {
    const [cluster, a, b] = await clusterOf(['a', 'b'], { now: new Date('2030-01-01') });
    cluster.partition(a);
    cluster.setClock(a, new Date('2030-01-01T01:00Z'));
    const fast = await cluster.restart(a);
    await keysOf(fast).put('k', 'earlier');
    await keysOf(b).put('k', 'later');
    cluster.heal();
    await cluster.converge();
    expect(await valuesOf([fast, b], 'k')).toEqual(['earlier', 'earlier']);
  });

  test('time passes for compaction', async () => {
    const [cluster, a] = await clusterOf(['a', 'b']);
    await keysOf(a).put('k', 'v');
    expect((await a.status()).writes).toBe(1);
    await cluster.advance(HOUR_MS);
    expect((await a.status()).writes).toBe(0);
  });

  test('the fake timers of a test framework do not stop the cluster', async () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const [cluster, a] = await clusterOf(['a', 'b']);
    const phone = await cluster.openDevice({ servers: ['b'], follow: [''] });
    await keysOf(phone).put('k', 'v');
    await cluster.converge();
    await cluster.advance(DAY_MS);
    keysOf(a).live('k', () => undefined);
    expect(vi.getTimerCount()).toBe(0);
    expect(await keysOf(a).query()).toMatchObject([{ key: 'k', value: 'v' }]);
  });

  test('no time passes while a hook runs', async () => {
    const [cluster] = await clusterOf([]);
    const slow = () => new Promise((resolve) => setTimeout(resolve, 20));
    await cluster.openReplica({ id: 'a', web: { validate: slow } });
    const phone = await cluster.openDevice({ follow: [''], token: slow });
    const before = cluster.now;
    await keysOf(phone).put('first', 'v');
    await cluster.converge();
    expect([phone.status.pending, cluster.now - before]).toEqual([0, 1]);
    await keysOf(phone).put('offer', 'tea', { ttlMs: HOUR_MS });
    await cluster.advance(DAY_MS);
    expect(await keysOf(phone).get('offer')).toBeUndefined();
  });

  test('short periods do not make time race', async () => {
    const [cluster] = await clusterOf([]);
    for (const id of ['a', 'b']) await cluster.openReplica({ id, antiEntropyMs: 1, heartbeatMs: 1 });
    const before = cluster.now;
    await cluster.converge();
    expect(cluster.now - before).toBeLessThan(100);
  });
});

describe('seeds', () => {
  /** The order in which one replica learns of the writes of the others, and the times. */
  async function arrivals(seed, now) {
    const [cluster, ...replicas] = await clusterOf(['a', 'b', 'c', 'd'], { seed, now });
    const start = cluster.now;
    const nodes = [...replicas.slice(1), await cluster.openDevice({ follow: [''] })];
    const seen = [];
    keysOf(replicas[0]).live({}, (rows) => seen.push(`${rows.map(({ key }) => key)} at ${cluster.now - start}`));
    for (const round of [1, 2]) {
      for (const [i, node] of nodes.entries()) await keysOf(node).put(`${round}.${i}`, 'v');
      await cluster.advance(50_000);
    }
    await cluster.close();
    return seen.join('; ');
  }

  test('a seed replays a run at any time of day, and other seeds deliver in other orders', async () => {
    expect(await arrivals(7, Date.UTC(2031, 4, 5, 6, 7, 5))).toBe(await arrivals(7));
    const orders = new Set();
    for (const seed of [1, 2, 3, 4]) orders.add((await arrivals(seed)).replaceAll(/ at \d+/g, ''));
    expect(orders.size).toBeGreaterThan(2);
  });
});

describe('the application runs unchanged', () => {
  test('codecs, patches, batches and merges with expectations', async () => {
    const [cluster, a] = await clusterOf(['a']);
    const phone = await cluster.openDevice({ name: 'shop', dataDir: '/nowhere', follow: ['order/'] });
    const orders = phone.collection('order/', json());
    await phone.batch([orders.part.put('1', { table: 4 }), orders.part.put('2', { table: 5 })]);
    await orders.merge('1', { note: 'tea' });
    await orders.merge('2', { table: 6 }, 'first-wins@1', { expects: { table: 5 } });
    await cluster.converge();
    const rows = await a.session().collection('order/', json()).query();
    expect(rows.map(({ value }) => value)).toEqual([{ table: 4, note: 'tea' }, { table: 6 }]);
  });

  test('attachments travel from a device over two replicas to another', async () => {
    const [cluster, a] = await clusterOf(['a', 'b']);
    const open = (user, server) =>
      cluster.openDevice({ user, servers: [server], follow: [''], attachments: withAttachments() });
    const [ana, bo] = [await open('ana', 'a'), await open('bo', 'b')];
    cluster.partition(ana);
    await ana.attachments('photo/').put('1', Buffer.alloc(100_000, 7));
    await cluster.converge();
    expect(ana.status.uploads).toBe(1);
    cluster.heal();
    await cluster.converge();
    await a.close();
    const bytes = await (await bo.attachments('photo/').get('1')).bytes();
    expect([bytes.length, bytes.at(-1)]).toEqual([100_000, 7]);
  });

  test('hooks that take real time, and tokens that expire in simulated time', async () => {
    const [cluster] = await clusterOf([]);
    const validate = async ({ changes }) => {
      await new Promise((resolve) => setTimeout(resolve, 20));
      return changes[0].value.text !== 'bad';
    };
    const secret = 's'.repeat(32);
    const a = await cluster.openReplica({ id: 'a', web: { listen: 80, validate, jwt: { secret, write: ['*'] } } });
    const claims = { sub: 'ana', exp: Math.floor((cluster.now + HOUR_MS) / 1_000) };
    const token = await new SignJWT(claims)
      .setProtectedHeader({ alg: 'HS256' })
      .sign(Uint8Array.from(Buffer.from(secret)));
    const phone = await cluster.openDevice({ user: 'ana', token, follow: [''] });
    await keysOf(phone).put('k', 'good');
    await keysOf(phone).put('k', 'bad');
    await cluster.converge();
    expect([await keysOf(a).get('k'), phone.problems.length]).toEqual(['good', 1]);
    await cluster.advance(2 * HOUR_MS);
    await expect(cluster.converge()).rejects.toThrow(/did not converge: device ana is offline.*expired/);
  });

  test('after serveDevices only its rules admit devices, also after a restart', async () => {
    const [cluster, a] = await clusterOf(['a']);
    const rules = { path: '/sync', authorize: ({ user }) => ({ user, write: ['own/'] }) };
    const phone = await cluster.openDevice({ follow: ['own/'] });
    await cluster.converge();
    await a.serveDevices(createServer(), rules);
    await keysOf(phone).put('other/1', 'v');
    await cluster.converge();
    const again = await cluster.restart(a);
    await keysOf(phone).put('other/2', 'v');
    await cluster.converge();
    expect(phone.status).toMatchObject({ link: 'offline', pending: 1 });
    await again.serveDevices(createServer(), rules);
    await cluster.converge();
    expect(phone.problems.map(({ kind }) => kind)).toEqual(['refused', 'refused']);
  });
});

test('mistakes are refused with a clear error', async () => {
  const [cluster, a, b] = await clusterOf(['a', 'b']);
  const [, stranger] = await clusterOf(['a']);
  const mistakes = [
    [() => createCluster({ seed: 1.5 }), /seed must be an integer/],
    [() => createCluster({ now: new Date('never') }), /now must be a valid Date/],
    [() => createCluster({ now: 0 }), /2020 to 2069/],
    [() => cluster.heal(a), /heal takes no node/],
    [() => cluster.restart(a, { erase: 'no' }), /erase must be a boolean/],
    [() => cluster.openDevice({ id: 7 }), /must be strings/],
    [() => createCluster({ replicas: 3 }), /replicas/],
    [() => cluster.partition(), /separates nothing/],
    [() => cluster.partition([a, b]), /separates nothing/],
    [() => cluster.partition([a, b], []), /separates nothing/],
    [() => cluster.partition(a, a), /twice/],
    [() => cluster.partition('a'), /takes a replica or device/],
    [() => cluster.restart(stranger), /that this cluster has opened/],
    [() => cluster.advance('1h'), /advance takes/],
    [() => cluster.advance(-1), /advance takes/],
    [() => cluster.setClock(a, 'noon'), /must be a valid Date/],
    [() => cluster.openReplica({ id: 'c', group: 'main' }), /does not support the option group/],
    [() => cluster.openReplica({ id: 'c', peers: ['localhost:7070'] }), /no replica of the cluster/],
    [() => cluster.openReplica({ id: 'c', web: { autorize: true } }), /autorize/],
    [() => cluster.openDevice({ servers: ['http://localhost:7080'] }), /no replica of the cluster; it has a, b$/],
    [() => cluster.openDevice({ folow: [] }), /folow/],
  ];
  for (const [mistake, message] of mistakes)
    await expect((async () => mistake())()).rejects.toMatchObject({
      code: 'ERR_OPTION',
      message: expect.stringMatching(message),
    });
  // A node that failed to open has left no trace.
  const c = await cluster.openReplica({ id: 'c' });
  await (await keysOf(c).put('k', 'v')).replicated(3);
  await cluster.close();
  await expect(cluster.converge()).rejects.toMatchObject({ code: 'ERR_CLOSED' });
});
