import { expect, test } from 'vitest';
import { seededRandom } from '../../../../src/base/random.js';
import { SKIPPED_XIDS, XidReservation } from '../../../../src/group/postgres/failover/xid-reservation.js';

const CHECK_MS = 200;

/** Plays a load of IDs per second, one figure per check. Returns the record's writes, and the IDs that a failover would reuse. */
function play(rates) {
  const reservation = new XidReservation();
  let [next, recorded, writes, reused] = [1_000, 0, 0, 0];
  for (const [check, rate] of rates.entries()) {
    const xid = reservation.next(next, recorded, check * CHECK_MS);
    if (xid !== null) [recorded, writes] = [xid, writes + 1];
    next += (rate * CHECK_MS) / 1_000;
    reused = Math.max(reused, next - (recorded + SKIPPED_XIDS));
  }
  return { writes, reused };
}

test('a failover reuses no ID while the load grows by at most 80,000 IDs a second between two checks', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const random = seededRandom(seed);
    let rate = 0;
    const rates = Array.from({ length: 200 }, () => {
      rate = random.below(10) === 0 ? 0 : Math.min(rate + 5 * random.below(16_000), 900_000);
      return rate;
    });
    expect(play(rates).reused, `seed ${seed}`).toBe(0);
  }
});

test('an idle primary does not write the record, and a busy one at most at every second check', () => {
  expect(play(Array(300).fill(0)).writes).toBe(0);
  expect(play(Array(300).fill(100)).writes).toBeLessThan(5);
  expect(play(Array(300).fill(50_000)).writes).toBeLessThanOrEqual(150);
});
