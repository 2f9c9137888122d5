import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { ERROR_CODES } from '../../../src/base/errors.js';
import { promised } from '../../../src/base/outcome.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { METHODS } from '../../../src/rpc/services.js';
import { METRICS } from '../../../src/server/metrics/metric-list.js';
import { CLI } from '../../support/barista.js';

const PATIENCE_MS = 60_000;
/** Makes a server report whether it has loaded the metrics library. */
const PROBE = `data:text/javascript,
  import { createRequire } from 'node:module';
  const { cache } = createRequire('/');
  process.on('message', () => process.send(Object.keys(cache).some((path) => path.includes('prom-client'))));
  process.channel.unref();`;

/** Starts a server that ends with the test. */
async function start(...options) {
  const flags = ['--import', PROBE.replaceAll('\n', '')];
  const words = [CLI, 'server', '--id', 'till', '--json', ...options];
  const server = execa(process.execPath, [...flags, ...words], {
    reject: false,
    ipc: true,
    env: { BARISTA_IN_MEMORY: 'true' },
  });
  onTestFinished(async () => {
    server.kill('SIGKILL');
    await server;
  });
  const signal = AbortSignal.timeout(PATIENCE_MS);
  const [line] = await once(createInterface({ input: server.stdout }), 'line', { signal });
  return { server, said: JSON.parse(line) };
}

function folder() {
  const path = mkdtempSync(join(tmpdir(), 'barista-watching-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

async function page(port, path, init = {}) {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
  return { status: response.status, text: await response.text() };
}

async function isLoaded({ server }) {
  const answer = once(server.nodeChildProcess, 'message');
  server.nodeChildProcess.send('?');
  return (await answer)[0];
}

test('a server exports metrics of its activity, but no identities or data', async () => {
  const watched = await start('--metrics-port', '0', '--data-dir', folder());
  const { port, metricsPort } = watched.said;
  const connection = new ReplicaConnection({ address: { host: '127.0.0.1', port } });
  onTestFinished(() => connection.close());
  const operation = { kind: 'put', value: Buffer.from('secret value') };
  const request = { client: 'secret client', clientTime: 1, key: 'secret key', operation, after: 0, needs: null };
  await promised((done) => connection.write(request, PATIENCE_MS, done));
  await promised((done) => connection.read({ key: 'secret key', needs: null }, PATIENCE_MS, done));
  const link = { peer: 'till', address: { host: '127.0.0.1', port }, incarnation: null };
  await expect(promised((done) => connection.link(link, PATIENCE_MS, done))).rejects.toThrow('its own peer');

  const { text } = await page(metricsPort, '/metrics');
  expect(text).not.toContain('secret');
  expect(text).toContain('\nbarista_calls_total{method="put",code="ok"} 1\n');
  expect(text).toContain('\nbarista_calls_total{method="link",code="ERR_IDENTITY"} 1\n');
  expect(text).toContain('\nbarista_call_errors_total{code="ERR_IDENTITY"} 1\n');
  expect(text).toContain('\nbarista_call_seconds_count{method="get"} 1\n');
  expect(text).toContain('\nbarista_keys 1\n');
  for (const name of ['tombstones', 'conflicts', 'keys_repaired_total'])
    expect(text).toContain(`\nbarista_${name} 0\n`);
  expect(text).toMatch(/\nbarista_log_bytes [1-9]/);
  expect(text).toMatch(/\nnodejs_heap_size_used_bytes [1-9]/);
  const types = METRICS.map(({ name, type }) => `# TYPE ${name} ${type}`);
  expect(text.split('\n')).toEqual(expect.arrayContaining(types));
  // A line that is no comment is a name, its labels and a number.
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  expect(lines.filter((line) => !/^\w+(\{(\w+="[^"]*",?)+\})? (-?[\d.e+-]+|\+Inf)$/.test(line))).toEqual([]);

  expect(await page(metricsPort, '/health')).toEqual({ status: 200, text: 'the process lives\n' });
  expect(await page(metricsPort, '/ready?now')).toEqual({ status: 200, text: 'ready\n' });
  expect(await page(metricsPort, '/ready', { method: 'POST' })).toMatchObject({ status: 405 });
  expect(await page(metricsPort, '/constructor')).toEqual({
    status: 404,
    text: 'not found; available: /metrics, /health, /ready, /primary, /replica, /quorum\n',
  });
  expect(await isLoaded(watched)).toBe(true);
});

test('the counters whose rates the alerts and the dashboard take start at 0', async () => {
  const { text } = await page((await start('--metrics-port', '0')).said.metricsPort, '/metrics');
  const series = [
    'barista_flushes_total{code="ERR_STORAGE"}',
    'barista_checkpoints_total{code="ERR_STORAGE"}',
    ...ERROR_CODES.map((code) => `barista_call_errors_total{code="${code}"}`),
    ...Object.values(METHODS).flatMap(({ name }) =>
      ['ok', 'ERR_OVERLOADED'].map((code) => `barista_calls_total{method="${name}",code="${code}"}`),
    ),
    ...['get', 'put', 'write', 'batch', 'remove'].map(
      (method) => `barista_call_seconds_bucket{method="${method}",le="+Inf"}`,
    ),
  ];
  expect(series.filter((one) => !text.includes(`\n${one} 0\n`))).toEqual([]);
});

test('a server without monitoring does not load the metrics code', async () => {
  expect(await isLoaded(await start())).toBe(false);
});

test('a port for metrics that is taken is named', async () => {
  const taken = createServer().listen(0, '127.0.0.1');
  await once(taken, 'listening');
  onTestFinished(() => void taken.close());
  const { server, said } = await start('--metrics-port', `${taken.address().port}`);
  expect(said).toMatchObject({
    event: 'failed',
    code: 'ERR_PORT_IN_USE',
    message: expect.stringContaining('--metrics-port'),
  });
  expect((await server).exitCode).toBe(1);
});

test('a member reports the state of its group, and the leader that of the other members', async () => {
  const options = ['--metrics-port', '0', '--group', 'shop'];
  const { said } = await start(...options);
  const silent = { number: 2, part: 'learner', replica: 'attic', address: { host: '127.0.0.1', port: 1 } };
  const connection = new ReplicaConnection({ address: { host: '127.0.0.1', port: said.port } });
  onTestFinished(() => connection.close());
  const lines = async () => {
    const { text } = await page(said.metricsPort, '/metrics');
    return text.split('\n').filter((line) => line.startsWith('barista_group_'));
  };
  expect(await lines()).toEqual([]);
  const self = { number: 1, part: 'voter', replica: 'till', address: { host: '127.0.0.1', port: said.port } };
  const request = { group: 'shop', id: 'x', number: 1, members: [self, silent] };
  await promised((done) => connection.call('found', request, PATIENCE_MS, done));
  await expect.poll(lines, { timeout: PATIENCE_MS }).toContain('barista_group_leads{group="shop"} 1');
  await expect.poll(lines).toContain('barista_group_member_lag_entries{group="shop",member="attic"} 1');
  const told = await lines();
  expect(told).toContain('barista_group_has_leader{group="shop"} 1');
  expect(told).toContain('barista_group_applied_total{group="shop"} 1');
  expect(told).toContain('barista_group_disk_fails{group="shop"} 0');
  expect(told.join('\n')).toMatch(/barista_group_member_silent_seconds\{group="shop",member="attic"\} \d/);
});
