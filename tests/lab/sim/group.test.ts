import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { originOf } from '../../../src/base/ids.js';
import { unwrap } from '../../../src/base/outcome.js';
import { seededRandom } from '../../../src/base/random.js';
import { DEFAULT_SETTINGS } from '../../../src/kv/driver/settings.js';
import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';
import { serveGroup } from '../../../src/lab/sim/group/serve-group.js';
import { SimGroupDisk } from '../../../src/lab/sim/group/sim-group-disk.js';
import { startReplica } from '../../../src/lab/sim/replica.js';
import { TERMS, World } from '../../kv/driver/world.js';

const bytes = (text) => new TextEncoder().encode(text);

test('replicas of a simulated network initialize a group, and commit beside their stores', () => {
  const world = new World();
  const ids = ['a', 'b', 'c'];
  const disks = new Map(ids.map((id, i) => [id, new FaultyDirectory(i)]));
  const start = (id) =>
    startReplica(world.network.host(id), {
      origin: originOf(id, 1),
      terms: TERMS,
      settings: DEFAULT_SETTINGS,
      maxDriftMs: null,
      storage: new MemoryStorage(kvOperationCodec),
      group: {
        name: 'g',
        disk: new SimGroupDisk(disks.get(id), (data) => crc32(data)),
        random: seededRandom(1),
      },
    });
  ids.forEach(start);
  const lines = new Map(ids.map((id) => [id, world.network.host('client').connect(world.network.host(id).address)]));
  const ask = (id, name, request) => unwrap(world.answer((done) => lines.get(id).call(name, request, 10_000, done)));
  const members = ids.map((id, i) => ({
    number: i + 1,
    part: 'voter',
    replica: id,
    address: world.network.host(id).address,
  }));
  for (const [i, id] of ids.entries()) ask(id, 'found', { group: 'g', id: 'x', number: i + 1, members });
  const put = (clientTime, value) => ({
    client: 'ann',
    clientTime,
    answered: clientTime,
    action: {
      kind: 'change',
      space: 'keys',
      changes: [{ kind: 'put', path: 'k', value: bytes(value), version: null }],
    },
    budgetMs: 5_000,
  });
  const read = { space: 'keys', path: 'k', at: 'current', budgetMs: 5_000 };
  expect(ask('b', 'agree', put(1, 'one')).result).toEqual({ kind: 'changed', nodes: [{ path: 'k', version: 1 }] });
  expect(ask('c', 'readNode', read).node).toMatchObject({ value: bytes('one'), version: 1 });

  // The leader dies, and comes back with what its disk held.
  const { leader } = ask('a', 'groupState', undefined);
  const dead = ids[leader - 1];
  world.network.host(dead).end();
  disks.get(dead).crash();
  const other = ids.find((id) => id !== dead);
  expect(ask(other, 'agree', put(2, 'two')).result).toEqual({ kind: 'changed', nodes: [{ path: 'k', version: 2 }] });
  start(dead);
  expect(ask(dead, 'readNode', read).node).toMatchObject({ value: bytes('two'), version: 2 });
});

test('a reverted data directory is no longer a member', () => {
  const world = new World();
  const host = world.network.host('a');
  const disk = new SimGroupDisk(new FaultyDirectory(1), (data) => crc32(data));
  const serve = (isCopy) => {
    host.start();
    const group = serveGroup(host, { name: 'g', disk, random: seededRandom(1) });
    if (isCopy) disk.markAsCopy();
    unwrap(world.answer((done) => group.open(done)));
    return group;
  };
  const members = [{ number: 1, part: 'voter', replica: 'a', address: host.address }];
  unwrap(world.answer((done) => serve(false).found({ group: 'g', id: 'x', number: 1, members }, done)));
  expect(serve(false).host?.self).toBe(1);
  expect(serve(true).host).toBeNull();
  expect(disk.identity()).toMatchObject({ id: 'x', dormant: 'copy' });
  expect(serve(false).host).toBeNull();
});
