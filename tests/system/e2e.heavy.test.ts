import { on, once } from 'node:events';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { execa } from 'execa';
import { afterEach, describe, expect, test } from 'vitest';
import { replicaHere } from '../cli/here.js';
import { CLI } from '../support/barista.js';
import { freePort } from '../support/ports.js';
import { eventually, isRunning, processesWith } from './processes/process-table.js';

/* The command line as a user sees it: real masters, real replicas, signals, pipes and ports. */

const PATIENCE_MS = 60_000;

type Master = ReturnType<typeof spawnMaster>;

const started = new Set<Master>();

afterEach(async () => {
  for (const master of started) master.kill('SIGKILL');
  await Promise.all(started);
  started.clear();
});

function spawnMaster(args: readonly string[]) {
  return execa(process.execPath, [CLI, 'master', ...args], { reject: false, stdin: 'pipe' });
}

function startMaster(...args: readonly string[]): { readonly master: Master; readonly lines: Lines } {
  const master = spawnMaster(args);
  started.add(master);
  return { master, lines: linesOf(master.stdout) };
}

function say(master: Master, ...lines: readonly string[]): void {
  master.stdin.write(`${lines.join('\n')}\n`);
}

type Lines = AsyncIterator<string[], undefined>;

/** Buffers the lines, since several may arrive in one chunk. */
function linesOf(input: Readable): Lines {
  return on(createInterface({ input }), 'line', { signal: AbortSignal.timeout(2 * PATIENCE_MS) });
}

async function nextLine(lines: Lines): Promise<string | undefined> {
  const [line] = (await lines.next()).value ?? [];
  return line;
}

/** The replica processes of a master, in the order they were started. */
function replicasOf(master: Master): readonly number[] {
  return processesWith(`--lifeline --run-id ${master.pid}-`).toSorted((a, b) => a - b);
}

/** The replica of that id. */
function replicaOf(master: Master, id: string): number {
  const [pid] = replicasOf(master).filter((replica) => processesWith(` --id ${id} `).includes(replica));
  if (pid === undefined) throw new Error(`no replica ${id}`);
  return pid;
}

async function untilGone(pids: readonly number[]): Promise<void> {
  await eventually(`${pids.join(', ')} are gone`, () => !pids.some(isRunning));
}

