import { type Engine, type Row, type Site, sizeOfRow } from './engine.js';
import { heldRowOf } from './held-rows.js';
import { stampsIn } from './site/state-codec.js';

/**
 * Adds the values that writes beyond the limit of a revoked replica have displaced. They follow their keys as held rows,
 * so a recovery merges them. `count` says how many of the rows have fitted: at least one, and none after `bytesMax`.
 */
export async function withDisplaced(
  engine: Pick<Engine, 'displaced'>,
  { name, revocations }: Site,
  rows: readonly Row[],
  bytesMax: number,
): Promise<{ readonly rows: readonly Row[]; readonly count: number }> {
  const barred = revocations?.barred ?? [];
  if (barred.length === 0) return { rows, count: rows.length };
  const limits = new Map(barred.map(([origin, upTo]) => [origin, upTo]));
  const isBarred = (row: Row): boolean =>
    stampsIn(row).some(({ origin, acceptTime }) => acceptTime > (limits.get(origin) ?? Number.POSITIVE_INFINITY));
  const beyond = barred.map(([origin, upTo]) => [origin, upTo, Number.MAX_SAFE_INTEGER] as const);

  const all: Row[] = [];
  let count = 0;
  let bytes = 0;
  for (const row of rows) {
    if (count > 0 && bytes >= bytesMax) break;
    const former = isBarred(row) ? await engine.displaced(name, row.key, beyond) : null;
    for (const one of former === null ? [row] : [row, heldRowOf(former)]) {
      all.push(one);
      bytes += sizeOfRow(one);
    }
    count += 1;
  }
  return { rows: all, count };
}
