import { toBaristaError } from '../base/errors.js';
import { startServer } from '../server/start.js';
import { describeFailure } from './failure.js';
import { optionsOf } from './server/replica-options.js';

/*
 * The entry point of a replica that a master starts: `barista server` without the rest of the command line, which would
 * double the load time.
 */

/** Resolves when the replica listens. */
export const started: Promise<void> = startServer(optionsOf(process.argv.slice(3))).catch((thrown: unknown) => {
  process.stderr.write(describeFailure('barista: ', toBaristaError(thrown)));
  process.exit(1);
});
