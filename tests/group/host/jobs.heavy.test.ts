import { existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { CLI } from '../../support/barista.js';
import { Servers } from './servers.js';

/* Jobs under `barista tree create --while`. */

const SOON = { timeout: 60_000 };
/** Notes SIGTERM, and works on until it is released or its folder is gone. */
const JOB = `trap 'echo >> terminated' TERM; trap '' HUP
echo $$ > new; mv new pid
while [ -e pid ] && [ ! -e released ]; do sleep 0.2; done`;
const CLOSING = "bash -c 'exec sh job.sh 37>&- >/dev/null 2>&1'";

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

async function hold(command, atTerminal = false, at = servers.at) {
  const cwd = mkdtempSync(join(servers.folder, 'job-'));
  const path = `/${basename(cwd)}`;
  writeFileSync(join(cwd, 'job.sh'), JOB);
  const line = `echo $$ > holder; exec "$NODE" "$CLI" tree create ${path} --while "$JOB" --timeout 30s --at ${at}`;
  const options = { cwd, reject: false, all: true, env: { NODE: process.execPath, CLI, JOB: command } };
  const exited = atTerminal
    ? execa('script', ['-qec', line, '/dev/null'], options)
    : execa('sh', ['-c', line], options);
  const has = (name) => existsSync(join(cwd, name));
  await expect.poll(() => has('pid'), SOON).toBe(true);
  const [holder, pid] = ['holder', 'pid'].map((name) => Number(readFileSync(join(cwd, name), 'utf8')));
  return {
    path,
    pid,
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
  ['that keeps only the descriptor', 'env -i setsid -f sh job.sh >/dev/null 2>&1; exit 7'],
  ['that keeps only the output', "setsid -f bash -c 'exec sh job.sh 37>&-'; exit 7"],
  ['that keeps only the process group', `${CLOSING} & exit 7`],
  ['at a terminal', 'sh job.sh & exit 7', true],
])('the lock is kept for a process %s', async ([, command, atTerminal]) => {
  const job = await hold(command, atTerminal);
  await pause(500);
  expect(await job.isHeld()).toBe(true);
  job.release();
  expect((await job.exited).exitCode).toBe(7);
  expect(await job.isHeld()).toBe(false);
});

test.for([false, true])('a daemon neither keeps the lock, nor is stopped (at a terminal: %s)', async (atTerminal) => {
  const job = await hold(`setsid -f ${CLOSING}; exit 7`, atTerminal);
  expect((await job.exited).exitCode).toBe(7);
  expect([await job.isHeld(), job.isRunning(), job.isTerminated()]).toEqual([false, true, false]);
  job.release();
});

test('the holder names the processes that it waits for', async () => {
  const job = await hold('setsid sh job.sh &');
  let said = '';
  job.exited.stderr.on('data', (text) => (said += text));
  await expect.poll(() => said, SOON).toContain(`sh (${job.pid})`);
  job.release();
  await job.exited;
});

test('jobs outlive the silence of each member of three', async () => {
  const three = new Servers('jobs', ['a', 'b', 'c']);
  onTestFinished(() => three.end());
  await three.start();
  await three.found();
  const jobs = [];
  for (let n = 0; n < 4; n++) jobs.push(await hold('sh job.sh', false, three.at));

  for (const { child } of three.running.values()) {
    child.kill('SIGSTOP');
    await pause(11_000);
    child.kill('SIGCONT');
    await pause(2_000);
  }
  for (const job of jobs) job.release();
  for (const job of jobs) expect(await job.exited).toMatchObject({ exitCode: 0, all: '' });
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
