import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { runProgram } from '../../src/cli/program.js';

/* How settings from a file, the environment and the command line are combined. */

let file = '';
const before = { ...process.env };

beforeEach(() => {
  file = join(mkdtempSync(join(tmpdir(), 'barista-settings-')), 'till.yaml');
  for (const name of Object.keys(process.env)) if (name.startsWith('BARISTA_')) delete process.env[name];
});

afterEach(() => {
  rmSync(join(file, '..'), { recursive: true });
  for (const name of Object.keys(process.env)) delete process.env[name];
  Object.assign(process.env, before);
});

/** The request that the command made, or the text that it printed. */
async function run(words, { config, env = {} } = {}) {
  if (config !== undefined) writeFileSync(file, config);
  Object.assign(process.env, env);
  let asked = null;
  let said = '';
  const take = async (request) => {
    asked = request;
    return 0;
  };
  const actions = { server: take, cluster: take, client: take, master: take, sim: take, check: take, repair: take };
  const say = (text) => {
    said += text;
  };
  const status = await runProgram(words, actions, { out: say, error: say });
  return asked ?? { status, said: said.replaceAll(file, 'till.yaml') };
}

const withFile = (...words) => [...words, '--config', file];

test.each(['\r', '\r\n'])('the lines of a file may end with %j', async (end) => {
  const config = ['# a till', 'id: till', 'peer:', '  - a=h:1', 'port: 7001', ''];
  const plain = await run(withFile('server'), { config: config.join('\n') });
  expect(JSON.stringify(plain)).toContain('7001');
  expect(await run(withFile('server'), { config: config.join(end) })).toEqual(plain);
});

test('the command line overrides the environment, which overrides the file', async () => {
  const config = 'id: till\nport: 7001\nhost: 0.0.0.0\nretry-window: 5m\n';
  const env = { BARISTA_PORT: '7002', BARISTA_HOST: '::1' };
  const words = withFile('server', '--host', 'localhost');
  expect(await run(words, { config, env })).toMatchObject({
    id: 'till',
    port: 7002,
    host: 'localhost',
    retryWindowMs: 300_000,
  });
  // At any position.
  expect(await run(['server', '--config', file, '--host', 'localhost'])).toMatchObject({
    port: 7002,
    host: 'localhost',
  });
  expect(await run(['server', '--host', 'localhost'], { env: { BARISTA_CONFIG: file } })).toMatchObject({ id: 'till' });
});

test('a list replaces one of lower precedence', async () => {
  const config = 'id: till\npeer:\n  - a=h:1\n  - b=h:2\nprocedures: [x.js, y.js]\n';
  const ids = ({ peers }) => peers.map(({ id }) => id);
  const fromFile = await run(withFile('server'), { config });
  expect([ids(fromFile), fromFile.procedureFiles]).toEqual([
    ['a', 'b'],
    ['x.js', 'y.js'],
  ]);
  expect(ids(await run(withFile('server', '--peer', 'c=h:3', '--peer', 'd=h:4')))).toEqual(['c', 'd']);
  expect(ids(await run(withFile('server'), { env: { BARISTA_PEER: 'e=h:5, f=h:6' } }))).toEqual(['e', 'f']);
  expect(ids(await run(withFile('server', '--peer', 'c=h:3')))).toEqual(['c']);
  delete process.env['BARISTA_PEER'];
  expect(ids(await run(withFile('server'), { config: 'id: till\npeer: { hub: h:7 }\n' }))).toEqual(['hub']);
});

test('the horizon is a duration or never, and is not set unless it is given', async () => {
  const server = (...words: string[]) => run(['server', '--id', 'a', ...words]);
  expect(await server('--horizon', '90d')).toMatchObject({ horizonMs: 90 * 86_400_000 });
  expect(await server('--horizon', 'never')).toMatchObject({ horizonMs: null });
  expect(await server()).toMatchObject({ id: 'a', horizonMs: undefined });
  for (const wrong of ['0s', '30', 'off', '3651d'])
    expect(await server('--horizon', wrong)).toMatchObject({ status: 2 });
});

test('a memory budget needs a unit and has a minimum', async () => {
  const server = (size) => run(['server', '--id', 'a', '--memory', size]);
  expect(await server('256MB')).toMatchObject({ memoryBytes: 256e6 });
  expect(await server('1.5GiB')).toMatchObject({ memoryBytes: 1.5 * 2 ** 30 });
  for (const wrong of ['256', '256m', '127MB', '-1GB', 'GB', '1e9MB', ''])
    expect(await server(wrong)).toMatchObject({ status: 2, said: expect.stringContaining('at least 128MB') });
});

