import assert from 'node:assert/strict';
import { formatAddress } from '../src/base/address.js';
import { type EmbeddedReplica, openReplica } from '../src/server/library.js';
import { createCluster } from '../src/testing/library.js';
import { median, type Row, report, seconds } from './measure.js';

/* The time of one test of a conflict, from opening two replicas to closing them. The baseline uses ports on loopback. */

const ROUNDS = 100;

async function checkConflict(replica: EmbeddedReplica): Promise<void> {
  assert.equal((await replica.conflicts().toArray()).length, 1);
}

async function inTestCluster(): Promise<void> {
  const cluster = createCluster();
  const [till, depot] = [await cluster.openReplica({ id: 'till' }), await cluster.openReplica({ id: 'depot' })];
  cluster.partition(till, depot);
  await till.session().put('price', '2.50');
  await depot.session().put('price', '2.80');
  cluster.heal();
  await cluster.converge();
  await checkConflict(till);
  await cluster.close();
}

async function overLoopback(): Promise<void> {
  const [till, depot] = [await openReplica({ id: 'till', listen: 0 }), await openReplica({ id: 'depot', listen: 0 })];
  const writes = [await till.session().put('price', '2.50'), await depot.session().put('price', '2.80')];
  assert(depot.address !== null);
  await till.link('depot', formatAddress(depot.address));
  for (const write of writes) await write.replicated(2);
  await checkConflict(till);
  await Promise.all([till.close(), depot.close()]);
}

const ours: number[] = [];
const theirs: number[] = [];
for (let round = 0; round < ROUNDS; round++) {
  ours.push(1_000 * (await seconds(inTestCluster)));
  theirs.push(1_000 * (await seconds(overLoopback)));
}
const rowOf = (measure: string, ms: number, baselineMs: number): Row => ({
  measure,
  barista: `${ms.toFixed(1)} ms`,
  beside: `on loopback ${baselineMs.toFixed(1)} ms`,
  ratio: (ms / baselineMs).toFixed(2),
});
report('testing', [
  rowOf(`a test of a conflict, median of ${ROUNDS}`, median(ours), median(theirs)),
  rowOf('the second test of a process', ours[1] as number, theirs[1] as number),
]);
