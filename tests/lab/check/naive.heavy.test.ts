import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { checkHistory } from '../../../src/lab/check/check.js';
import type { History } from '../../../src/lab/check/history.js';
import { CHECKS, type CheckName } from '../../../src/lab/check/report.js';
import { searchLength } from '../../support/length.js';
import { makeGarbage } from './garbage-history.js';
import { mutate } from './mutation.js';
import { checkNaively, hasDoubleName } from './naive.js';
import { NaiveFacts } from './naive-facts.js';
import { playHistory } from './played-history.js';
import { A1, logged, story } from './story.js';

const PLAYED = searchLength('BARISTA_HISTORIES', 30, 600);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

/** The checks that both found violated. */
const found = new Set<CheckName>();

/**
 * If a name or stamp denotes two writes, the other checks are ambiguous, so only that finding is compared. The naive
 * checks do not put restamped writes back either; operators.test.ts covers that.
 */
function compare(history: History, seed: string): void {
  const report = checkHistory(history);
  const broken = new Set(report.checks.filter(({ violations }) => violations > 0).map(({ check }) => check));
  const naive = checkNaively(history);
  const facts = new NaiveFacts(history);
  // Whether a stamp has two owners is ambiguous too, once a name does not identify its operation.
  const naming: readonly CheckName[] = hasDoubleName(facts) ? ['operations'] : ['operations', 'stamps'];
  const isClear = naming.every((check) => naive.get(check) !== true);
  const compared = isClear && !facts.hasRestamped ? CHECKS : naming;
  const verdict = (isBroken: (check: CheckName) => boolean): string => compared.filter(isBroken).join(' ');
  expect(
    `${seed}: ${verdict((check) => broken.has(check))}`,
    report.violations.map(({ message }) => message).join('\n'),
  ).toBe(`${seed}: ${verdict((check) => naive.get(check) === true)}`);
  for (const check of compared) if (broken.has(check)) found.add(check);
}

describe('the fast checks and the naive ones agree', () => {
  test('on correct histories, and on mutations of them', { timeout: 600_000 }, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + PLAYED; seed++) {
      const random = seededRandom(seed);
      const spec = {
        seed,
        steps: 20 + random.below(60),
        clients: 2,
        keys: 1 + random.below(2),
        batches: seed % 2 === 0,
        lasting: seed % 3 > 0,
      };
      let history = playHistory({ ...spec, membersChange: random.below(2) === 0 });
      if (seed % 4 === 0) compare(history, `${seed}`);
      for (let left = random.below(3); left >= 0; left--) history = mutate(history, random);
      compare(history, `${seed} changed`);
    }
  });

  test('on random histories', { timeout: 600_000 }, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + 4 * PLAYED; seed++) compare(makeGarbage(seed), `${seed}`);
  });

  test('on a stamp that two clients received', () => {
    const header = { type: 'history', version: 1, tieBreak: 'higher', retryWindow: 1_000 } as const;
    for (const key of ['k', 'l']) {
      compare({ header, events: story().write('c', 'k', 'x', A1).write('d', key, 'y', A1).events }, key);
    }
  });

  test('on a refused write that a log holds under the stamp of another', () => {
    const header = { type: 'history', version: 1, tieBreak: 'higher', retryWindow: 1_000 } as const;
    const { events } = story()
      .write('c', 'k', 'x', A1)
      .write('c', 'k', 'y', null, { outcome: 'failed' })
      .state({ seen: [A1], log: [logged(A1, 'c:2', 'k', 'y')], store: [['k', 'y', A1]] });
    compare({ header, events }, 'refused');
  });

  test('on histories that made each check fail at least once', () => {
    // These concern operations that these histories lack. Other tests here break them.
    expect(CHECKS.filter((check) => !found.has(check))).toEqual(['changes', 'linearizable', 'serializable']);
  });
});
