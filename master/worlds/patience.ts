/**
 * Milliseconds that the master waits for a replica process that the script has not paused. On a busy machine a process
 * may get no CPU for a long time, and a timeout would then change the script's output.
 */
export const PATIENCE_MS = 120_000;

/** Milliseconds that a client waits for a paused replica, unless the run has --timeout. */
export const PAUSED_TIMEOUT_MS = 2_000;
