import { expect, test } from 'vitest';
import { WalClaims } from '../../../src/group/postgres/server/wal-claims.js';

/** A primary whose WAL grows by 100 each second, and a member that does not stream. */
function primary() {
  const state = { now: 0, reply: 'refused' };
  const claims = new WalClaims({ ask: (_, done) => done(state.reply) }, () => state.now);
  return (seconds, reply) => {
    state.reply = reply;
    let kept = null;
    for (let left = seconds; left > 0; left--) {
      state.now += 1_000;
      kept = claims.update([2], 0, state.now / 10);
    }
    return kept;
  };
}

const needs = (neededFrom) => ({ state: { neededFrom } });

test.for(['refused', 'silent', { state: null }, { state: {} }])('a member that replies %j keeps no WAL', (reply) => {
  expect(primary()(60, reply)).toEqual({ claimed: [], recent: [6_000] });
});

test('a copy keeps the WAL since the last poll before it, and then that which it has not received', () => {
  const after = primary();
  after(10, 'refused');
  expect(after(600, needs(0)).claimed).toEqual([1_000]);
  expect(after(600, needs(50_000)).claimed).toEqual([50_000]);
});

test('a claim survives a restart of its member, but not its absence', () => {
  const after = primary();
  after(5, needs(300));
  expect(after(10, 'refused').claimed).toEqual([300]);
  expect(after(5, needs(0)).claimed).toEqual([300]);
  expect(after(20, 'refused')).toEqual({ claimed: [], recent: [4_000] });
});
