import { restorerOf } from '../../../base/restorer.js';
import { positionOf } from '../keys/key-history.js';
import { windowOf } from '../keys/key-window.js';
import { nameOf, outcomesOf } from '../keys/outcomes.js';
import type { WriteLog } from '../log/write-log.js';
import type { Conflict } from '../messages/conflict.js';
import type { Fate, HistoryReply, HistoryRequest, PastBase, PastWrite, Stage } from '../messages/history.js';
import { type AcceptStamp, hasSameStamp, nameStamp, type Write } from '../model/write.js';

/** The limits of one page, regardless of the request. */
const WRITES_MAX = 4_096;
const BYTES_MAX = 1024 * 1024;

type Page<Op> = Extract<HistoryReply<Op>, { kind: 'history' }>;

/** Returns a page of the retained, claimed writes on a key, each with its outcome as of `asOf`. */
export function historyPage<Op, Value>(
  log: WriteLog<Op, Value>,
  request: Omit<HistoryRequest, 'needs'>,
  stageOf: (stamp: AcceptStamp) => Stage,
  asOf: number,
): Page<Op> {
  const page = pageOf(log, request, stageOf, asOf);
  const [write] = request.only === null ? [] : page.writes;
  return write !== undefined && wasRestored(log, request.key, write)
    ? { ...page, writes: [{ late: true, ...write }] }
    : page;
}

/** True if an operation that must count once has been restored. Once its dismissal is compacted, the lost write is gone. */
function wasRestored<Op, Value>(log: WriteLog<Op, Value>, key: string, { stamp }: PastWrite<Op>): boolean {
  const { client, clientTime } = restorerOf(nameStamp(stamp));
  return log.histories.copiesOf(key, client, clientTime).writes.length > 0;
}

function pageOf<Op, Value>(
  log: WriteLog<Op, Value>,
  { key, after, only, writesMax }: Omit<HistoryRequest, 'needs'>,
  stageOf: (stamp: AcceptStamp) => Stage,
  asOf: number,
): Page<Op> {
  const { storage, order, seen } = log;
  const base = storage.base(key);
  const all = storage.history(key);
  const hides = log.readsOthers(key) ? log.hasBeyond(seen) : log.histories.beyond(key, all, seen).length > 0;
  const history = hides ? all.filter(log.isClaimed) : all;
  const rules = hides ? log.rulesUnder(log.isClaimed) : log.rules;

  const asked = only ?? after;
  const index = asked === null ? 0 : positionOf(history, asked, order);
  const isThere = index < history.length && asked !== null && order(history[index] as Write<Op>, asked) === 0;
  const kept = only === null ? undefined : conflictFor(log, key, only, isThere ? history[index] : undefined);
  const asMade = (operation: Op): Op => rules.machine.outdatedOf(operation)?.original ?? operation;
  if (kept !== undefined) {
    const { lost, rule, winner: by } = kept;
    const operation = asMade(kept.operation);
    const fate: Fate =
      by !== null && rule === 'overwritten' ? { kind: rule, by } : { kind: 'no-effect', rule: 'inapplicable', by };
    const outcome = rule === 'late' ? ({ fate: { kind: 'stands' }, late: true } as const) : { fate };
    const write = { ...lost, operation, ...outcome, stage: stageOf(lost.stamp), resubmitted: false };
    return { kind: 'history', base: null, writes: [write], more: false };
  }
  const from = only === null && isThere ? index + 1 : index;
  const most = only === null ? Math.min(writesMax, WRITES_MAX) : Number(isThere);
  const to = Math.min(from + most, history.length);
  const window = hides ? { base, writes: history, start: 0, allEffective: false } : windowOf(log, key, from, to);
  const outcomes = outcomesOf(window.base, window.writes, rules, { asOf, allEffective: window.allEffective });
  const writes: PastWrite<Op>[] = [];
  let bytes = 0;
  for (let position = from; position < to && bytes < BYTES_MAX; position++) {
    const write = history[position] as Write<Op>;
    const fate = outcomes.writes[position - window.start] as Fate;
    bytes += log.bytesOf(write);
    const { resubmitted, valueDropped } = write;
    const operation = asMade(write.operation);
    const name = nameOf(write);
    const past = { operation, fate, stage: stageOf(name.stamp), resubmitted: resubmitted === true, ...name };
    // Clients would mistake the emptied operation for a value.
    writes.push(
      valueDropped === true ? { ...past, operation: rules.machine.total(undefined, null), replaced: true } : past,
    );
  }
  const more = only === null && from + writes.length < history.length;
  const isBaseAsked = base !== null && (asked === null || (only !== null && order(base, only) === 0));
  if (!isBaseAsked) return { kind: 'history', base: null, writes, more };
  const ofBase = window.start === 0 ? outcomes : outcomesOf(base, history, rules, { asOf });
  return { kind: 'history', base: baseOf(base, ofBase.base), writes, more };
}

/**
 * The conflict that decides the fate of a write, if a replay of the log does not. The ledger lacks a loss to a write in the
 * log, and the loss of an outdated write, until those are compacted.
 */
function conflictFor<Op, Value>(
  log: WriteLog<Op, Value>,
  key: string,
  stamp: AcceptStamp,
  logged: Write<Op> | undefined,
): Conflict<Op> | undefined {
  const recorded = log.ledger.find(key, stamp);
  if (recorded !== undefined) return recorded.rule === 'late' ? (listedLoser(log, key, stamp) ?? recorded) : recorded;
  const isReplayed = logged !== undefined && log.rules.machine.outdatedOf(logged.operation) === null;
  return isReplayed ? undefined : listedLoser(log, key, stamp);
}

function listedLoser<Op, Value>(
  { conflicts }: WriteLog<Op, Value>,
  key: string,
  stamp: AcceptStamp,
): Conflict<Op> | undefined {
  const listed = conflicts.on(key).find(({ lost }) => hasSameStamp(lost.stamp, stamp));
  return listed && conflicts.withOperation(listed);
}

function baseOf<Op>(write: Write<Op>, fate: PastBase<Op>['fate'] | null): PastBase<Op> {
  return { ...nameOf(write), operation: write.operation, fate: fate ?? { kind: 'stands' } };
}
