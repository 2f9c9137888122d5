import { type ChildProcess, type StdioOptions, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, mkdtempSync, openSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { connect as connectTo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { execa } from 'execa';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { run, start } from '../../cli/running.js';
import { CLI } from '../../support/barista.js';
import { hasTool } from '../../support/tools.js';

/* Ordinary events on a machine: signals, full outputs, few descriptors, and wrong files. */

const PATIENT = { timeout: 60_000 };
const folder = mkdtempSync(join(tmpdir(), 'barista-machine-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

interface Server {
  readonly child: ChildProcess;
  readonly port: number;
  readonly at: string;
  log(): string;
}

/** Starts a server in a process group of its own. `setUp` is a shell command that runs before. */
async function serve(options: readonly string[], stdout: number | 'pipe' = 'pipe', setUp = ':'): Promise<Server> {
  const words = ['-c', `${setUp} && exec "$@"`, 'sh', process.execPath, CLI, 'server', '--id', 'a', ...options];
  const stdio: StdioOptions = ['ignore', stdout, 'pipe'];
  const child = spawn('sh', words, { stdio, detached: true, env: { ...process.env, BARISTA_IN_MEMORY: 'true' } });
  const exited = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  let log = '';
  child.stderr?.on('data', (text) => {
    log += text;
  });
  await expect.poll(() => log, PATIENT).toContain('replica listens');
  const port = Number(/"port":(\d+)/.exec(log)?.[1]);
  return { child, port, at: `127.0.0.1:${port}`, log: () => log };
}

const statusOfPut = async (at: string): Promise<number> => (await run(['put', 'k', 'v', '--at', at])).status;

describe('SIGHUP', () => {
  test('leaves a server running', async () => {
    const { child, at, log } = await serve([]);
    process.kill(-(child.pid as number), 'SIGHUP');
    await expect.poll(log, PATIENT).toContain('"signal":"SIGHUP"');
    expect(await statusOfPut(at)).toBe(0);
  });

  test.runIf(hasTool(spawnSync('python3', ['-V']).status === 0, 'python3'))(
    'from a closed terminal leaves a clean shutdown possible',
    async () => {
      const inTerminal = `
import os, pty, signal, sys
pid, terminal = pty.fork()
if pid == 0: os.execv(sys.argv[1], sys.argv[1:])
os.read(terminal, 1)
os.close(terminal)
os.kill(pid, signal.SIGTERM)
print(os.waitpid(pid, 0)[1])`;
      const { stdout } = await execa('python3', [
        '-c',
        inTerminal,
        process.execPath,
        CLI,
        'server',
        '--id',
        'a',
        '--in-memory',
      ]);
      expect(stdout).toBe('0');
    },
  );

  test('reloads certificates, and keeps the previous ones if the files are wrong', async () => {
    const certs = join(folder, 'certs');
    await run(['certs', 'init', certs, '--replicas', 'a', '--users', 'ann']);
    const { child, at, log } = await serve(['--tls-cert', certs]);
    const files = ['crt', 'key'].map((kind) => join(certs, `replica-a.${kind}`));
    for (const file of files) rmSync(file);
    child.kill('SIGHUP');
    await expect.poll(log, PATIENT).toContain('stay in use');
    expect((await run(['user', 'add', 'ann', '--admin', '--no-token', '--authority', certs, '--at', at])).status).toBe(
      0,
    );
    await run(['certs', 'add', certs, 'replica', 'a']);
    child.kill('SIGHUP');
    await expect.poll(log, PATIENT).toContain('new connections use them');
  });
});

describe('a server keeps serving', () => {
  test.runIf(hasTool(existsSync('/dev/full'), '/dev/full'))('when its standard output is full', async () => {
    const full = openSync('/dev/full', 'w');
    onTestFinished(() => closeSync(full));
    const { at, log } = await serve([], full);
    await expect.poll(log, PATIENT).toContain('ENOSPC');
    expect(await statusOfPut(at)).toBe(0);
  });

  test('when the pipe of its log is full', async () => {
    const { child, port, at } = await serve(['--log-level', 'debug']);
    child.stderr?.pause();
    // Each connection logs 300 bytes.
    for (let round = 0; round < 12; round++) {
      const sockets = Array.from({ length: 100 }, () => connectTo(port, '127.0.0.1').end().resume());
      await Promise.all(sockets.map((socket) => once(socket, 'close')));
    }
    expect(await statusOfPut(at)).toBe(0);
  });

  test('and keeps writing its files when idle connections exceed its descriptors', async () => {
    const { port, at, log } = await serve(['--data-dir', join(folder, 'few')], 'pipe', 'ulimit -n 128');
    const client = await connect({ endpoints: [at], attemptMs: 30_000 });
    onTestFinished(() => client.close());
    const session = client.session({ timeoutMs: 60_000 });
    await session.put('k', 'v');
    const leaked = Array.from({ length: 200 }, () => connectTo(port, '127.0.0.1').on('error', () => undefined));
    await expect.poll(log, PATIENT).toContain('ulimit -n');
    // The log needs a new file after 16 MiB.
    for (let n = 0; n < 20; n++) await session.put(`k${n}`, 'x'.repeat(1_000_000));
    for (const socket of leaked) socket.destroy();
    await expect.poll(() => statusOfPut(at), PATIENT).toBe(0);
  });
});

test('an idle link of servers with TLS stops pulling once a period', async () => {
  const certs = join(folder, 'link-certs');
  await run(['certs', 'init', certs, '--replicas', 'a,b']);
  const options = ['--tls-cert', certs, '--anti-entropy', '5ms', '--heartbeat', '100ms'];
  const hub = await serve(options);
  const { child } = await serve([...options, '--id', 'b', '--peer', `a=${hub.at}`, '--metrics-port', '0']);
  const [line] = await once(child.stdout as Readable, 'data');
  const count = async (series: string): Promise<number> => {
    const page = await (await fetch(`http://127.0.0.1:${JSON.parse(`${line}`).metricsPort}/metrics`)).text();
    return Number(new RegExp(`^${series}\\S* (\\d+)`, 'm').exec(page)?.[1] ?? 0);
  };
  const heartbeats = (): Promise<number> => count('barista_calls_total\\S*method="news"');
  await expect.poll(heartbeats, PATIENT).toBeGreaterThanOrEqual(5);
  const before = await count('barista_peer_pulls_total');
  expect(before).toBeGreaterThan(0);
  // These heartbeats span 300 periods.
  await expect.poll(heartbeats, PATIENT).toBeGreaterThanOrEqual((await heartbeats()) + 15);
  expect((await count('barista_peer_pulls_total')) - before).toBeLessThan(20);
});

describe('a file beyond its limit is refused', () => {
  const large = join(folder, 'large');
  writeFileSync(large, '');
  truncateSync(large, 2 ** 33);
  const SERVER = ['server', '--id', 'a', '--in-memory'];

  describe.each([large, '/dev/zero'])('%#', (file) => {
    test.each([
      [[...SERVER, '--config']],
      [[...SERVER, '--tls-cert']],
      [[...SERVER, '--procedures']],
      [['get', 'k', '--tls-ca']],
    ])('%j', async (words) => {
      const child = spawn(process.execPath, [CLI, ...words, file], { stdio: ['ignore', 'ignore', 'pipe'] });
      onTestFinished(() => void child.kill('SIGKILL'));
      const [output, [status]] = await Promise.all([child.stderr.toArray(), once(child, 'exit')]);
      expect([status, output.join('')]).toEqual([2, expect.stringContaining('ERR_OPTION')]);
    });
  });

  test('a script without any line end is not read for ever', async () => {
    const { exitCode, stderr } = await start(['master', '/dev/zero'], { encoding: 'utf8' });
    expect([exitCode, stderr]).toEqual([1, expect.stringContaining('ERR_SYNTAX')]);
  });
});
