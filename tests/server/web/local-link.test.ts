import { expect, test } from 'vitest';
import { LocalLink } from '../../../src/server/web/local-link.js';

/** The part of a download of ten seconds that is not compressed. */
function plainPartOf({ pingsMs, bytesPerMs }) {
  const link = new LocalLink();
  pingsMs.every((ms) => link.answered(ms));
  let plain = 0;
  for (let now = 0; now < 10_000; now += 10) {
    if (link.isFast(now)) plain++;
    link.sent(now, 10 * bytesPerMs);
  }
  expect(link.isFast(11_000)).toBe(false);
  return plain / 1_000;
}

test.each([
  ['Ethernet', { pingsMs: [1], bytesPerMs: 50_000 }],
  ['Wi-Fi, with a busy device', { pingsMs: [30, 12, 3], bytesPerMs: 4_000 }],
])('a download over %s is not compressed', (_, network) => {
  expect(plainPartOf(network)).toBeGreaterThan(0.95);
});

test.each([
  ['a fast SIM', { pingsMs: [20, 19, 21], bytesPerMs: 50_000 }],
  ['a satellite', { pingsMs: [600], bytesPerMs: 10_000 }],
  ['a thin local link', { pingsMs: [1], bytesPerMs: 1_000 }],
  ['a proxy that drops pings', { pingsMs: [], bytesPerMs: 50_000 }],
])('a download over %s is compressed', (_, network) => {
  expect(plainPartOf(network)).toBe(0);
});

test('a distant device gets at most three pings, and one if it is far', () => {
  const link = new LocalLink();
  expect([20, 20, 20].map((ms) => link.answered(ms))).toEqual([true, true, false]);
  expect(new LocalLink().answered(600)).toBe(false);
});
