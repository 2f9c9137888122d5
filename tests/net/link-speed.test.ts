import { expect, test } from 'vitest';
import { LinkSpeed } from '../../src/net/link-speed.js';

const BATCH_BYTES = 64_000;

/** A near link. `carry` passes two seconds' worth of batches at a rate, while this process is idle for a part of the time. */
function nearLink() {
  const time = { now: 0, idle: 0 };
  const speed = new LinkSpeed({ now: () => time.now, idle: () => time.idle });
  speed.isNear = true;
  const carry = (direction: 'down' | 'up', bytesPerMs: number, idlePart = 1): void => {
    for (const end = time.now + 2_000; time.now < end;) {
      const sentAt = time.now;
      for (let part = 1; part <= 16; part++) {
        time.now += BATCH_BYTES / 16 / bytesPerMs;
        time.idle += (idlePart * BATCH_BYTES) / 16 / bytesPerMs;
        if (direction === 'down') speed.received(BATCH_BYTES / 16, part < 16);
      }
      speed.exchanged(direction === 'up' ? BATCH_BYTES : 100, direction === 'up' ? 100 : BATCH_BYTES, sentAt);
    }
  };
  return { speed, carry, time };
}

test('a link is compressed until it has proved to be near', () => {
  expect([new LinkSpeed().compresses, nearLink().speed.compresses]).toEqual([true, false]);
});

test.each([
  ['a download at 1 Gbit/s', 'down', 125_000, 1, false],
  ['a download at 50 Mbit/s', 'down', 6_250, 1, true],
  ['a download that this busy process slows down', 'down', 6_250, 0.1, false],
  ['an upload at 1 Mbit/s', 'up', 125, 1, true],
  ['an upload that waits for a disk', 'up', 5_000, 1, false],
] as const)('on a near link, %s', (_, direction, bytesPerMs, idlePart, isCompressed) => {
  const { speed, carry } = nearLink();
  carry(direction, bytesPerMs, idlePart);
  expect(speed.compresses).toBe(isCompressed);
});

test.each([
  ['at 64 kbit/s', 280, true],
  ['that wait for a disk', 10, false],
])('on a near link, an upload in the smallest batches %s', (_, tookMs, isCompressed) => {
  const { speed, time } = nearLink();
  while (time.now < 2_000) {
    time.now += tookMs;
    time.idle += tookMs;
    speed.exchanged(2_200, 100, time.now - tookMs);
  }
  expect(speed.compresses).toBe(isCompressed);
});

/** Two seconds of replies that each arrive in one piece, 200 ms after their request. */
function awaitReplies({ speed, time }) {
  for (let reply = 0; reply < 10; reply++) {
    time.now += 200;
    time.idle += 200;
    speed.received(20_000, false);
    speed.exchanged(100, 20_000, time.now - 200);
  }
}

test('a fast link is not compressed because its server is busy', () => {
  const link = nearLink();
  link.carry('down', 125_000);
  awaitReplies(link);
  expect(link.speed.compresses).toBe(false);
});

test('slow replies count again once the link has not been fast for 30 seconds', () => {
  const link = nearLink();
  link.carry('down', 125_000);
  link.time.now += 30_000;
  awaitReplies(link);
  expect(link.speed.compresses).toBe(true);
});

test.each(['down', 'up'] as const)('a fast link that becomes thin is compressed: %s', (direction) => {
  const { speed, carry } = nearLink();
  carry('down', 125_000);
  carry(direction, 125);
  expect(speed.compresses).toBe(true);
});

test('a link that was thin for a moment is not compressed for good', () => {
  const { speed, carry, time } = nearLink();
  carry('up', 125);
  time.now += 30_000;
  expect(speed.compresses).toBe(false);
});
