import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { lastRelease } from '../releases/released.js';
import { AT_DEPOT, AT_TILL, hasWorld, PATIENCE, printed, program, salesAt, sell, World } from './world.js';

/* The commands and configurations of the page "Networks", as they are printed. */

const PROXY = 'http://till:secret@proxy.example.com:3128';
const WSS = '--peer depot=wss://depot.example.com';
const ALICE = '--tls-cert certs/user-alice.crt';

async function withIngress(options = {}, nginx = printed('proxy_set_header')) {
  const world = await World.start(options);
  await world.certifyOffice();
  const depot = await world.office.serve(printed('--web-links'));
  await world.startNginx(nginx);
  return Object.assign(world, { depot });
}

describe.skipIf(!hasWorld)('a shop behind a proxy', () => {
  test.each(['squid', 'tinyproxy'])('joins through %s and an ingress, and syncs after a kill', async (kind) => {
    const world = await withIngress();
    const { office, till } = world;
    await world.startProxy(kind);
    await office.run(printed('barista invite'));
    office.copyTo(till, 'till.invite');
    till.write('till.yaml', printed('# till.yaml'));
    for (const run of ['first', 'second']) {
      const { port, child, log } = await till.serve(printed('--config till.yaml'));
      const at = `--config till.yaml --at 127.0.0.1:${port}`;
      await world.expectSync(run, at);
      const status = await till.run(`barista status ${at}`);
      expect(status).toContain('link depot=wss://depot.example.com -');
      expect(status + log() + (await till.run('barista server --config till.yaml --print-config'))).not.toContain(
        ':secret',
      );
      child.kill('SIGKILL');
      await child;
    }
    expect(await till.run('barista status --config till.yaml --at wss://depot.example.com')).toContain('replica depot');
  });

  test('reaches a port that is shared by name, with commands and clients, and only if the proxy is named', async () => {
    const world = await World.start();
    const { till } = world;
    await world.startDepot();
    await world.startNginx(printed('ssl_preread'));
    const password = 'p@ss:w/o#rd$&?';
    await world.startProxy('squid', { password });
    const env = { HTTPS_PROXY: `till:${password}@proxy.example.com:3128` };
    await world.startTill('--peer depot=depot.example.com:443 --proxy env', env);
    await world.expectSync('1');

    const get = 'barista get up/1 --at depot.example.com:443 --tls-cert certs/replica-depot.crt';
    expect(await till.run(`${get} --proxy env`, env)).toBe('tea');
    await expect(till.run(get, env)).rejects.toThrow('DNS lookup');
    await expect(till.run(`${get} --proxy env`, { ...env, NO_PROXY: 'a.test,.example.com' })).rejects.toThrow(
      'DNS lookup',
    );
    const proxy = `http://till:${encodeURIComponent(password)}@proxy.example.com:3128`;
    const client = {
      endpoints: ['depot.example.com:443'],
      tls: { cert: 'certs/replica-depot.crt' },
      proxy,
      key: 'up/1',
    };
    expect(await till.run(program('client', client))).toBe('tea');
  });

  test('learns from its status why the proxy or the ingress refuses', async () => {
    const world = await World.start();
    await world.certifyOffice();
    await world.startNginx(printed('proxy_set_header'));
    await world.startProxy('squid');
    const expectFailure = async (options, expected, env) => {
      const { child, log } = await world.startTill(options, env);
      await expect.poll(() => world.failing(), PATIENCE).toMatch(expected);
      expect((await world.failing()) + log()).not.toMatch(/secret|hunter2/);
      child.kill('SIGKILL');
      await child;
    };
    await expectFailure(WSS, /receive lookup: .*--proxy/);
    await expectFailure(`${WSS} --proxy ${PROXY.replace('3128', '3129')}`, /receive proxy: .*connection refused/);
    await expectFailure(`${WSS} --proxy ${PROXY.replace('secret', 'hunter2')}`, /receive proxy: .*407.*password/);
    await expectFailure(`--peer depot=depot.example.com:7070 --proxy ${PROXY}`, /receive proxy: .*403.*port 443/);
    await expectFailure(`${WSS} --proxy ${PROXY}`, /receive tls: .*NODE_EXTRA_CA_CERTS/, { NODE_EXTRA_CA_CERTS: '' });
    await expectFailure(`${WSS} --proxy ${PROXY}`, /receive proxy: .*502.*replica runs/);
    await world.startDepot('--web 7080 --web-open --insecure');
    await expectFailure(`${WSS} --proxy ${PROXY}`, /receive proxy: .* 40\d .*--web-links/);
  });

  test('reaches its hub, and its device syncs writes and attachments', async () => {
    const world = await World.start();
    await world.certifyOffice();
    const hub = await world.startHub(7090);
    const web =
      '--web 443 --web-open --insecure --web-allow-host depot.example.com --web-tls-cert fullchain.pem --web-tls-key privkey.pem';
    await world.startDepot(web);
    await world.startProxy('squid', { ports: '443 7090' });
    await world.startTill(`${hub.options} --proxy ${PROXY}`);
    await sell(world.till, AT_TILL, 500);
    await expect.poll(hub.count, PATIENCE).toBe(500);

    world.till.spawn(
      `exec ${program('device', { servers: ['https://depot.example.com'], proxy: PROXY, sales: 50, photo: 'a cat' })}`,
    );
    await expect.poll(salesAt(world.office, AT_DEPOT), PATIENCE).toBe(50);
    await expect.poll(() => world.office.run(`barista attachment get photo/1 ${AT_DEPOT}`), PATIENCE).toBe('a cat');
  });
});

describe.skipIf(!hasWorld)('an office behind an ingress', () => {
  test('carries a backlog below a prefix, applies permissions, and keeps an idle link open for over a minute', async () => {
    const world = await withIngress({}, printed('proxy_set_header').replace('location /link', 'location /shops/'));
    const { office, till } = world;
    const { log } = await world.startTill(`${WSS}/shops`);
    await sell(office, AT_DEPOT, 10_000);
    await expect.poll(salesAt(till, AT_TILL), PATIENCE).toBe(10_000);
    await world.expectSync('1');
    await expect(till.run(`barista put k v --at wss://depot.example.com/shops ${ALICE}`)).rejects.toThrow('ERR_DENIED');

    await sleep(75_000);
    const before = await world.connections();
    await sleep(130_000);
    expect(await world.connections()).toBe(before);
    expect(log()).not.toContain('was lost');
  });

  test('that runs the last release is reached through a proxy, and reaches this one', async () => {
    const cli = lastRelease();
    const newTill = await World.start({ officeCli: cli });
    await newTill.startDepot();
    await newTill.startNginx(printed('ssl_preread'));
    await newTill.startProxy('tinyproxy');
    await newTill.startTill(`--peer depot=depot.example.com:443 --proxy ${PROXY}`);
    await newTill.expectSync('1');

    const oldTill = await World.start({ tillCli: cli });
    await oldTill.startDepot('--web 7080 --web-host 127.0.0.1 --web-links --advertise wss://depot.example.com');
    await oldTill.startTill();
    await oldTill.expectSync('1');
  });
});
