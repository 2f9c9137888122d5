import { onTestFinished } from 'vitest';
import { json } from '../../../src/client/session/json-codec.js';
import { createCluster } from '../../../src/testing/library.js';

export const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

export const codeOf = (call) =>
  call.then(
    () => 'ok',
    (error) => error.code,
  );

/** Two replicas in simulated time. The history of `k/` is kept for `keepMs` from `since` on. */
export async function openOffice({ keepMs = 30 * DAY, ...options } = {}) {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  const a = await cluster.openReplica({ id: 'a', ...options });
  const b = await cluster.openReplica({ id: 'b', ...options });
  if (keepMs === 0) await cluster.converge();
  if (keepMs > 0) await a.keepHistory('k/', keepMs);
  await cluster.converge();
  await cluster.advance(1_000);

  const since = cluster.now;
  const pass = async (ms = HOUR) => {
    await cluster.converge();
    await cluster.advance(ms);
  };
  return {
    cluster,
    a,
    b,
    since,
    pass,
    heal: () => {
      cluster.heal();
      return pass();
    },
    docs: (user = 'eva', at = a) => at.session({ user }).collection('k/', json()),
    counters: (user = 'eva', at = a) => at.session({ user }).counters('k/'),
    /** Undoes Ben's writes, and returns the outcomes in key order. */
    undo: async (at = a, more = {}) => {
      const keys = await at.undo({ prefix: 'k/', user: 'ben', since, ...more });
      return keys.toSorted((x, y) => x.key.localeCompare(y.key)).map(({ outcome }) => outcome);
    },
  };
}
