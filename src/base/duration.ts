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
