import { type ChildProcess, execFile } from 'node:child_process';
import { existsSync, readFileSync, readlinkSync, realpathSync, rmSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { BaristaError } from '../../../base/errors.js';
import { OWN_ROLE, RESPONSE_MS, unresponsive } from './control-connection.js';
import type { ServerLog } from './server-log.js';
import type { Workspace } from './workspace.js';

/** The milliseconds after which an immediate shutdown is replaced by SIGKILL. */
const QUIT_MS = 3_000;
/** The milliseconds between two attempts to wake a standby. */
const WAKE_MS = 250;

/** The title of a process that logs Barista in, while it waits for a lock. */
const LOCKED_LOGIN = new RegExp(` ${OWN_ROLE} .*\\[local\\] (?:authentication |startup )?waiting`);

/** A running PostgreSQL server process. */
export class Postmaster {
  /** The Unix socket of the server. */
  readonly socket: string;
  /** Resolves when the process has exited, to the signal that ended it, if any. */
  readonly exited: Promise<string | null>;
  /** The names of the settings on its command line. No file overrides them. */
  readonly fixed: readonly string[];
  readonly #child: ChildProcess;
  #wokenAt = 0;

  constructor(workspace: Workspace, port: number, settings: Readonly<Record<string, string | number>>, log: ServerLog) {
    const words = Object.entries({ ...settings, port }).flatMap(([name, value]) => ['-c', `${name}=${value}`]);
    this.fixed = [...Object.keys(settings), 'port'];
    this.socket = workspace.socketOf(port);
    const child = workspace.spawnServer(['-D', `${workspace.childPath}/data`, ...words]);
    this.#child = child;
    log.read(child.stderr as Readable);
    this.exited = new Promise((resolve) => {
      child.once('exit', (_, signal) => resolve(signal)).once('error', (error) => resolve(error.message));
    });
  }

  reload(): void {
    this.#child.kill('SIGHUP');
  }

  /** Makes the server look for a request in its data directory, such as the file `promote`. */
  checkSignalFiles(): void {
    this.#child.kill('SIGUSR1');
  }

  /** Up to PostgreSQL 15 a standby may sleep for 15 seconds before it starts its WAL receiver, unless a client connects. */
  wake(): void {
    if (performance.now() < this.#wokenAt + WAKE_MS) return;
    this.#wokenAt = performance.now();
    void this.probe().catch(() => undefined);
  }

  /** Rejects with ERR_TIMEOUT unless the server accepts a connection and starts a process for it. */
  probe(): Promise<void> {
    return new Promise((resolve, reject) => {
      const socket = connect(this.socket, () => socket.end());
      socket.setTimeout(RESPONSE_MS, () => {
        reject(unresponsive());
        socket.destroy();
      });
      socket
        .on('error', () => undefined)
        .on('close', () => resolve())
        .resume()
        .unref();
    });
  }

  /** Resolves to true if a login of Barista waits for a lock. Rejects with ERR_TIMEOUT if the server has hung since. */
  async isLoginLocked(): Promise<boolean> {
    const titles = await titlesOfChildren(this.#child.pid).catch(() => []);
    if (!titles.some((title) => LOCKED_LOGIN.test(title))) return false;
    await this.probe();
    return true;
  }

  /** Shuts the server down: cleanly for up to `fastMs`, then immediately, and at last by SIGKILL. */
  async stop(fastMs: number): Promise<void> {
    const exits = (ms: number): Promise<boolean> =>
      Promise.race([this.exited.then(() => true), pause(ms, false, { ref: false })]);
    if (fastMs > 0 && this.#child.kill('SIGINT') && (await exits(fastMs))) return;
    this.#child.kill('SIGQUIT');
    if (await exits(QUIT_MS)) return;
    // Children that outlive the server keep its shared memory, and the next server refuses to start.
    for (const pid of childrenOf(this.#child.pid)) signal(pid, 'SIGKILL');
    this.#child.kill('SIGKILL');
    if (!(await exits(RESPONSE_MS))) throw unresponsive();
  }
}

/** Returns the process id of a server that runs on the data directory; null if none does. */
export async function serverOn(data: string): Promise<number | null> {
  const path = join(data, 'postmaster.pid');
  const pid = existsSync(path) ? Math.abs(Number.parseInt(readFileSync(path, 'utf8'), 10)) : 0;
  if (!Number.isSafeInteger(pid) || pid <= 1) return null;
  try {
    // The id may belong to another process by now.
    if (process.platform === 'linux') return readlinkSync(`/proc/${pid}/cwd`) === realpathSync(data) ? pid : null;
    const { stdout } = await promisify(execFile)('ps', ['-ww', '-o', 'args=', '-p', `${pid}`]);
    return stdout.includes(`-D ${data} `) ? pid : null;
  } catch {
    return null;
  }
}

/** Stops a server that an earlier process has left running. */
export async function stopOrphan(data: string): Promise<void> {
  const begun = performance.now();
  for (let pid = await serverOn(data); pid !== null; pid = await serverOn(data)) {
    const ms = performance.now() - begun;
    if (ms > QUIT_MS + RESPONSE_MS) {
      throw new BaristaError('ERR_START', `process ${pid} still runs on ${data}`, { advice: 'Stop it.' });
    }
    if (ms > QUIT_MS) for (const child of childrenOf(pid)) signal(child, 'SIGKILL');
    signal(pid, ms > QUIT_MS ? 'SIGKILL' : 'SIGQUIT');
    await pause(50);
  }
  rmSync(join(data, 'postmaster.pid'), { force: true });
}

/** Empty where the system does not list them. */
function childrenOf(pid: number | undefined): readonly number[] {
  const path = `/proc/${pid}/task/${pid}/children`;
  return existsSync(path) ? (readFileSync(path, 'utf8').match(/\d+/g) ?? []).map(Number) : [];
}

async function titlesOfChildren(pid: number | undefined): Promise<readonly string[]> {
  const children = childrenOf(pid);
  if (children.length > 0)
    return Promise.all(children.map((child) => readFile(`/proc/${child}/cmdline`, 'latin1').catch(() => '')));
  const { stdout } = await promisify(execFile)('ps', ['-Aww', '-o', 'ppid=', '-o', 'args=']);
  return stdout.split('\n').filter((line) => Number.parseInt(line, 10) === pid);
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch {
    // It has exited.
  }
}
