import { expect, test } from 'vitest';
import { call, deviceAt, eventually, hello, httpServer, JWT, socketTo, tokenOf } from '../web/site.js';
import { Shop } from './shop.js';

/*
 * Every use of the web port against every kind of caller, at a replica with certificates. A caller that a row does not
 * list must be denied.
 */

const CALLERS = {
  anonymous: () => ['ana', undefined],
  expired: async () => ['ana', await tokenOf({ sub: 'ana', exp: 1 })],
  forged: async () => ['ana', await tokenOf({ sub: 'ana' }, { key: Buffer.alloc(32) })],
  ana: async () => ['ana', await tokenOf({ sub: 'ana' })],
  bob: async () => ['bob', await tokenOf({ sub: 'bob' })],
  nested: async () => ['ana/x', await tokenOf({ sub: 'ana/x' })],
  shorter: async () => ['an', await tokenOf({ sub: 'an' })],
};

/** For each prefix: who may read it, and who may write it. */
const ROWS = {
  'user/ana/x/': ['ana', 'ana'],
  'menu/': ['ana bob nested shorter', ''],
  'user/': ['', ''],
  '\0access/': ['', ''],
};

const pathOf = (key) => `/keys/${encodeURIComponent(key)}`;
const isServed = async (reply) => ![401, 403].includes((await reply).status);
const sync = (follow) => ({ sync: { follow, loaded: [], cursor: null } });
let devices = 0;

/** Connects as a new device. Returns null if the hello is refused. */
async function admitted(url, [user, token], more) {
  const socket = await socketTo(url);
  // IDs that begin alike are writers of one device, which gets a state for each of their writes. Nothing here acknowledges those.
  const device = `${++devices}`.padStart(12, '0').repeat(2);
  const reply = await socket.ask(hello({ user, token, device, ...more }));
  return reply.type === 'welcome' ? socket : null;
}

async function pushes(url, caller, key, operation) {
  const socket = await admitted(url, caller, sync([]));
  if (socket === null) return false;
  const writes = [{ number: 1, tag: 1, made: 1, after: 0, parts: [[key, operation, 0]] }];
  socket.send(JSON.stringify({ type: 'push', after: [0, 0], heard: 0, writes }));
  const stateOf = () => socket.messages.find(({ end }) => end?.mark.number === 1);
  await eventually(() => expect(stateOf()).toBeDefined());
  return !stateOf().end.refused.some(([, code]) => code === 'ERR_DENIED');
}

const READS = {
  get: (url, [, token], prefix) => isServed(call(url, pathOf(`${prefix}k`), { token })),
  head: (url, [, token], prefix) => isServed(call(url, pathOf(`${prefix}k`), { token, method: 'HEAD' })),
  list: (url, [, token], prefix) => isServed(call(url, `/keys?prefix=${encodeURIComponent(prefix)}`, { token })),
  follow: async (url, caller, prefix) =>
    (await admitted(url, caller, sync([prefix])))?.messages[0].prefixes.includes(prefix) === true,
  conflicts: async (url, caller, prefix) => {
    const socket = await admitted(url, caller);
    return (await socket?.ask({ type: 'ask', id: 1, request: { kind: 'conflicts', prefix } }))?.value !== undefined;
  },
  'merge that reads': (url, caller, prefix) =>
    pushes(url, caller, `user/${encodeURIComponent(caller[0])}/m`, {
      kind: 'merge',
      value: 'v',
      procedure: 'if-there@1',
      reads: [`${prefix}k`],
    }),
};

const WRITES = {
  put: (url, [, token], prefix) => isServed(call(url, pathOf(`${prefix}k`), { token, method: 'PUT', body: 'v' })),
  delete: (url, [, token], prefix) => isServed(call(url, pathOf(`${prefix}k`), { token, method: 'DELETE' })),
  push: (url, caller, prefix) => pushes(url, caller, `${prefix}k`, { kind: 'put', value: 'v' }),
};

test.each([
  ...Object.entries(READS).map(([name, use]) => [name, use, 0]),
  ...Object.entries(WRITES).map(([name, use]) => [name, use, 1]),
])('%s admits only the callers of its row', async (_, use, column) => {
  const { web } = await new Shop().open('a', [], { web: { listen: 0, jwt: JWT } });
  const callers = await Promise.all(Object.values(CALLERS).map((make) => make()));
  for (const [prefix, row] of Object.entries(ROWS)) {
    const allowed = await Promise.all(callers.map((caller) => use(web, caller, prefix)));
    expect(
      Object.keys(CALLERS)
        .filter((_, at) => allowed[at])
        .join(' '),
      prefix,
    ).toBe(row[column]);
  }
});

test("a token does not serve another user's device", async () => {
  const { web } = await new Shop().open('a', [], { web: { listen: 0, jwt: JWT } });
  expect(await admitted(web, ['ana', await tokenOf({ sub: 'bob' })])).toBeNull();
});

test('permission for all keys excludes the records of users and the marks of devices', async () => {
  const shop = new Shop();
  const replica = await shop.open('a', [], { web: { listen: 0, open: true } });
  await shop.grant(replica, 'user', 'admin');
  const device = await deviceAt(replica.web);
  await device.collection('').put('k', 'v');
  await device.synced();
  expect(await device.collection('').scan().toArray()).toMatchObject([{ key: 'k' }]);
  for (const query of ['', '?prefix=%00', '?limit=1']) {
    expect((await call(replica.web, `/keys${query}`)).text).not.toContain('\\u0000');
  }
  for (const key of ['\0access/k', '\0barista-mark/k']) {
    for (const use of [READS.get, ...Object.values(WRITES)]) expect(await use(replica.web, ['ana'], key)).toBe(false);
  }
});

test('a replica with certificates serves no devices without an access rule', async () => {
  const shop = new Shop();
  await expect(shop.open('a', [], { web: 0 })).rejects.toThrow('its web port has no authentication');
  await expect((await shop.open('a')).serveDevices(await httpServer())).rejects.toThrow('no authentication');
});

test('a restricted replica accepts requests within its prefixes, and leaves the writes of devices pending', async () => {
  const shop = new Shop();
  const replica = await shop.open('a', [], { web: { listen: 0, open: true } });
  await shop.grant(replica, 'replica', 'a', { grants: { replicate: ['till/'] } });
  expect([await WRITES.put(replica.web, [], 'till/'), await WRITES.put(replica.web, [], 'menu/')]).toEqual([
    true,
    false,
  ]);
  const device = await deviceAt(replica.web);
  await device.collection('till/').put('1', 'v');
  await eventually(() => expect(device.status.error?.message).toContain('restricted replica'));
  expect([await device.collection('till/').get('k'), device.status.pending, device.problems]).toEqual(['v', 1, []]);
});
