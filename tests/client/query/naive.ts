import * as fc from 'fast-check';

/* Queries by filtering and sorting everything, and generators for them. It shares no code with the implementation. */

const kindOf = (value) =>
  value === null ? 0 : Array.isArray(value) ? 4 : ['boolean', 'number', 'string'].indexOf(typeof value) + 1;

export function compare(a, b) {
  if (kindOf(a) !== kindOf(b)) return kindOf(a) - kindOf(b);
  if (typeof a === 'string') return Buffer.compare(Buffer.from(a), Buffer.from(b));
  if (!Array.isArray(a)) return a < b ? -1 : a > b ? 1 : 0;
  for (let i = 0; i < Math.min(a.length, b.length); i++) if (compare(a[i], b[i]) !== 0) return compare(a[i], b[i]);
  return a.length - b.length;
}

const startsWith = (value, prefix) =>
  kindOf(value) === kindOf(prefix) && compare(value.slice(0, prefix.length), prefix) === 0;

const TESTS = {
  equals: (value, bound) => compare(value, bound) === 0,
  prefix: startsWith,
  from: (value, bound) => compare(value, bound) >= 0,
  after: (value, bound) => compare(value, bound) > 0,
  upTo: (value, bound) => compare(value, bound) <= 0,
  before: (value, bound) => compare(value, bound) < 0,
};

const INDEXES = {
  tag: ({ tag }) => tag,
  pair: ({ tag, n }) => [n, tag],
  many: ({ tag }) => tag,
  fragile: ({ n }, key) => {
    if (n === 2) throw new Error('two');
    return [key.length, n ?? -1];
  },
};

export function declareIndexes(collection) {
  for (const [name, indexValueOf] of Object.entries(INDEXES))
    collection.index(name, indexValueOf, { multiEntry: name === 'many' });
}

function indexValueOf({ key, value }, index) {
  try {
    const listed = index === undefined ? key : INDEXES[index](value, key);
    return [listed].flat(9).includes(undefined) ? undefined : listed;
  } catch {
    return undefined;
  }
}

/** `rows` are in key order. */
export function naive(rows, query) {
  const sorted = rows
    .map((row) => [indexValueOf(row, query.index), row])
    .flatMap(([value, row]) =>
      (query.index === 'many' && Array.isArray(value) ? value : [value]).map((it) => [it, row]),
    )
    .filter(([value]) => value !== undefined)
    .filter(([value]) => Object.keys(TESTS).every((name) => !(name in query) || TESTS[name](value, query[name])))
    .sort(([a], [b]) => compare(a, b))
    .map(([, row]) => row);
  return [...new Set(query.reverse ? sorted.reverse() : sorted)].slice(0, query.limit);
}

export const KEYS = ['a', 'a\0', 'ab', 'b', '\uffee', '😀'];
export const key = fc.constantFrom(...KEYS);
const text = fc.constantFrom('', 'a', 'a\0', 'a\x01', 'ab', '\uffee', '😀');
const n = fc.constantFrom(-1.5, 0, 1, 2, 10);
const tag = fc.oneof(text, n, fc.constantFrom(null, true, false), fc.array(fc.oneof(text, n), { maxLength: 2 }));
export const value = fc.record({ tag, n }, { requiredKeys: [], noNullPrototype: true });

/** At most two bounds, so that most results have rows. */
function queries(fixed, bounds) {
  const chosen = fc.subarray(Object.keys(bounds), { maxLength: 2 });
  const always = { reverse: fc.boolean(), limit: fc.constantFrom(undefined, undefined, 0, 1, 2) };
  return chosen.chain((names) =>
    fc.record({ ...fixed, ...always, ...Object.fromEntries(names.map((name) => [name, bounds[name]])) }),
  );
}

const bound = fc.oneof(tag, fc.tuple(n, tag));
export const query = fc.oneof(
  queries({}, { prefix: key, from: key, after: key, upTo: key, before: key }),
  queries(
    { index: fc.constantFrom(...Object.keys(INDEXES)) },
    { equals: bound, prefix: fc.oneof(text, fc.tuple(n)), from: bound, after: bound, upTo: bound, before: bound },
  ),
);
