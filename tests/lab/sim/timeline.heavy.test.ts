import { crc32 } from 'node:zlib';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { drawTimeline } from '../../../master/picture/timeline.js';
import { checkHistory } from '../../../src/lab/check/check.js';
import { formatLine } from '../../../src/lab/check/json-lines.js';
import { generatePlan } from '../../../src/lab/sim/generate.js';
import { TimelineObserver } from '../../../src/lab/sim/timeline/observer.js';
import { summarize } from '../../../src/lab/sim/timeline/summary.js';
import { checkPlan } from '../../../src/lab/sim/verdict.js';
import { parseHistory } from '../check/parse-history.js';
import { readPlan } from './plans.js';
import { plantForgetfulSession } from './planted.js';

const checksum = (bytes) => crc32(bytes);

afterEach(() => vi.restoreAllMocks());

function traced(plan) {
  const [observer, history] = [new TimelineObserver(plan), []];
  const verdict = checkPlan(plan, { checksum, timeline: observer, onHistory: (line) => history.push(line) });
  return { ...verdict, timeline: observer.timeline, history, title: 'a run', hasJudged: true };
}

/** The van is cut off from 0:10 to 0:40, and takes 7 writes. Its client then reads at the office, and b is down for 5 s. */
function story(van = 'van') {
  const both = (action) => ['a', 'b'].flatMap((it) => [`${action} ${van} ${it}`, `${action} ${it} ${van}`]);
  return readPlan([
    `simulate durationMs 60000 replica a replica b replica ${van} client ana read-your-writes tries ana 1`,
    `at 0 roam ana ${van}`,
    'at 1000 put ana opened yes',
    'at 2000 pace a b 5000 20',
    'at 3000 pace a b 0 0',
    ...both('at 10000 cut'),
    'at 11000 stream ana sale/ 7 7 10 1000',
    'at 30000 roam ana a',
    'at 31000 get ana sale/0',
    ...both('at 40000 mend'),
    'at 50000 crash b kill',
    'at 55000 start b',
    'at 59000 cut a b',
  ]);
}

describe('the history of a simulation', () => {
  it('has each change of a link, also at the end of the faults, and can be checked', () => {
    const { history } = traced(story());
    const ofLink = (from, to) => history.filter((it) => it.type === 'fault' && it.from === from && it.to === to);
    expect(ofLink('van', 'a').map(({ at, event }) => `${at} ${event}`)).toEqual(['10000 cut', '40000 heal']);
    expect(ofLink('a', 'b')).toMatchObject([
      { at: 2_000, event: 'slow', bytesPerSecond: 5_000, delayMs: 20 },
      { at: 3_000, event: 'fast' },
      { at: 59_000, event: 'cut' },
      { at: 60_000, event: 'heal' },
    ]);
    expect(checkHistory(parseHistory(history.map(formatLine))).ok).toBe(true);
  });
});

