import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import { CLI } from './barista.js';
import { freePort } from './ports.js';

const PORT = /\b(?:707|543)\d\b/g;

export function pageOf(name) {
  return readFileSync(new URL(`../../docs/${name}`, import.meta.url), 'utf8');
}

/** The shell commands in a part of the documentation. */
export function blocksOf(page) {
  return [...page.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block]) => block);
}

/**
 * Runs commands of the documentation on free ports, in an empty folder, in a process group that ends with the test.
 * `isShared`: other users may write to the folder.
 */
export async function runAsPrinted(commands, { env = {}, isShared = false } = {}) {
  const ports = new Map();
  for (const printed of new Set(commands.match(PORT))) ports.set(printed, await freePort());
  const script = commands
    .replaceAll(PORT, (printed) => ports.get(printed))
    // "COMMAND # → TEXT" must print that text.
    .replaceAll(/^(.*?) +# → (.*)$/gm, (_, command, printed) => `test "$(${command})" = '${printed}'`);
  const folder = mkdtempSync(join(tmpdir(), 'barista-operating-'));
  if (isShared) chmodSync(folder, 0o777);
  mkdirSync(join(folder, 'bin'));
  writeFileSync(join(folder, 'bin/barista'), `#!/bin/sh\nexec node '${CLI}' "$@"\n`, { mode: 0o755 });
  const shell = spawn('bash', ['-euxc', `trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n${script}`], {
    cwd: folder,
    env: { ...process.env, ...env, PATH: `${join(folder, 'bin')}:${env.PATH ?? process.env.PATH}` },
    detached: true,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  onTestFinished(() => {
    try {
      process.kill(-shell.pid, 'SIGKILL');
    } catch {
      // All of them have ended.
    }
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  });
  const [errors, [status]] = await Promise.all([text(shell.stderr), once(shell, 'exit')]);
  return { status, errors };
}
