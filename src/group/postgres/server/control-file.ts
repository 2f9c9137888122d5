import { readFileSync } from 'node:fs';
import { endianness } from 'node:os';
import { join } from 'node:path';
import type { Lsn, Position } from '../failover/timeline.js';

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

/** The offsets of `pg_control_version`, `checkPoint`, `minRecoveryPoint` and `minRecoveryPointTLI`. */
const VERSION_OFFSET = 8;
const CHECKPOINT_OFFSET = 32;
const RECOVERY_POINT_OFFSET = 136;
const RECOVERY_TIMELINE_OFFSET = 144;
/** The formats with these offsets: those of PostgreSQL 13 to 18. */
const VERSION_MIN = 1_300;
const VERSION_MAX = 1_800;

export interface StandbyShutdown {
  readonly system: string;
  /** The checkpoint of the last restartpoint. */
  readonly checkpoint: Lsn;
  /** The minimum recovery point. */
  readonly position: Position;
}

/** Reads what a standby has recorded at a clean shutdown. Returns null after any other end, or for an unknown format. */
export function standbyShutdown(data: string): StandbyShutdown | null {
  if (clusterState(data) !== 'shut down in recovery') return null;
  const bytes = readFileSync(join(data, 'global', 'pg_control'));
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const isLittle = endianness() === 'LE';
  const version = view.getUint32(VERSION_OFFSET, isLittle);
  if (version < VERSION_MIN || version > VERSION_MAX) return null;

  const lsnAt = (offset: number): Lsn => Number(view.getBigUint64(offset, isLittle));
  const position = { timeline: view.getUint32(RECOVERY_TIMELINE_OFFSET, isLittle), lsn: lsnAt(RECOVERY_POINT_OFFSET) };
  return { system: `${view.getBigInt64(0, isLittle)}`, checkpoint: lsnAt(CHECKPOINT_OFFSET), position };
}
