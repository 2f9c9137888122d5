import { constants } from 'node:os';

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/**
 * On a signal, calls `last` (to print how to resume) before the process exits. Returns a function that restores the
 * default handling.
 */
export function whenStopped(last: () => void): () => void {
  const stop = (signal: NodeJS.Signals): void => {
    last();
    process.exit(128 + constants.signals[signal]);
  };
  for (const signal of SIGNALS) process.once(signal, stop);
  return () => {
    for (const signal of SIGNALS) process.off(signal, stop);
  };
}
