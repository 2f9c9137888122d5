import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { invitedShop } from '../server/access/invited.js';
import { pageOf } from '../support/as-printed.js';
import { CLI } from '../support/barista.js';
import { onlyLong } from '../support/length.js';
import { npmEnvironment } from '../support/npm-environment.js';
import { freePort } from '../support/ports.js';
import { hasTool } from '../support/tools.js';

/* The files of deploy/: their commands run as written, except for the folders. */

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const UNITS = join(ROOT, 'deploy/systemd');
const PATIENCE_MS = 120_000;
/** Of systemd, which knows whether it can read a unit. */
const ANALYZER = '/usr/bin/systemd-analyze';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-deploy-'));
  return () => rmSync(folder, { recursive: true, force: true });
});

/** Creates a command in the folder `bin`, which is first in the path. */
function command(name, script) {
  mkdirSync(join(folder, 'bin'), { recursive: true });
  writeFileSync(join(folder, 'bin', name), `#!/bin/sh\n${script}\n`);
  chmodSync(join(folder, 'bin', name), 0o755);
}

/** Starts a replica, and returns its process and the address that it announced. */
async function start(words, env) {
  const [program, ...rest] = words;
  const path = `${join(folder, 'bin')}${delimiter}${process.env['PATH']}`;
  const server = execa(program, rest, { cwd: folder, env: { ...env, PATH: path }, reject: false });
  onTestFinished(async () => {
    server.kill('SIGKILL');
    await server;
  });
  const signal = AbortSignal.timeout(PATIENCE_MS);
  const [line] = await once(createInterface({ input: server.stdout }), 'line', { signal });
  expect(JSON.parse(line)).toMatchObject({ event: 'listening' });
  return { server, at: `127.0.0.1:${JSON.parse(line).port}`, env: { ...env, PATH: path } };
}

describe('with systemd', () => {
  const units = readdirSync(UNITS);
  /** The command of a unit, with other folders. */
  const wordsOf = (unit) => {
    const [, line] = /^ExecStart=(.*)$/m.exec(readFileSync(join(UNITS, unit), 'utf8'));
    return line.replaceAll('/etc/', `${folder}/`).replaceAll('/var/lib/', `${folder}/`).split(' ');
  };

  test.runIf(hasTool(existsSync(ANALYZER), 'systemd-analyze: apt install systemd')).each(units)(
    '%s is sound',
    (unit) => {
      const said = execFileSync(ANALYZER, ['verify', '--man=no', join(UNITS, unit)], {
        encoding: 'utf8',
        stdio: 'pipe',
      });
      expect(said).toBe('');
    },
  );

  test('an invited replica joins and is backed up with the configuration of the manual', async () => {
    command('barista', `exec node '${CLI}' "$@"`);
    const { depot, invite } = await invitedShop();
    const [, printed] = /^cat > \/etc\/barista\.yaml <<'END'\n(.*?)^END$/ms.exec(pageOf('operate/clusters.md'));
    const settings = printed.replace('/etc/barista/till.invite', await invite('till'));
    writeFileSync(join(folder, 'barista.yaml'), settings.replaceAll('7071', await freePort()));
    const { env } = await start(wordsOf('barista.service'), {});
    await (await depot.session().put('price/tea', '2')).replicated(2, { timeoutMs: PATIENCE_MS });
    mkdirSync(join(folder, 'barista-backups'));
    const [program, ...words] = wordsOf('barista-backup.service');
    expect((await execa(program, words, { env })).stdout).toMatch(/^file .*barista-backups\/shop-till-.*\.backup\n/);
  });

  test('a replica signals readiness and liveness, is backed up, and shuts down cleanly', async () => {
    command('barista', `exec node '${CLI}' "$@"`);
    command('systemd-notify', `echo "$@" >> '${folder}/told'`);
    writeFileSync(join(folder, 'barista.yaml'), 'id: till\nport: 0\n');
    const told = { NOTIFY_SOCKET: '/run/systemd/notify', WATCHDOG_USEC: '300000' };
    const { server, at, env } = await start(wordsOf('barista.service'), told);
    const states = () => (existsSync(join(folder, 'told')) ? readFileSync(join(folder, 'told'), 'utf8') : '');
    await expect.poll(states, { timeout: PATIENCE_MS }).toMatch(/^READY=1\nWATCHDOG=1\nWATCHDOG=1\n/);
    writeFileSync(join(folder, 'barista.yaml'), `id: till\nat: ${at}\n`);
    mkdirSync(join(folder, 'barista-backups'));
    const [program, ...words] = wordsOf('barista-backup.service');
    const { stdout } = await execa(program, words, { env });
    expect(stdout).toMatch(/^file .*barista-backups\/default-till-.*\.backup\n/);
    server.kill('SIGTERM');
    expect((await server).exitCode).toBe(0);
  });
});

test('the guide for operators says what to do on each alert', () => {
  const alerts = readFileSync(join(ROOT, 'deploy/prometheus-alerts.yml'), 'utf8').matchAll(/- alert: (\w+)/g);
  const guide = readFileSync(join(ROOT, 'docs/operate/monitoring.md'), 'utf8');
  expect([...alerts].map(([, name]) => name).filter((name) => !guide.includes(`\`${name}\``))).toEqual([]);
});

onlyLong('the commands of the Dockerfile install and run a replica', { timeout: 600_000 }, async () => {
  const file = readFileSync(join(ROOT, 'deploy/container/Dockerfile'), 'utf8').replaceAll('\\\n', '');
  const [build, install] = [...file.matchAll(/^RUN (.*)$/gm)].map(([, line]) => line);
  const shell = (line, cwd) => execa('bash', ['-euc', line], { cwd, env: npmEnvironment, timeout: 280_000 });
  // The dependencies are installed here, and the user of the image has no part in this.
  await shell(build.replace(/^npm ci .*? && /, '').replaceAll('/tmp', folder), ROOT);
  const words = install.replaceAll('/tmp/', `${folder}/`).replaceAll('/data', `${folder}/data`);
  await shell(words.replace('--global', `--global --prefix ${folder}`).replace(/ && chown .*/, ''), folder);
  const [, settings] = /^ENV (.*)$/m.exec(file);
  const env = Object.fromEntries(settings.split(' ').map((setting) => setting.split('=')));
  const own = { ...env, BARISTA_HOST: '127.0.0.1', BARISTA_PORT: '0', BARISTA_DATA_DIR: join(folder, 'data') };
  const patterns = [/^ENTRYPOINT (.*)$/m, /^CMD (.*)$/m, /^HEALTHCHECK .*?CMD (.*)$/m];
  const [entry, first, health] = patterns.map((pattern) => JSON.parse(pattern.exec(file)[1]));
  const { depot, invite } = await invitedShop();
  const { server, env: path } = await start([...entry, ...first], { ...own, BARISTA_JOIN: await invite('till') });
  await (await depot.session().put('price/tea', '2')).replicated(2, { timeoutMs: PATIENCE_MS });
  expect((await execa(health[0], health.slice(1), { env: path, reject: false })).exitCode).toBe(0);
  server.kill('SIGTERM');
  expect((await server).exitCode).toBe(0);
});
