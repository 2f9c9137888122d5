import { describe, expect, test } from 'vitest';
import { AT_DEPOT, AT_TILL, hasWorld, OFFICE, PATIENCE, printed, program, salesAt, sell, World } from './world.js';

describe.skipIf(!hasWorld)('a till behind NAT', () => {
  test('syncs a backlog in both directions with 10% of the packets lost', async () => {
    const world = await World.start();
    world.limit('10mbit');
    world.filter('numgen random mod 100 < 10 drop');
    await world.startDepot();
    await world.startTill();
    await sell(world.till, AT_TILL, 1_000);
    await expect.poll(salesAt(world.office, AT_DEPOT), PATIENCE).toBe(1_000);
    await world.expectSync('1');
  });

  test('resumes by itself after its network was down', async () => {
    const world = await World.start();
    await world.startDepot();
    await world.startTill();
    await world.expectSync('1');
    world.till.configure('ip link set eth0 down');
    await world.till.run(`barista put sale/1 tea ${AT_TILL}`);
    await expect.poll(() => world.failing(), PATIENCE).toMatch(/receive connection: .*no route to host/);
    world.till.setAddress('192.168.1.8/24', { gateway: '192.168.1.1' });
    await expect.poll(salesAt(world.office, AT_DEPOT), { ...PATIENCE, timeout: 40_000 }).toBe(1);
    await expect.poll(() => world.failing(), PATIENCE).toBe('');
  });

  test('is only delayed by two dead name servers and a slow one, as are its hub, commands, clients and devices', async () => {
    const world = await World.start();
    const { till, office } = world;
    await world.certifyOffice();
    till.write('hosts', '127.0.0.1 localhost\n');
    till.write('resolv.conf', ['53', '53', '54'].map((last) => `nameserver 127.0.0.${last}\n`).join(''));
    await till.serve(program('resolver', { address: OFFICE, delayMs: 3_500 }));
    const since = Date.now();
    await till.run('getent ahostsv4 depot.example.com');
    expect(Date.now() - since).toBeGreaterThan(10_000);

    const hub = await world.startHub();
    await world.startDepot(
      '--web 443 --web-open --insecure --web-allow-host depot.example.com --web-tls-cert fullchain.pem --web-tls-key privkey.pem',
    );
    await world.startTill(`--peer depot=depot.example.com:7070 ${hub.options}`);
    await sell(till, AT_TILL, 1);
    await world.expectSync('1');
    await expect.poll(hub.count, PATIENCE).toBe(1);
    const cert = 'certs/replica-depot.crt';
    const outputs = await Promise.all([
      till.run(`barista get up/1 --at depot.example.com:7070 --tls-cert ${cert}`),
      till.run(program('client', { endpoints: ['depot.example.com:7070'], tls: { cert }, key: 'up/1' })),
      till.run(program('device', { servers: ['https://depot.example.com'], sales: 5 })),
    ]);
    expect(outputs).toEqual(['tea', 'tea', '']);
    await expect.poll(salesAt(office, AT_DEPOT), PATIENCE).toBe(5);
  });

  test('names the step that an MTU black hole fails, and syncs after the advice of the manual', async () => {
    const world = await World.start();
    const { till, office } = world;
    await world.startDepot();
    await world.startTill();
    await world.expectSync('1');
    for (const machine of [till, office]) machine.configure('ip link set eth0 gso_max_segs 1');
    world.filter('meta length > 1300 drop');
    await sell(till, AT_TILL, 200);
    await expect.poll(() => world.failing(), PATIENCE).toMatch(/(?:transfer|tls): .*MTU/);
    for (const machine of [till, office]) await machine.run(printed('sysctl'));
    await expect.poll(salesAt(office, AT_DEPOT), PATIENCE).toBe(200);
  });
});
