import { writeSync } from 'node:fs';

/**
 * The descriptor on which a child process reports to its parent. Standard output cannot carry a protocol, because a module
 * that NODE_OPTIONS preloads may print there.
 */
export const REPORT_PIPE = 3;

/** Sends bytes to the parent. It blocks while the pipe is full. */
export function writeReport(bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length;) at += writeSync(REPORT_PIPE, bytes, at, bytes.length - at);
}
