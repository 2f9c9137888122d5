import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { MISSING } from './installed.js';
import { Members } from './members.js';
import { Storm } from './storm.js';

const ROUNDS = Number(process.env['BARISTA_KILLS'] ?? 12);
const SEED = Number(process.env['BARISTA_SEED'] ?? 1);
const CLIENTS = 4;
const FAULTS = ['member', 'postgres', 'both', 'silence', 'cut', 'stop'];

/*
 * Clients write and read continuously, and cancel some of their commits, while a member, its PostgreSQL or both are
 * killed, or the member is stopped, unresponsive or partitioned for a while. Most faults hit the primary, and some hit
 * the next member before the last one is back.
 */
test('no acknowledged row is lost with a primary, and none is duplicated', { timeout: 3_600_000 }, async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  const random = seededRandom(SEED);
  const members = new Members(['a', 'b', 'c']);
  try {
    await members.begin();
    const storm = new Storm(members, random);
    await storm.begin(CLIENTS);
    for (let round = 1; round <= ROUNDS && !storm.hasFailed; round++) {
      await pause(500 + random.below(1_000));
      const primary = await members.primary();
      const id = random.below(3) > 0 && primary !== undefined ? primary : members.ids[random.below(3)];
      const fault = FAULTS[random.below(FAULTS.length)];
      if (fault === 'postgres' || fault === 'both') members.killPostgres(id);
      if (fault === 'member' || fault === 'both') {
        members.kill(id);
        await pause(random.below(3_000));
        await members.restart(id);
      }
      if (fault === 'stop') {
        members.running.get(id).child.kill('SIGTERM');
        await members.restart(id);
      }
      if (fault === 'silence') await members.silence(id, random.below(4_000));
      if (fault === 'cut') await members.cutOff(id, random.below(6_000));
      members.said.push(`round ${round}: ${id}, ${fault}`);
      if (random.below(3) > 0) await members.untilAllServe();
    }
    await members.untilAllServe();
    await storm.stop();
    expect(await storm.faults()).toEqual({});
    expect(storm.outcomes.unknown.length).toBeGreaterThan(0);
    expect(storm.acknowledged.size).toBeGreaterThan(ROUNDS * CLIENTS);
    await expect.poll(() => members.contents('storm'), { timeout: 10_000 }).toHaveLength(1);
    process.stdout.write(`${storm.summary}\n`);
  } catch (thrown) {
    process.stdout.write(`${members.said.join('\n')}\n`);
    throw thrown;
  } finally {
    await members.end();
  }
});
