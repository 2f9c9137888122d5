import { expect, onTestFinished, test } from 'vitest';
import { GroupAdmin } from '../../../src/client/group/group-admin.js';
import { connect } from '../../../src/client/library.js';
import { Links } from '../postgres/links.js';
import { Servers } from './servers.js';

/* Partitions between real processes that clients reach directly and members reach through proxies. */

const IDS = ['a', 'b', 'c'];
const SLOW = { timeoutMs: 60_000 };
const POLL = { timeout: 60_000, interval: 250 };

async function begin() {
  const servers = new Servers('watch', IDS);
  const links = new Links();
  const clients = [];
  onTestFinished(async () => {
    for (const client of clients) await client.close();
    await servers.end();
    links.close();
  });
  await servers.start();
  const at = IDS.map((id, number) => ({ host: links.hostOf(number), port: servers.running.get(id).port }));
  for (const [number, id] of IDS.entries()) {
    links.members.set(servers.running.get(id).child.pid, id);
    await links.lead(id, number, at[number].port);
  }
  const admin = new GroupAdmin({ at, ...SLOW, tls: null });
  await admin.initialize();
  admin.close();
  const keysAt = async (ids) => {
    clients.push(await connect({ endpoints: ids.map((id) => `127.0.0.1:${servers.running.get(id).port}`) }));
    return clients.at(-1).group.keys;
  };
  const isQuiet = async () => {
    const states = await Promise.all(servers.connections.map((one) => servers.ask(one, 'groupState', undefined)));
    return states.every((state) => state.isQuiet === true);
  };
  return { servers, links, keysAt, isQuiet };
}

async function eventsOf(watch) {
  await watch.begun();
  return watch[Symbol.asyncIterator]();
}

test.runIf(Links.areThere)(
  'a watch continues at another member, whichever member is partitioned',
  async () => {
    const { links, keysAt } = await begin();
    const events = await eventsOf((await keysAt(IDS)).watch('k'));
    for (const id of IDS) {
      const next = events.next();
      const keys = await keysAt(IDS.filter((other) => other !== id));
      links.set(id, true);
      await keys.put('k', id, SLOW);
      expect((await next).value).toMatchObject({ value: id });
      links.set(id, false);
    }
  },
  120_000,
);

test.runIf(Links.areThere)(
  'a group goes quiet under a watch, which fails once its only member is partitioned',
  async () => {
    const { links, keysAt, isQuiet } = await begin();
    const keys = await keysAt(['a']);
    const { index } = await keys.put('k', 'old', SLOW);
    const first = keys.watch('k');
    const pending = (await eventsOf(first)).next();
    await expect.poll(isQuiet, POLL).toBe(true);

    const resumed = await eventsOf(keys.watch('k', { from: index - 1, timeoutMs: 4_000 }));
    expect((await resumed.next()).value).toMatchObject({ value: 'old' });
    expect(await isQuiet()).toBe(true);

    links.set('a', true);
    await expect(resumed.next()).rejects.toMatchObject({ code: 'ERR_NO_MAJORITY' });
    await (await keysAt(['b', 'c'])).put('k', 'new', SLOW);
    links.set('a', false);
    expect((await pending).value).toMatchObject({ value: 'new' });
  },
  120_000,
);

test.runIf(Links.areThere)(
  'a quiet leader that starts to refuse connections is replaced within seconds',
  async () => {
    const { servers, links, isQuiet } = await begin();
    await expect.poll(isQuiet, POLL).toBe(true);
    const leaderAt = async (i) => (await servers.ask(servers.connections[i], 'groupState', undefined)).leader;
    const leader = await leaderAt(0);
    links.refuse(IDS[leader - 1], leader - 1);
    const others = [1, 2, 3].filter((number) => number !== leader);
    await expect.poll(() => leaderAt(others[0] - 1), { ...POLL, timeout: 15_000 }).toBeOneOf(others);
  },
  120_000,
);
