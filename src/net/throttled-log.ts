import type { Log, LogFields } from '../base/log.js';

/** How long a repeated message is suppressed. */
const REPEATED_AFTER_MS = 3_600_000;
/** The number of messages that are remembered. */
const MESSAGES_MAX = 1_000;

/**
 * Returns a log that emits the same message about the same peer at most once an hour, so that a retrying client cannot
 * flood it.
 */
export function throttledLog(log: Log): Log {
  const logged = new Map<string, number>();
  const isNew = ({ peer = null }: LogFields, message: string): boolean => {
    const name = `${peer} ${message}`;
    const now = performance.now();
    if (now < (logged.get(name) ?? Number.NEGATIVE_INFINITY) + REPEATED_AFTER_MS) return false;
    if (logged.size >= MESSAGES_MAX) logged.clear();
    logged.set(name, now);
    return true;
  };
  return {
    info: (fields, message) => {
      if (isNew(fields, message)) log.info(fields, message);
    },
    warn: (fields, message) => {
      if (isNew(fields, message)) log.warn(fields, message);
    },
  };
}
