import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { succeed } from '../../../src/base/outcome.js';
import { Deadline } from '../../../src/client/session/deadline.js';

test('a reply that arrived while the event loop was blocked counts, even past the deadline', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'barista-deadline-'));
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  const { stdout } = spawn('sh', ['-c', 'sleep 0.1; echo answer; : > sent'], { cwd });
  const deadline = new Deadline(300, undefined);
  const answer = deadline.run('get', (done) => stdout.once('data', (text) => done(succeed(`${text}`))));
  const until = performance.now() + 1_000;
  while (performance.now() < until || !existsSync(join(cwd, 'sent')));
  expect(await answer).toBe('answer\n');
});

test('a call without a reply times out', async () => {
  await expect(new Deadline(10, undefined).run('get', () => undefined)).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
});
