import { BaristaError, toBaristaError } from '../../base/errors.js';
import { formatCount } from '../../base/printable.js';
import { type Author, binary, type Loss, type PastWrite, type Stamp } from '../../client/library.js';
import type { ConflictRow, Page, ReplyOf, RequestOf } from '../../console/calls.js';
import { hasSameStamp, nameStamp } from '../../kv/core/write.js';
import type { Answers } from './answers.js';
import type { ClusterWatch } from './cluster-watch.js';
import type { Probe } from './probe.js';
import { checkUnchanged, newSession, readHistory, readKey, refusalToWrite, stampIn, write } from './store-calls.js';
import { aroundDifference, authoredView, carriedBy, SHOWN_BYTES, storedView } from './views.js';

const PAGE_CONFLICTS = 25;
/** The Cluster page counts the conflicts at this many replicas, since they differ during a partition. */
const COUNTED_REPLICAS_MAX = 8;
const RESTORED_TOGETHER = 16;

type Bulk = 'conflictCount' | 'conflictTotal' | 'restoreAll' | 'dismissAll';

/** Answers the Conflicts page. */
export function conflictAnswers(watch: ClusterWatch): Answers<'conflicts' | 'restore' | 'dismiss' | Bulk> {
  return {
    conflicts: async (request, signal) => conflictsPage(watch.at(request.at), request, signal),
    conflictCount: async ({ at, prefix }, signal) => ({
      count: await countOf(watch.at(at), prefix, signal),
      refusal: watch.at(at).refusalOf([{ role: 'write', on: { prefix } }]),
    }),
    conflictTotal: (_request, signal) => totalOf(watch.probes, signal),
    async restoreAll({ at, prefix, count }, signal) {
      await checkNoMore(watch.at(at), prefix, count, signal);
      return restoreAll(watch.at(at), prefix, signal);
    },
    async dismissAll({ at, prefix, count }, signal) {
      await checkNoMore(watch.at(at), prefix, count, signal);
      return (await (await newSession(watch.at(at))).dismiss({ prefix }, { signal })).count;
    },
    async restore({ at, key, stamp, over }) {
      const [probe, lost] = [watch.at(at), stampIn(stamp)];
      await checkUnchanged(probe, key, over);
      return restore(probe, key, lost);
    },
    async dismiss({ at, key, stamp }) {
      await write(watch.at(at), (session) => session.dismiss(key, stampIn(stamp)));
      return null;
    },
  };
}

/** Restores a write and dismisses its conflict. Returns the stamp of the key's value afterwards. */
async function restore(probe: Probe, key: string, lost: Stamp): Promise<string> {
  await write(probe, (session) => session.restore(key, lost));
  try {
    await write(probe, (session) => session.dismiss(key, lost));
    const found = await readKey(probe, key);
    return found === null ? '' : nameStamp(found.stamp);
  } catch (thrown) {
    const error = toBaristaError(thrown);
    throw error.told(`the write was restored, but its conflict may still be listed: ${error.message}`);
  }
}

/**
 * Restores the last overwritten write of each key that still has the winner's value. Nobody has looked at these keys, so
 * any other value is left alone.
 */
async function restoreAll(probe: Probe, prefix: string, signal: AbortSignal): Promise<number> {
  const latest = new Map<string, { readonly key: string; readonly lost: Stamp; readonly winner: Author }>();
  const options = { prefix, codec: binary, timeoutMs: probe.callMs, signal };
  for await (const { key, rule, lost, winner } of (await probe.client()).conflicts(options))
    if (rule === 'overwritten' && winner !== null) latest.set(key, { key, lost: lost.stamp, winner });
  const waiting = [...latest.values()];
  let count = 0;
  while (waiting.length > 0 && !signal.aborted) {
    const outcomes = await Promise.allSettled(
      waiting.splice(-RESTORED_TOGETHER).map(async ({ key, lost, winner }) => {
        if (!(await isInEffect(probe, key, winner))) return;
        await restore(probe, key, lost);
        count += 1;
      }),
    );
    const failed = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failed === undefined) continue;
    const error = toBaristaError(failed.reason);
    throw error.told(`stopped after ${formatCount(count)} were restored: ${error.message}`);
  }
  return count;
}

