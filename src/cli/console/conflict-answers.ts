import { BaristaError } from '../../base/errors.js';
import type { Author, Loss, PastWrite } from '../../client/library.js';
import type { ConflictRow, Page, ReplyOf, RequestOf } from '../../console/calls.js';
import { onlyLost } from '../../kv/machine/kv-restoring.js';
import type { Answers } from './answers.js';
import type { ClusterWatch } from './cluster-watch.js';
import type { Probe } from './probe.js';
import { conflictsAt, cursorNow, dismissAll, isReplacing, restoreAll, restoreOne } from './resolving.js';
import { checkUnchanged, newSession, readHistory, readKey, refusalToWrite, stampIn, write } from './store-calls.js';
import { aroundDifference, authoredView, carriedBy, SHOWN_BYTES, storedView } from './views.js';

const PAGE_CONFLICTS = 25;
/** The Cluster page counts the conflicts at this many replicas, since they differ during a partition. */
const COUNTED_REPLICAS_MAX = 8;

type Bulk = 'conflictCount' | 'conflictTotal' | 'restoreAll' | 'dismissAll';

/** Answers the Conflicts page. */
export function conflictAnswers(watch: ClusterWatch): Answers<'conflicts' | 'restore' | 'dismiss' | Bulk> {
  return {
    conflicts: async (request, signal) => conflictsPage(watch.at(request.at), request, signal),
    conflictCount: async ({ at, prefix }, signal) => ({
      // Taken first, so that it covers no conflict that the count omits.
      cursor: await cursorNow(watch.at(at), prefix, signal),
      count: await countOf(watch.at(at), prefix, signal),
      refusal: watch.at(at).refusalOf([{ role: 'write', on: { prefix } }]),
    }),
    conflictTotal: (_request, signal) => totalOf(watch.probes, signal),
    restoreAll: async (request, signal) => restoreAll(watch.at(request.at), request, signal),
    dismissAll: async (request, signal) => dismissAll(watch.at(request.at), request, signal),
    async restore({ at, key, stamp, over }) {
      const [probe, lost] = [watch.at(at), stampIn(stamp)];
      await checkUnchanged(probe, key, over);
      return restoreOne(probe, key, lost);
    },
    async dismiss({ at, key, stamp, fields }) {
      const [probe, lost] = [watch.at(at), { stamp: stampIn(stamp) }];
      if (fields === undefined) await write(probe, (session) => session.dismiss(key, lost.stamp));
      else await (await newSession(probe)).dismiss([{ key, lost, fields }]);
      return null;
    },
  };
}

async function countOf(probe: Probe, prefix: string, signal: AbortSignal): Promise<number> {
  return (await conflictsAt(probe, prefix, 'start', signal)).count();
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
  const conflicts = await conflictsAt(probe, prefix, from === '' ? 'start' : from, signal);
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

async function rowOf(
  probe: Probe,
  { key, rule, lost, operation, winner, fields }: Loss<Uint8Array>,
): Promise<ConflictRow> {
  const [current, won] = await Promise.all([readKey(probe, key), winner && operationOf(probe, key, winner)]);
  const shown = aroundDifference([carriedBy(operation), carriedBy(won)]);
  return {
    key,
    rule,
    loser: authoredView(lost, operation, probe.clock, shown),
    winner: winner && authoredView(winner, won, probe.clock, shown),
    fields: fields ?? null,
    current: current && storedView(current, probe.clock, SHOWN_BYTES.beside),
    isReplacing: isReplacing(operation) && !isByField(operation, fields, current?.value),
    refusal: refusalToWrite(probe, key),
  };
}

/** True if a restore of a whole value writes only some of its fields. */
function isByField(
  operation: Loss<Uint8Array>['operation'],
  fields?: readonly string[],
  current?: Uint8Array,
): boolean {
  if (!('value' in operation)) return false;
  const whole = { kind: 'put', value: operation.value } as const;
  return (onlyLost(whole, fields, current) ?? whole) !== whole;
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
