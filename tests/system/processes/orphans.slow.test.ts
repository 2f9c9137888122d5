import { spawn } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { BARISTA, misbehaving } from './fixture-commands.js';
import { killAll, type MasterOptions, startMaster } from './master-fixture.js';
import { eventually, isRunning, processesWith } from './process-table.js';
import { useTestRun } from './test-run.js';

const current = useTestRun();

/** Neither replicas nor a watchdog nor a record. */
async function expectNothingLeftOf(runId: string): Promise<void> {
  await eventually(`nothing of run ${runId} is left`, () => processesWith(runId).length === 0);
  await eventually('its record is removed', () => records().length === 0);
}

function records(): readonly string[] {
  return readdirSync(join(current.directory, `barista-runs-${process.getuid?.() ?? 0}`));
}

describe('nothing outlives a master that', () => {
  const masters: readonly (readonly [string, NodeJS.Signals, MasterOptions])[] = [
    ['is killed while a replica is paused', 'SIGKILL', { replicas: 2, paused: 1 }],
    ['is killed while a replica hangs', 'SIGKILL', { replicas: 1, command: misbehaving('busy') }],
    ['is terminated while a replica is paused', 'SIGTERM', { replicas: 2, paused: 1 }],
    ['crashes while a replica is paused', 'SIGSEGV', { replicas: 2, paused: 1 }],
    ['is killed before it has started a replica', 'SIGKILL', { replicas: 0 }],
  ];
  test.each(masters)('%s', async (_, signal, options) => {
    const master = await startMaster(current, options);
    expect(records()).toEqual([master.runId]);
    process.kill(master.pid, signal);
    expect(await master.exited).toBe(signal);
    await expectNothingLeftOf(master.runId);
  });

  test('is interrupted from the terminal', async () => {
    const master = await startMaster(current, { replicas: 2, paused: 1 });
    process.kill(-master.pid, 'SIGINT');
    expect(await master.exited).toBe('SIGINT');
    await expectNothingLeftOf(master.runId);
  });
});

test('replicas ignore an interrupt from the terminal that their master survives', async () => {
  const master = await startMaster(current, { replicas: 2, survivesInterrupt: true });
  process.kill(-master.pid, 'SIGINT');
  expect(await master.nextLine()).toBe('interrupted');
  // A second one, so that the first has been delivered to everyone.
  process.kill(-master.pid, 'SIGINT');
  expect(await master.nextLine()).toBe('interrupted');
  expect(master.replicas.every(isRunning)).toBe(true);
  process.kill(master.pid, 'SIGKILL');
  await expectNothingLeftOf(master.runId);
});

test('the watchdog outlives signals meant for its master', async () => {
  const master = await startMaster(current, { replicas: 1 });
  const [watchdog = 0] = master.watchdogs();
  for (const signal of ['SIGINT', 'SIGHUP', 'SIGTERM'] as const) process.kill(watchdog, signal);
  process.kill(master.pid, 'SIGKILL');
  await expectNothingLeftOf(master.runId);
});

describe('a watchdog that is killed is replaced', () => {
  test('while a replica is paused, again and again', async () => {
    const { watchdogs } = await startMaster(current, { replicas: 2, paused: 1 });
    for (let round = 0; round < 3; round++) {
      const killed = watchdogs();
      expect(killed).toHaveLength(1);
      killAll(killed);
      await eventually('another watchdog runs', () => watchdogs().some((pid) => !killed.includes(pid)));
    }
  });

  // A process that is ending takes what is written to it for a moment longer.
  test.each(['is ending', 'has ended unnoticed'])(
    'and the new one learns of a replica that is paused when it %s',
    async (when) => {
      const run = current.open();
      const replica = current.start(run);
      await replica.ready;
      const watchdogs = () => processesWith(run.id).filter((pid) => pid !== replica.pid);
      const [first] = watchdogs();
      process.kill(first, when === 'is ending' ? 'SIGSTOP' : 'SIGKILL');
      if (when !== 'is ending') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
      await replica.pause();
      if (when === 'is ending') process.kill(first, 'SIGKILL');
      await eventually('another watchdog runs', () => watchdogs().some((pid) => pid !== first));
      expect(watchdogs()).toHaveLength(1);
      // Only a watchdog that knows of the paused replica ends it.
      await run.close();
      await replica.exited;
      await expectNothingLeftOf(run.id);
    },
  );
});

test('a run that exits cleanly leaves nothing behind', async () => {
  const run = current.open();
  const replicas = ['a', 'b'].map((id) => current.start(run, { id }));
  await Promise.all(replicas.map((replica) => replica.ready));
  expect(records()).toEqual([run.id]);
  await Promise.all(replicas.map((replica) => replica.kill()));
  await run.close();
  expect(processesWith(run.id)).toEqual([]);
  expect(records()).toEqual([]);
});

test('a replica with a lifeline exits when it starts with standard input closed', async () => {
  const args = ['server', '--id', '1', '--port', '0', '--lifeline', '--run-id', '1-0'];
  const command = [...BARISTA, ...args];
  const replica = spawn('/bin/sh', ['-c', 'exec "$@" <&-', 'sh', ...command], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  current.finally(() => replica.kill('SIGKILL'));
  expect(await new Promise((resolve) => replica.on('exit', resolve))).toBe(0);
});
