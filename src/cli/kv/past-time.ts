import { InvalidArgumentError } from 'commander';
import { parseDuration } from '../../base/duration.js';

/** Checks a time in the past. It stays text, because a duration counts from when the command runs. */
export function pastTime(text: string): string {
  millisecondsAt(text);
  return text;
}

/** Converts a time in the past to Unix milliseconds. */
export function millisecondsAt(text: string): number {
  const agoMs = parseDuration(text);
  if (agoMs !== null) return Math.max(Date.now() - agoMs, 0);
  try {
    const hasOffset = /[T ].*(?:Z|[+-]\d\d(?::?\d\d)?)$/i.test(text);
    const time = hasOffset
      ? Temporal.Instant.from(text)
      : Temporal.PlainDateTime.from(text).toZonedDateTime(Temporal.Now.timeZoneId());
    return time.epochMilliseconds;
  } catch {
    throw new InvalidArgumentError('Expected a duration ago such as 2h, or a time such as 2027-03-02T14:30.');
  }
}
