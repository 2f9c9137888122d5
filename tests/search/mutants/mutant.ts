import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Edit, parseEdits } from './edit.js';

/** The random searches, by what they play. Each goes from seed to seed, and is run by `search.ts`. */
export const SEARCHES = ['simulator', 'schedules', 'sessions', 'membership', 'batches', 'lives', 'databases'] as const;

export type SearchName = (typeof SEARCHES)[number];

export type Check =
  /** A search; `seed` is one that saw the bug, and is played before the others, null if none is named. */
  | { readonly kind: 'search'; readonly name: string; readonly search: SearchName; readonly seed: number | null }
  /** A file of tests; only those whose name has `only` in it, unless that is empty. */
  | { readonly kind: 'tests'; readonly name: string; readonly file: string; readonly only: string };

/** A bug that is planted to see whether the checks find it. */
export interface Mutant {
  readonly name: string;
  /** What is wrong, in a sentence or two. */
  readonly what: string;
  readonly edits: readonly Edit[];
  /** The source files that it changes. */
  readonly changes: readonly string[];
  /** The checks that see it, the cheapest first. */
  readonly checks: readonly Check[];
  /** True if the simulator runs the code that it is in. */
  readonly isSimulated: boolean;
}

const SEEN_BY = 'Seen by: ';
/** What the simulator has in common with a server. */
const SIMULATED = /^src\/(?:(?:base|client\/session|kv\/(?:core|driver|machine|storage))\/|client\/[a-z-]+\.ts$)/;

/** Reads the bugs of `folder`, by name. Throws if one does not say what it is. */
export function readMutants(folder: string): readonly Mutant[] {
  return readdirSync(folder)
    .filter((file) => file.endsWith('.txt'))
    .sort()
    .map((file) => parseMutant(file, readFileSync(join(folder, file), 'utf8')));
}

/** A bug begins with what is wrong, then has a line `Seen by:` with searches and files of tests, then its edits. */
function parseMutant(file: string, text: string): Mutant {
  const [what = '', seenBy = '', ...rest] = text.split('\n');
  if (what === '' || !seenBy.startsWith(SEEN_BY))
    throw new Error(`${file} does not say what is wrong, and who sees it`);
  const checks = seenBy.slice(SEEN_BY.length).split(', ').map(checkNamed);
  const edits = parseEdits(rest.join('\n').trim());
  const changes = [...new Set(edits.map((edit) => edit.file))];
  const isSimulated = changes.some((changed) => SIMULATED.test(changed));
  return { name: file.slice(0, -'.txt'.length), what, edits, changes, checks, isSimulated };
}

/** `schedules`, `schedules > seed 278`, `tests/kv/core/session.test.ts`, or `tests/cli/client.heavy.test.ts > watch`. */
function checkNamed(name: string): Check {
  const [first = '', only = ''] = name.split(' > ');
  const search = SEARCHES.find((known) => known === first);
  const [, seed = null] = /^seed (\d+)$/.exec(only) ?? [];
  if (search !== undefined && (only === '' || seed !== null)) {
    return { kind: 'search', name, search, seed: seed === null ? null : Number(seed) };
  }
  if (!/^tests\/.*\.test\.ts$/.test(first)) throw new Error(`there is no check ${name}`);
  return { kind: 'tests', name, file: first, only };
}

/** A search from its first seed on. */
export function searchNamed(search: SearchName): Check & { readonly kind: 'search' } {
  return { kind: 'search', name: search, search, seed: null };
}
