import { type ChildProcess, spawn } from 'node:child_process';

export interface Ended {
  /** Null if it was killed by a signal, or reached its time limit. */
  readonly status: number | null;
  readonly timedOut: boolean;
  readonly seconds: number;
  /** The tail of its output on both streams. */
  readonly output: string;
}

const OUTPUT_MAX = 1_000_000;

const running = new Set<ChildProcess>();

/** Runs a command, and kills it at the time limit. */
export function run(command: string, args: readonly string[], cwd: string, secondsMax: number): Promise<Ended> {
  const begun = performance.now();
  const child = spawn(command, args, { cwd, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  const output = watch(child);
  let timedOut = false;
  const limit = setTimeout(() => {
    timedOut = true;
    end(child);
  }, secondsMax * 1_000);
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (status) => {
      clearTimeout(limit);
      const seconds = (performance.now() - begun) / 1_000;
      resolve({ status: timedOut ? null : status, timedOut, seconds, output: output() });
    });
  });
}

/**
 * Ensures that a child, which leads its own process group, is killed with all its descendants. Returns a function that
 * gives the tail of its output so far.
 */
export function watch(child: ChildProcess): () => string {
  running.add(child);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream?.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(-OUTPUT_MAX);
    });
  }
  child.on('close', () => {
    running.delete(child);
    end(child);
  });
  return () => output;
}

export function endAll(): void {
  for (const child of running) end(child);
}

/** Kills its whole process group. */
export function end({ pid }: ChildProcess): void {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL');
  } catch {
    // All processes of the group have exited.
  }
}
