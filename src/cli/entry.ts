import { actions, screen } from './actions.js';
import { runProgram } from './program.js';

// A server handles SIGHUP itself once its modules are loaded. Until then the signal must not end it.
if (process.argv[2] === 'server' || process.argv[2] === 'metadr-server') process.on('SIGHUP', () => undefined);

void runProgram(process.argv.slice(2), actions, screen).then((status) => {
  // A replica that listens keeps the process alive. After a failure something may still be open that would do so too.
  if (status !== 0) process.exit(status);
});
