import { expect, test } from 'vitest';
import { withGuarantees } from '../../src/playground/page/guarantees.js';
import { runJob } from '../../src/playground/worker/run-job.js';
import { example } from '../master/picture/draw.js';

const run = (text, schedules = 0) => runJob({ text, schedules, room: 800 }, () => undefined);
const RACE = 'joinServers a b\njoinClient x a\njoinClient y b\nput x k 1\nget y k\n';

test.each([
  ['06-read-your-writes', 15, 8],
  ['07-monotonic-reads', 18, 9],
  ['08-writes-follow-reads', 13, 6],
  ['09-monotonic-writes', 11, 6],
])('without expectations, %s has its anomaly only while the guarantee is off', async (name, line, cause) => {
  const script = example(`bayou/${name}`).replace(/^expect.*/gm, '');
  const text = expect.stringMatching(`write of line ${cause}\\b.*${name.slice(3)} is off`);
  for (const schedules of [0, 20]) {
    expect(await run(withGuarantees(script, []), schedules)).toMatchObject({
      status: 'anomaly',
      problems: [{ line, text }],
      still: expect.stringContaining('>anomaly<'),
    });
  }
  expect((await run(script, 1_000)).summary).toContain('No anomaly under 1000 schedules');
  expect(await run(withGuarantees(example(`bayou/${name}`), []), 20)).toMatchObject({
    status: 'anomaly',
    added: [expect.stringContaining('sync')],
  });
});

test('ERR_DEP is a guarantee at work', async () => {
  expect(await run(example('roaming-client'))).toMatchObject({
    status: 'passed',
    problems: [{ kind: 'guarantee', line: 14 }],
  });
});

test.each([
  [RACE, 'passed', 'varies'],
  [example('bayou/01-anti-entropy'), 'passed', 'varies'],
  [`${RACE}expectNot k:1`, 'passed', 'failed'],
  [`${RACE}expect k:2`, 'failed', 'failed'],
  [`${RACE}gte y k`, 'failed', 'failed'],
  ['joinServers a,b', 'unchecked', 'unchecked'],
  [
    `options --guarantees none\njoinServer c\n${RACE}breakConnection y b\ncreateConnection y c\nget y k`,
    'passed',
    'anomaly',
  ],
])('%j is %s as written, and %s when explored', async (text, written, explored) => {
  expect([(await run(text)).status, (await run(text, 40)).status]).toEqual([written, explored]);
});
