import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { CLI } from './barista.js';
import { freePort } from './ports.js';

const PORT = /\b(?:707|543)\d\b/g;
/** The most lines of output that the report of a hang shows. */
const REPORT_LINES_MAX = 200;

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
  let errors = '';
  let isClosed = false;
  shell.stderr.setEncoding('utf8').on('data', (text) => (errors += text));
  onTestFinished(() => {
    // The test's timeout says only that something hung.
    const hang = isClosed ? null : describeHang(shell, errors);
    try {
      process.kill(-shell.pid, 'SIGKILL');
    } catch {
      // All of them have ended.
    }
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    if (hang !== null) throw new Error(hang);
  });
  // The servers share the shell's standard error, so this also waits for them to exit.
  const [status] = await once(shell, 'close');
  isClosed = true;
  return { status, errors };
}

/** Describes a script that has not finished: what it waits for, its remaining processes, and its output. */
function describeHang(shell, errors) {
  const lines = errors.trimEnd().split('\n');
  const status = shell.exitCode ?? shell.signalCode;
  const commands = lines.filter((line) => line.startsWith('+')).slice(-4);
  const ps = spawnSync('ps', ['-A', '-ww', '-o', 'pgid,pid,ppid,stat,wchan,etime,time,args'], { encoding: 'utf8' });
  const [header, ...processes] = (ps.stdout ?? `${ps.error}`).split('\n');
  return [
    status === null
      ? 'The script is still running. Its last commands:'
      : `The script exited with ${status}, but a process keeps its standard error open. Its last commands:`,
    ...commands,
    '\nIts processes:',
    header,
    ...processes.filter((line) => Number.parseInt(line, 10) === shell.pid),
    // A retry loop would otherwise displace the failure that it waits out.
    '\nIts standard error, without repeated lines:',
    ...[...new Set(lines)].slice(-REPORT_LINES_MAX),
  ].join('\n');
}
