import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Address } from '../../../src/base/address.js';
import { BaristaError } from '../../../src/base/errors.js';
import { loaderArguments } from '../../../src/base/loader-arguments.js';
import { CLOCK_SET, clockRequest } from '../../../src/net/clock-control.js';
import type { TlsOptions } from '../../../src/net/tls/options.js';
import { PATIENCE_MS } from '../patience.js';
import { type Announcement, readAnnouncement } from './announcement.js';
import { childEnvironment } from './child-environment.js';
import { argumentsOf } from './replica-arguments.js';
import { type LogSink, ReplicaLog } from './replica-log.js';
import type { Run } from './run.js';

/**
 * Milliseconds that a process may take to exit after reporting a failure, so that its last log lines and exit status
 * can be reported.
 */
const FAILED_EXIT_LIMIT_MS = 1_000;

/** True if scripts/bundle.mjs has bundled the command line into a few files. */
declare const IS_BUNDLED: true | undefined;

/**
 * Returns the path of the replica program: beside this code if it is bundled, otherwise in the same build, or under
 * dist/ when tests run the source.
 */
function programOf({ dataDir, procedureFiles = [], web = false }: ReplicaSpec): string {
  const built = import.meta.url.endsWith('.ts') ? '../../../dist/src/cli/replica.js' : '../../../src/cli/replica.js';
  const bundled = dataDir === null && procedureFiles.length === 0 && !web ? './replica.cjs' : './main.cjs';
  return fileURLToPath(new URL(typeof IS_BUNDLED === 'boolean' ? bundled : built, import.meta.url));
}

export interface ReplicaSpec {
  readonly run: Run;
  readonly id: string;
  readonly incarnation: number;
  readonly tieBreak: 'higher' | 'lower';
  readonly clock: 'logical' | 'hybrid';
  readonly retryWindowMs: number;
  /** Default: pruned. */
  readonly history?: 'pruned' | 'whole';
  readonly maxDriftMs?: number | null | undefined;
  /** The directory of its data; null: in memory. */
  readonly dataDir: string | null;
  /** The period of anti-entropy in milliseconds; null: only on request. */
  readonly antiEntropyMs: number | null;
  readonly updateNotices?: boolean;
  /** The error of its clock, in milliseconds; absent: 0. */
  readonly clockOffsetMs?: number;
  /** Modules that export merge procedures; absent: none. */
  readonly procedureFiles?: readonly string[];
  /** The directory with the replicas' certificates; absent or null for no TLS. */
  readonly tls?: TlsOptions | null;
  /** True to open a web port for devices, on loopback. */
  readonly web?: boolean;
  /** Called once with ERR_DIED if the replica exits after it started listening, unless `kill` caused that. */
  readonly onUnexpectedExit?: (error: BaristaError) => void;
  /** Receives the replica's log; standard error by default. */
  readonly log?: LogSink | undefined;
  /** Runs instead of the program of a replica, with the arguments of `barista server`. */
  readonly command?: readonly [file: string, ...args: string[]];
  readonly startLimitMs?: number;
}

interface ReplicaExit {
  readonly code: number | null;
  readonly signal: string | null;
  /** True if `kill` caused the exit. */
  readonly expected: boolean;
  /** Such as `was terminated by SIGSEGV` or `exited with status 1`, or why it could not be started. */
  readonly reason: string;
}

/**
 * Runs a replica as a child process. The replica exits with the master, because its standard input is its lifeline
 * (src/server/lifeline.ts). If it is hung and cannot notice, the run's watchdog kills it.
 */
export class ReplicaProcess {
  readonly id: string;
  /** Undefined if the system could not start the process at all. */
  readonly pid: number | undefined;
  /**
   * Resolves with the replica's listening address. Rejects with ERR_PORT_IN_USE or ERR_START if the replica failed to
   * start, exited, was killed, or did not report in time. The process has exited by then.
   */
  readonly ready: Promise<Address>;
  /** Resolves when the process has exited and its log is fully read. Never rejects. */
  readonly exited: Promise<ReplicaExit>;
  /** The address for devices; null if the replica has none, or is not ready. */
  webUrl: string | null = null;
  readonly #spec: ReplicaSpec;
  readonly #port: number;
  readonly #process: ChildProcessWithoutNullStreams;
  readonly #log: ReplicaLog;
  #listening = false;
  #killed = false;
  #isPaused = false;
  #exit: ReplicaExit | null = null;
  #onClockSet: (() => void) | null = null;

