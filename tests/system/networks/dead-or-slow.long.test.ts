import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { AT_DEPOT, AT_TILL, hasWorld, OFFICE, PATIENCE, printed, program, salesAt, sell, World } from './world.js';

const WEB = '--web 443 --web-allow-host depot.example.com --web-tls-cert fullchain.pem --web-tls-key privkey.pem';

/** Each starts a transfer of so many sales through the router, and returns a count of those that have arrived. */
const TRANSFERS = {
  async 'an upload'(world, sales, peer) {
    await world.startDepot(`${WEB} --web-links`);
    await world.startTill(peer);
    await world.expectSync('1');
    await sell(world.till, AT_TILL, sales);
    return salesAt(world.office, AT_DEPOT);
  },
  'an upload to a wss:// address': (world, sales) =>
    TRANSFERS['an upload'](world, sales, '--peer depot=wss://depot.example.com'),
  async 'a download'(world, sales) {
    await world.startDepot();
    await world.startTill();
    await world.expectSync('1');
    await sell(world.office, AT_DEPOT, sales);
    return salesAt(world.till, AT_TILL);
  },
  async 'a site of a hub'(world, sales) {
    const { options, count } = await world.startHub();
    await world.startTill(options);
    await sell(world.till, AT_TILL, sales);
    return count;
  },
  async 'a device'(world, sales) {
    await world.startDepot(`${WEB} --web-open --insecure`);
    world.till.spawn(`exec ${program('device', { servers: ['https://depot.example.com'], sales })}`);
    return salesAt(world.office, AT_DEPOT);
  },
  async 'a device that polls'(world, sales) {
    await startBehindPlainProxy(world);
    world.till.spawn(`exec ${program('device', { servers: ['https://depot.example.com'], sales })}`);
    return salesAt(world.office, AT_DEPOT);
  },
};

/** The reverse proxy does not pass WebSocket on, so a device polls. */
async function startBehindPlainProxy(world) {
  await world.startDepot('--web 7080 --web-open --insecure');
  await world.startNginx(
    printed('proxy_set_header')
      .replace('/link', '/')
      .replaceAll(/proxy_set_header.*/g, ''),
  );
}

function silenceWifi(world) {
  world.filter('iifname wifi drop');
  world.filter('oifname wifi drop');
  world.till.configure('ip route replace default via 10.64.0.1');
}

async function transfer(name, sales, rate, queue) {
  const world = await World.start();
  await world.certifyOffice();
  world.limit(rate, queue);
  return { world, arrived: await TRANSFERS[name](world, sales) };
}

describe.skipIf(!hasWorld).each(Object.keys(TRANSFERS))('%s', (name) => {
  test('continues within 20 seconds when the Wi-Fi falls silent, and again when the address changes', async () => {
    const { world, arrived } = await transfer(name, 4_000, '1mbit');
    const changes = [
      () => silenceWifi(world),
      () => world.till.setAddress('10.64.0.8/24', { device: 'eth1', gateway: '10.64.0.1' }),
    ];
    for (const change of changes) {
      await expect.poll(arrived, PATIENCE).toBeGreaterThan((await arrived()) + 300);
      change();
      const changedAt = Date.now();
      await sleep(1_500);
      const before = await arrived();
      await expect.poll(arrived, PATIENCE).toBeGreaterThan(before);
      console.log(`${name} continued after ${Date.now() - changedAt} ms`);
      expect(Date.now() - changedAt).toBeLessThan(20_000);
    }
  });
});

describe.skipIf(!hasWorld)('requests of a device continue within 20 seconds when the Wi-Fi falls silent', () => {
  test.each(['attachments', 'a polled download'])('for %s', async (name) => {
    const world = await World.start();
    await world.certifyOffice();
    world.limit('1mbit');
    const photos = name === 'attachments' ? 3 : 0;
    if (photos > 0) await world.startDepot(`${WEB} --web-open --insecure`);
    else {
      await startBehindPlainProxy(world);
      await sell(world.office, AT_DEPOT, 4_000);
    }
    const options = { servers: ['https://depot.example.com'], follow: ['sale/'], photos };
    let answers = 0;
    createInterface(world.till.spawn(`exec ${program('transfer', options)}`).stdout).on('line', (path) => {
      if (/attachments|poll/.test(path)) answers++;
    });
    await expect.poll(() => answers, PATIENCE).toBeGreaterThan(15);
    silenceWifi(world);
    const changedAt = Date.now();
    await sleep(1_500);
    await expect.poll(() => answers, PATIENCE).toBeGreaterThan(answers);
    console.log(`${name} continued after ${Date.now() - changedAt} ms`);
    expect(Date.now() - changedAt).toBeLessThan(20_000);
  });
});

test.skipIf(!hasWorld)('a device that polls keeps its channel after its download has ended', async () => {
  const world = await World.start();
  await world.certifyOffice();
  world.limit('1mbit');
  await startBehindPlainProxy(world);
  await sell(world.office, AT_DEPOT, 300);
  const options = { servers: ['https://depot.example.com'], follow: ['sale/'] };
  const paths = [];
  createInterface(world.till.spawn(`exec ${program('transfer', options)}`).stdout).on('line', (path) =>
    paths.push(path),
  );
  await sleep(35_000);
  expect(paths.filter((path) => path.endsWith('/poll')).length).toBeGreaterThan(3);
  expect(paths.filter((path) => path.endsWith('/open'))).toHaveLength(1);
});

// The connections of polls come and go.
describe.skipIf(!hasWorld).each(Object.keys(TRANSFERS).filter((name) => !name.endsWith('polls')))('%s', (name) => {
  test('keeps its connection while another program fills a queue of 8 seconds', async () => {
    const { world, arrived } = await transfer(name, 2_500, '256kbit', '30s');
    await world.office.serve(program('sink'));
    await expect.poll(arrived, PATIENCE).toBeGreaterThan(100);
    const open = await world.openConnections();
    // Notices may pass a download on a second connection, which closes when it is idle.
    const before = name === 'a download' ? open.slice(0, 1) : open;
    for (let round = 0; round < 3; round++) {
      await world.till.run(program('burst', { host: OFFICE, bytes: 245_000 }));
      expect(Number(await world.till.run(program('roundTrip', { host: OFFICE })))).toBeGreaterThan(6_000);
      await sleep(3_000);
    }
    await expect.poll(arrived, PATIENCE).toBeGreaterThan((await arrived()) + 100);
    expect(await world.openConnections()).toEqual(expect.arrayContaining(before));
  });
});
