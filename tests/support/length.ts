import { describe, test } from 'vitest';

/*
 * The long run (`npm run test:long`) runs the `*.long.test.ts` files and the files that import this module. The short run,
 * which here means `npm test` and `npm run test:slow`, must still show every feature once.
 */

/** Whether this is the long run. */
export const isLong = process.env['MODE'] === 'long';

/** Declares nothing. A skipped test would read as one that no run covers. */
const omitted = Object.assign(() => undefined, { each: () => () => undefined, runIf: () => () => undefined });

/** A slow test that a larger one replaces in the long run. */
export const onlyShort = isLong ? omitted : test;
export const describeShort = isLong ? omitted : describe;

/** A slow test of a feature that another test shows in the short run. */
export const onlyLong = isLong ? test : omitted;
export const describeLong = isLong ? describe : omitted;

/** Options for fast-check: `many` random cases in the long run, and a tenth of them in the short run. */
export const cases = (many: number): { readonly numRuns: number } => ({
  numRuns: isLong ? many : Math.ceil(many / 10),
});

/** The number of seeds, rounds or frames: `few`, or `many` in the long run. The environment `variable` overrides both. */
export function searchLength(variable: string, few: number, many: number): number {
  return Number(process.env[variable] ?? (isLong ? many : few));
}
