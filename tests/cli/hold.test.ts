import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Job } from '../../src/cli/group/job.js';
import { JobProcesses } from '../../src/cli/group/job-processes.js';

test('a child of the shell that has missed the signal is terminated', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-job-'));
  const job = new Job('sleep 1000 & touch "$FOLDER/begun"; wait', { FOLDER: folder }, () => 60_000);
  onTestFinished(() => {
    vi.restoreAllMocks();
    job.kill();
    rmSync(folder, { recursive: true });
  });
  await expect.poll(() => existsSync(join(folder, 'begun')), { timeout: 30_000 }).toBe(true);
  // Only the shell is found, and gets the first signal.
  const [kill, { list }] = [process.kill.bind(process), JobProcesses.prototype];
  vi.spyOn(JobProcesses.prototype, 'list').mockImplementationOnce(function () {
    return list.call(this).filter(({ pid, group }) => Math.abs(pid) === group);
  });
  vi.spyOn(process, 'kill').mockImplementationOnce((group, signal) => kill(-group, signal));
  job.stop();
  expect(await job.ended).toBe(1);
});
