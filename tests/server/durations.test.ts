import { expect, test } from 'vitest';
import { openReplica } from '../../src/server/library.js';
import { run } from '../cli/running.js';

const DAY = 86_400_000;

test.for([
  ['antiEntropyMs', '--anti-entropy', 24 * DAY],
  ['heartbeatMs', '--heartbeat', 3_600_000],
  ['retryWindowMs', '--retry-window', 365 * DAY],
  ['horizonMs', '--horizon', 3_650 * DAY],
])('%s and %s have the same limit', async ([option, flag, max]) => {
  await (await openReplica({ id: 'till', [option]: max })).close();
  const refusal = await openReplica({ id: 'till', [option]: max + 1 }).catch((error) => error);
  const [range] = /from .*/.exec(refusal.message);
  const { error } = await run(['server', '--id', 'till', '--in-memory', flag, `${max + 1}ms`]);
  expect(error).toContain(`Expected a duration ${range}`);
});
