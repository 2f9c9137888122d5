import { expect, onTestFinished, test, vi } from 'vitest';
import { Replica } from '../../src/kv/core/replica.js';
import { openReplica } from '../../src/server/library.js';
import { runHere } from './here.js';

test('repair-clock warns about offline members only after a skip', async () => {
  const replica = await openReplica({ id: 'hub', listen: 0 });
  onTestFinished(() => replica.close());
  const words = ['repair-clock', '--at', `127.0.0.1:${replica.address.port}`];
  expect((await runHere(words)).out).not.toContain('offline');
  const skip = vi.spyOn(Replica.prototype, 'repairClock').mockReturnValue('skipped');
  onTestFinished(() => skip.mockRestore());
  expect((await runHere(words)).out).toMatch(/offline members .* lose to older writes .* conflicts/);
});