test('every option of a replica and of a cluster can be a setting', async () => {
  const texts = {
    id: 'till',
    host: 'h',
    port: '7',
    cluster: '007',
    incarnation: '3',
    peer: 'a=h:1',
    advertise: 'h:2',
    proxy: 'http://p:3128',
    throttle: 'a=20kB',
    'hub-throttle': 'paused',
    'tie-break': 'lower',
    clock: 'logical',
    'anti-entropy': 'off',
    heartbeat: '30s',
    'attachment-grace': '48h',
    'max-drift': '1s',
    'retry-window': '1s',
    history: 'whole',
    horizon: '90d',
    'data-dir': 'd',
    memory: '256MB',
    procedures: 'p.js',
    'tls-cert': 'till.crt',
    'tls-key': 'till.key',
    'tls-ca': 'ca.crt',
    'metrics-port': '9',
    'metrics-host': 'm',
    'log-level': 'warn',
    group: 'shop',
    order: 'vr',
  };
  const flags = Object.entries(texts).flatMap(([name, text]) => [`--${name}`, text]);
  const said = await run(['server', ...flags]);
  expect(said).toMatchObject({ cluster: '007', tls: { cert: 'till.crt', key: 'till.key', ca: 'ca.crt' } });
  expect(
    await run(withFile('server'), {
      config: Object.entries(texts)
        .map(([name, text]) => `${name}: ${text}\n`)
        .join(''),
    }),
  ).toEqual(said);
  const env = Object.fromEntries(
    Object.entries(texts).map(([name, text]) => [`BARISTA_${name.toUpperCase().replaceAll('-', '_')}`, text]),
  );
  expect(await run(['server'], { env })).toEqual(said);
  for (const name of Object.keys(env)) delete process.env[name];
  // That is all there are, with the one that certificates exclude.
  const { said: printed } = await run(['server', '--print-config']);
  expect(
    printed
      .match(/^#? ?[\w-]+(?=:)/gm)
      .map((name) => name.replace('# ', ''))
      .sort(),
  ).toEqual(
    [
      ...Object.keys(texts),
      'barista-sql',
      'barista-sql-json',
      'discover',
      'first-sync',
      'hub',
      'hub-ca',
      'hub-token-file',
      'in-memory',
      'insecure',
      'join',
      'json',
      'metadr',
      'metrics-token-file',
      'new-incarnation',
      'postgres',
      'postgres-bin',
      'postgres-direct-port',
      'postgres-port',
      'postgres-tls-cert',
      'postgres-tls-key',
      'postgres-trust',
      'resqlite',
      'sql',
      'web',
      ...'host allow-origin allow-host read write open links validate hook-timeout refuse-resend rewind devices-max tls-cert tls-key jwt-secret-file jwt-key jwt-jwks jwt-issuer jwt-audience jwt-leeway'
        .split(' ')
        .map((name) => `web-${name}`),
    ].sort(),
  );

  const cluster = {
    replicas: 3,
    basePort: 7001,
    dataDir: 'd',
    tls: null,
    group: false,
    sql: false,
    metadr: false,
    postgres: false,
    postgresDirect: false,
    resqlite: false,
    baristaSql: false,
    web: [],
    console: false,
    json: true,
  };
  expect(await run(withFile('cluster'), { config: 'base-port: 7001\ndata-dir: d\njson: true\n' })).toEqual(cluster);
  expect(
    await run(['cluster'], { env: { BARISTA_BASE_PORT: '7001', BARISTA_DATA_DIR: 'd', BARISTA_JSON: 'yes' } }),
  ).toEqual(cluster);
});

test('client commands read replica addresses from the file', async () => {
  const config = 'id: till\nat: [127.0.0.1:7001, 127.0.0.1:7002]\ntimeout: 5s\ntls-ca: ca.crt\n';
  const request = await run(withFile('get', 'k'), { config });
  expect(request).toMatchObject({ at: [{ port: 7001 }, { port: 7002 }], timeoutMs: 5_000, tls: { ca: 'ca.crt' } });
  expect(await run(withFile('get', 'k', '--at', 'h:3'))).toMatchObject({ at: [{ host: 'h', port: 3 }] });
});

test.each([
  ['prot: 7\n', 'till.yaml, line 1: unknown setting "prot"; did you mean "port"?'],
  ['id: a\n\nport: 99999\n', 'till.yaml, line 3: port is "99999". Expected a port from 1 to 65535'],
  ['id: a\nid: b\n', 'till.yaml, line 2: Map keys must be unique'],
  ['id: a\nport:\n', 'till.yaml, line 2: port must have a value'],
  ['port 7\n', 'till.yaml, line 1: expected a setting\n  Expected a setting such as port: 7070.'],
  ['id: a\nnew-incarnation: perhaps\n', 'till.yaml, line 2: new-incarnation is "perhaps". Expected true or false.'],
])('an error is reported with its line: %j', async (config, message) => {
  const { status, said } = await run(withFile('server'), { config });
  expect(status).toBe(2);
  expect(said).toContain(message);
});

test('an error in the environment is reported with the variable name', async () => {
  const { said } = await run(['server', '--id', 'a'], { env: { BARISTA_CLOCK: 'hybird' } });
  expect(said).toContain('BARISTA_CLOCK: clock is "hybird". Expected logical or hybrid; did you mean "hybrid"?');
  // Kubernetes sets it where a service has that name.
  expect(
    await run(['server', '--id', 'a'], { env: { BARISTA_CLOCK: '', BARISTA_PORT: 'tcp://10.0.0.1:7070' } }),
  ).toMatchObject({ port: 0 });
});

test('the effective settings are printed as a valid configuration file', async () => {
  expect((await run(['server', '--print-config'])).said).toMatch(/^# id:\n# host: 127.0.0.1\n/);
  const { status, said } = await run(withFile('server', '--port', '7002', '--print-config'), {
    config: 'id: "till 7"\npeer: { hub: h:1 }\n',
    env: { BARISTA_CLOCK: 'logical' },
  });
  expect(status).toBe(0);
  expect(said).toContain('id: "till 7"  # till.yaml, line 1\n# host: 127.0.0.1\nport: 7002  # the command line\n');
  expect(said).toContain('clock: logical  # BARISTA_CLOCK\n');
  delete process.env['BARISTA_CLOCK'];
  expect(await run(withFile('server'), { config: said })).toMatchObject({
    id: 'till 7',
    port: 7002,
    clock: 'logical',
    peers: [{ id: 'hub' }],
  });
});

test.each(['http://till:hunter2@p:3128', 'http://till:a@hunter2@p:3128'])(
  'the printed settings omit the password of the proxy %s',
  async (proxy) => {
    const { said } = await run(['server', '--proxy', proxy, '--print-config']);
    expect(said).toContain('proxy: "http://***@p:3128"');
    expect(said).not.toContain('hunter2');
  },
);
