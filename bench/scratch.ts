import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/* The temporary directory and child processes of a benchmark, which are cleaned up however it exits. */

/** This run's directory in each parent. */
const directories = new Map<string, string>();
const children = new Set<ChildProcess>();
let folders = 0;

process.once('exit', () => {
  for (const child of children) child.kill('SIGKILL');
  for (const directory of directories.values()) rmSync(directory, { recursive: true, force: true });
});
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));

/** An unused path in this run's directory. */
export function freshPath(name: string, parent = tmpdir()): string {
  const folder = directories.getOrInsertComputed(parent, () => mkdtempSync(join(parent, 'barista-bench-')));
  folders += 1;
  return join(folder, `${folders}-${name}`);
}

/** Ensures that `child` is killed when this process exits. */
export function minded<Child extends ChildProcess>(child: Child): Child {
  children.add(child);
  child.once('exit', () => children.delete(child));
  return child;
}

/** Kills the child, and resolves when it has exited. */
export async function killed(child: ChildProcess, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  await new Promise<void>((resolve) => {
    child.once('exit', () => resolve());
    child.kill(signal);
  });
}

/** The disk usage of the files below `path`, excluding holes. */
export function bytesOnDisk(path: string): number {
  // A running server may have just removed the file.
  const stat = statSync(path, { throwIfNoEntry: false });
  if (stat === undefined) return 0;
  if (!stat.isDirectory()) return stat.blocks * 512;
  return readdirSync(path).reduce((sum, name) => sum + bytesOnDisk(join(path, name)), 0);
}

/** A port that was free a moment ago, for servers that cannot be asked to pick one. */
export function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer().once('error', reject);
    server.listen(0, '127.0.0.1', () => {
      const bound = server.address();
      server.close(() => resolve(typeof bound === 'object' && bound !== null ? bound.port : 0));
    });
  });
}
