import type { Readable, Writable } from 'node:stream';
import { setClockOffset } from './system.js';

/*
 * A master sets the clock of its replica through the replica's standard input, and not by a call, so that no network
 * client can do it.
 */

/** The replica's confirmation, on its standard output. */
export const CLOCK_SET = '{"event":"clock-set"}\n';

export function clockRequest(offsetMs: number): string {
  return `clock ${offsetMs}\n`;
}

/** Applies and confirms each request. A request is one short write to a pipe, so it arrives whole. */
export function serveClockRequests(input: Readable, output: Writable): void {
  input.on('data', (chunk: Buffer) => {
    for (const [, offsetMs] of chunk.toString('latin1').matchAll(/^clock (-?\d{1,15})$/gm)) {
      setClockOffset(Number(offsetMs));
      output.write(CLOCK_SET);
    }
  });
}
