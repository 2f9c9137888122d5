import { actions, screen } from './actions.js';
import { runProgram } from './program.js';

// A server handles SIGHUP itself once its modules are loaded. Until then the signal must not terminate it.
if (process.argv[2] === 'server' || process.argv[2] === 'metadr-server') process.on('SIGHUP', () => undefined);

/** Resolves when the command has succeeded, or a server listens. */
export const started: Promise<void> = runProgram(process.argv.slice(2), actions, screen).then((status) => {
  // A listening replica keeps the process alive. After a failure, a leftover handle might do so too.
  if (status !== 0) process.exit(status);
});
