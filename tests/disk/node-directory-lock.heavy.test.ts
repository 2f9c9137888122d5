import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { lockDirectory } from '../../src/disk/node/directory-lock.js';
import { hasTool } from '../support/tools.js';

const MODULE = new URL('../../dist/src/disk/node/directory-lock.js', import.meta.url).href;

let path: string;
const children = new Set<ChildProcess>();
beforeEach(() => {
  path = mkdtempSync(join(tmpdir(), 'barista-lock-'));
});
afterEach(() => {
  for (const child of children) child.kill('SIGKILL');
  children.clear();
  rmSync(path, { recursive: true, force: true });
});

/** Runs a program that has `lockDirectory` and the `path` to lock. */
function run(program: string, through: readonly string[] = []): ChildProcess {
  const source = `import * as fs from 'node:fs';
    import { lockDirectory } from ${JSON.stringify(MODULE)};
    const path = ${JSON.stringify(path)};
    ${program}`;
  const [command = '', ...args] = [...through, process.execPath, '--input-type=module', '-e', source];
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  children.add(child);
  return child;
}

/** A process that holds the lock until it is killed. */
async function holder(): Promise<ChildProcess> {
  const child = run(`lockDirectory(path); console.log('locked'); process.stdin.resume();`);
  await once(child.stdout as NodeJS.EventEmitter, 'data');
  return child;
}

/** Without the file that the system locks, which stays. */
function lockFiles(): string[] {
  return readdirSync(path)
    .filter((name) => name !== 'lock')
    .sort();
}

/**
 * A running process, and a lock in the format of earlier versions that names it as the holder, modified by `change`.
 */
async function earlierHolder(change: object = {}): Promise<ChildProcess> {
  const child = run(`console.log('runs'); process.stdin.resume();`);
  await once(child.stdout as NodeJS.EventEmitter, 'data');
  const stat = readFileSync(`/proc/${child.pid}/stat`, 'utf8');
  const startTime = stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19];
  const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  writeFileSync(join(path, 'lock.1'), JSON.stringify({ pid: child.pid, startTime, bootId, ...change }));
  return child;
}

const locked = (message: string) => expect.objectContaining({ code: 'ERR_LOCKED', message });

