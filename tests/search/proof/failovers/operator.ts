import { pickOf, type Random } from '../../../../src/base/random.js';
import type { Machine } from './machine.js';
import type { Database } from './wal.js';

/* What an operator does with PostgreSQL's own tools to the data of a member whose replica is down. */

/** Starts the server, and stops it again. A standby only replays, and a former primary accepts writes. */
export function startByHand({ data, dataStatus }: Machine, random: Random): void {
  if (data === null || data.isDamaged) return;
  data.wasStartedByHand = true;
  if (data.hasLeftRecovery) write(data, random);
  // A timeline that the member has only begun to follow cannot be told from one that the operator has begun.
  data.isTampered ||= data.target > Math.max(dataStatus?.followed ?? 0, dataStatus?.floor?.timeline ?? 0);
}

/** Makes the server writable: by a promotion, or by deleting `standby.signal`. */
export function promoteByHand({ data }: Machine, random: Random): void {
  if (data === null || data.isDamaged || data.position === null) return;
  data.wasStartedByHand = true;
  const isPromoted = random.below(2) === 0 && data.fork(data.target + 1);
  write(data, random);
  // To undo a promotion, the operator may start it as a standby again.
  data.hasLeftRecovery = !isPromoted || random.below(2) === 0;
}

/** Copies the data directory of a member whose server has run. */
export function backUpByHand(machine: Machine): void {
  const { data, dataStatus } = machine;
  if (data !== null && dataStatus?.role !== undefined) machine.backup = { data: data.snapshot(), dataStatus };
}

/**
 * Puts an earlier copy back, with or without Barista's file beside it. A copy from since the member's last start is
 * indistinguishable from a disk that has lost its writes, and so is not drawn.
 */
export function restoreByHand(machine: Machine, random: Random): void {
  const { backup, stamp } = machine;
  if (backup?.data == null || backup.data.stamp === stamp) return;
  const dataStatus = pickOf([backup.dataStatus, machine.dataStatus, null], random);
  Object.assign(machine, { data: backup.data.snapshot(), dataStatus });
}

function write(data: Database, random: Random): void {
  data.isTampered = true;
  for (let left = 1 + random.below(30); left > 0; left--) data.append();
}
