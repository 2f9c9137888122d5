import { once } from 'node:events';
import { constants } from 'node:os';
import { BaristaError } from '../../base/errors.js';
import { printable } from '../../base/printable.js';
import { untilGone } from '../../client/coordination/queue.js';
import { remainingMsOf } from '../../client/group/group-session.js';
import { binary } from '../../client/library.js';
import type { ClientRequest } from '../kv/client-request.js';
import { libraryClient } from '../kv/library-client.js';
import { printMessage } from '../print-message.js';
import { GracefulShutdown } from '../server/graceful-shutdown.js';
import { GRACE_MS, Job } from './job.js';

/** A job is killed this many milliseconds before the group may expire its session. */
const MARGIN_MS = 500;
/** A signal within this many milliseconds of the first is a copy, such as `timeout` and `npm run` send. */
const REPEAT_MS = 500;
/** The most processes that a message names. */
const NAMED_MAX = 10;

/**
 * Holds an ephemeral node until this command is stopped, or its job has ended. Returns the exit status. Rejects if the
 * node cannot be created, or is lost.
 */
export async function holdNode(
  request: ClientRequest,
  path: string,
  value: Uint8Array,
  { sequential = false, while: whileRuns }: { readonly sequential?: boolean; readonly while?: string },
  show: (text: string) => Promise<void>,
): Promise<number> {
  await using client = await libraryClient(request);
  const { timeoutMs } = request;
  await using session = await client.group.session({ timeoutMs });
  let job: Job | null = null;
  let signalled = null as { readonly status: number; readonly at: number } | null;
  const shutdown = new GracefulShutdown(() => session.close());
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      const status = 128 + constants.signals[signal];
      // The job relies on the node, so this process outlives it.
      if (job === null) void (shutdown.begun ? process.exit(status) : shutdown.exit(status));
      else if (signalled === null) job.stop();
      else if (performance.now() > signalled.at + REPEAT_MS) job.kill();
      signalled ??= { status, at: performance.now() };
    });
  }
  const tree = session.tree.withCodec(binary);
  const held = await tree.create(path, value, { timeoutMs, sequential, ephemeral: true });
  if (whileRuns === undefined) {
    await show(`${printable(held.path)}\n`);
    // Nothing else keeps the process running.
    const running = setInterval(() => undefined, 1_000_000);
    if (!session.signal.aborted) await once(session.signal, 'abort');
    clearInterval(running);
    throw session.signal.reason;
  }
  if (shutdown.begun) return signalled?.status ?? 1;
  const watching = new AbortController();
  let removedAt = Number.POSITIVE_INFINITY;
  untilGone(tree, held.path, { signal: watching.signal }, session.id).then(
    () => {
      removedAt = performance.now();
    },
    // A user who may not read the node still has its session.
    () => undefined,
  );
  const leftMs = (): number => Math.min(remainingMsOf(session) - MARGIN_MS, removedAt + GRACE_MS - performance.now());
  job = new Job(whileRuns, { BARISTA_NODE: held.path, BARISTA_FENCE: `${held.index}` }, leftMs, (awaited) => {
    const names = awaited.slice(0, NAMED_MAX).map(({ name, pid }) => `${printable(name)} (${Math.abs(pid)})`);
    const more = awaited.length > NAMED_MAX ? ` and ${awaited.length - NAMED_MAX} more` : '';
    printMessage(`the command has ended, but ${printable(held.path)} stays locked for ${names.join(', ')}${more}`);
  });
  const status = await job.ended;
  watching.abort();
  if (!job.isOverdue) return signalled?.status ?? status;
  const cause = Number.isFinite(removedAt) ? 'was removed' : 'could not be renewed';
  throw new BaristaError('ERR_SESSION', `the lock ${printable(held.path)} ${cause}, so the command was terminated`, {
    advice: 'Its work may be incomplete. Check barista group status, and run it again.',
  });
}