describe('the timeline', () => {
  it('shows what the story says', () => {
    const { timeline } = traced(story());
    expect(summarize(timeline)).toEqual([
      'partitions 1, the longest 30 s from 0:10: a b | van',
      'served 87.5 % of 8 requests while replicas were partitioned (1 refused, 0 failed), 100 % of 1 requests otherwise (0 refused, 0 failed)',
      'largest lag 7 writes, which a lacked at 0:17',
      expect.stringMatching(/^agreed 0 ms after faults and requests ended at 1:00; catching up .* s$/),
    ]);
    const [a, b, van] = timeline.lanes;
    expect(van.bands).toEqual([{ kind: 'apart', from: 10_000, to: 40_000, with: [] }]);
    expect(b.bands).toContainEqual({ kind: 'down', from: 50_000, to: 55_000, with: [] });
    expect(a.bands).toContainEqual({ kind: 'impaired', from: 2_000, to: 3_000, with: [] });
    expect([...a.refusals.values()]).toEqual([1]);
    expect(a.lag.at(-1)).toEqual([expect.toSatisfy((at) => at > 40_000 && at <= timeline.partitions[0].caughtUpAt), 0]);
  });

  it('counts and draws apart the requests of a client that is cut off from healthy replicas', () => {
    const run = traced(
      readPlan([
        'simulate durationMs 60000 replica a replica b client ana none tries ana 1 client ben none tries ben 1',
        ...['a', 'b'].flatMap((it) => [`at 10000 cut ana ${it}`, `at 10000 cut ${it} ana`]),
        'at 11000 put ana k 1',
        'at 11000 put ben k 2',
        ...['a', 'b'].flatMap((it) => [`at 40000 mend ana ${it}`, `at 40000 mend ${it} ana`]),
        'at 50000 get ana k',
      ]),
    );
    expect(summarize(run.timeline).slice(0, 2)).toEqual([
      'partitions none between replicas',
      "served 0 % of 1 requests while the client's own links were cut (0 refused, 1 failed), 100 % of 2 requests otherwise (0 refused, 0 failed)",
    ]);
    expect(drawTimeline(run, 'svg')).toContain('cut links of ana, 0:10 to 0:40');
  });

  it('counts a request as cut off although it ends only after the cut', () => {
    const { timeline } = traced(
      readPlan([
        'simulate durationMs 60000 replica a client ana none tries ana 1',
        'at 10000 cut ana a',
        'at 10000 cut a ana',
        'at 11000 put ana k 1',
        'at 11100 mend ana a',
        'at 11100 mend a ana',
      ]),
    );
    expect(summarize(timeline)[1]).toMatch(/^served \d+ % of 1 requests while the client's own links were cut/);
  });

  it('does not say "otherwise" if nothing was cut', () => {
    const { timeline } = traced(
      readPlan(['simulate durationMs 9000 replica a client ana none', 'at 1000 put ana k 1']),
    );
    expect(summarize(timeline)[1]).toBe('served 100 % of 1 requests (0 refused, 0 failed)');
  });

  it.each([{ seed: 2 }, { seed: 3, devices: 1 }, { seed: 4, group: 'raft' }])(
    'leaves the hash of %j',
    ({ seed, ...more }) => {
      const plan = generatePlan(seed, { replicas: 3, clients: 2, hours: 0.01, faults: 'all', ...more });
      expect(traced(plan).hash).toBe(checkPlan(plan, { checksum }).hash);
    },
  );
});

describe('the picture of a timeline', () => {
  it('marks a violation at its time and replica', () => {
    plantForgetfulSession();
    const run = traced(story());
    expect(run.violations[0]).toMatchObject({ check: 'read-your-writes', place: { at: 31_000, replica: 'a' } });
    const picture = drawTimeline(run, 'svg');
    expect(picture).toMatch(/>violations? 1[, \d]* at 0:31</);
    expect(picture).not.toContain('every guarantee held');
  });

  it.each(['svg', 'html'])('keeps text as text in %s', (format) => {
    const violations = [{ check: 'store', count: 1, message: '</svg><script>\u0000' }];
    const picture = drawTimeline({ ...traced(story('<b>&')), title: '<script>', violations }, format);
    expect(picture).toContain('&lt;b&gt;&amp;');
    for (const markup of ['<script', '<b>', '\u0000']) expect(picture).not.toContain(markup);
  });

  it('draws a peak of the lag that is briefer than a pixel at its full height', () => {
    const run = traced(story());
    const heightsUntil = (end) => {
      const lanes = [
        {
          ...run.timeline.lanes[0],
          lag: [
            [0, 7],
            [end, 0],
          ],
        },
      ];
      const picture = drawTimeline({ ...run, timeline: { ...run.timeline, lanes } }, 'svg');
      return picture
        .match(/class="lag" d="[^"]*"/g)
        .at(-1)
        .match(/V[\d.]+/g);
    };
    expect(heightsUntil(1)).toEqual(heightsUntil(10_000));
  });

  it('fits a screen with 5 replicas, and gives each of 50 a readable lane', () => {
    const run = traced(story());
    const heightWith = (count) => {
      const lanes = Array.from({ length: count }, (_, i) => ({ ...run.timeline.lanes[0], replica: `r${i}` }));
      return Number(/height="(\d+)"/.exec(drawTimeline({ ...run, timeline: { ...run.timeline, lanes } }, 'svg'))[1]);
    };
    expect(heightWith(5)).toBeLessThan(700);
    expect(heightWith(50)).toBeGreaterThan(50 * 30);
  });
});
