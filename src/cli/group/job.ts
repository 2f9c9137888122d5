import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { JobDescriptor } from './job-descriptor.js';
import { type JobProcess, JobProcesses, sendSignal } from './job-processes.js';
import { JobWatchdog } from './job-watchdog.js';

/** The milliseconds between two checks of the deadline, and between two searches for processes while the shell runs. */
const CHECK_MS = 100;
const SEARCH_MS = 1_000;
/** The processes that outlive the shell are named after this many milliseconds. */
const REPORT_MS = 2_000;
/** A job gets SIGTERM this many milliseconds before its deadline. */
export const GRACE_MS = 1_500;

/** A shell command with all processes that it starts. None runs beyond a deadline, except the daemons of a finished job. */
export class Job {
  /** Resolves to the exit status of the shell, once the job has ended. */
  readonly ended: Promise<number>;
  /** Resolves when the shell has exited, to words such as `status 1` or `SIGSEGV`. */
  readonly shellEnded: Promise<string>;
  /** The standard streams of a job that has pipes for them. */
  readonly pipes: Pick<ChildProcessWithoutNullStreams, 'stdin' | 'stdout' | 'stderr'>;
  /** True if the job was stopped because of its deadline. */
  isOverdue = false;
  /**
   * Whether the job gets its own process group. Not if it reads a terminal, which lets only its foreground group read, and sends
   * Ctrl-C to that whole group.
   */
  readonly #hasGroup: boolean;
  readonly #shell: number | undefined;
  readonly #processes: JobProcesses | null;
  /** Null while the shell runs. */
  #status: number | null = null;
  /** The processes that got SIGTERM; null before `stop`. */
  #terminated: ReadonlySet<number> | null = null;
  #isKilled = false;
  #reportAt = Number.POSITIVE_INFINITY;
  readonly #onWait: (awaited: readonly JobProcess[]) => void;

  /** `leftMs` returns the milliseconds until the deadline, which may move. `onWait` is called once, if the job outlives its shell. */
  constructor(
    command: string,
    env: Readonly<Record<string, string>>,
    leftMs: () => number,
    onWait: (awaited: readonly JobProcess[]) => void,
    streams: 'inherit' | 'pipe' = 'inherit',
  ) {
    this.#hasGroup = (streams === 'pipe' || process.stdin.isTTY !== true) && process.platform !== 'win32';
    this.#onWait = onWait;
    const id = randomUUID();
    const watchdog = new JobWatchdog(id);
    watchdog.arm(leftMs(), []);
    // A job may take a second lock, and its processes then belong to both jobs.
    const ids = `${process.env['BARISTA_JOB_IDS'] ?? ''} ${id}`.trim();
    const descriptor = new JobDescriptor(id);
    const shell = spawn(command, {
      shell: true,
      stdio: [streams, streams, streams, ...descriptor.stdio],
      env: { ...process.env, ...env, BARISTA_JOB_IDS: ids },
      detached: this.#hasGroup,
    });
    descriptor.close();
    this.#shell = shell.pid;
    this.#processes = shell.pid === undefined ? null : new JobProcesses(shell.pid, id, this.#hasGroup, descriptor);
    shell.on('error', () => this.#shellExited(1)).once('exit', (status) => this.#shellExited(status ?? 1));
    this.pipes = shell as ChildProcessWithoutNullStreams;
    this.shellEnded = new Promise((resolve) => {
      shell
        .on('error', ({ message }) => resolve(message))
        .once('exit', (status, signal) => resolve(signal ?? `status ${status}`));
    });
    this.ended = this.#supervise(watchdog, leftMs);
  }

  /** Sends SIGTERM to all processes, once. Those that they start to clean up are left alone. */
  stop(): void {
    if (this.#terminated !== null) return;
    const running = this.#running();
    this.#terminated = new Set(running.map(({ pid }) => pid));
    for (const target of this.#targetsOf(running)) sendSignal(target, 'SIGTERM');
  }

  kill(): void {
    this.#isKilled = true;
  }

  async #supervise(watchdog: JobWatchdog, leftMs: () => number): Promise<number> {
    for (let armAt = 0; ; await pause(CHECK_MS)) {
      this.isOverdue ||= leftMs() <= GRACE_MS;
      this.#isKilled ||= leftMs() <= 0;
      if (this.isOverdue) this.stop();
      const isDue = performance.now() >= armAt;
      if (this.#status !== null && !this.#isAwaited()) {
        watchdog.release();
        return this.#status;
      }
      if (!isDue && !this.#isKilled) continue;
      const targets = this.#targetsOf(this.#running());
      if (this.#isKilled) for (const target of targets) sendSignal(target, 'SIGKILL');
      if (!isDue) continue;
      watchdog.arm(leftMs(), targets);
      armAt = performance.now() + SEARCH_MS;
    }
  }

  /** True while processes keep the lock after the shell. In a job that was stopped, a daemon may have been at work too. */
  #isAwaited(): boolean {
    const awaited = this.#terminated === null ? (this.#processes?.workers() ?? []) : this.#running();
    if (awaited.length > 0 && performance.now() >= this.#reportAt) {
      this.#reportAt = Number.POSITIVE_INFINITY;
      this.#onWait(awaited);
    }
    return awaited.length > 0;
  }

  #shellExited(status: number): void {
    this.#reportAt = performance.now() + REPORT_MS;
    this.#status = status;
    if (this.#terminated === null) return;
    // A program that the shell was about to start may have missed the signal.
    const running = this.#running();
    for (const { pid, parent } of running) {
      const isOrphan = !running.some((other) => other.pid === parent);
      if (isOrphan && (pid < 0 || !this.#terminated.has(pid))) sendSignal(pid, 'SIGTERM');
    }
  }

  #running(): readonly JobProcess[] {
    return this.#processes?.list() ?? [];
  }

  /** A signal to the job's group also reaches the processes that have started since the search. */
  #targetsOf(running: readonly JobProcess[]): readonly number[] {
    return [...new Set(running.map(({ pid, group }) => (this.#hasGroup && group === this.#shell ? -group : pid)))];
  }
}