describe('the lock of a directory', () => {
  test('has one holder at a time, and is available after release', () => {
    for (let round = 1; round <= 3; round++) {
      const lock = lockDirectory(path);
      expect(() => lockDirectory(path)).toThrow(locked(`${path} is locked by this process`));
      expect(() => lockDirectory(path)).toThrow(
        expect.objectContaining({ advice: expect.stringContaining('close it') }),
      );
      expect(lockFiles()).toEqual([`lock.${round}`]);
      lock.release();
    }
    expect(lockFiles()).toEqual(['lock.3']);
  });

  test('names the process that holds it', async () => {
    const child = await holder();
    expect(() => lockDirectory(path)).toThrow(locked(`${path} is locked by process ${child.pid}`));
    child.kill('SIGSTOP');
    expect(() => lockDirectory(path)).toThrow(expect.objectContaining({ code: 'ERR_LOCKED' }));
  });

  test('is free when its process was killed', async () => {
    const child = await holder();
    child.kill('SIGKILL');
    await once(child, 'exit');
    const lock = lockDirectory(path);
    expect(lockFiles()).toEqual(['lock.2']);
    expect(() => lockDirectory(path)).toThrow(expect.objectContaining({ code: 'ERR_LOCKED' }));
    lock.release();
  });

  test('is free when its process exited without releasing it', async () => {
    await once(run('lockDirectory(path);'), 'exit');
    lockDirectory(path).release();
  });

  test.runIf(process.platform === 'linux')('is respected while a running earlier version holds it', async () => {
    const child = await earlierHolder();
    expect(() => lockDirectory(path)).toThrow(locked(`${path} is locked by process ${child.pid}`));
    child.kill('SIGKILL');
    await once(child, 'exit');
    lockDirectory(path).release();
  });

  test.runIf(process.platform === 'linux')('of an earlier version is free when its pid was reused', async () => {
    const child = await earlierHolder({ startTime: '1' });
    lockDirectory(path).release();
    child.kill('SIGKILL');
  });

  test.runIf(process.platform === 'linux')('of an earlier version is free after a reboot', async () => {
    const child = await earlierHolder({ bootId: '00000000-0000-0000-0000-000000000000' });
    lockDirectory(path).release();
    child.kill('SIGKILL');
  });

  test('shows its holder to earlier versions until it is released', () => {
    const lock = lockDirectory(path);
    const text = (): string => readFileSync(join(path, lockFiles()[0] as string), 'utf8');
    expect(JSON.parse(text())).toMatchObject({ pid: process.pid, inode: `${statSync(join(path, 'lock.1')).ino}` });
    lock.release();
    expect(text()).toBe('released\n');
  });

  test('is released when the thread that took it exits', async () => {
    const source = `import('node:worker_threads').then(async ({ parentPort }) => {
      const { lockDirectory } = await import(${JSON.stringify(MODULE)});
      lockDirectory(${JSON.stringify(path)});
      parentPort.postMessage('locked');
      setInterval(() => undefined, 1_000);
    });`;
    const worker = new Worker(source, { eval: true });
    await once(worker, 'message');
    expect(() => lockDirectory(path)).toThrow(locked(`${path} is locked by this process`));
    await worker.terminate();
    lockDirectory(path).release();
  });

  const unshare = ['--pid', '--fork', '--mount-proc'];
  const hasNamespaces =
    process.platform === 'linux' &&
    hasTool(spawnSync('unshare', [...unshare, 'true']).status === 0, 'unshare, and permission to create namespaces');
  test.runIf(hasNamespaces)('is seen from a container with its own pids, and free when that was killed', async () => {
    const child = run(`lockDirectory(path); console.log('locked'); process.stdin.resume();`, [
      'unshare',
      ...unshare,
      '--kill-child',
    ]);
    await once(child.stdout as NodeJS.EventEmitter, 'data');
    expect(() => lockDirectory(path)).toThrow(locked(`${path} is locked by another container or thread`));
    const other = run(`try { lockDirectory(path); } catch (error) { console.log(error.code); }`, [
      'unshare',
      ...unshare,
    ]);
    expect(`${(await once(other.stdout as NodeJS.EventEmitter, 'data'))[0]}`).toBe('ERR_LOCKED\n');
    child.kill('SIGKILL');
    await once(child, 'close');
    lockDirectory(path).release();
  });

  test.each(['', '{', 'null', '[]', '{"pid":-1}', '{"pid":"x"}', '\0\0\0\0'])(
    'is free when its file contains %j',
    (text) => {
      writeFileSync(join(path, 'lock.41'), text);
      lockDirectory(path).release();
      expect(lockFiles()).toEqual(['lock.42']);
    },
  );

  test('cleans up after processes that died while acquiring it', async () => {
    const gone = run('');
    await once(gone, 'exit');
    writeFileSync(join(path, `lock-${gone.pid}-0.new`), '');
    writeFileSync(join(path, 'lock.1'), 'released\n');
    lockDirectory(path).release();
    expect(lockFiles()).toEqual(['lock.2']);
  });

  test('says why a directory cannot be locked', () => {
    expect(() => lockDirectory(join(path, 'absent'))).toThrow(
      expect.objectContaining({
        code: 'ERR_STORAGE',
        message: `cannot lock ${join(path, 'absent')}: no such file or directory`,
      }),
    );
  });

  test('never has two holders, however many processes acquire it, release it and die with it', async () => {
    const WINS = 50;
    const program = `
      const isGuard = (name) => {
        try {
          return fs.readlinkSync('/proc/self/fd/' + name) === path + '/lock';
        } catch {
          return false;
        }
      };
      let won = 0;
      while (won < ${WINS}) {
        let lock;
        try {
          lock = lockDirectory(path);
        } catch (error) {
          if (error.code !== 'ERR_LOCKED') throw error;
          continue;
        }
        fs.closeSync(fs.openSync(path + '/held', 'wx'));
        fs.unlinkSync(path + '/held');
        won += 1;
        // Every other time as if this process had been killed.
        const guard = won % 2 === 0 || process.platform !== 'linux' ? undefined : fs.readdirSync('/proc/self/fd').find(isGuard);
        if (guard === undefined) lock.release();
        else fs.closeSync(Number(guard));
      }
      console.log(won);`;
    const racers = [1, 2, 3, 4].map(() => run(program));
    const results = await Promise.all(
      racers.map(async (child) => {
        let output = '';
        child.stdout?.on('data', (data: Buffer) => {
          output += data.toString();
        });
        const [code] = (await once(child, 'close')) as [number];
        return { code, won: Number(output) };
      }),
    );
    expect(results).toEqual(racers.map(() => ({ code: 0, won: WINS })));
    lockDirectory(path).release();
  });
});