describe('a master', () => {
  test('answers each line before it is given the next', async () => {
    const { master, lines } = startMaster();
    say(master, 'joinServer 1', 'joinClient c 1', 'get c k');
    expect(await nextLine(lines)).toBe('k:ERR_KEY');
    say(master, 'put c k v', 'get c k');
    expect(await nextLine(lines)).toBe('k:v');
    say(master, 'done');
    expect((await master).exitCode).toBe(0);
  });

  for (const [signal, status] of [
    ['SIGINT', 130],
    ['SIGTERM', 143],
    ['SIGHUP', 129],
  ] as const) {
    test(`stops its replicas on ${signal}`, async () => {
      const { master, lines } = startMaster();
      say(master, 'joinServer 1', 'printMembers 1');
      await nextLine(lines);
      const replicas = replicasOf(master);
      expect(replicas).toHaveLength(1);
      master.kill(signal);
      expect((await master).exitCode).toBe(status);
      await untilGone(replicas);
    });
  }

  test('exits quietly on a broken pipe', async () => {
    const { master, lines } = startMaster();
    say(master, 'joinServer 1', 'joinClient c 1', 'get c k');
    await nextLine(lines);
    const replicas = replicasOf(master);
    master.stdout.destroy();
    say(master, 'get c k', 'sleep 50', 'get c k', 'sleep 50', 'get c k');
    const { exitCode, stderr } = await master;
    expect([exitCode, stderr]).toEqual([141, '']);
    await untilGone(replicas);
  });

  test('reports a replica that was killed externally, and continues with the others', async () => {
    const { master, lines } = startMaster();
    say(master, 'joinServer 1', 'joinServer 2', 'joinServer 3', 'joinClient c 1', 'put c k v', 'stabilize', 'get c k');
    expect(await nextLine(lines)).toBe('k:v');
    const second = replicaOf(master, '2');
    process.kill(second, 'SIGKILL');
    await untilGone([second]);
    await delay(200);
    say(master, 'put c k w', 'stabilize', 'printStore 3', 'printStore 2', 'joinServer 2', 'stabilize', 'printStore 2');
    expect(await nextLine(lines)).toBe('k:w');
    expect(await nextLine(lines)).toBe('k:w');
    master.stdin.end();
    const { exitCode, stderr } = await master;
    expect(exitCode).toBe(1);
    expect(stderr).toMatch(/^barista: ERR_DIED: replica 2 was terminated by SIGKILL/m);
    expect(stderr).toMatch(/^line 11: ERR_DIED/m);
  });

  test('names a server that does not answer as the script does', async () => {
    const { master } = startMaster('--timeout', '100ms');
    say(master, 'joinServer bar', 'joinClient ana bar', 'pause bar', 'put ana k v');
    master.stdin.end();
    expect((await master).stderr).toContain('server bar did not respond to put');
  });

  test('a replica that hangs unexpectedly delays the others by at most the pull timeout', async () => {
    const { master, lines } = startMaster('--timeout', '2s');
    say(master, 'joinServer 1', 'joinServer 2', 'joinServer 3', 'joinClient c 1', 'put c k v', 'get c k');
    await nextLine(lines);
    const second = replicaOf(master, '2');
    process.kill(second, 'SIGSTOP');
    say(master, 'stabilize', 'printStore 3');
    expect(await nextLine(lines)).toBe('k:v');
    master.stdin.end();
    const { exitCode, stderr } = await master;
    expect(exitCode).toBe(1);
    expect(stderr).toMatch(/^line 7: ERR_TIMEOUT: .*replica 2/m);
    await untilGone([second]);
  });

  test.each([
    ['a read', '1', [], ['get c k']],
    ['a write', '1', ['createConnection c 2'], ['put c k w', 'put c k v', 'printStore 1']],
    ['the source of a pull', '1', [], ['sync 1 2', 'printStore 2']],
    ['stabilize', '2', [], ['stabilize', 'printStore 2']],
    ["a group's leader", '2', ['initGroup 2 1'], ['putAgreed c k v', 'getAgreed c k']],
    ['a device', '1', ['joinDevice d 1 j'], ['follow d k', 'get d k']],
  ])('by default, a stalled replica does not change the output: %s', async (_, id, before, commands) => {
    const { master, lines } = startMaster('--web');
    say(master, 'joinServers 1 2', 'joinClient c 1', ...before, 'put c k v', 'get c k');
    await nextLine(lines);
    const stalled = replicaOf(master, id);
    process.kill(stalled, 'SIGSTOP');
    say(master, ...commands);
    await delay(5_500);
    process.kill(stalled, 'SIGCONT');
    expect(await nextLine(lines)).toBe('k:v');
    master.stdin.end();
    expect(await master).toMatchObject({ exitCode: 0, stderr: expect.not.stringMatching(/^line /m) });
  });

  test('gives out ports from the base port, and names the one that is taken', async () => {
    const foreign = createServer().listen(0, '127.0.0.1');
    await once(foreign, 'listening');
    const address = foreign.address();
    if (address === null || typeof address === 'string') throw new Error('a port');
    const { master } = startMaster('--base-port', String(address.port));
    say(master, 'joinServer 1', 'done');
    const { exitCode, stderr } = await master;
    foreign.close();
    expect(exitCode).toBe(1);
    expect(stderr).toMatch(`line 1: ERR_PORT_IN_USE: replica 1 did not start: port ${address.port} is in use`);
    expect(stderr).toMatch('cleanup-ports.sh');
  });

  test('lets the later write by the wall clock win with the hybrid clock', async () => {
    const script = [
      ...['joinServer 1', 'joinServer 2', 'joinClient a 1', 'joinClient b 2', 'breakConnection 1 2'],
      ...['put b k earlier', 'put b other x', 'put b more y', 'sleep 20', 'put a k later'],
      ...['createConnection 1 2', 'stabilize', 'get a k', 'get b k'],
    ];
    const { stdout } = await execa(process.execPath, [CLI, 'master', '--clock', 'hybrid'], {
      input: script.join('\n'),
    });
    expect(stdout).toBe('k:later\nk:later');
    const logical = await execa(process.execPath, [CLI, 'master', '--world', 'simulated'], {
      input: script.join('\n'),
    });
    expect(logical.stdout).toBe('k:earlier\nk:earlier');
  });
});

