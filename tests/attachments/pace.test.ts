import { expect, test } from 'vitest';
import { Pace } from '../../src/attachments/pace.js';

/** Transfers over a link in virtual time. Returns how long each piece occupied it, and the share of its speed used. */
async function transfer(state, { bytesPerMs, roundTripMs }, pieces) {
  const startedAt = state.now;
  const occupied = [];
  for (let i = 0; i < pieces; i++) {
    await state.pace.run(async (bytes) => {
      occupied.push(bytes / bytesPerMs);
      state.now += roundTripMs + (bytes + 200) / bytesPerMs;
      return [null, bytes];
    });
  }
  return { longestMs: Math.max(...occupied), share: occupied.reduce((a, b) => a + b) / (state.now - startedAt) };
}

function clocked() {
  const state = { now: 0, pace: new Pace(() => state.now) };
  return state;
}

test.each([
  { bytesPerMs: 2, roundTripMs: 50, shareMin: 0.6 },
  { bytesPerMs: 125, roundTripMs: 50, shareMin: 0.75 },
  { bytesPerMs: 1_250, roundTripMs: 20, shareMin: 0.85 },
  { bytesPerMs: 125, roundTripMs: 600, shareMin: 0.25 },
])('at $bytesPerMs kB/s and $roundTripMs ms, a piece occupies the link for a quarter of a second', async (link) => {
  const { longestMs, share } = await transfer(clocked(), link, 200);
  expect(longestMs).toBeLessThan(400);
  expect(share).toBeGreaterThan(link.shareMin);
});

test('follows a link that becomes slower, and one whose round trip grows', async () => {
  const state = clocked();
  await transfer(state, { bytesPerMs: 1_000, roundTripMs: 10 }, 40);
  await transfer(state, { bytesPerMs: 10, roundTripMs: 10 }, 2);
  expect((await transfer(state, { bytesPerMs: 10, roundTripMs: 10 }, 40)).longestMs).toBeLessThan(400);
  await transfer(state, { bytesPerMs: 100, roundTripMs: 600 }, 48);
  expect((await transfer(state, { bytesPerMs: 100, roundTripMs: 600 }, 32)).share).toBeGreaterThan(0.25);
});

test('concurrent transfers have one piece in flight, and a failure does not stop the others', async () => {
  const pace = new Pace();
  let [inFlight, most] = [0, 0];
  const piece = (fails) =>
    pace.run(async () => {
      most = Math.max(most, ++inFlight);
      await new Promise((resolve) => setImmediate(resolve));
      inFlight--;
      if (fails) throw new Error('lost');
      return ['sent', 1];
    });
  const outcomes = await Promise.allSettled([piece(false), piece(true), piece(false)]);
  expect([most, ...outcomes.map(({ status }) => status)]).toEqual([1, 'fulfilled', 'rejected', 'fulfilled']);
});
