import { RETRY_WINDOW_MS_MAX, TTL_MS_MAX } from './limits.js';

const UNITS_MS: ReadonlyMap<string, number> = new Map([
  ['ms', 1],
  ['s', 1000],
  ['m', 60_000],
  ['h', 3_600_000],
  ['d', 24 * 3_600_000],
  ['w', 7 * 24 * 3_600_000],
]);

/** Parses a duration like `250ms`, `1.5s` or `1m30s`. Returns milliseconds; null if it is invalid. */
export function parseDuration(text: string): number | null {
  if (!/^(?:\d+(?:\.\d+)?(?:ms|[smhdw]))+$/.test(text)) return null;
  let ms = 0;
  for (const [, number, unit = ''] of text.matchAll(/([\d.]+)([a-z]+)/g))
    ms += Number(number) * (UNITS_MS.get(unit) ?? 0);
  return Math.round(ms);
}

/** The least and the greatest number of milliseconds that a setting accepts. */
export type DurationRange = readonly [min: number, max: number];

const HOUR_MS = 3_600_000;

/**
 * The ranges of the settings that the library and the command line share. A setting that starts a timer must stay
 * below 2^31 milliseconds, beyond which the timer fires at once.
 */
export const DURATIONS = {
  timeout: [1, HOUR_MS],
  heartbeat: [1, HOUR_MS],
  antiEntropy: [1, 24 * 24 * HOUR_MS],
  leeway: [0, HOUR_MS],
  retryWindow: [0, RETRY_WINDOW_MS_MAX],
  ttl: [1, TTL_MS_MAX],
  horizon: [1, TTL_MS_MAX],
  drift: [0, Number.MAX_SAFE_INTEGER],
  attachmentGrace: [100, Number.MAX_SAFE_INTEGER],
} as const satisfies Record<string, DurationRange>;

export function isWithin(ms: unknown, [min, max]: DurationRange): boolean {
  return typeof ms === 'number' && Number.isInteger(ms) && ms >= min && ms <= max;
}

/** Describes a range, such as `from 1ms to 1h`. */
export function rangeText([min, max]: DurationRange): string {
  const text = (ms: number): string => {
    const [unit, size] = [...UNITS_MS].findLast(([unit, size]) => unit !== 'w' && ms >= size && ms % size === 0) ?? [
      'ms',
      1,
    ];
    return `${ms / size}${unit}`;
  };
  return max === Number.MAX_SAFE_INTEGER ? `of at least ${text(min)}` : `from ${text(min)} to ${text(max)}`;
}
