import { expect, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { currentRecords } from '../../../src/server/access/current-records.js';
import { changedRecord, mergeRecords } from '../../../src/server/access/merge-records.js';
import { isEmpty, NO_GRANTS, readRecord, textOfRecord } from '../../../src/server/access/record.js';

const ANN = { cluster: 'shop', kind: 'user', name: 'ann' } as const;
const reading = (prefix) => ({ ...NO_GRANTS, read: [prefix] });
const merged = (records) => mergeRecords([...records].sort((a, b) => a.version - b.version));

test('no token works after a removal or a new token that knew of it, whatever the clocks and the order', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const random = seededRandom(seed);
    const replicas = [new Set(), new Set(), new Set()];
    /** For each record, the records that its replica had. */
    const knew = new Map();
    for (let step = 0; step < 12; step++) {
      const own = replicas[random.below(3)];
      if (random.below(2) === 0) for (const record of replicas[random.below(3)]) own.add(record);
      const before = own.size === 0 ? undefined : merged(own);
      const [add, token] = [{ grants: reading(`${step}`), token: `${step}` }, { token: `${step}` }];
      const changes = [token, { grants: reading(`${step}`) }, { note: `${step}` }, { grants: NO_GRANTS }];
      const fields = before === undefined || isEmpty(before.grants) ? add : changes[random.below(4)];
      const now = 1_000 * random.below(1_000) + 20 * step;
      const record = readRecord(textOfRecord(changedRecord(ANN, before, fields, now)));
      knew.set(record, { had: new Set(own), fields });
      own.add(record);
    }
    const all = [...knew.keys()];
    const { token, grants } = merged(all);
    const setter = all.find((it) => knew.get(it).fields.token === token);
    const granter = all.find((it) => knew.get(it).fields.grants?.read[0] === (grants.read[0] ?? null));
    for (const [record, { had, fields }] of knew) {
      const isRemoval = fields.grants === NO_GRANTS;
      if (isRemoval || 'token' in fields) expect(had.has(setter), `seed ${seed}`).toBe(false);
      if (isRemoval && granter) expect(knew.get(granter).had.has(record), `seed ${seed}`).toBe(true);
    }
  }
});

test('a removal that only the former CA has signed is reported, until it is reissued or the user is added anew', () => {
  const added = changedRecord(ANN, undefined, { grants: reading('a'), token: 'one' }, 1);
  const removed = changedRecord(ANN, added, { grants: NO_GRANTS }, 10);
  const isOutdated = (...trusted) => {
    const former = [added, removed].map((record) => ({ record, isTrusted: false }));
    return currentRecords([...former, ...trusted.map((record) => ({ record, isTrusted: true }))]).get('user ann')
      .isOutdated;
  };
  expect(isOutdated({ ...added, version: 2 })).toBe(true);
  expect(isOutdated({ ...added, version: 2 }, { ...removed, version: 11 })).toBeUndefined();
  expect(isOutdated(changedRecord(ANN, undefined, { grants: reading('b') }, 20))).toBeUndefined();
});

test('of the records of an earlier release the newest applies, and a later change builds on it', () => {
  const earlier = (version, grants, token) => ({ ...ANN, version, grants, token, expires: null, note: null });
  const records = [earlier(1, reading('a'), 'one'), earlier(2, NO_GRANTS, null), earlier(3, reading('b'), 'two')];
  expect(merged(records.slice(0, 2))).toMatchObject({ grants: NO_GRANTS, token: null });
  expect(merged(records)).toMatchObject({ grants: reading('b'), token: 'two' });
  const noted = changedRecord(ANN, merged(records), { note: 'desk' }, 0);
  expect(merged([...records, noted])).toMatchObject({ grants: reading('b'), token: 'two', note: 'desk' });
  const stale = changedRecord(ANN, merged(records.slice(0, 1)), { grants: reading('') }, 9);
  expect(merged([...records, stale])).toMatchObject({ grants: reading('b'), token: 'two' });
});
