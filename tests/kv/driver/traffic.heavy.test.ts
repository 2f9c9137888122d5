import { crc32 } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { COMPACT_PERIOD_MS, HEARTBEAT_MS } from '../../../src/base/limits.js';
import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { DurableStorage } from '../../../src/kv/storage/durable.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';
import { MemoryTable } from '../../../src/lab/sim/disk/memory-table.js';
import { FrameHistory } from '../../../src/net/frame-history.js';
import { FRAME_BYTES_MAX } from '../../../src/net/limits.js';
import { BinaryWriter } from '../../../src/net/thrift.js';
import { methodOf } from '../../../src/rpc/services.js';
import { TERMS, World } from './world.js';

/* A van on a metered link, with one or three replicas in its office. Its messages are encoded and packed as on the wire. */

const SETTINGS = { antiEntropyMs: 1_000, heartbeatMs: HEARTBEAT_MS, compactMs: COMPACT_PERIOD_MS };
const MINUTE = 60_000;
const MONTH = 30 * 24 * 60 * MINUTE;
/** The headers of TLS, TCP and IP, and half an acknowledgement. */
const PACKET_BYTES = 22 + 52 + 26;
const DELAY_MS = 100;

function story({ ids = 'a', isReachable = false, areLinked = true, withDisk = '' } = {}) {
  const world = new World();
  const disk = new FaultyDirectory(1);
  world.testWrite = () => (disk.capacityBytes === 0 ? 'no space' : null);
  const durable = () =>
    new DurableStorage({
      directory: disk,
      table: new MemoryTable(),
      codec: kvOperationCodec,
      checksum: (bytes) => crc32(bytes),
    });
  const meter = { bytes: 0 };
  const connect = world.network.connect.bind(world.network);
  world.network.connect = (from, address) => {
    const connection = connect(from, address);
    const isMetered = from.name === 'van' || (isReachable && from.name !== 'operator' && address.port === 1);
    if (!isMetered) return connection;
    const [call, up, down] = [connection.call.bind(connection), new FrameHistory(), new FrameHistory()];
    let sequenceId = 0;
    const count = (history, head, id, codec, message) => {
      const writer = new BinaryWriter(FRAME_BYTES_MAX);
      writer.begin(head, id);
      history.pack(writer, () => {
        codec.write(writer, message);
        writer.end();
      });
      meter.bytes += writer.length + PACKET_BYTES;
    };
    connection.call = (name, request, timeoutMs, done) => {
      const [method, id] = [methodOf(name, request), ++sequenceId];
      count(up, method.callHead, id, method.arguments, request);
      call(name, request, timeoutMs, (outcome) => {
        count(down, method.replyHead, id, method.result, outcome);
        done(outcome);
      });
    };
    return connection;
  };

  const start = (id) =>
    world.start(id, SETTINGS, { ...TERMS, clock: 'hybrid' }, null, id === withDisk ? durable() : undefined);
  const van = start('van');
  const office = [...ids].map(start);
  if (areLinked)
    for (const [at, one] of office.entries()) for (const other of office.slice(0, at)) world.link(one, other);
  if (!isReachable) world.network.hide(van.host);
  for (const server of office) {
    for (const [from, to] of [
      [van, server],
      [server, van],
    ]) {
      world.network.wire(from.host, to.host).latencyMs = DELAY_MS;
      from.driver.link({ peer: to.id, address: to.host.address, incarnation: null }, () => undefined);
    }
    if (!isReachable) van.driver.startPushing(server.id);
  }

  let keys = 0;
  const put = (node = van, bytes = 100) => {
    const key = `position/${100_000 + keys++}`;
    const operation = { kind: 'put', value: new Uint8Array(bytes) };
    const request = { client: node.id, clientTime: keys, key, operation, after: 0, needs: null };
    expect(world.answer((done) => node.driver.write(request, done)).ok).toBe(true);
    return key;
  };
  const has = (node, key) =>
    world.answer((done) => node.driver.read({ key, needs: null }, done)).value.kind === 'found';
  /** The time until all of these replicas have the key. */
  const delayOf = (key, nodes = office) => {
    const since = world.scheduler.now;
    while (!nodes.every((node) => has(node, key)) && world.scheduler.now - since < 10 * MINUTE) world.sleep(10);
    return world.scheduler.now - since;
  };
  const trickle = (everyMs, minutes, write = () => put()) => {
    for (let left = (minutes * MINUTE) / everyMs; left > 0; left--) {
      write();
      world.sleep(everyMs + 137);
    }
  };
  const monthlyMb = (everyMs, write) => {
    trickle(everyMs, 30, write);
    const [since, before] = [world.scheduler.now, meter.bytes];
    trickle(everyMs, 60, write);
    return ((meter.bytes - before) * MONTH) / (world.scheduler.now - since) / 1e6;
  };
  put();
  world.sleep(MINUTE);
  return { disk, world, van, office, meter, put, delayOf, trickle, monthlyMb };
}

