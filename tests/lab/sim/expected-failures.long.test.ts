import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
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
import { readPlan } from './plans.js';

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

/** The same for a script in `expected-failures/`. */
function violatedByScript(name: string): string[] {
  const lines = readFileSync(new URL(`expected-failures/${name}.txt`, import.meta.url), 'utf8').split('\n');
  return checkPlan(readPlan(lines), { checksum: (bytes) => crc32(bytes) }).violations.map(({ check }) => check);
}

// The tombstone only takes space. A run may end before a replica compacts again, as in the minute for which it pauses
// compaction after it has sent a snapshot.
test('seed 61070061 ends with a tombstone that is not freed yet', async () => {
  expect(await violatedBy('--seed 61070061 --replicas 3 --clients 4 --hours 0.05 --think 5000')).toEqual(['deletes']);
});

// A device's storage is copied. The original's patch loses to a delete, and appears in its `problems`. The copy then sets
// the same field. Both have one device ID, so the patch counts as a draft of the copy's, and leaves the lists of conflicts.
test("seed 190109289 takes a copied device's lost patch for a draft", async () => {
  const options = '--seed 190109289 --devices 3 --replicas 3 --clients 1 --hours 0.025';
  expect(await violatedBy(options)).toEqual(['device-conflicts']);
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
test('the pages of a lost sender end without agreement', () => {
  expect(violatedByScript('pages-of-lost-sender')).toEqual([expect.stringMatching(/^no-agreement/), 'deletes']);
});

// The winner's replica has a clock that is fast by far more than its horizon, so the device's put arrives as if after a long
// absence. The values are right. The script is seed 130042137, shrunk.
test('a device is not told that its put has lost beyond the horizon', () => {
  expect(violatedByScript('put-beyond-horizon')).toEqual(['device-conflicts']);
});

// Both peers have the writes, and the notice ends up to 40 seconds later than the check allows. It errs on the safe side.
test('seed 149800862 reports delivered writes as unsent for too long', async () => {
  expect(await violatedBy('--seed 149800862 --progress')).toEqual(['delivered-writes-are-reported-as-unsent']);
});

// A replica is under five minutes old when a third one joins and shows that it lacks data. It counts as new, and waits.
// In the last seed, a new replica has all writes before its first sync has ended.
test.each([129270417, 134310035, 134310899, 134310527])('seed %i refuses users in a young cluster', async (seed) => {
  const checks = ['whole-replica-refuses-its-own-users', 'whole-replica-says-it-is-behind'];
  expect(await violatedBy(`--seed ${seed} --progress`)).toEqual(checks);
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
  expect(merges).toBeGreaterThan(60_000);
});
