import { closeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { messageOf } from '../base/errors.js';
import type { Log } from '../base/log.js';

/** Handles SIGHUP from the server's start on. The signal reloads certificates, and never terminates the process. */
export class Hangups {
  #reload: () => void = () => undefined;

  constructor(log: Log) {
    // At exit Node.js restores the settings of its terminals, and aborts if one has hung up. It skips closed descriptors.
    const terminals = [0, 1, 2].filter((descriptor) => isatty(descriptor));
    process.on('exit', () => {
      for (const descriptor of terminals) if (!isatty(descriptor)) closeSync(descriptor);
    });
    process.on('SIGHUP', () => {
      log.info({ signal: 'SIGHUP' }, 'received SIGHUP: reloading certificates, if there are any');
      try {
        this.#reload();
      } catch (thrown) {
        log.warn({}, `cannot reload the certificates: ${messageOf(thrown)}`);
      }
    });
  }

  /** Sets the action, once the replica has started. */
  reload(action: () => void): void {
    this.#reload = action;
  }
}
