import { expect, onTestFinished, test, vi } from 'vitest';
import { Erasure } from '../../src/cli/admin/erasure.js';
import { replicaHere, runHere } from './here.js';

async function start(id: string, ...words: string[]): Promise<string> {
  const { at, end } = await replicaHere(['--id', id, '--port', '0', ...words]);
  onTestFinished(end);
  return at;
}

test('an erasure fails, and names a member that joined while it ran', async () => {
  const office = await start('office');
  await runHere(['put', 'customer/17', 'secret', '--at', office]);
  // The van joins in place of the erasure's steps, which would wait for the retry window.
  const run = vi.spyOn(Erasure.prototype, 'run').mockImplementation(async function (this: Erasure) {
    await start('van', '--peer', `office=${office}`);
    await expect.poll(async () => (await this.replicas.get('office').status()).seen.size).toBe(2);
  });
  onTestFinished(() => run.mockRestore());

  const erased = await runHere(['erase', 'customer/17', '--yes', '--at', office]);
  expect(erased).toMatchObject({ status: 1, out: 'erased office\nremains van\n' });
});
