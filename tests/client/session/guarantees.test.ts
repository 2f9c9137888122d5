import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { checkHistory } from '../../../src/lab/check/check.js';
import { openReplica } from '../../../src/server/library.js';
import { isLong } from '../../support/length.js';
import { CIRCUMSTANCES, REPLICAS } from './circumstances.js';
import { WAYS } from './clients.js';
import { SessionCluster } from './cluster.js';
import { asIfAsked, type Play, runCourse } from './course.js';
import { CALL_SCENARIOS, SCAN_SCENARIO, SCENARIOS } from './scenarios.js';

/*
 * Each guarantee, and all four together, over real replicas on disk. Runs the scenario that breaks a store without the
 * guarantee, in each circumstance, for sequential and for concurrent clients. Without the guarantee the anomaly must
 * show, or the scenario would prove nothing. With it the result is ERR_DEP or the right value. The second part plays
 * the scenarios through each kind of client that programs have.
 */

const CASES = CIRCUMSTANCES.flatMap((circumstance, i) => {
  const one = { ...circumstance, circumstance, clients: 'one client', copies: 1 };
  const many = { ...circumstance, circumstance, clients: 'many clients', copies: 3 };
  if (isLong) return [one, many];
  return i === 0 ? [one] : [];
});

describe.each(CASES)('$name, $clients', ({ circumstance, copies }) => {
  let dataDir: string;
  let cluster: SessionCluster;
  let plays: readonly Play[];

  beforeAll(async () => {
    dataDir = mkdtempSync(join(tmpdir(), 'barista-sessions-'));
    const { antiEntropyMs } = circumstance;
    cluster = await SessionCluster.open({ dataDir, antiEntropyMs, retryWindowMs: 10, timeoutMs: 10_000 }, REPLICAS);
    plays = await runCourse(cluster, circumstance, SCENARIOS, copies);
  });

  afterAll(async () => {
    await cluster.close();
    rmSync(dataDir, { recursive: true, force: true });
  });

  test.each(SCENARIOS)('$name', (scenario) => {
    const ofThis = plays.filter((play) => play.scenario === scenario);
    for (const { guarantees, apart, met, cast } of ofThis) {
      expect(apart, `apart: ${cast.session.id}`).toBe(guarantees === scenario.guarantees ? 'refused' : 'anomaly');
      expect([...new Set(met)], `met: ${cast.session.id}`).toEqual(['right']);
    }
    expect(ofThis).toHaveLength((1 + scenario.without.length) * circumstance.elsewhere.length * copies);
  });

  test('its history passes every checker, and would fail if sessions without guarantees were held to them', () => {
    const { header, events } = cluster;
    expect(checkHistory({ header, events }).violations).toEqual([]);
    for (const scenario of SCENARIOS) {
      const without = plays.filter((play) => play.scenario === scenario && play.guarantees !== scenario.guarantees);
      const { checks } = checkHistory({ header, events: asIfAsked(events, without) });
      const violated = checks.filter(({ violations }) => violations > 0).map(({ check }) => check);
      const [about = ''] = scenario.name.split(':');
      expect(
        violated.filter((check) => check.startsWith(about)),
        `${about} of ${violated}`,
      ).not.toEqual([]);
    }
  });
});

describe.each(WAYS)('through $way', ({ open, hasScans }) => {
  test.each([...SCENARIOS, ...CALL_SCENARIOS, ...(hasScans ? [SCAN_SCENARIO] : [])])('$name', async (scenario) => {
    const folder = mkdtempSync(join(tmpdir(), 'barista-sessions-'));
    const [home, elsewhere] = await Promise.all(['a', 'b'].map((id) => openReplica({ id, listen: 0 })));
    const way = await open(home);
    onTestFinished(async () => {
      await way.close();
      await Promise.all([home.close(), elsewhere.close()]);
      rmSync(folder, { recursive: true });
    });
    const send = async (from, to) => {
      await from.exportBundle(join(folder, 'bundle'));
      await to.importBundle(join(folder, 'bundle'));
    };
    const incrementElsewhere = async (key) => {
      // The replicas share a wall clock, so this increment gets the later stamp.
      await delay(2);
      await elsewhere.session().increment(key);
      await send(elsewhere, home);
    };
    const casts = [scenario.guarantees, ...scenario.without].map((guarantees, i) => {
      const [session, friend, stranger] = [guarantees, guarantees, []].map(way.actor);
      return { session, friend, stranger, key: (name) => `${i}/${name}`, incrementElsewhere };
    });
    const each = async (step) => {
      const sights = [];
      for (const cast of casts) sights.push(await step(cast));
      return sights;
    };

    await each(scenario.before);
    await send(home, elsewhere);
    await each(scenario.atHome);
    await way.move(elsewhere);
    expect(await each(scenario.elsewhere)).toEqual(['refused', ...scenario.without.map(() => 'anomaly')]);

    await send(home, elsewhere);
    expect(await each(scenario.elsewhere)).toEqual(casts.map(() => 'right'));
  });
});
