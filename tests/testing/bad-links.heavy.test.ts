import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { DeviceConnection } from '../../src/device/service/connection.js';
import { createCluster } from '../../src/testing/library.js';

const [MINUTE, DAY] = [60_000, 86_400_000];
let cluster: ReturnType<typeof createCluster>;

afterEach(() => cluster.close());

/** An office with this many products of 1 kB. */
async function officeWith(count: number, options = {}) {
  cluster = createCluster({ seed: 1 });
  const office = await cluster.openReplica({ id: 'office', ...options });
  const products = office.session().collection('product/');
  for (let i = 0; i < count; i++) await products.put(`${i}`, 'x'.repeat(1_000));
  return office;
}

const countAt = async (node) => {
  const products = ('session' in node ? node.session() : node).collection('product/');
  return (await products.scan().toArray()).length;
};

async function secondsOf(wait: () => Promise<void>): Promise<number> {
  const begun = cluster.now;
  await wait();
  return (cluster.now - begun) / 1_000;
}

/** Makes the servers ignore how far a download has come, so that downloads continue by comparisons. */
function compareOnly(): void {
  const { receive } = DeviceConnection.prototype;
  const spy = vi.spyOn(DeviceConnection.prototype, 'receive').mockImplementation(function (text) {
    const known = (name, value) => (['walked', 'filling'].includes(name) ? undefined : value);
    receive.call(this, JSON.stringify(JSON.parse(text), known));
  });
  onTestFinished(() => spy.mockRestore());
}

const NODES = {
  replica: () => cluster.openReplica({ id: 'van' }),
  device: (user = 'van') => cluster.openDevice({ user, follow: ['product/'] }),
  'comparing device': () => {
    compareOnly();
    return NODES.device();
  },
};

describe.each(Object.keys(NODES))('a %s', (kind) => {
  it('takes the time of the bytes, and converge waits for it', async () => {
    await officeWith(200);
    const van = await NODES[kind]();
    cluster.setLink(van, { bytesPerSecond: 2_000, delayMs: 100 });
    const seconds = await secondsOf(cluster.converge);
    expect(await countAt(van)).toBe(200);
    expect(seconds).toBeGreaterThan(90);
    expect(seconds).toBeLessThan(200);
  });

  it('gets a write only after the delay', async () => {
    const office = await officeWith(0);
    const van = await NODES[kind]();
    await cluster.converge();
    cluster.setLink([office, van], { delayMs: 2_000 });
    await office.session().put('product/1', 'tea');
    await cluster.advance(1_900);
    expect(await countAt(van)).toBe(0);
    await cluster.converge();
    expect(await countAt(van)).toBe(1);
  });

  it('syncs only during spells, also within a long advance', async () => {
    const office = await officeWith(0);
    const van = await NODES[kind]();
    cluster.setLink(van, { upMs: MINUTE, downMs: DAY - MINUTE });
    await cluster.advance(2 * MINUTE);
    await office.session().put('product/1', 'tea');
    await cluster.advance(DAY / 2);
    expect(await countAt(van)).toBe(0);
    await cluster.advance(DAY);
    expect(await countAt(van)).toBe(1);

    await office.session().put('product/2', 'coffee');
    expect(await secondsOf(cluster.converge)).toBeGreaterThan(11 * 3_600);
    expect(await countAt(van)).toBe(2);
  });

  it.each([
    ['keeps running', 1_000],
    ['keeps running', 6_000],
    ['restarts', 1_000],
    ['restarts', 6_000],
  ])('adds up visits of 16 kB if it %s with values of %i bytes', async (story, bytes) => {
    const products = (await officeWith(0)).session().collection('product/');
    const stock = new Map();
    const put = (i, letter) => products.put(`${i}`, stock.set(`${i}`, letter.repeat(bytes)).get(`${i}`));
    for (let i = 100; i < 160; i += 2) await put(i, 'a');
    let van = await NODES[kind]();
    cluster.setLink(van, { bytesPerSecond: 2_000, delayMs: 100 });
    /** Each visit must bring 4 kB of the stock. */
    const visit = async () => {
      for (let brought = 0; brought < stock.size * bytes; brought += 4_000) {
        cluster.heal();
        if (story !== 'keeps running') van = await cluster.restart(van);
        await cluster.advance(8_000);
        cluster.partition(van);
        await cluster.advance(31_000);
      }
      const shown = await ('session' in van ? van.session() : van).collection('product/').scan().toArray();
      expect(new Map(shown.map(({ key, value }) => [key, value]))).toEqual(stock);
    };
    await visit();

    // New, changed and deleted products lie among those that the van has.
    for (let i = 100; i < 160; i++) {
      if (i % 2 === 1 || i % 6 === 0) await put(i, 'b');
      else if (i % 6 === 2 && stock.delete(`${i}`)) await products.delete(`${i}`);
    }
    await visit();
  });

  it('keeps receiving throughout a long advance, and at full speed once the link is good', async () => {
    const office = await officeWith(0);
    const van = await NODES[kind]();
    await cluster.converge();
    cluster.setLink(van, { bytesPerSecond: 2_000 });
    const write = async (from) => {
      for (let i = from; i < from + 400; i++) await office.session().put(`product/${i}`, 'x'.repeat(1_000));
    };
    await write(0);
    await cluster.advance(10 * MINUTE);
    expect(await countAt(van)).toBe(400);

    await write(400);
    cluster.setLink(van, {});
    expect(await secondsOf(cluster.converge)).toBeLessThan(5);
    expect(await countAt(van)).toBe(800);
  });
});

