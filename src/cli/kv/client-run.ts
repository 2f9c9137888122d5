import { BaristaError } from '../../base/errors.js';
import { PIPE_CLOSED_STATUS } from '../failure.js';
import { isPipeClosed } from '../standard-streams.js';
import type { ClientRequest } from './client-request.js';
import { advisedFor } from './command-advice.js';

/** Runs the task of a command, and closes its connections. Returns the exit status; rejects with a coded error. */
export async function runClient(request: ClientRequest): Promise<number> {
  // `show` handles errors of standard output. Errors of standard error are ignored, since the exit status says the
  // same.
  process.stdout.on('error', () => {});
  process.stderr.on('error', () => {});
  try {
    return await request.task.execute(request);
  } catch (thrown) {
    if (isPipeClosed(thrown)) return PIPE_CLOSED_STATUS;
    throw thrown instanceof BaristaError ? advisedFor(request, thrown) : thrown;
  }
}
