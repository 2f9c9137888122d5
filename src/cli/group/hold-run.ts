import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { printable } from '../../base/printable.js';
import { binary } from '../../client/library.js';
import type { ClientRequest } from '../kv/client-request.js';
import { libraryClient } from '../kv/library-client.js';
import { GracefulShutdown } from '../server/graceful-shutdown.js';
import type { TreeTask } from './tree-task.js';

/**
 * Creates a node that is there as long as this command runs, or the command that it runs. Returns the exit status.
 * Rejects if the node cannot be created, or if the group has ended the session.
 */
export async function holdNode(
  request: ClientRequest,
  { path, isNumbered, whileRuns }: TreeTask,
  value: Uint8Array,
  show: (text: string) => Promise<void>,
): Promise<number> {
  await using client = await libraryClient(request);
  const { timeoutMs } = request;
  await using session = await client.group.session({ timeoutMs });
  let job: Job | null = null;
  const end = async (): Promise<void> => {
    // The command needs the node, so it ends first.
    job?.stop();
    await job?.ended;
    await session.close();
  };
  new GracefulShutdown(end).onSignals();
  const tree = session.tree.withCodec(binary);
  const held = await tree.create(path, value, { timeoutMs, sequential: isNumbered, ephemeral: true });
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

/** A command that a shell runs. */
export class Job {
  /** Resolves with the exit status. */
  readonly ended: Promise<number>;
  readonly #pid: number | undefined;
  /** False at a terminal, which lets only its own group of processes read, and tells all of them of Ctrl-C. */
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

  /** Ends the command, with all that it has started. */
  stop(): void {
    this.#isStopped = true;
    if (this.#pid === undefined) return;
    try {
      process.kill(this.#hasGroup ? -this.#pid : this.#pid, 'SIGTERM');
    } catch {
      // It has ended.
    }
  }
}
