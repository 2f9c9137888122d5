import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { THINK_MS } from '../../../src/lab/sim/faults.js';
import { generatePlan } from '../../../src/lab/sim/generate.js';
import { DeterminismChecker } from '../../../src/lab/sim/merging.js';
import { checkPlan } from '../../../src/lab/sim/verdict.js';
import { CLI } from '../../support/barista.js';

/*
 * Seeds that fail without losing data silently. Each test expects the checks that its seed violates, so it fails if the
 * seed passes, or violates another. A seed may also pass because its run has changed, although the cause remains.
 */

/** The names of the checks that a simulation violates. */
async function violatedBy(options: string): Promise<string[]> {
  const folder = mkdtempSync(join(tmpdir(), 'barista-seed-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const words = [CLI, 'sim', ...options.split(' '), '--shrink-runs', '1', '--out', folder];
  const { stdout } = await execa(process.execPath, words, { reject: false });
  return stdout.match(/(?<=^violation )[\w-]+/gm) ?? [];
}

// The tombstone only takes space. A run may end before a replica compacts again, as in the minute for which it pauses
// compaction after it has sent a snapshot.
test('seed 61070061 ends with a tombstone that is not freed yet', async () => {
  expect(await violatedBy('--seed 61070061 --replicas 3 --clients 4 --hours 0.05 --think 5000')).toEqual(['deletes']);
});

// A key has an expired put-if-absent and a set removal, and its tombstone keeps neither in its trail (`expiredBase`). An
// earlier append then arrives from another cluster, has no effect, and is listed as a conflict at every replica. The check
// expects such operations to stay in the trail.
test('seed 572533481 lists a late append instead of applying it', async () => {
  const faults =
    'restore,clone,retire,founded-apart,long-absence,retired-return,clock-corrected,revert,clocks-wrong,clock-stuck';
  const options = `--seed 572533481 --replicas 3 --clients 4 --hours 0.5 --think 20000 --faults ${faults}`;
  expect(await violatedBy(options)).toEqual(['changes']);
});

// One replica shows the pages of a lost sender, and has a notice for them. Only background repair passes them on, one key
// at a time, and it has not finished within the rounds that the check allows.
test('seed 9901410 ends without agreement', async () => {
  expect(await violatedBy('--seed 9901410 --progress')).toEqual([expect.stringMatching(/^no-agreement/), 'deletes']);
});

// A replica discards a peer's page while another peer's snapshot is arriving. The check counts its writes as stored.
test.each([12220495, 12221738])('seed %i has no notice for a discarded page', async (seed) => {
  expect(await violatedBy(`--seed ${seed} --progress`)).toEqual(['a-stuck-transfer-has-no-notice']);
});

// With `--small-limits --clients 8 --hours 0.2`, the run does not end within 30 minutes, so this test counts its work instead.
// Its log keeps many merges that read other keys. The small cache holds only three of their reads, so each lookup replays the
// earlier merges, as does each judgement of a key's conflicts (`Dependencies.under`). With the cache of a server, the first
// five minutes take about 35,000 merges, and the whole run passes.
test('seed 360866684 repeats merges whose reads overflow the cache', { timeout: 1_800_000 }, () => {
  let merges = 0;
  class Counting extends DeterminismChecker {
    override find(name) {
      const merge = super.find(name);
      if (merge === undefined) return undefined;
      return (call) => {
        merges += 1;
        return merge(call);
      };
    }
  }
  const onMinute = (ms) => {
    if (ms >= 5 * 60_000) throw new Error('stopped');
  };
  const world = { replicas: 5, clients: 8, hours: 0.2, thinkMs: THINK_MS };
  const plan = generatePlan(360866684, { ...world, faults: 'all', limits: 'small' });
  const { violations } = checkPlan(plan, { checksum: (bytes) => crc32(bytes), procedures: new Counting(), onMinute });
  expect(violations.map(({ check }) => check)).toEqual(['stopped']);
  expect(merges).toBeGreaterThan(100_000);
});
