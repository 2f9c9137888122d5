import { once } from 'node:events';
import { chmodSync, copyFileSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createWebServer } from 'node:http';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { type Actions, runProgram } from '../../../src/cli/program.js';
import { CLI } from '../../support/barista.js';
import { isLong, onlyLong } from '../../support/length.js';

/*
 * The complete output for invalid input. Each line of wrong-input.txt is a shell command, run in a folder with the
 * files made below; wrong-input.out has it with its output and exit status. wrong-script.txt is a script for `barista
 * master`. `npm run golden` regenerates the output; review it line by line, as the user who typed the command would.
 */

const file = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const AT_ONCE = 3;

const tmp = mkdtempSync(join(tmpdir(), 'barista-answers-'));
const folder = join(tmp, 'here');
const replicas: ReturnType<typeof startReplica>[] = [];
const listeners: Server[] = [];
const env: Record<string, string> = { PATH: `${tmp}/bin:${process.env['PATH']}`, NOBODY: '127.0.0.1:1' };

function startReplica(id: string, ...options: readonly string[]) {
  const words = ['server', '--id', id, '--incarnation', '1', '--clock', 'logical', '--lifeline', ...options];
  return execa(process.execPath, [CLI, ...words], { reject: false, stdin: 'pipe', cwd: folder });
}

async function replica(id: string, ...options: readonly string[]): Promise<string> {
  const started = startReplica(id, ...options);
  replicas.push(started);
  const [line] = (await once(createInterface({ input: started.stdout }), 'line')) as [string];
  return `127.0.0.1:${(JSON.parse(line) as AddressInfo).port}`;
}

async function listening(server: Server): Promise<string> {
  listeners.push(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function typed(line: string) {
  return execa('sh', ['-c', `exec 2>&1\n${line}`], {
    cwd: folder,
    env,
    all: true,
    reject: false,
    stdin: 'ignore',
    timeout: 60_000,
  });
}

/**
 * Invalid arguments are handled in process, since starting one would take as long as all the rest. Null if the command
 * starts its work.
 */
async function refused(line: string) {
  if (!/^barista [\w .,:/@#-]*$/.test(line)) return null;
  let all = '';
  let isRefused = true;
  const begin = async (): Promise<number> => {
    isRefused = false;
    return 0;
  };
  const exitCode = await runProgram(
    line.split(' ').slice(1),
    {
      master: begin,
      server: begin,
      cluster: begin,
      certs: begin,
      repair: begin,
      sim: begin,
      check: begin,
      client: begin,
    } as Actions,
    { out: (text) => (all += text), error: (text) => (all += text) },
  );
  return isRefused ? { all: all.trimEnd(), exitCode } : null;
}

beforeAll(async () => {
  mkdirSync(join(tmp, 'bin'));
  mkdirSync(folder);
  const command = join(tmp, 'bin/barista');
  writeFileSync(command, `#!/bin/sh\nexec "${process.execPath}" "${CLI}" "$@"\n`);
  chmodSync(command, 0o755);
  const write = (name: string, bytes: string | Uint8Array): void => writeFileSync(join(folder, name), bytes);
  write('notes.txt', 'two espressos\nthree ristretti\n');
  write('empty.txt', '');
  write('latin1.txt', Buffer.from('put k caf\xe9\n', 'latin1'));
  write('big.bin', new Uint8Array(2_000_000));
  write('one.txt', 'joinServer 1\n');
  copyFileSync(file('wrong-script.txt'), join(folder, 'script.txt'));
  if (!isLong) return;

  for (const certificates of ['certs', 'others']) {
    const { exitCode, all } = await typed(`barista certs init ${certificates} --replicas s1 --users ann`);
    expect(exitCode, all).toBe(0);
  }
  const [at, other, lone, secure, member] = await Promise.all([
    replica('s1'),
    replica('s1', '--cluster', 'other'),
    replica('lone'),
    replica('s1', '--tls-cert', 'certs/replica-s1.crt'),
    replica('s1', '--group', 'shop'),
  ]);
  Object.assign(env, { BARISTA_AT: at, PORT: at.split(':')[1], OTHER: other, LONE: lone, LONG: 'k'.repeat(5_000) });
  Object.assign(env, { SECURE: secure, MEMBER: member });
  vi.stubEnv('BARISTA_AT', at);
  env['SILENT'] = await listening(createServer());
  env['WEB'] = await listening(createWebServer((_, response) => response.end('hello')));
  const kept = startReplica('kept', '--data-dir', 'stopped');
  await once(createInterface({ input: kept.stdout }), 'line');
  kept.kill('SIGTERM');
  await kept;
  cpSync(join(folder, 'stopped'), join(folder, 'copy'), { recursive: true });
  await replica('disk', '--data-dir', 'in-use');
  for (const line of [
    'barista put word espresso',
    'barista increment counter',
    'barista export good.bundle',
    'barista put k v',
    'barista export later.bundle --since good.bundle',
  ]) {
    const { exitCode, all } = await typed(line);
    expect(exitCode, `${line}: ${all}`).toBe(0);
  }
  write('cut.bundle', readFileSync(join(folder, 'later.bundle')).subarray(0, -10));
});

afterAll(async () => {
  vi.unstubAllEnvs();
  for (const server of listeners) server.close();
  for (const started of replicas) started.kill('SIGKILL');
  await Promise.all(replicas);
  rmSync(tmp, { recursive: true, force: true });
});

/**
 * Masks what varies between runs. Where a bundle is truncated depends on the length of its numbers, which depend on the
 * time.
 */
function steady(text: string): string {
  return text
    .replaceAll(tmp, '/tmp')
    .replace(/127\.0\.0\.1:\d{4,5}\b/g, '127.0.0.1:PORT')
    .replace(/\b(pid|process) \d+/g, '$1 PID')
    .replace(/\d+@s1#1/g, 'TIME@s1#1')
    .replace(/after \d+ ms/g, 'after MS ms')
    .replace(/at byte \d+: it is truncated/g, 'at byte N: it is truncated')
    .replace(/\/\d+-[0-9a-f]{12}\//g, '/RUN/')
    .replace(/Node.js v[\d.]+/g, 'Node.js VERSION');
}

onlyLong('invalid input gets the expected error messages', async () => {
  const lines = readFileSync(file('wrong-input.txt'), 'utf8').trimEnd().split('\n');
  const answers: string[] = [];
  /**
   * By data directory, the last command that named it. The next one waits, since a directory serves one process. So
   * does a command that changes or prints links or permissions.
   */
  const directories = new Map<string, Promise<unknown>>();
  let next = 0;
  const answering = async (): Promise<void> => {
    for (let i = next++; i < lines.length; i = next++) {
      const line = lines[i] as string;
      if (!line.startsWith('barista') && !line.startsWith('BARISTA')) {
        answers[i] = line;
        continue;
      }
      const directory = /--data-dir \S+|link\b|\$SECURE/.exec(line)?.[0] ?? `line ${i}`;
      const before = directories.get(directory);
      const answer = (async () => {
        await before;
        return (await refused(line)) ?? (await typed(line));
      })();
      directories.set(directory, answer);
      const { all, exitCode } = await answer;
      answers[i] = steady(`$ ${line}\n${all}\n[${exitCode}]\n`);
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, answering));
  await expect(`${answers.join('\n')}\n`).toMatchFileSnapshot(file('wrong-input.out'));
});

test('an invalid script gets the expected error messages', async () => {
  const { all } = await typed('barista master script.txt');
  await expect(`${steady(all ?? '')}\n`).toMatchFileSnapshot(file('wrong-script.out'));
});