it.each(['device', 'comparing device'])('repeats few of the values that a %s has, despite many cuts', async (kind) => {
  const products = (await officeWith(0)).session().collection('product/');
  for (let i = 200; i < 400; i++) await products.put(`${i}`, 'x'.repeat(6_000));
  const van = await NODES[kind]();
  await cluster.converge();
  cluster.partition(van);
  for (let i = 100; i < 110; i++) await products.put(`${i}`, 'x'.repeat(6_000));

  // Each visit carries two values. The ten new ones share a range with 16 others.
  cluster.setLink(van, { bytesPerSecond: 2_000, delayMs: 100 });
  for (let visit = 0; visit < 26; visit++) {
    cluster.heal();
    await cluster.advance(9_000);
    cluster.partition(van);
    await cluster.advance(31_000);
  }
  expect(await countAt(van)).toBe(210);
});

it("shares a node's link among its connections, and leaves others alone", async () => {
  const office = await officeWith(50);
  cluster.setLink(office, { bytesPerSecond: 5_000 });
  await NODES.device('ana');
  await NODES.device('bo');
  expect(await secondsOf(cluster.converge)).toBeGreaterThan(20);
});

it('converges although two devices are never online together', async () => {
  await officeWith(0);
  const [ana, bo] = [await NODES.device('ana'), await NODES.device('bo')];
  await cluster.converge();
  const spells = { upMs: 10_000, downMs: 50_000 };
  cluster.setLink(ana, spells);
  await cluster.advance(30_000);
  cluster.setLink(bo, spells);
  await ana.collection('product/').put('1', 'tea');
  await cluster.converge();
  expect(await countAt(bo)).toBe(1);
});

it('carries attachments at the rate of the link', async () => {
  const office = await officeWith(0);
  const van = await NODES.replica();
  cluster.setLink(van, { bytesPerSecond: 10_000 });
  await office.session().attachments('photo/').put('1', new Uint8Array(200_000).fill(7));
  expect(await secondsOf(cluster.converge)).toBeGreaterThan(19);
});

it('gives up on an exchange that is refused, however slow its link', async () => {
  const office = await officeWith(0, { maxDriftMs: MINUTE });
  const van = await NODES.replica();
  await cluster.converge();
  cluster.setLink(van, { bytesPerSecond: 2_000, delayMs: 500 });
  cluster.setClock(van, cluster.now + DAY);
  await van.session().put('product/1', 'tea');
  const begun = cluster.now;
  await expect(cluster.converge()).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  expect(cluster.now - begun).toBeLessThan(5 * MINUTE);
  expect(await countAt(office)).toBe(0);
});

it('refuses what is no link', async () => {
  const office = await officeWith(0);
  const wrong = [{ bytesPerSecond: 0 }, { delayMs: -1 }, { delayMs: '5' }, { upMs: 5 }, { rate: 1 }, null, undefined];
  const error = expect.objectContaining({ code: 'ERR_OPTION' });
  for (const options of wrong) expect(() => cluster.setLink(office, options)).toThrow(error);
  for (const nodes of [[office], [office, office], [], 'office'])
    expect(() => cluster.setLink(nodes, {})).toThrow(error);
});

describe.each(Object.keys(NODES))('the link of a %s', (kind) => {
  it.each([{ bytesPerSecond: 1 }, { delayMs: 60_000 }, { cut: 'in' }])('is good at once after %j', async (options) => {
    const office = await officeWith(0);
    const node = await NODES[kind]();
    await cluster.converge();
    cluster.setLink(node, options);
    await office.session().put('product/tea', 'x'.repeat(1_000));
    await cluster.advance(1_000);
    expect(await countAt(node)).toBe(0);

    cluster.setLink(node, {});
    await cluster.advance(200);
    expect(await countAt(node)).toBe(1);
  });
});

describe('a link with one cut direction', () => {
  it.each([
    ['its own', (tablet) => [tablet, { cut: 'in' }]],
    ['from it', (tablet, office) => [[tablet, office], { cut: 'in' }]],
    ['to it', (tablet, office) => [[office, tablet], { cut: 'out' }]],
  ])('delivers the write of a device, but not the acknowledgement: %s', async (_name, linkOf) => {
    const office = await officeWith(0);
    const tablet = await NODES.device();
    await cluster.converge();
    cluster.setLink([tablet, office], {});
    const [nodes, options] = linkOf(tablet, office);
    cluster.setLink(nodes, options);
    await tablet.collection('product/').put('tea', '2');
    await cluster.advance(1_000);
    await cluster.converge();
    expect([await countAt(office), tablet.status.pending]).toEqual([1, 1]);

    await cluster.advance(10 * MINUTE);
    cluster.setLink(nodes, {});
    await cluster.converge();
    expect(tablet.status.pending).toBe(0);
  });

  it('is refused unless it names the direction', async () => {
    const office = await officeWith(0);
    expect(() => cluster.setLink(office, { cut: true })).toThrow('cut must be "out" or "in"');
  });
});
