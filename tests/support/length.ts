import { test } from 'vitest';

/*
 * Tests that import this search for longer, or show more, in the long run (`npm run test:long`), which runs only their files. Each
 * rule shows in the short run, too.
 */

/** Whether this is the long run. */
export const isLong = process.env['MODE'] === 'long';

/** A test that takes long, and would show nothing more in the long run: only the short one plays it. */
export const onlyShort = test.skipIf(isLong);

/** For fast-check: so many random cases in the long run, and a tenth of them in the short one. */
export const cases = (many: number): { readonly numRuns: number } => ({
  numRuns: isLong ? many : Math.ceil(many / 10),
});

/** How far a search goes: `few` seeds, rounds or frames, or `many` in the long run, unless the environment has a number under `variable`. */
export function searchLength(variable: string, few: number, many: number): number {
  return Number(process.env[variable] ?? (isLong ? many : few));
}
