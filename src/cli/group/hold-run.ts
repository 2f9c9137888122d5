import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { printable } from '../../base/printable.js';
import { binary } from '../../client/library.js';
import type { ClientRequest } from '../kv/client-request.js';
import { libraryClient } from '../kv/library-client.js';
import { GracefulShutdown } from '../server/graceful-shutdown.js';
import type { TreeTask } from './tree-task.js';

/**
 * Holds an ephemeral node until this command, or its child command, exits. Returns the exit status. Rejects if the node
 * cannot be created, or if the session expires.
 */
export async function holdNode(
  request: ClientRequest,
  { path, isSequential, whileRuns }: TreeTask,
  value: Uint8Array,
  show: (text: string) => Promise<void>,
): Promise<number> {
  await using client = await libraryClient(request);
  const { timeoutMs } = request;
  await using session = await client.group.session({ timeoutMs });
  let job: Job | null = null;
  const end = async (): Promise<void> => {
    // The child command relies on the node, so stop it first.
    job?.stop();
    await job?.ended;
    await session.close();
  };
  new GracefulShutdown(end).onSignals();
  const tree = session.tree.withCodec(binary);
  const held = await tree.create(path, value, { timeoutMs, sequential: isSequential, ephemeral: true });
  if (whileRuns === null) {
    await show(`${printable(held.path)}\n`);
    // Nothing else keeps the process running.
    const running = setInterval(() => undefined, 1_000_000);
    if (!session.signal.aborted) await once(session.signal, 'abort');
    clearInterval(running);
    throw session.signal.reason;
  }
  job = new Job(whileRuns, { BARISTA_NODE: held.path, BARISTA_FENCE: `${held.index}` });
  session.signal.addEventListener('abort', () => job?.stop());
  const status = await job.ended;
  if (session.signal.aborted) throw session.signal.reason;
  return status;
}

/** A shell command. */
export class Job {
  /** Resolves with the exit status. */
  readonly ended: Promise<number>;
  readonly #pid: number | undefined;
  /**
   * Whether the job gets its own process group. Not at a terminal, which lets only its foreground group read, and sends
   * Ctrl-C to that whole group.
   */
  readonly #hasGroup = process.stdin.isTTY !== true;
  #isStopped = false;

  constructor(command: string, env: Readonly<Record<string, string>>) {
    const options = {
      shell: true,
      stdio: 'inherit',
      env: { ...process.env, ...env },
      detached: this.#hasGroup,
    } as const;
    const run = spawn(command, options);
    this.#pid = run.pid;
    this.ended = new Promise((resolve) => {
      run.on('error', () => resolve(1));
      run.once('exit', (status) => {
        // A program that was about to start may have missed the signal.
        if (this.#isStopped) this.stop();
        resolve(status ?? 1);
      });
    });
  }

  /** Terminates the command and its children. */
  stop(): void {
    this.#isStopped = true;
    if (this.#pid === undefined) return;
    try {
      process.kill(this.#hasGroup ? -this.#pid : this.#pid, 'SIGTERM');
    } catch {
      // It has already exited.
    }
  }
}