  private constructor(spec: ReplicaSpec) {
    this.id = spec.id;
    this.#spec = spec;
    this.#port = spec.run.takePort();
    this.#log = new ReplicaLog(spec.id, spec.log ?? process.stderr);
    this.#process = spawnReplica(spec, this.#port);
    this.pid = this.#process.pid;
    if (this.pid !== undefined) spec.run.started(this.pid, this.#port, this.id);
    this.#process.stderr.setEncoding('utf8').on('data', (text: string) => this.#log.write(text));
    this.exited = this.#awaitExit();
    this.ready = this.#awaitReady();
    // A caller that kills a replica before it is ready need not handle `ready` too.
    this.ready.catch(() => {});
  }

  /**
   * Starts a replica without waiting for it. Throws ERR_PORT_IN_USE, with nothing started, if the run has no port left.
   */
  static start(spec: ReplicaSpec): ReplicaProcess {
    return new ReplicaProcess(spec);
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Kills the replica, paused or not, and resolves when it has exited. Idempotent. */
  async kill(): Promise<void> {
    // `kill` returns false if the process has already exited.
    if (this.#process.kill('SIGKILL')) this.#killed = true;
    await this.exited;
  }

  /** Sends SIGSTOP, and resolves when the process has actually stopped. Idempotent. */
  async pause(): Promise<void> {
    if (this.pid === undefined || this.#exit !== null) throw this.#exitedError();
    await this.#spec.run.secure(this.pid);
    this.#isPaused = true;
    this.#process.kill('SIGSTOP');
    // A process that is in the middle of a slow disk access stops only after it.
    const limit = Date.now() + PATIENCE_MS;
    while (!isStopped(this.pid)) {
      if (this.#exit !== null) throw this.#exitedError();
      if (Date.now() > limit) throw new BaristaError('ERR_TIMEOUT', `replica ${this.id} did not stop`);
      await delay(1);
    }
  }

  /** Continues a paused process. Idempotent. */
  resume(): void {
    if (this.#exit !== null) throw this.#exitedError();
    this.#isPaused = false;
    this.#process.kill('SIGCONT');
  }

  /** Stops a paused process again, after a signal from elsewhere has continued it. */
  keepPaused(): void {
    if (this.#isPaused) this.#process.kill('SIGSTOP');
  }

  /** Makes the replica's clock wrong by this many milliseconds. Resolves when it has confirmed that. */
  async setClock(offsetMs: number): Promise<void> {
    const confirmed = new Promise<'confirmed'>((resolve) => {
      this.#onClockSet = () => resolve('confirmed');
    });
    this.#process.stdin.write(clockRequest(offsetMs));
    const end = await Promise.race([confirmed, this.exited, delay(PATIENCE_MS, 'late', { ref: false })]);
    if (end === 'late') throw new BaristaError('ERR_TIMEOUT', `replica ${this.id} did not set its clock`);
    if (end !== 'confirmed') throw this.#exitedError();
  }

  #printed(text: string): void {
    if (text.includes(CLOCK_SET)) this.#onClockSet?.();
    this.#log.write(text.replace(CLOCK_SET, ''));
  }

  async #awaitExit(): Promise<ReplicaExit> {
    const end = await exitOf(this.#process);
    const exit = { ...end, expected: this.#killed };
    this.#exit = exit;
    this.#log.end();
    this.#spec.run.releasePort(this.#port);
    if (this.pid !== undefined) this.#spec.run.exited(this.pid);
    if (this.#listening && !exit.expected) this.#spec.onUnexpectedExit?.(this.#exitedError());
    return exit;
  }

  async #awaitReady(): Promise<Address> {
    const limitMs = this.#spec.startLimitMs ?? PATIENCE_MS;
    const timeout = new AbortController();
    const announcement = await Promise.race([
      readAnnouncement(this.#process.stdout, (text) => this.#printed(text)),
      delay(limitMs, null, { signal: timeout.signal }),
    ]);
    timeout.abort();
    if (announcement?.event === 'listening' && this.pid !== undefined) {
      this.#listening = true;
      this.webUrl = announcement.web;
      this.#spec.run.listening(this.pid, announcement.port, this.id);
      return { host: announcement.host, port: announcement.port };
    }
    throw await this.#startError(announcement, limitMs);
  }

  /** Builds the error for a failed start. Kills the process first, so that nothing is left running. */
  async #startError(announcement: Announcement | null, limitMs: number): Promise<BaristaError> {
    const wasKilled = this.#killed;
    if (announcement?.event === 'failed' || announcement?.event === 'silence') {
      await Promise.race([this.exited, delay(FAILED_EXIT_LIMIT_MS, null, { ref: false })]);
    }
    await this.kill();
    const failure = `replica ${this.id} did not start`;
    if (wasKilled) return new BaristaError('ERR_START', `${failure}: it was killed before it was ready`);
    if (announcement?.event === 'failed' && announcement.code === 'ERR_PORT_IN_USE') {
      const reason = this.#port === 0 ? announcement.message : `port ${this.#port} is in use`;
      return new BaristaError('ERR_PORT_IN_USE', `${failure}: ${reason}`);
    }
    if (announcement?.event === 'failed') {
      const advice = announcement.advice === null ? {} : { advice: announcement.advice };
      return new BaristaError('ERR_START', `${failure}: ${announcement.code}: ${announcement.message}`, advice);
    }
    const { reason } = await this.exited;
    const why = announcement === null ? `it did not report its address within ${limitMs} ms` : reason;
    return new BaristaError('ERR_START', `${failure}: ${why}${this.#lastOutput()}`);
  }

  /** Builds the error for calls on a process that has exited, or is about to. */
  #exitedError(): BaristaError {
    if (this.#killed) return new BaristaError('ERR_CLOSED', `replica ${this.id} was killed`);
    const reason = this.#exit?.reason ?? 'is shutting down';
    return new BaristaError('ERR_DIED', `replica ${this.id} ${reason}${this.#lastOutput()}`);
  }

  #lastOutput(): string {
    const lines = this.#log.lastLines;
    return lines.length === 0 ? '' : `; its last output:\n${lines.map((line) => `  ${line}`).join('\n')}`;
  }
}

function spawnReplica(spec: ReplicaSpec, port: number): ChildProcessWithoutNullStreams {
  const [file, ...args] = spec.command ?? [process.execPath, ...loaderArguments(process.execArgv), programOf(spec)];
  const { run, history = 'pruned', procedureFiles = [], tls = null } = spec;
  const words = argumentsOf({ ...spec, port, cluster: run.id, history, procedureFiles, tls, runId: run.id });
  const child = spawn(file, [...args, 'server', ...words], { env: childEnvironment(), stdio: 'pipe' });
  if (child.stdout === undefined) {
    child.on('error', () => undefined);
    throw new BaristaError('ERR_START', `replica ${spec.id} did not start: too many open files`);
  }
  // A replica that has exited no longer needs its lifeline.
  child.stdin.on('error', () => undefined);
  return child;
}

/** Resolves when a process has exited and its output was read. Never rejects. */
function exitOf(child: ChildProcessWithoutNullStreams): Promise<Omit<ReplicaExit, 'expected'>> {
  return new Promise((resolve) => {
    child.on('error', ({ message }) => {
      if (child.pid === undefined) resolve({ code: null, signal: null, reason: message });
    });
    child.once('close', (code, signal) => {
      resolve({ code, signal, reason: signal === null ? `exited with status ${code}` : `was terminated by ${signal}` });
    });
  });
}

/**
 * True if a signal has stopped the process. Only Linux reveals that without spawning another process, so elsewhere it
 * is assumed.
 */
function isStopped(pid: number): boolean {
  if (process.platform !== 'linux') return true;
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The name before the state is in parentheses, and may have any character.
    return stat.slice(stat.lastIndexOf(')') + 2).startsWith('T');
  } catch {
    return false;
  }
}
