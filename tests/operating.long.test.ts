import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { CLI } from './barista.js';
import { freePort } from './ports.js';

/* The procedures of docs/operating.md, run as they are printed, but on ports that are free. */

const ROOT = fileURLToPath(new URL('..', import.meta.url));

test('each procedure for operators works as printed', async () => {
  const page = readFileSync(join(ROOT, 'docs/operating.md'), 'utf8');
  const blocks = [...page.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block]) => block);
  expect(blocks.length).toBeGreaterThan(8);
  const ports = new Map();
  for (const printed of new Set(page.match(/\b707\d\b/g))) ports.set(printed, await freePort());
  const script = blocks
    .join('\n')
    .replaceAll(/\b707\d\b/g, (printed) => ports.get(printed))
    // "COMMAND # → TEXT" must print that text.
    .replaceAll(/^(.*?) +# → (.*)$/gm, (_, command, printed) => `test "$(${command})" = '${printed}'`);
  const { status, errors } = await run(`trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n${script}`);
  expect(status, errors).toBe(0);
});

/** Runs a script in an empty folder, in a process group of its own, which ends with the test. */
async function run(script) {
  const folder = mkdtempSync(join(tmpdir(), 'barista-operating-'));
  mkdirSync(join(folder, 'bin'));
  const command = `#!/bin/sh\nexec node '${CLI}' "$@"\n`;
  writeFileSync(join(folder, 'bin/barista'), command, { mode: 0o755 });
  const env = { ...process.env, PATH: `${join(folder, 'bin')}:${process.env.PATH}` };
  const shell = spawn('bash', ['-euxc', script], {
    cwd: folder,
    env,
    detached: true,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  onTestFinished(() => {
    try {
      process.kill(-shell.pid, 'SIGKILL');
    } catch {
      // All of them have ended.
    }
    rmSync(folder, { recursive: true, force: true });
  });
  const [errors, [status]] = await Promise.all([text(shell.stderr), once(shell, 'exit')]);
  return { status, errors };
}
