import { existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { CLI } from '../../support/barista.js';
import { Servers } from './servers.js';

/* Jobs under `barista tree create --while`. */

const SOON = { timeout: 60_000 };
/** Notes SIGTERM, and works on until it is released or its folder is gone. */
const JOB = `trap 'echo >> terminated' TERM; trap '' HUP
echo $$ > new; mv new pid
while [ -e pid ] && [ ! -e released ]; do sleep 0.2; done`;

const servers = new Servers('jobs', ['a']);
let client = null;

beforeAll(async () => {
  await servers.start();
  await servers.found();
  client = await connect({ endpoints: [servers.at] });
});

afterAll(async () => {
  await client?.close();
  await servers.end();
});

async function hold(command, atTerminal = false) {
  const cwd = mkdtempSync(join(servers.folder, 'job-'));
  const path = `/${basename(cwd)}`;
  writeFileSync(join(cwd, 'job.sh'), JOB);
  const line = `echo $$ > holder; exec "$NODE" "$CLI" tree create ${path} --while "$JOB" --timeout 30s --at ${servers.at}`;
  const options = { cwd, reject: false, all: true, env: { NODE: process.execPath, CLI, JOB: command } };
  const exited = atTerminal
    ? execa('script', ['-qec', line, '/dev/null'], options)
    : execa('sh', ['-c', line], options);
  const has = (name) => existsSync(join(cwd, name));
  await expect.poll(() => has('pid'), SOON).toBe(true);
  const [holder, pid] = ['holder', 'pid'].map((name) => Number(readFileSync(join(cwd, name), 'utf8')));
  return {
    path,
    exited,
    signal: (name) => process.kill(holder, name),
    release: () => writeFileSync(join(cwd, 'released'), ''),
    isTerminated: () => has('terminated'),
    isHeld: async () => (await client.group.tree.get(path, { timeoutMs: 60_000 })) !== undefined,
    isRunning: () => {
      try {
        return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z');
      } catch {
        return false;
      }
    },
  };
}

test.for([
  ['in the background', 'sh job.sh & exit 7'],
  ['in a session of its own', 'setsid sh job.sh & exit 7'],
  ['without its environment', 'env -i sh job.sh & exit 7'],
  ['at a terminal', 'sh job.sh & exit 7', true],
])('the lock is kept for a process %s', async ([, command, atTerminal]) => {
  const job = await hold(command, atTerminal);
  await pause(500);
  expect(await job.isHeld()).toBe(true);
  job.release();
  expect((await job.exited).exitCode).toBe(7);
  expect(await job.isHeld()).toBe(false);
});

test('a stopped job keeps its lock until it ends, or a second signal kills it', async () => {
  const jobs = [await hold('sh job.sh; true'), await hold('sh job.sh; true', true)];
  for (const job of jobs) job.signal('SIGTERM');
  for (const job of jobs) await expect.poll(job.isTerminated, SOON).toBe(true);
  // Other commands give up their shutdown after 5 seconds.
  await pause(5_500);
  for (const job of jobs) expect([job.isRunning(), await job.isHeld()]).toEqual([true, true]);
  jobs[0].release();
  jobs[1].signal('SIGTERM');
  for (const job of jobs) {
    expect((await job.exited).exitCode).toBe(143);
    expect([job.isRunning(), await job.isHeld()]).toEqual([false, false]);
  }
});

test('a job has ended when the lock of a killed or suspended holder expires', async () => {
  const killed = [await hold('sh job.sh'), await hold('setsid sh job.sh &'), await hold('sh job.sh', true)];
  const suspended = await hold('sh job.sh');
  for (const job of killed) job.signal('SIGKILL');
  suspended.signal('SIGSTOP');
  const outlives = async (job) => {
    await expect.poll(job.isHeld, { ...SOON, interval: 200 }).toBe(false);
    return job.isRunning();
  };
  const outlived = await Promise.all([...killed, suspended].map(outlives)).finally(() => suspended.signal('SIGCONT'));
  expect(outlived).toEqual([false, false, false, false]);
  for (const job of killed) expect(job.isTerminated()).toBe(true);
  expect((await suspended.exited).all).toContain('ERR_SESSION');
});

test('a job is killed when its node is removed', async () => {
  const job = await hold('sh job.sh');
  await client.group.tree.remove(job.path, { timeoutMs: 60_000 });
  expect((await job.exited).all).toContain('ERR_SESSION');
  expect(job.isRunning()).toBe(false);
});

test('a job is killed when the group does not respond', async () => {
  const job = await hold('sh job.sh');
  servers.running.get('a').child.kill('SIGSTOP');
  await expect.poll(job.isRunning, SOON).toBe(false);
  servers.running.get('a').child.kill('SIGCONT');
  expect((await job.exited).all).toContain('ERR_SESSION');
});
