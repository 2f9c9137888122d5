import { expect, test } from 'vitest';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { bundleEnd } from '../../src/rpc/kv/bundle-codec.js';
import { pullBatch } from '../../src/rpc/kv/pull-codec.js';
import { stockDecode } from './stock.js';
import { encode } from './wire.js';

/* A round trip cannot see two swapped fields of one type, so this reads them by their names in barista.thrift. */

const seen = new VersionVector([['a#1', 50]]);
const shared = {
  seen,
  standing: { base: 0, admitsAfter: 0, clock: 0, members: 1 },
  report: { attestations: [], retired: [] },
  corrections: [{ origin: 'a#1', after: 1, upTo: 2, least: 3, by: 4 }],
  starts: [{ origin: 'a#1', starts: [{ after: 5, first: 12, id: 7 }], isWhole: true }],
  forks: [{ origin: 'a#1', after: 8, first: 9, id: 10 }],
  gaps: [{ origin: 'a#1', after: 11, upTo: 12, awaited: seen }],
  wall: { now: 13, since: 14, median: 15 },
  skip: { offsetMs: 18, from: 19, until: 20 },
};
const batch = { from: 'a#1', resumed: false, writes: [], more: false, store: null, left: null, startsDigest: 21 };

function plain(value) {
  if (value === null || typeof value !== 'object') return value;
  if ('toNumber' in value) return value.toNumber();
  if (Symbol.iterator in value) return Array.from(value, plain);
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, plain(field)]));
}

test.each([
  ['PullBatch', encode(pullBatch, { ...shared, ...batch }), { startsDigest: 21 }],
  ['BundleEnd', encode(bundleEnd, { ...shared, entries: 0 }), {}],
])('the generated code reads the announcements of a %s under their names', (name, bytes, own) => {
  expect(plain(stockDecode(name, bytes))).toMatchObject({
    corrections: [{ after: 1, upTo: 2, least: 3, by: 4 }],
    starts: [{ starts: [5, 6, 7], isWhole: true }],
    forks: [{ after: 8, first: 9, id: 10 }],
    gaps: [{ after: 11, upTo: 12 }],
    wall: { nowMs: 13, sinceMs: 14, medianMs: 15 },
    skip: { offsetMs: 18, madeAt: 19, wrongFrom: 20 },
    ...own,
  });
});
