import { expect, onTestFinished, test } from 'vitest';
import { MISSING } from '../../group/postgres/installed.js';
import { PostgresServer } from '../../hub/postgres-server.js';
import { hasNetworks, Machine } from './network.js';

/* Every kind of server listens on all addresses, and a second machine tries each of its ports without credentials. */

const AT = '10.9.0.1';
const PATIENCE = { timeout: 90_000, interval: 300 };
const hasAll = hasNetworks && MISSING === null;
const WEB = '--web 7080 --web-jwt-secret-file secret --web-read card';
const GATEWAYS = '--group g --sql --metadr 7071 --resqlite 7072';
const METRICS = '--metrics-port 9464 --metrics-host 0.0.0.0';
/** The environment of the container image. */
const IMAGE = { BARISTA_HOST: '0.0.0.0', BARISTA_PORT: '7070', BARISTA_DATA_DIR: 'data', BARISTA_METRICS_PORT: '9464' };

async function network() {
  const [host, guest] = await Promise.all([Machine.start(), Machine.start()]);
  host.addSwitch('lan', `${AT}/24`);
  host.plug(guest, 'lan', '10.9.0.2/24');
  // PostgreSQL does not run as root.
  await host.run(`chmod 755 .; barista certs init certs --replicas depot; echo ${'s'.repeat(32)} > secret
    printf 'ClientPort = 7071\\nReplicationPort = 7070\\nEndPoints = localhost:7070,10.9.0.2:7070\\n' > metadr.cfg`);
  const output = async (machine, command, env) => (await machine.spawn(command, env)).all;
  /** The TCP ports of the host that listen beyond loopback. */
  const exposed = async () =>
    [...(await host.run('ss -Hltn')).matchAll(/^\S+ +\d+ +\d+ +(\S+):(\d+)/gm)]
      .flatMap(([, address, port]) => (/^(?:127\.|\[::1\])/.test(address) ? [] : [Number(port)]))
      .sort();
  const http = (machine, url, headers = '') =>
    output(machine, `curl -s --noproxy '*' -o /dev/null -w '%{http_code}' ${headers} ${url}`);
  return { host, guest, output, exposed, http };
}

async function hubOn(host) {
  const database = await PostgresServer.start();
  onTestFinished(() => database.end());
  await database.crash();
  // A Unix socket is reachable from every network namespace.
  await database.run([`unix_socket_directories=${database.folder}`]);
  const env = { BARISTA_ENGINE: `postgres://postgres@/postgres?host=${database.folder}&port=${database.port}` };
  await host.run('barista hub init; barista hub add default > site.token', env);
  return env;
}

test.runIf(hasNetworks)(
  'no server starts with a port that would serve other machines without credentials',
  async () => {
    const { host, output } = await network();
    const server = 'barista server --id depot';
    const secured = `${server} --host 0.0.0.0 --tls-cert certs`;
    const commands = [
      ...['0.0.0.0', '::', AT, `::ffff:${AT}`, '0', "''"].map((address) => `${server} --host ${address}`),
      `${server} --host 0.0.0.0 ${WEB}`,
      `${server} --host 0.0.0.0 ${GATEWAYS}`,
      `${server} --host 0.0.0.0 --group g --postgres --barista-sql 7073`,
      `${server} --discover`,
      `${server} --web 7080 --web-host 0.0.0.0`,
      `${secured} --web 7080 --web-open`,
      `${secured} ${METRICS}`,
      'barista metadr-server metadr.cfg',
      `env ${Object.entries(IMAGE)
        .map((pair) => pair.join('='))
        .join(' ')} ${server}`,
    ];
    for (const command of commands)
      expect(await output(host, `exec timeout 60 ${command}`), command).toContain('ERR_OPTION');
    expect(await host.run('ls')).not.toMatch(/depot\.barista|data/);
  },
);

