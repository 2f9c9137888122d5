import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Writable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Address } from '../src/base/address.js';
import { BaristaError } from '../src/base/errors.js';
import type { TlsOptions } from '../src/net/tls/options.js';
import { type Announcement, readAnnouncement } from './announcement.js';
import { childEnvironment } from './child-environment.js';
import { ReplicaLog } from './replica-log.js';
import { wordsOf } from './replica-words.js';
import type { Run } from './run.js';

/** Milliseconds within which a replica must say that it listens. A machine may start fifty at once. */
const START_LIMIT_MS = 30_000;

/** Milliseconds within which a process must stop after SIGSTOP. It may be in the middle of a slow disk access. */
const STOP_LIMIT_MS = 10_000;

/**
 * Milliseconds that a process which reported a failure gets to end by itself, so that its last log lines and its status
 * can be reported.
 */
const FAILED_EXIT_LIMIT_MS = 1_000;

/** True if scripts/bundle.mjs has bundled the command line into a few files. */
declare const IS_BUNDLED: true | undefined;

/**
 * Returns the path of the program of a replica. It is in the folder of this code if that is bundled, else in the build
 * beside it, or under dist/ when tests run the source.
 */
function programOf({ dataDir, procedureFiles = [] }: ReplicaSpec): string {
  const built = import.meta.url.endsWith('.ts') ? '../dist/src/cli/replica.js' : '../src/cli/replica.js';
  const bundled = dataDir === null && procedureFiles.length === 0 ? './replica.cjs' : './main.cjs';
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
  readonly maxDriftMs: number | null;
  /** The directory of its data; null: in memory. */
  readonly dataDir: string | null;
  /** The period of anti-entropy in milliseconds; null: only on request. */
  readonly antiEntropyMs: number | null;
  /** Modules that export merge procedures; absent: none. */
  readonly procedureFiles?: readonly string[];
  /** A folder with the certificates of replicas; absent or null: plain text. */
  readonly tls?: TlsOptions | null;
  /** Called once with ERR_DIED if the replica ends after it has listened, unless `kill` ended it. */
  readonly onUnexpectedExit?: (error: BaristaError) => void;
  /** Receives the replica's log; standard error by default. */
  readonly log?: Writable;
  /** Runs instead of the program of a replica, with the arguments of `barista server`. */
  readonly command?: readonly [file: string, ...args: string[]];
  readonly startLimitMs?: number;
}

interface ReplicaExit {
  readonly code: number | null;
  readonly signal: string | null;
  /** True if `kill` ended it. */
  readonly expected: boolean;
  /** `ended by SIGSEGV`, `ended with status 1`, or why it could not be started. */
  readonly reason: string;
}

/**
 * Runs a replica as a process of its own. The replica ends with the master: standard input is its lifeline
 * (src/server/lifeline.ts). If it hangs and cannot notice, the run's watchdog kills it.
 */
export class ReplicaProcess {
  readonly id: string;
  /** Undefined if the system could not start the process at all. */
  readonly pid: number | undefined;
  /**
   * Resolves with the address on which the replica listens. Rejects with ERR_PORT_IN_USE or ERR_START if the replica
   * could not start, ended, was killed, or did not report within the limit. The process is gone by then.
   */
  readonly ready: Promise<Address>;
  /** Resolves when the process is gone and its log is read to the end. Never rejects. */
  readonly exited: Promise<ReplicaExit>;
  readonly #spec: ReplicaSpec;
  readonly #port: number;
  readonly #process: ChildProcessWithoutNullStreams;
  readonly #log: ReplicaLog;
  #listening = false;
  #killed = false;
  #exit: ReplicaExit | null = null;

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
   * Starts a replica and returns at once. Throws ERR_PORT_IN_USE if the run has no port left. Then nothing was started.
   */
  static start(spec: ReplicaSpec): ReplicaProcess {
    return new ReplicaProcess(spec);
  }

