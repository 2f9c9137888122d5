import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { authorityIn } from '../../src/net/tls/authority.js';
import { issue } from '../../src/net/tls/issue.js';
import { MISSING } from '../group/postgres/installed.js';
import { PostgresServer } from '../hub/postgres-server.js';
import { freshFolder, keyText } from '../net/tls/certificates.js';
import { installPacked } from './packed.js';

/* Certificates through the packed command, whose bundle replaces parts of `node:tls` and `node:crypto`. */

const DAY_MS = 86_400_000;
const PATIENCE = { timeout: 60_000, interval: 500 };
const project = mkdtempSync(join(tmpdir(), 'barista-packed-'));
let packed = '';

beforeAll(async () => {
  packed = join(await installPacked(project), 'dist/src/bin/main.cjs');
}, 300_000);
afterAll(() => rmSync(project, { recursive: true, force: true }));

function machine(env = {}) {
  const cwd = freshFolder();
  const run = (line, cli = packed) =>
    execa(process.execPath, [cli, ...line.split(' ')], { cwd, env, all: true, reject: false });
  const must = async (line) => {
    const { exitCode, all, stdout } = await run(line);
    expect(exitCode, all).toBe(0);
    return stdout;
  };
  const start = async (line, cli) => {
    const child = run(line, cli);
    onTestFinished(async () => {
      child.kill('SIGKILL');
      await child;
    });
    let log = '';
    child.stderr.on('data', (text) => (log += text));
    const [first] = await once(createInterface(child.stdout), 'line');
    const event = JSON.parse(first);
    expect(event.event, first).toBe('listening');
    const at = `127.0.0.1:${event.port}`;
    return { ...event, at, to: `--at ${at} --timeout 60s`, log: () => log };
  };
  return { cwd, run, must, start };
}

test.skipIf(MISSING)(
  "a company's own CA serves TLS, the hub and the web port, and each announces its end",
  async () => {
    const engine = await PostgresServer.start();
    onTestFinished(() => engine.end());
    const { cwd, run, must, start } = machine({ BARISTA_ENGINE: await engine.newDatabase() });
    mkdirSync(join(cwd, 'certs'));
    const request = `req -x509 -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout certs/ca.key -out certs/ca.crt -subj /O=shop/CN=Company -days 20 -addext subjectKeyIdentifier=${'5a'.repeat(20)} -addext authorityKeyIdentifier=none -addext basicConstraints=critical,CA:TRUE`;
    await execa('openssl', request.split(' '), { cwd });
    await must('certs add certs replica till');
    await must('certs init hub --cluster hub --replicas worker --days 10');
    await must('hub init');
    await must('hub add shop --site-ca certs/ca.crt');
    const hub = await start('hub serve --port 0 --tls-cert hub/replica-worker.crt');
    const own = '--tls-cert certs/replica-till.crt';
    const web = '--web 0 --web-open --web-tls-cert certs/replica-till.crt --web-tls-key certs/replica-till.key';
    const till = await start(
      `server --id till --cluster shop ${own} --hub ${hub.at} --hub-ca hub/ca.crt ${web} --metrics-port 0`,
    );

    await must(`put sale/1 tea ${till.to} ${own}`);
    await expect.poll(async () => (await run('hub get shop sale/1')).stdout, PATIENCE).toBe('tea');
    const trust = { ca: readFileSync(join(cwd, 'certs/ca.crt')), checkServerIdentity: () => undefined, agent: false };
    const [response] = await once(get(`${till.web}/keys/sale/1`, trust), 'response');
    expect(`${await response.toArray()}`).toContain('tea');

    const { notices, noticeCodes } = JSON.parse(await must(`status --json ${till.to} ${own}`));
    expect(noticeCodes).toEqual(['certificate', 'ca-certificate', 'web-certificate', 'hub-certificate']);
    // No renewal outlasts the CA.
    expect(notices[0]).not.toContain('certs renew');
    expect(hub.log()).toMatch(/this worker expires.*hub add shop --site-ca/s);
    const metrics = await (await fetch(`http://127.0.0.1:${till.metricsPort}/metrics`)).text();
    expect(metrics).toContain('barista_fleet_notices{member="till",code="web-certificate"} 1');
  },
);

test('a group is renewed only with all its members, and its status names a rejected certificate', async () => {
  const { cwd, run, must, start } = machine();
  await must('certs init certs --replicas a,b --users alice');
  const [a, b] = await Promise.all(['a', 'b'].map((id) => start(`server --id ${id} --group g --tls-cert certs`)));
  const alice = '--tls-cert certs/user-alice.crt';
  for (const { to } of [a, b]) await must(`user add alice --admin --no-token --authority certs ${to}`);
  await must(`group init ${a.to} --at ${b.at} ${alice}`);
  const renew = `certs renew --authority certs --days 1000 --wait ${a.to}`;
  const { exitCode, stderr } = await run(renew);
  expect(exitCode).toBe(1);
  await must(`${/`barista (link b=.*)`/.exec(stderr)[1]} ${alice} --timeout 60s`);
  await must(`put k v --replicated 2 ${b.to} --tls-cert certs/replica-b.crt`);
  expect(await must(renew)).toContain('renewed b');

  // A peer whose clock is behind accepts a renewal only if that begins no later than the first certificate.
  const beginningOf = (name) => new X509Certificate(readFileSync(join(cwd, 'certs', name))).validFrom;
  const renewal = readdirSync(join(cwd, 'certs/issued')).find((name) => name.startsWith('replica-b'));
  expect(beginningOf(`issued/${renewal}`)).toBe(beginningOf('replica-b.crt'));

  const expired = issue(
    'default',
    { kind: 'replica', name: 'b' },
    Date.now() - DAY_MS / 2,
    authorityIn(join(cwd, 'certs')),
  );
  writeFileSync(join(cwd, 'certs/replica-b.key'), keyText(expired));
  writeFileSync(join(cwd, 'certs/replica-b.crt'), `${expired.certificate}`);
  const status = await must(`group status ${a.to} ${alice}`);
  expect(status).toContain('certificate of replica b expired');
  expect(status).not.toMatch(/firewall|group (remove|replace|rescue)/);
});
