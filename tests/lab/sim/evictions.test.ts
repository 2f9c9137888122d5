import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { checkerFor } from '../../../src/cli/lab/checker-for.js';
import { PlanScript } from '../../../src/lab/sim/script.js';

/* The seeds draw caches that hold one client. While replies are lost, two clients evict each other and retry. */

test.each([
  ['keys', 'seed 5 sql off', (client, round) => `agreedPut ${client} k0 any ${client}:${round}`],
  ['SQL', 'seed 8 sql on', (client) => `sqlAdd ${client} a always 10`],
])('the retry of an evicted client is not executed again: %s', async (_, settings, write) => {
  const script = new PlanScript();
  script.set(`${settings} group raft replica r1 client ana none client ben none`.split(' '));
  const add = (at, line) => script.add(`${at}`, line.split(' '));
  add(0, 'member r1 voter');
  for (const [round, at] of [50_000, 60_000, 120_000].entries()) {
    if (round === 1) add(at - 1, 'mute r1 1000');
    add(at, write('ana', round));
    add(at + 500, write('ben', round));
  }
  const plan = script.plan();
  const { violations, operations } = (await checkerFor(plan))(plan, { checksum: (bytes) => crc32(bytes) });
  expect(violations).toEqual([]);
  expect(operations['unknown']).toBeGreaterThan(0);
});
