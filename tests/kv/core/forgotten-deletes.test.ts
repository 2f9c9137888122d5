import { describe, expect, test } from 'vitest';
import { append, DELETE, increment, MINUTE, patch, put, putIfAbsent, Sites, setAdd } from './sites.js';

/** The office deletes the key and drops the tombstone. The ship is away, writes afterwards, and compacts. */
function apart(before, after, { retires = false } = {}) {
  const sites = Object.assign(new Sites({ tombstonesMax: 0 }), { horizonMs: MINUTE });
  const [office, ship] = sites.cluster('office', 'ship');
  for (const operation of before) office.write('k', operation);
  sites.run([office, ship]);
  office.write('k', DELETE);
  for (const operation of after) ship.write('k', operation);
  if (retires) ship.replica.retire(office.replica.id);
  for (const site of [office, ship]) sites.run([site], 5 * MINUTE);
  return { sites, office, ship };
}

describe.each(['office', 'ship'])('if the %s pulls first', (first) => {
  function meet({ sites, office, ship }) {
    const both = first === 'office' ? [office, ship] : [ship, office];
    for (let round = 0; round < 3; round++) sites.run(both);
    return both;
  }

  test.each([
    ['a set', [setAdd('old')], [setAdd('new')], '["new"]'],
    ['a document', [put('{"old":1}')], [patch({ new: 1 })], '{"new":1}'],
    ['a counter', [put('10'), increment(5)], [increment(1)], '1'],
    ['a text', [append('old')], [append('new')], 'new'],
    ['a put-if-absent', [putIfAbsent('old')], [putIfAbsent('new')], 'new'],
  ])('%s keeps only the writes after a forgotten delete', (_name, before, after, expected) => {
    expect(meet(apart(before, after)).map((site) => site.get('k'))).toEqual([expected, expected]);
  });

  test('a deleted value that is folded with a later operation is listed as a conflict', () => {
    for (const site of meet(apart([append('old')], [append('new')], { retires: true })))
      expect([site.get('k'), site.conflicts]).toEqual(['oldnew', ['k late oldnew']]);
  });
});