  /** Kills the replica at once, paused or not, and resolves when it is gone. Idempotent. */
  async kill(): Promise<void> {
    // `kill` returns false if the process has ended by itself.
    if (this.#process.kill('SIGKILL')) this.#killed = true;
    await this.exited;
  }

  /** Stops the process, and resolves when it has really stopped. Idempotent. */
  async pause(): Promise<void> {
    if (this.pid === undefined || this.#exit !== null) throw this.#endedError();
    await this.#spec.run.secure(this.pid);
    this.#process.kill('SIGSTOP');
    const limit = Date.now() + STOP_LIMIT_MS;
    while (!isStopped(this.pid)) {
      if (this.#exit !== null) throw this.#endedError();
      if (Date.now() > limit) throw new BaristaError('ERR_TIMEOUT', `replica ${this.id} did not stop`);
      await delay(1);
    }
  }

  /** Continues a paused process. Idempotent. */
  resume(): void {
    if (this.#exit !== null) throw this.#endedError();
    this.#process.kill('SIGCONT');
  }

  async #awaitExit(): Promise<ReplicaExit> {
    const end = await endOf(this.#process);
    const exit = { ...end, expected: this.#killed };
    this.#exit = exit;
    this.#log.end();
    this.#spec.run.releasePort(this.#port);
    if (this.pid !== undefined) this.#spec.run.exited(this.pid);
    if (this.#listening && !exit.expected) this.#spec.onUnexpectedExit?.(this.#endedError());
    return exit;
  }

  async #awaitReady(): Promise<Address> {
    const limitMs = this.#spec.startLimitMs ?? START_LIMIT_MS;
    const patience = new AbortController();
    const said = await Promise.race([
      readAnnouncement(this.#process.stdout),
      delay(limitMs, null, { signal: patience.signal }),
    ]);
    patience.abort();
    if (said?.event === 'listening' && this.pid !== undefined) {
      this.#listening = true;
      this.#spec.run.listening(this.pid, said.port, this.id);
      return { host: said.host, port: said.port };
    }
    throw await this.#startError(said, limitMs);
  }

  /** Makes the error of a failed start. Ends the process first, so that nothing of it is left. */
  async #startError(said: Announcement | null, limitMs: number): Promise<BaristaError> {
    const wasKilled = this.#killed;
    if (said?.event === 'failed' || said?.event === 'silence') {
      await Promise.race([this.exited, delay(FAILED_EXIT_LIMIT_MS, null, { ref: false })]);
    }
    await this.kill();
    const failure = `replica ${this.id} did not start`;
    if (wasKilled) return new BaristaError('ERR_START', `${failure}: it was killed before it was ready`);
    if (said?.event === 'failed' && said.code === 'ERR_PORT_IN_USE') {
      const reason = this.#port === 0 ? said.message : `port ${this.#port} is in use`;
      return new BaristaError('ERR_PORT_IN_USE', `${failure}: ${reason}`);
    }
    if (said?.event === 'failed') {
      const advice = said.advice === null ? {} : { advice: said.advice };
      return new BaristaError('ERR_START', `${failure}: ${said.code}: ${said.message}`, advice);
    }
    const { reason } = await this.exited;
    return new BaristaError('ERR_START', `${failure}: ${describeStart(said, limitMs) ?? reason}${this.#lastWords()}`);
  }

  /** Makes the error for calls on a process that has ended, or is about to. */
  #endedError(): BaristaError {
    if (this.#killed) return new BaristaError('ERR_CLOSED', `replica ${this.id} was killed`);
    const reason = this.#exit?.reason ?? 'is shutting down';
    return new BaristaError('ERR_DIED', `replica ${this.id} ${reason}${this.#lastWords()}`);
  }

  #lastWords(): string {
    const lines = this.#log.lastLines;
    return lines.length === 0 ? '' : `; its last output:\n${lines.map((line) => `  ${line}`).join('\n')}`;
  }
}

function spawnReplica(spec: ReplicaSpec, port: number): ChildProcessWithoutNullStreams {
  const [file, ...args] = spec.command ?? [process.execPath, programOf(spec)];
  const { run, history = 'pruned', procedureFiles = [], tls = null } = spec;
  const words = wordsOf({ ...spec, port, cluster: run.id, history, procedureFiles, tls, runId: run.id });
  const child = spawn(file, [...args, 'server', ...words], { env: childEnvironment(), stdio: 'pipe' });
  if (child.stdout === undefined) {
    child.on('error', () => undefined);
    throw new BaristaError('ERR_START', `replica ${spec.id} did not start: too many open files`);
  }
  // A replica that has ended no longer needs its lifeline.
  child.stdin.on('error', () => undefined);
  return child;
}

/** Resolves when a process is gone and its output was read. Never rejects. */
function endOf(child: ChildProcessWithoutNullStreams): Promise<Omit<ReplicaExit, 'expected'>> {
  return new Promise((resolve) => {
    child.on('error', ({ message }) => {
      if (child.pid === undefined) resolve({ code: null, signal: null, reason: message });
    });
    child.once('close', (code, signal) => {
      resolve({ code, signal, reason: signal === null ? `exited with status ${code}` : `was terminated by ${signal}` });
    });
  });
}

/** Says why a start failed, from the replica's announcement; undefined if that does not tell. */
function describeStart(said: Announcement | null, limitMs: number): string | undefined {
  if (said === null) return `it did not report its address within ${limitMs} ms`;
  if (said.event === 'nonsense') return `it printed ${JSON.stringify(said.text)} instead of its address`;
  return undefined;
}

/**
 * True if a signal has stopped the process. Only Linux tells that without starting another process. Elsewhere this
 * assumes it.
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
