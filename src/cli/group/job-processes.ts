import { existsSync, readdirSync, readFileSync } from 'node:fs';
import type { JobDescriptor } from './job-descriptor.js';

export interface JobProcess {
  /** Negative for a whole process group, where the system does not list processes. */
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  readonly name: string;
}

interface Listed extends JobProcess {
  /** In clock ticks since the boot. It distinguishes processes that have had the same ID. */
  readonly startedAt: number;
}

/**
 * Finds the running processes of a job. On Linux these are the processes in its session, those with its ID in their
 * environment or with its descriptor, and the descendants of any found so far. Elsewhere they are its process group, or
 * else its shell.
 */
export class JobProcesses {
  readonly #shell: number;
  readonly #id: string;
  readonly #descriptor: JobDescriptor;
  /** The session in which the shell has started. */
  readonly #session: number;
  /** False once the shell's session is empty, after which its ID may be reused. */
  #hasSession: boolean;
  readonly #startedAt = read(process.pid)?.startedAt ?? 0;
  /** By ID, the start time of each process that was last found. */
  #known: ReadonlyMap<number, number | undefined>;

  constructor(shell: number, id: string, hasSession: boolean, descriptor: JobDescriptor) {
    this.#descriptor = descriptor;
    this.#session = hasSession ? shell : (read(process.pid)?.session ?? shell);
    this.#shell = shell;
    this.#id = id;
    this.#hasSession = hasSession;
    this.#known = new Map([[shell, read(shell)?.startedAt]]);
  }

  list(): readonly JobProcess[] {
    if (!existsSync('/proc/self/stat')) {
      const pid = this.#hasSession ? -this.#shell : this.#shell;
      return sendSignal(pid, 0)
        ? [{ pid, parent: 0, group: this.#shell, session: this.#session, name: 'process group' }]
        : [];
    }
    const first = this.#scan();
    // A process that forks and exits during a scan hides its child from that scan.
    const found = first.length > 0 ? first : this.#scan();
    this.#hasSession &&= found.some(({ session }) => session === this.#shell);
    this.#known = new Map(found.map(({ pid, startedAt }) => [pid, startedAt]));
    return found;
  }

  /** Lists the processes without the daemons. */
  workers(): readonly JobProcess[] {
    const isWorker = ({ pid, session }: JobProcess): boolean =>
      session === this.#session || !this.#descriptor.isDaemon(pid);
    const first = this.list().filter(isWorker);
    // A worker that has forked and exited since the scan has no descriptors either.
    return first.length > 0 ? first : this.list().filter(isWorker);
  }

  #scan(): readonly Listed[] {
    const all = readdirSync('/proc')
      .flatMap((name) => (/^\d+$/.test(name) ? (read(Number(name)) ?? []) : []))
      .filter(({ startedAt }) => startedAt >= this.#startedAt);
    const isOwn = ({ pid, session, startedAt }: Listed): boolean =>
      (this.#hasSession && session === this.#shell) ||
      this.#known.get(pid) === startedAt ||
      this.#descriptor.isHeldBy(pid) ||
      textOf(pid, 'environ').includes(this.#id);
    const found = new Set(all.filter(isOwn));
    for (const { pid } of found) for (const other of all) if (other.parent === pid) found.add(other);
    return [...found];
  }
}

/** Returns false if the process or group has exited, or belongs to another user. */
export function sendSignal(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}

/** Null if the process has exited. In a container without an init, it may stay a zombie for ever. */
function read(pid: number): Listed | null {
  const stat = textOf(pid, 'stat');
  // proc(5) numbers the fields. The second is the name, which may contain anything.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const field = (number: number): number => Number(fields[number - 3]);
  const threads = field(20);
  if (stat === '' || (fields[0] === 'Z' && threads <= 1)) return null;
  const name = stat.slice(stat.indexOf('(') + 1, stat.lastIndexOf(')'));
  return { pid, name, parent: field(4), group: field(5), session: field(6), startedAt: field(22) };
}

function textOf(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'latin1');
  } catch {
    return '';
  }
}
