import { existsSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { fail, succeed } from '../../src/base/outcome.js';
import { Fleet } from '../../src/server/fleet/fleet.js';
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
