import type { AcceptStamp } from '../../src/kv/core/model/write.js';
import { HYBRID_TICKS_PER_MS } from '../../src/kv/core/time/clock.js';

/** No logical clock counts this far, and a hybrid one passed it in January 1970. */
const HYBRID_MIN = 2 ** 40;
/** The day on which virtual time begins. */
const SIMULATED_DAY = '2000-01-01';

/**
 * Formats an accept time. A hybrid one is a time of day in UTC with its counter, such as `T02:00:00.012+1`. It has a
 * date only if that is not the day of the run.
 */
export function readableTime(time: number): string {
  if (time < HYBRID_MIN) return String(time);
  const [day, clock] = new Date(Math.floor(time / HYBRID_TICKS_PER_MS)).toISOString().split(/[TZ]/);
  const isToday = day === SIMULATED_DAY || new Date().toISOString().startsWith(`${day}T`);
  const counter = time % HYBRID_TICKS_PER_MS;
  return `${isToday ? '' : day}T${clock}${counter === 0 ? '' : `+${counter}`}`;
}

export function readableStamp({ acceptTime, origin }: AcceptStamp): string {
  return `${readableTime(acceptTime)}@${origin}`;
}