/* Each figure is the measured one. The test fails if it grows by a tenth. */
test.each([
  ['nothing', 8.4, {}, MINUTE, () => undefined],
  ['a put a minute', 32, {}, MINUTE],
  ['a put in 10 s', 115, {}, 10_000],
  ['a put a minute, with three offices', 66, { ids: 'abc' }, MINUTE],
  ['a put a minute, if the office can reach the van', 54, { isReachable: true }, MINUTE],
  ['a put a minute, if three offices can', 97, { ids: 'abc', isReachable: true }, MINUTE],
])('%s costs about %d MB a month', (_what, megabytes, topology, everyMs, write?) => {
  expect(story(topology).monthlyMb(everyMs, write)).toBeLessThan(1.1 * megabytes);
});

test('a write arrives after one crossing, also while the office writes, and the office still compacts', () => {
  const { world, office, put, delayOf, trickle } = story();
  const delays: number[] = [];
  trickle(MINUTE, 40, () => {
    put(office[0]);
    delays.push(delayOf(put()));
  });
  // Now and then the office gets to ask for a report.
  expect(delays.filter((ms) => ms > 1.5 * DELAY_MS).length).toBeLessThan(delays.length / 4);
  expect(Math.max(...delays)).toBeLessThan(5.5 * DELAY_MS);
  expect(world.status(office[0]).writes).toBeLessThan(2 * 30);
  expect(world.said).toEqual(world.said.filter((line) => /cannot pull from replica van/.test(line)));
});

describe.each([false, true])('a van that names three offices (reachable: %s)', (isReachable) => {
  const settled = (topology = {}) => {
    const it = story({ ids: 'abc', isReachable, ...topology });
    it.trickle(MINUTE, 10);
    return it;
  };
  const FAST_MS = 5.5 * DELAY_MS;

  test('uploads a note once, and all have it as soon', () => {
    const { meter, put, van, delayOf, trickle } = settled();
    const before = meter.bytes;
    trickle(3_000, 1, () => expect(delayOf(put(van, 8_000))).toBeLessThan(FAST_MS));
    expect((meter.bytes - before) / (20 * 8_000)).toBeLessThan(1.3);
  });

  test('sends to each if they are not linked', () => {
    const { put, delayOf } = settled({ areLinked: false });
    expect(delayOf(put())).toBeLessThan(FAST_MS);
  });

  const isolate = (world, node, others) => {
    for (const other of others) {
      world.network.cut(node.host, other.host);
      world.network.cut(other.host, node.host);
    }
  };

  test.each([0, 1, 2])('reaches the others within seconds if office %i goes silent', (gone) => {
    const { world, van, office, put, delayOf } = settled();
    const others = office.toSpliced(gone, 1);
    isolate(world, office[gone], [van, ...others]);
    expect(delayOf(put(), others)).toBeLessThan(5_000);
    world.sleep(MINUTE);
    expect(delayOf(put(), others)).toBeLessThan(FAST_MS);
  });

  test.each([0, 1, 2])('reaches office %i within seconds if that loses the others', (apart) => {
    const { world, office, put, delayOf } = settled();
    isolate(world, office[apart], office.toSpliced(apart, 1));
    expect(delayOf(put())).toBeLessThan(10_000);
    world.sleep(MINUTE);
    expect(delayOf(put())).toBeLessThan(FAST_MS);
  });
});

test.each([1, 180])(
  'a van behind NAT uploads a short backlog once, to three offices, after %i minutes away',
  (minutes) => {
    const { world, van, office, meter, put, delayOf, trickle } = story({ ids: 'abc' });
    trickle(MINUTE, 10);
    for (const server of office) world.network.cut(van.host, server.host);
    world.sleep(minutes * MINUTE);
    const keys = Array.from({ length: 200 }, () => put(van, 1_000));
    world.sleep(MINUTE);

    const before = meter.bytes;
    world.network.calm();
    expect(delayOf(keys.at(-1))).toBeLessThan(MINUTE);
    world.sleep(MINUTE);
    expect((meter.bytes - before) / 200_000).toBeLessThan(1.3);
    expect(office.map((server) => world.status(server).links.at(-1))).toMatchObject(Array(3).fill({ oneWay: 'in' }));
  },
);

test.each([
  ['van', false],
  ['van', true],
  ['a', false],
  ['a', true],
])(
  'a full disk at %s costs under 50 MB a month, and sync resumes within a minute (reachable: %s)',
  (withDisk, isReachable) => {
    const { disk, world, van, office, put, delayOf, trickle, monthlyMb } = story({ withDisk, isReachable });
    const [full, writer] = withDisk === 'van' ? [van, office[0]] : [office[0], van];
    trickle(MINUTE, 5);
    disk.capacityBytes = 0;
    put(writer, 500_000);
    expect(monthlyMb(30_000, () => put(writer))).toBeLessThan(50);
    const { notices, links } = world.answer((done) => writer.driver.status(done)).value;
    expect(notices.join()).toContain('cannot store them');
    expect(links[0].lastError).toBeNull();

    const key = put(writer);
    disk.heal();
    expect(delayOf(key, [full])).toBeLessThan(MINUTE);
  },
);
