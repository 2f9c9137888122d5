import { checkId } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { incarnationOf, originOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { TIME_MAX } from '../../base/limits.js';
import { HYBRID_TICKS_PER_MS } from '../../kv/core/time/clock.js';
import type { Dated, Stamp } from './calls.js';

/**
 * Returns a copy of the stamp without extra properties. Throws ERR_OPTION if it is invalid; `what` starts the message.
 */
export function checkedStamp(stamp: Stamp, what: string): Stamp {
  const { origin, acceptTime } = stamp ?? {};
  const isTime = Number.isSafeInteger(acceptTime) && acceptTime >= 0 && acceptTime <= TIME_MAX;
  const isOrigin =
    typeof origin === 'string' &&
    checkId(replicaIdOf(origin)) === null &&
    incarnationOf(origin) >= 1 &&
    originOf(replicaIdOf(origin), incarnationOf(origin)) === origin;
  if (isTime && isOrigin) return { origin, acceptTime };
  throw new BaristaError('ERR_OPTION', `${what}, not ${JSON.stringify(stamp)}`);
}

/** Parses a stamp, `TIME@ID#INCARNATION`, as `barista log` prints it; null if it is invalid. */
export function readStamp(text: string): Stamp | null {
  const [, time, name, incarnation] = /^(\d+)@(.+)#(\d+)$/.exec(text) ?? [];
  if (name === undefined) return null;
  const [acceptTime, incarnationNumber] = [Number(time), Number(incarnation)];
  if (
    checkId(name) !== null ||
    !Number.isSafeInteger(acceptTime) ||
    !Number.isSafeInteger(incarnationNumber) ||
    incarnationNumber < 1
  )
    return null;
  return { acceptTime, origin: originOf(name as ReplicaId, incarnationNumber) };
}

/**
 * Returns when a write was made: an entry of a history, a change of a watch, or the loser or winner of a conflict. The
 * result is meaningless with a logical clock.
 */
export function dateOf({ stamp, date }: Dated): Date {
  return new Date(millisecondsOf(date ?? stamp.acceptTime));
}

/**
 * Converts an expiry or an accept time of a hybrid clock to Unix milliseconds. The result is meaningless with a logical
 * clock. One wrong clock can leave accept times far ahead, so use `dateOf` to show when a write was made.
 */
export function millisecondsOf(acceptTime: number): number {
  return Math.floor(acceptTime / HYBRID_TICKS_PER_MS);
}
