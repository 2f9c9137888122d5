import { readFileSync } from 'node:fs';
import { endianness } from 'node:os';
import { join } from 'node:path';

/** The values of `DBState` in PostgreSQL's `pg_control.h`, in order. */
const STATES = [
  'starting up',
  'shut down',
  'shut down in recovery',
  'shutting down',
  'in crash recovery',
  'in archive recovery',
  'in production',
] as const;
/** The state follows the system identifier and two version numbers. */
const STATE_OFFSET = 16;

/** Reads the state of a data directory, as `pg_controldata` prints it. Not every installation has that tool. */
export function clusterState(data: string): (typeof STATES)[number] | undefined {
  const bytes = readFileSync(join(data, 'global', 'pg_control'));
  if (bytes.length < STATE_OFFSET + 4) return undefined;
  return STATES[endianness() === 'LE' ? bytes.readInt32LE(STATE_OFFSET) : bytes.readInt32BE(STATE_OFFSET)];
}
