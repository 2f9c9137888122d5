import { existsSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { fail, succeed } from '../../src/base/outcome.js';
import { ReleaseGate } from '../../src/kv/core/membership/release-gate.js';
import { Replica } from '../../src/kv/core/replica/replica.js';
import { Fleet } from '../../src/server/fleet/fleet.js';
import { openReplica } from '../../src/server/library.js';
import { invitedShop, valueAt } from '../server/access/invited.js';
import { addressOf } from '../server/access/shop.js';

/** Makes every replica report these releases in `barista fleet`. Null: it lacks that call, like 0.5.0. */
function reporting(releases) {
  const rowOf = ([id, release]) => ({ id, release, state: 'connected', notices: [], ...UNKNOWN });
  const outcome = releases
    ? succeed(Object.entries(releases).map(rowOf))
    : fail(new BaristaError('ERR_UNKNOWN_METHOD', 'no'));
  const spy = vi.spyOn(Fleet.prototype, 'table').mockImplementation((done) => done(outcome));
  onTestFinished(() => spy.mockRestore());
}
const UNKNOWN = { heardAt: null, behindMs: null, certificatesEnd: null };
const REFUSAL = expect.stringContaining('ERR_VERSION_MISMATCH: replica depot runs a release before 0.8.0');

test.each([null, { depot: '0.7.0' }])(
  'a replica that reports %j replaces no key, and erases nothing',
  async (releases) => {
    const { path, local, signed, depot } = await invitedShop();
    await depot.session().put('guest/7', 'Ana');
    reporting(releases);

    expect(await signed('invite till --replace --out till.invite')).toMatchObject({ status: 1, error: REFUSAL });
    expect(existsSync(path('till.invite'))).toBe(false);
    const erased = await local(`erase guest/7 --yes --at ${addressOf(depot)} --tls-cert certs/replica-depot.crt`);
    expect(erased).toMatchObject({ status: 1, out: 'remains depot\n', error: REFUSAL });
    expect(await valueAt(depot, 'guest/7')).toBe('Ana');
  },
);

test.each(['0.8.0', '0.10.0'])(
  'an old member does not delay a replacement at a replica of %s, and is named',
  async (depot) => {
    const { signed } = await invitedShop();
    reporting({ depot, van: '0.7.0', cart: null, kiosk: '0.8.0' });
    const { status, error } = await signed('invite till --replace --out till.invite');
    expect([status, error]).toEqual([0, expect.stringMatching(/may admit the earlier keys .*: van, cart\n/)]);
  },
);

test('a refused van sends one write for each retry, is named, and sends its backlog after its upgrade', async () => {
  const { serve, nextPull } = Replica.prototype;
  const van = { edition: 6, sent: [] };
  const asVan = (replica, message) => (replica.id === 'van' ? { ...message, edition: van.edition } : message);
  vi.spyOn(Replica.prototype, 'nextPull').mockImplementation(function (...words) {
    return asVan(this, nextPull.apply(this, words));
  });
  vi.spyOn(Replica.prototype, 'serve').mockImplementation(function (...words) {
    const batch = serve.apply(this, words);
    if (this.id === 'van' && 'writes' in batch) van.sent.push(batch.writes.length);
    return asVan(this, batch);
  });
  // The van's own calls would spare the retries that this test counts.
  vi.spyOn(ReleaseGate.prototype, 'takeRefusedCall').mockReturnValue(null);
  onTestFinished(() => vi.restoreAllMocks());

  await using old = await openReplica({ id: 'van', listen: 0 });
  const session = old.session();
  await Promise.all(Array.from({ length: 2_000 }, (_, i) => session.put(`sale/${i}`, 'tea'.repeat(100))));
  await using office = await openReplica({ id: 'office', listen: 0, peers: [addressOf(old)] });
  await expect.poll(async () => (await office.status()).notices.join()).toContain('replica van runs a release before');
  await expect.poll(() => van.sent.length).toBeGreaterThan(4);
  van.sent = [];
  await expect.poll(() => van.sent.length).toBeGreaterThan(2);
  expect(new Set(van.sent)).toEqual(new Set([1]));

  vi.mocked(ReleaseGate.prototype.takeRefusedCall).mockRestore();
  van.edition = 7;
  await expect.poll(() => valueAt(office, 'sale/1999')).toBeDefined();
  expect(await office.status()).toMatchObject({ noticeCodes: expect.arrayContaining(['outdated']) });
  expect((await office.status()).noticeCodes).not.toContain('rejected');
});