test.runIf(hasAll)('with credentials configured, each port refuses a machine that has none', async () => {
  const { host, guest, output, exposed, http } = await network();
  const engine = await hubOn(host);
  const own = '--at 127.0.0.1:7070 --tls-cert certs/replica-depot.crt';
  const postgres = '--group g --postgres-port 5432 --postgres-direct-port 5433';
  const hub = 'barista hub serve --host 0.0.0.0 --port 7090 --metrics-port 9465 --metrics-host 0.0.0.0';
  expect(await output(host, `exec timeout 60 ${hub}`, engine)).toContain('ERR_OPTION');
  await host.serve(`${hub} --metrics-token-file secret`, engine);
  await host.serve(
    `barista server --id depot --host 0.0.0.0 --port 7070 --tls-cert certs --discover ${WEB} --web-links ${postgres} ${METRICS} --metrics-token-file secret`,
  );
  await host.run(`barista put card 4111 ${own}; barista group init ${own}`);
  await expect.poll(() => http(host, '127.0.0.1:9464/primary'), PATIENCE).toBe('200');
  for (const command of [
    `console ${own} --port 7100`,
    'playground --port 7101',
    'cluster 1 --base-port 7102 --web --console',
  ])
    host.spawn(`exec barista ${command}`);
  for (const port of [7100, 7101, 7102]) await expect.poll(() => host.run('ss -Hltn'), PATIENCE).toContain(`:${port} `);

  // A new port must be added to the attempts below.
  expect(await exposed()).toEqual([5432, 5433, 7070, 7080, 7090, 9464, 9465]);
  host.copyTo(guest, 'certs/ca.crt', 'secret');
  for (const way of [`${AT}:7070`, `${AT}:7070 --tls-ca certs/ca.crt`, `ws://${AT}:7080 --tls-ca certs/ca.crt`])
    expect(await output(guest, `barista get card --timeout 5s --at ${way}`), way).toMatch(
      /ERR_(?:TLS|DENIED|UNAUTHENTICATED)/,
    );
  for (const port of [5432, 5433]) {
    const said = await output(guest, `psql -w -h ${AT} -p ${port} -U postgres -Atc 'select 6 * 7 * 1000'`);
    expect(said).toMatch(/FATAL|password/);
    expect(said).not.toContain('42000');
  }
  for (const path of ['7080/keys/card', '9464/metrics', '9464/ready', '9464/primary', '9464/quorum', '9465/metrics'])
    expect(await http(guest, `${AT}:${path}`), path).toBe('401');
  const upgrade =
    "-H 'Connection: Upgrade' -H 'Upgrade: websocket' -H 'Sec-WebSocket-Version: 13' -H 'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA=='";
  expect(await http(guest, `${AT}:7090/`, upgrade)).toMatch(/^40[01]$/);
  expect(await http(guest, `${AT}:7090/metrics`)).toBe('426');

  for (const port of [9464, 9465]) {
    expect(
      await http(guest, `${AT}:${port}/metrics`, '-H "Authorization: Bearer $(cat secret)" -H "Host: depot.example"'),
    ).toBe('200');
    expect(await http(guest, `${AT}:${port}/metrics`, '-H "Authorization: Bearer wrong"')).toBe('401');
    expect(await http(host, `localhost:${port}/metrics`)).toBe('200');
    expect(await http(host, `localhost:${port}/metrics`, '-H "Host: rebound.example"')).toBe('403');
  }
  expect(await http(guest, `${AT}:9464/health`)).toBe('200');
});

test.runIf(hasNetworks)('on a trusted network, one option opens the ports', async () => {
  const { host, guest, exposed, http } = await network();
  const depot = await host.serve(`barista server --id depot ${GATEWAYS} ${METRICS} --web 7080 --web-open`, {
    ...IMAGE,
    BARISTA_INSECURE: 'true',
  });
  await guest.serve(`barista server --id till --host 0.0.0.0 --port 7070 --insecure --peer depot=${AT}:7070`);
  await guest.run('barista put card 4111 --replicated 2 --at 127.0.0.1:7070');
  expect(await guest.run(`barista status --at ${AT}:7070`)).toContain('access anyone');
  expect(await exposed()).toEqual([7070, 7071, 7072, 7080, 9464]);
  expect(await http(guest, `${AT}:7080/keys/card`)).toBe('200');
  expect(await http(guest, `${AT}:9464/metrics`, '-H "Host: depot.example"')).toBe('200');
  depot.child.kill();
  await depot.child;

  await host.serve('barista metadr-server metadr.cfg --insecure');
  await expect.poll(exposed, PATIENCE).toEqual([7070, 7071]);
  expect(await host.run('ls')).not.toContain('.barista');
});
