import { expect, test } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import { EAGER, fold } from './replicas.js';
import { increment, MINUTE, Site, Sites } from './sites.js';

test.each([
  ['from its log', true],
  ['on arrival', false],
])('replicas agree on a counter if one drops the copy of a compacted retry %s', (_when, isInLog) => {
  const sites = new Sites(EAGER);
  const [hub, till] = sites.cluster('hub', 'till');
  const [lone, other] = [new Site(sites, 'lone'), new Site(sites, 'other')];
  // One increment reaches two replicas that do not know each other, and one of them compacts it.
  const request = {
    client: 'ana' as ClientId,
    clientTime: 1,
    key: 'sold',
    operation: increment(2),
    after: 0,
    needs: null,
  };
  for (const site of [till, lone]) expect(site.replica.accept(request, site.now).kind).toBe('accepted');
  // A later increment there will give the merged base another name.
  other.write('sold', increment(10));
  // This one makes the till's share end at the same write whether or not it includes the retry.
  till.write('sold', increment(100));
  sites.run([lone]);
  sites.run([other]);
  // The hub drops the till's copy, because the base has its name, but does not record that in `repeats`.
  for (const from of isInLog ? [till, lone] : [lone, till]) hub.pull(from);
  hub.pull(other);
  // The till gets a base that no longer has that name, so it keeps its copy.
  till.pull(hub);
  // No repair has run yet: both claim the same writes.
  expect(`${till.replica.seen()}`).toBe(`${hub.replica.seen()}`);
  expect([hub.get('sold'), till.get('sold')]).toEqual(['112', '112']);
  sites.run([hub, till, lone, other], MINUTE);
  for (const site of [hub, till, lone, other]) {
    fold(site.replica, site.now);
    expect(site.get('sold')).toBe('112');
  }
});
