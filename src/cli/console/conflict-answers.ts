import { toBaristaError } from '../../base/errors.js';
import { type Author, binary, type Loss, type PastWrite } from '../../client/library.js';
import type { ConflictRow, Page, RequestOf } from '../../console/calls.js';
import { nameStamp } from '../../kv/core/write.js';
import type { Answers } from './answers.js';
import type { ClusterWatch } from './cluster-watch.js';
import type { Probe } from './probe.js';
import { checkUnchanged, readHistory, readKey, refusalToWrite, stampIn, write } from './store-calls.js';
import { authoredView, SHOWN_BYTES, storedView } from './views.js';

const PAGE_CONFLICTS = 25;

/** Answers the Conflicts page. */
export function conflictAnswers(watch: ClusterWatch): Answers<'conflicts' | 'restore' | 'dismiss'> {
  return {
    conflicts: async (request, signal) => conflictsPage(watch.at(request.at), request, signal),
    async restore({ at, key, stamp, over }) {
      const [probe, lost] = [watch.at(at), stampIn(stamp)];
      await checkUnchanged(probe, key, over);
      await write(probe, (session) => session.restore(key, lost));
      try {
        await write(probe, (session) => session.dismiss(key, lost));
        const found = await readKey(probe, key);
        return found === null ? '' : nameStamp(found.stamp);
      } catch (thrown) {
        const error = toBaristaError(thrown);
        throw error.told(`the write was restored, but its conflict may still be listed: ${error.message}`);
      }
    },
    async dismiss({ at, key, stamp }) {
      await write(watch.at(at), (session) => session.dismiss(key, stampIn(stamp)));
      return null;
    },
  };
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
  return {
    key,
    rule,
    loser: authoredView(lost, operation, probe.clock, SHOWN_BYTES.beside),
    winner: winner && authoredView(winner, won, probe.clock, SHOWN_BYTES.beside),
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
