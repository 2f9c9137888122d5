import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { drawStory } from '../../../../src/lab/sim/progress/draw-story.js';
import { readPlan } from '../plans.js';
import { judge } from './judge.js';

const folder = new URL('stories/', import.meta.url);

describe('sync under faults that never end', () => {
  it.each(readdirSync(folder))('makes progress in %s', (name) => {
    const { violations, checked } = judge(readPlan(readFileSync(new URL(name, folder), 'utf8').split('\n')));
    expect(violations).toEqual([]);
    expect(checked['progress-bounds']).toBeGreaterThan(0);
  });

  it('makes progress in drawn stories, which cut and resume logs and snapshots', () => {
    const verdicts = Array.from({ length: 20 }, (_, i) => judge(drawStory(i + 1)));
    expect(verdicts.flatMap(({ violations }, i) => violations.map((it) => `${i + 1}: ${it.message}`))).toEqual([]);
    expect(verdicts.flatMap(({ reached }) => Object.keys(reached ?? {}))).toEqual(
      expect.arrayContaining([
        'cut-transfers',
        'resumed-logs',
        'writes-shown-early',
        'snapshots-resumed-after-restart',
      ]),
    );
  }, 120_000);
});
