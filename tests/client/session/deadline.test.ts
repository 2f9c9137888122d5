import { spawn } from 'node:child_process';
import { expect, test } from 'vitest';
import { succeed } from '../../../src/base/outcome.js';
import { Deadline } from '../../../src/client/session/arguments.js';

test('a reply that arrived while the event loop was blocked counts, even past the deadline', async () => {
  const { stdout } = spawn('sh', ['-c', 'sleep 0.1; echo answer']);
  const deadline = new Deadline(300, undefined);
  const answer = deadline.run('get', (done) => stdout.once('data', (text) => done(succeed(`${text}`))));
  const until = performance.now() + 1_000;
  while (performance.now() < until);
  expect(await answer).toBe('answer\n');
});

test('a call without a reply times out', async () => {
  await expect(new Deadline(10, undefined).run('get', () => undefined)).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
});
