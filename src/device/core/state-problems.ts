import { LOST_OPERATIONS_MAX } from '../protocol/limits.js';
import { type ListedLoss, OUT_OF_ORDER, type StateEnd, type Welcome, type WireConflict } from '../protocol/messages.js';
import { settledOf } from './meta.js';
import { contextsIn } from './patch-context.js';
import { isDismissal, isLostOperation, problemOf, type StoredProblem } from './problem-list.js';
import { correctedDrafts, withoutDrafts } from './refused-drafts.js';
import type { Store } from './store.js';
import { REMEMBERED_MAX, writersOf } from './writers.js';

/** The maximum length of the losses that a hello names. */
const LOSSES_LENGTH_MAX = 256 * 1024;

/** The latest lost conflicts among the problems, about which a new connection asks. */
export function listedLosses({ problems }: Store): readonly ListedLoss[] {
  const losses: ListedLoss[] = [];
  let room = LOSSES_LENGTH_MAX;
  for (const {
    id,
    stamp,
    parts: [part],
    at,
    since = at,
  } of problems.all().reverse()) {
    if (stamp === undefined || part === undefined || room < 0) continue;
    losses.push([part[0], stamp, since]);
    room -= id.length + 24;
  }
  return losses;
}

/** The problems to list and to remove, given the new ones of a state, and what the server has reported about the others. */
export function problemChanges(
  store: Store,
  added: readonly StoredProblem[],
  ends: readonly StateEnd[],
): { readonly problems: readonly StoredProblem[]; readonly dismissed: readonly string[] } {
  // The user has settled the problem of a dismissal that fails, and its conflict merely stays at the servers.
  const { problems, drafts } = withoutDrafts(
    store,
    added.filter(({ parts }) => !isDismissal(parts)),
  );
  const corrected = correctedDrafts(store, added, ends.at(-1)?.mark.number ?? 0);
  const excess = store.problems.lostOperations + problems.filter(isLostOperation).length - LOST_OPERATIONS_MAX;
  const forgotten = excess > 0 ? [...store.problems.all(), ...problems].filter(isLostOperation).slice(0, excess) : [];
  const ended = new Set([
    ...drafts,
    ...corrected,
    ...forgotten.map(({ id }) => id),
    ...ends.flatMap(({ retracted = [] }) => retracted),
  ]);
  const revised = ends
    .flatMap(({ revised = [] }) => revised)
    .flatMap(([id, fields]) => {
      const problem = store.problems.get(id);
      return problem === undefined || `${problem.fields}` === `${fields}` ? [] : [{ ...problem, fields }];
    });
  return {
    problems: [...problems, ...revised].filter(({ id }) => !ended.has(id)),
    dismissed: [...new Set([...ended, ...revised.map(({ id }) => id)])].filter((id) => store.problems.has(id)),
  };
}

/** The problems that a state shows: refusals, lost conflicts, and writes that a restored server lacks. */
export function problemsOfState(
  store: Store,
  { coverage }: Welcome,
  end: StateEnd,
  lost: readonly WireConflict[],
): StoredProblem[] {
  const { meta } = store;
  const { mark, time } = end;
  const withContext = contextsIn(store.outbox);
  const losses = ownLosses(store, lost).map((it) => lossOf({ ...it, operation: withContext(it.key, it.operation) }));
  const problems = [...refusals(store, end), ...losses];
  const gone = Math.min(meta.mark, meta.trimmed) - Math.max(mark.number, meta.first - 1);
  // The writes before `first` are not sent again, and a server without a later mark may lack them too.
  const former = coverage === 'rewound' && mark.number === 0 ? meta.first - 1 : 0;
  if (gone > 0 || former > 0) {
    const message = `the server has lost up to ${Math.max(gone, 0) + former} writes that the device no longer has`;
    problems.push({ id: `gone ${time}`, kind: 'lost', parts: [], code: 'ERR_GONE', message, at: time });
  }
  return problems.map((problem) => ({ ...problem, at: time }));
}

function refusals({ meta, outbox }: Store, { mark, refused }: StateEnd): StoredProblem[] {
  const known = Math.max(settledOf(meta), meta.confirmed);
  const heard = mark.heard ?? 0;
  // A copy of the device has heard a refusal, and the mark no longer says of which of these writes.
  const forgotten = outbox.after(known, Math.max(heard - known, 0)).filter(({ number }) => number <= heard);
  const message = 'the device was copied or restored, and a server may have refused the write';
  const listed = refused.flatMap(([number, code, message]) => {
    const write = number > meta.mark && !outbox.isRefused(number) ? outbox.find(number) : undefined;
    if (write === undefined) return [];
    if (code !== OUT_OF_ORDER) return [problemOf(write, 'refused', code, message)];
    // The rest of the batch has taken effect.
    const parts = write.parts.filter(([, { kind }]) => kind === 'setAdd' || kind === 'setRemove');
    return [problemOf({ ...write, parts }, 'unsure', code, message)];
  });
  return [...forgotten.map((write) => problemOf(write, 'unsure', 'ERR_OUTCOME', message)), ...listed];
}

/** Omits the conflicts that a copy of the device has lost, and those in which the device overwrote its own write. */
function ownLosses(store: Store, lost: readonly WireConflict[]): readonly WireConflict[] {
  const known = lost.length === 0 ? [] : writersOf(store).map(([name]) => name);
  const hasForgotten = store.meta.writers.length >= REMEMBERED_MAX;
  return lost.filter(({ rule, writers: [loser, winner = ''] = [] }) => {
    if (loser === undefined) return true;
    const at = known.indexOf(loser);
    return (at >= 0 || hasForgotten) && !(rule === 'overwritten' && known.indexOf(winner) > at);
  });
}

function lossOf({ key, stamp, operation, rule, wonBy, wonAt, fields, since }: WireConflict): StoredProblem {
  const what = rule === 'overwritten' ? 'lost to a later write' : 'did not apply to the value';
  const message = `the write on ${JSON.stringify(key)} ${what}`;
  const parts = [[key, operation] as const];
  return {
    id: `${stamp} ${key}`,
    kind: 'lost',
    parts,
    code: 'ERR_CONFLICT',
    message,
    at: 0,
    stamp,
    rule,
    wonBy,
    wonAt,
    fields,
    since,
  };
}
