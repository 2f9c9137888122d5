import { compareKeys } from '../base/ids.js';
import { printable } from '../base/printable.js';

/*
 * Shows what a prefix matches before its keys are destroyed. The first keys in order would not: those of `customer/1/`
 * hide that `customer/1` also matches `customer/10/`.
 */

/** Continuations are shortened until there are at most this many, or each has one character. */
const CONTINUATIONS_AIM = 20;
/** The most continuations that are listed. There is room for each printable ASCII character. */
const LISTED_MAX = 100;
/** The most characters of a continuation. */
const LENGTH_MAX = 64;

/** Letters and digits, and the separator that ends them. */
const SEGMENT = /^[\p{L}\p{M}\p{N}]*.?/su;
const BEGINS_IN_SEGMENT = /^[\p{L}\p{M}\p{N}]/u;
const ENDS_IN_SEGMENT = /[\p{L}\p{M}\p{N}]$/u;

interface Group {
  readonly first: string;
  count: number;
}

/** Quotes a key in full. Keys often differ only at their ends. */
export function quotedKey(key: string): string {
  return printable(JSON.stringify(key));
}

/** Returns indented lines that account for all `keys`, which have the prefix: one for each distinct continuation. */
export function continuationLines(prefix: string, keys: Iterable<string>): readonly string[] {
  let groups = new Map<string, Group>();
  for (const key of keys) add(groups, SEGMENT.exec(key.slice(prefix.length))?.[0] ?? '', { first: key, count: 1 });
  const splitsSegment = ENDS_IN_SEGMENT.test(prefix) && [...groups.keys()].some((it) => BEGINS_IN_SEGMENT.test(it));

  for (let length = LENGTH_MAX; length >= 1 && groups.size > CONTINUATIONS_AIM; length--)
    groups = shortened(groups, length);

  const sorted = [...groups].sort(([a], [b]) => compareKeys(a, b));
  const lines = sorted
    .slice(0, LISTED_MAX)
    .map(([next, { first, count }]) =>
      count === 1 ? `  ${quotedKey(first)}` : `  ${quotedKey(prefix + next)}...: ${count} keys`,
    );
  const unlisted = sorted.slice(LISTED_MAX).reduce((sum, [, { count }]) => sum + count, 0);
  if (unlisted > 0) lines.push(`  and ${sorted.length - LISTED_MAX} other continuations: ${unlisted} keys`);
  if (splitsSegment)
    lines.push(
      `Warning: the prefix ${quotedKey(prefix)} does not end with a separator, and also matches longer names.`,
    );
  return lines;
}

function shortened(groups: ReadonlyMap<string, Group>, length: number): Map<string, Group> {
  const merged = new Map<string, Group>();
  for (const [next, group] of groups)
    add(merged, next.length <= length ? next : [...next].slice(0, length).join(''), group);
  return merged;
}

function add(groups: Map<string, Group>, next: string, { first, count }: Group): void {
  const group = groups.get(next);
  if (group === undefined) groups.set(next, { first, count });
  else group.count += count;
}
