import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { kvOperationCodec } from '../../src/kv/machine/kv.js';
import { DurableStorage } from '../../src/kv/storage/durable.js';
import { FaultyDirectory } from '../../src/lab/sim/disk/faulty-directory.js';
import { MemoryTable } from '../../src/lab/sim/disk/memory-table.js';
import { MINUTE, World } from './world.js';

const HOUR = 60 * MINUTE;
/** The TLS record, TCP header and acknowledgement of a message and of its reply, and the handshakes of a connection. */
const EXCHANGE_BYTES = 200;
const CONNECTION_BYTES = 7_000;

/** Starts a server whose disk can be filled. */
function serverWithDisk(world, id) {
  const directory = new FaultyDirectory(1);
  const parts = { directory, table: new MemoryTable(), codec: kvOperationCodec, checksum: (bytes) => crc32(bytes) };
  const server = world.server(id, new DurableStorage(parts));
  const setFull = (isFull) => {
    server.isFull = isFull;
    if (isFull) directory.capacityBytes = 0;
    else directory.heal();
  };
  return Object.assign(server, { setFull });
}

test.for([
  ['its only server', ['a']],
  ['both of its servers', ['a', 'b']],
])('a full disk at %s costs a device under 50 MB a month, and its writes arrive within a minute', async ([, ids]) => {
  const world = new World();
  const servers = ids.map((id) => serverWithDisk(world, id));
  await world.exchange(...servers);
  const pad = await world.device(servers);
  await pad.sync();
  for (const server of servers) server.setFull(true);
  await pad.collection('').put('scan', 'x'.repeat(500_000));
  await world.pass(10 * MINUTE);

  world.traffic = 0;
  pad.net.sent.length = 0;
  await pad.collection('').put('sale', '1');
  await world.pass(4 * HOUR);
  const hellos = pad.net.sent.filter(({ type }) => type === 'hello').length;
  const bytes = world.traffic + EXCHANGE_BYTES * pad.net.sent.length + CONNECTION_BYTES * hellos;
  expect((bytes * 6 * 30) / 1e6).toBeLessThan(50);
  expect(pad.status).toMatchObject({ pending: 2, error: { code: 'ERR_STORAGE' } });

  for (const server of servers) server.setFull(false);
  await world.pass(MINUTE);
  expect(pad.status).toMatchObject({ pending: 0, error: null });
});

test('a device leaves a full server at once for one with room', async () => {
  const world = new World();
  const servers = ['a', 'b'].map((id) => serverWithDisk(world, id));
  await world.exchange(...servers);
  const pad = await world.device(servers);
  await pad.sync();
  servers[0].setFull(true);
  await pad.collection('').put('sale', '1');
  await world.pass(5_000);
  expect(pad.status.pending).toBe(0);
});

test('forms that are saved while the disk is full change their own records, and no later one', async () => {
  const world = new World();
  const server = serverWithDisk(world, 'a');
  const [pad, desk] = [await world.device([server]), await world.device([server])];
  const [rooms, atDesk] = [pad, desk].map((device) => device.collection('room/', json()));
  for (const key of ['kept', 'reused']) await atDesk.put(key, { guest: 'Kim' });
  await world.pass(MINUTE);
  const forms = await rooms.getMany(['kept', 'reused']);
  await atDesk.delete('reused');
  await atDesk.put('reused', { guest: 'Lou' });
  await world.pass(MINUTE);

  server.setFull(true);
  for (const [key, opened] of forms) await rooms.save(key, opened, { ...opened, allergy: 'nuts' });
  await world.pass(10 * MINUTE);
  expect(pad.status).toMatchObject({ pending: 2, error: { code: 'ERR_STORAGE' } });
  server.setFull(false);
  await world.pass(2 * MINUTE);
  expect([await atDesk.get('kept'), await atDesk.get('reused')]).toEqual([
    { guest: 'Kim', allergy: 'nuts' },
    { guest: 'Lou' },
  ]);
  expect(pad.problems.map(({ writes }) => writes[0].key)).toEqual(['room/reused']);
});
