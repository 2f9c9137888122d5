import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Writable } from 'node:stream';

/**
 * The watchdog is a shell that takes about 1 MB, starts in milliseconds, and reads a pipe from the master. The master
 * sends it the pids of its replicas (`+PID`, `-PID`). However the master exits, the pipe closes. The watchdog then
 * kills the replicas that are still listed, removes the run's record and exits. It checks each command line first,
 * since the pid may have been reused.
 *
 * It ignores an unterminated line. Minimal systems have no `ps`, and macOS has no /proc.
 */
const SCRIPT = `
trap '' HUP INT TERM QUIT
run=$1 record=$2 pids=' '
while read -r line; do
  pid=\${line#?}
  case $pids in *" $pid "*) pids="\${pids%% $pid *} \${pids#* $pid }" ;; esac
  case $line in +*) pids="$pids$pid " ;; esac
done
for pid in $pids; do
  if [ -r /proc/self/cmdline ]; then args=$(tr '\\0' ' ' <"/proc/$pid/cmdline"); else args=$(ps -ww -o args= -p "$pid"); fi
  case "$args " in *" --lifeline --run-id $run "*) kill -9 "$pid" ;; esac
done
if [ -n "$record" ]; then rm -f -- "$record"; fi
`;

/** Limits immediate restarts of the watchdog, for systems on which every shell exits right away. */
const MAX_REPLACEMENTS = 100;

/**
 * Ensures that no replica outlives the master. A running replica exits when its lifeline closes. A paused or hung one
 * cannot notice that, so the watchdog kills it. If the watchdog itself is killed, a new one is started with the whole
 * list.
 */
export class Watchdog {
  readonly #runId: string;
  readonly #recordPath: string | null;
  readonly #pids = new Set<number>();
  #shell: Shell;
  #replacements = 0;
  #isClosed = false;

  constructor(runId: string, recordPath: string | null) {
    this.#runId = runId;
    this.#recordPath = recordPath;
    this.#shell = this.#start();
  }

  /** Resolves when this process is registered, to be killed if the master exits. Idempotent. */
  async watch(pid: number): Promise<void> {
    this.#pids.add(pid);
    const shell = this.#shell;
    if (!(await send(shell, [`+${pid}`]))) await this.#replace(shell);
  }

  forget(pid: number): void {
    this.#pids.delete(pid);
    void send(this.#shell, [`-${pid}`]);
  }

  /** Stops the watchdog, which kills the processes that are still registered. Resolves when it has exited. */
  async close(): Promise<void> {
    this.#isClosed = true;
    const { process, stdin } = this.#shell;
    if (process.exitCode !== null || process.signalCode !== null) return;
    process.ref();
    stdin.end();
    await once(process, 'exit');
  }

  #start(): Shell {
    const shell = startShell(this.#runId, this.#recordPath);
    // An exiting shell still accepts lines, so a successful write does not prove that it is running.
    shell.process.once('exit', () => {
      // If no shell can be started now, the next `watch` tries again.
      if (++this.#replacements <= MAX_REPLACEMENTS) this.#replace(shell).catch(() => undefined);
    });
    return shell;
  }

  async #replace(ended: Shell): Promise<void> {
    if (this.#isClosed || this.#shell !== ended) return;
    this.#shell = this.#start();
    await send(
      this.#shell,
      [...this.#pids].map((pid) => `+${pid}`),
    );
  }
}

interface Shell {
  readonly process: ChildProcess;
  readonly stdin: Writable;
}

/** Sends lines to the watchdog. Resolves with false if it is gone. */
function send(shell: Shell, lines: readonly string[]): Promise<boolean> {
  return new Promise((resolve) => {
    shell.stdin.write(lines.map((line) => `${line}\n`).join(''), (error) => resolve(!error));
  });
}

/** Starts the shell in a session of its own, so that no signal from the terminal reaches it. */
function startShell(runId: string, recordPath: string | null): Shell {
  const process = spawn('/bin/sh', ['-c', SCRIPT, 'barista-watchdog', runId, recordPath ?? ''], {
    stdio: ['pipe', 'ignore', 'ignore'],
    cwd: '/',
    detached: true,
  });
  const { stdin } = process;
  // The callback of each write reports a watchdog that is gone.
  stdin.on('error', () => undefined);
  process.on('error', () => undefined);
  // The replicas keep the master running. The watchdog must not.
  process.unref();
  return { process, stdin };
}
