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

  it.each([
    [9100051, 'a session reads the pages of a lost sender'],
    [9100083, 'attempts to reach a retired sender go unanswered'],
    [9100087, 'another peer has left a transfer that ends beyond the milestones'],
    [9200041, 'an idle replica loses power while it waits for the horizon'],
    [9300123, 'a link fails unnoticed'],
    [6165, 'the requests for an upload from behind NAT are queued behind a download'],
    [129270069, 'a batch that is pushed from behind NAT takes longer than the timeout of a part'],
    [7388, 'a snapshot begins again, and is not stalled'],
    [134310854, 'a sender visits for seconds at a time, and is not stalled'],
    [7082, 'a third replica passes on the writes of a blocked one'],
  ])('makes progress in seed %i, in which %s', (seed) => {
    expect(judge(drawStory(seed)).violations).toEqual([]);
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
  });
});
