import { expect, test, vi } from 'vitest';
import { Job } from '../../src/cli/group/hold-run.js';

test('a child of the shell that outlives its command is terminated', async () => {
  const kill = process.kill.bind(process);
  // Only the shell gets the first signal.
  const killing = vi.spyOn(process, 'kill').mockImplementationOnce((group, signal) => kill(-group, signal));
  const job = new Job('sleep 1000; true', {});
  job.stop();
  await job.ended;
  const [[group]] = killing.mock.calls;
  expect(group).toBeLessThan(0);
  expect(killing.mock.calls).toEqual([
    [group, 'SIGTERM'],
    [group, 'SIGTERM'],
  ]);
  killing.mockRestore();
});