describe('a server', () => {
  test('prints where it listens, serves, and exits on SIGTERM', async () => {
    const server = execa(process.execPath, [CLI, 'server', '--id', 'till-7', '--in-memory'], { reject: false });
    const line = await nextLine(linesOf(server.stdout));
    expect(JSON.parse(line ?? '')).toMatchObject({ event: 'listening', host: '127.0.0.1', pid: server.pid });
    server.kill('SIGTERM');
    expect((await server).exitCode).toBe(0);
  });

  test('says why it cannot start', async () => {
    const foreign = createServer().listen(0, '127.0.0.1');
    await once(foreign, 'listening');
    const address = foreign.address();
    const port = address !== null && typeof address === 'object' ? address.port : 0;
    const { stdout, stderr, exitCode } = await execa(
      process.execPath,
      [CLI, 'server', '--id', '1', '--in-memory', '--port', `${port}`],
      {
        reject: false,
      },
    );
    foreign.close();
    expect(exitCode).toBe(1);
    expect(JSON.parse(stdout)).toMatchObject({ event: 'failed', code: 'ERR_PORT_IN_USE' });
    expect(stderr).toMatch(`ERR_PORT_IN_USE: 127.0.0.1:${port} is in use`);
  });

  test.each([
    ['that are told of each other', ['a', 'b']],
    ['of which one is told of the other', ['b']],
  ])('two servers %s exchange writes, however long the period', async (_which, told) => {
    const { ReplicaConnection } = await import('../../src/rpc/client.js');
    const { Client } = await import('../../src/client/client.js');
    const { Session } = await import('../../src/kv/core/sessions/session.js');
    const [a, b] = [await freePort(), await freePort()];
    const start = (id: string, port: number, peer: string) =>
      replicaHere([
        ...['--id', id, '--port', `${port}`, '--anti-entropy', '1h'],
        ...(told.includes(id) ? ['--peer', peer] : []),
      ]);
    const servers = await Promise.all([start('a', a, `b=127.0.0.1:${b}`), start('b', b, `a=127.0.0.1:${a}`)]);
    try {
      const client = (name: string, id: string, port: number): InstanceType<typeof Client> => {
        const made = new Client(new Session(name as never), 5_000);
        made.attach(id as never, new ReplicaConnection({ address: { host: '127.0.0.1', port } }));
        return made;
      };
      const [writer, reader] = [client('w', 'a', a), client('r', 'b', b)];
      await writer.put('k', new TextEncoder().encode('v'));
      for (let waited = 0; (await reader.get('k')).kind === 'absent'; waited += 50) {
        expect(waited).toBeLessThan(PATIENCE_MS);
        await delay(50);
      }
      expect(await reader.get('k')).toMatchObject({ kind: 'found' });
      writer.close();
      reader.close();
    } finally {
      await Promise.all(servers.map(({ end }) => end()));
    }
  });

  test('takes no write of a session further ahead of the wall clock than --max-drift, unless it is off', async () => {
    const { ReplicaConnection } = await import('../../src/rpc/client.js');
    const codes: string[] = [];
    for (const maxDrift of ['1m', 'off']) {
      const { at, end } = await replicaHere(['--id', 'till-7', '--max-drift', maxDrift]);
      const connection = new ReplicaConnection({ address: { host: '127.0.0.1', port: Number(at.split(':')[1]) } });
      const after = (Date.now() + 120_000) * 2048;
      const operation = { kind: 'delete' } as const;
      await new Promise<void>((resolve) => {
        connection.write(
          { client: 'c' as never, clientTime: 1, key: 'k', operation, after, needs: null },
          5_000,
          (reply) => {
            codes.push(reply.ok ? reply.value.kind : reply.error.code);
            resolve();
          },
        );
      });
      connection.close();
      await end();
    }
    expect(codes).toEqual(['ERR_CLOCK_DRIFT', 'accepted']);
  });
});