async function isInEffect(probe: Probe, key: string, { stamp }: Author): Promise<boolean> {
  const current = await readKey(probe, key);
  if (current !== null) return hasSameStamp(current.stamp, stamp);
  const { base, writes } = await readHistory(probe, { key, after: null, only: stamp, writesMax: 1 });
  return (writes[0] ?? base)?.fate.kind === 'stands';
}

async function countOf(probe: Probe, prefix: string, signal: AbortSignal): Promise<number> {
  return (await probe.client()).conflicts({ prefix, codec: binary, timeoutMs: probe.callMs, signal }).count();
}

async function checkNoMore(probe: Probe, prefix: string, seen: number, signal: AbortSignal): Promise<void> {
  const count = await countOf(probe, prefix, signal);
  if (count <= seen) return;
  const advice = 'Nothing was changed. Check the new conflicts, and try again.';
  throw new BaristaError('ERR_CONFLICT', `${formatCount(count)} conflicts match now`, { advice });
}

async function totalOf(probes: readonly Probe[], signal: AbortSignal): Promise<ReplyOf<'conflictTotal'>> {
  const totalAt = async (probe: Probe): Promise<ReplyOf<'conflictTotal'>> => {
    const readable = [...new Set(probe.reading?.status.grants?.read ?? [''])];
    const outermost = readable.filter((one) => !readable.some((other) => other !== one && one.startsWith(other)));
    // A user who may read no key gets the replica's refusal, not a count of 0.
    const counts = await Promise.all(
      (outermost.length > 0 ? outermost : ['']).map((one) => countOf(probe, one, signal)),
    );
    return { count: counts.reduce((a, b) => a + b), at: probe.id };
  };
  const logOf = ({ reading }: Probe): number => reading?.status.writes ?? 0;
  const up = probes.filter(({ state }) => state === 'up').sort((a, b) => logOf(b) - logOf(a));
  if (up.length === 0) throw new BaristaError('ERR_CONN', 'no replica responds');
  const totals = await Promise.all(up.slice(0, COUNTED_REPLICAS_MAX).map(totalAt));
  return totals.reduce((most, one) => (one.count > most.count ? one : most));
}

async function conflictsPage(
  probe: Probe,
  { prefix, from }: RequestOf<'conflicts'>,
  signal: AbortSignal,
): Promise<Page<ConflictRow>> {
  const since = from === '' ? 'start' : from;
  const conflicts = (await probe.client()).conflicts({ prefix, since, codec: binary, timeoutMs: probe.callMs, signal });
  const losses: Loss<Uint8Array>[] = [];
  let [cursor, next]: [string | null, string | null] = [null, null];
  for await (const loss of conflicts) {
    if (losses.length === PAGE_CONFLICTS) {
      next = cursor;
      break;
    }
    losses.push(loss);
    cursor = conflicts.cursor;
  }
  return { rows: await Promise.all(losses.map((loss) => rowOf(probe, loss))), next };
}

async function rowOf(probe: Probe, { key, rule, lost, operation, winner }: Loss<Uint8Array>): Promise<ConflictRow> {
  const [current, won] = await Promise.all([readKey(probe, key), winner && operationOf(probe, key, winner)]);
  const shown = aroundDifference([carriedBy(operation), carriedBy(won)]);
  return {
    key,
    rule,
    loser: authoredView(lost, operation, probe.clock, shown),
    winner: winner && authoredView(winner, won, probe.clock, shown),
    current: current && storedView(current, probe.clock, SHOWN_BYTES.beside),
    refusal: refusalToWrite(probe, key),
  };
}

/** Returns null if the write was compacted away, or its value was discarded. */
async function operationOf(
  probe: Probe,
  key: string,
  { stamp }: Author,
): Promise<PastWrite<Uint8Array>['operation'] | null> {
  const { base, writes } = await readHistory(probe, { key, after: null, only: stamp, writesMax: 1 });
  const [past] = writes;
  if (past !== undefined) return past.replaced === true ? null : past.operation;
  if (base === null) return null;
  return base.value === undefined ? { kind: 'delete' } : { kind: 'put', value: base.value };
}
