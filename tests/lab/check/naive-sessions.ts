import type { GuaranteeName, ReadEvent, Stamp, Vector, WriteEvent } from '../../../src/lab/check/history.js';
import type { CheckName } from '../../../src/lab/check/report.js';
import {
  acknowledged,
  covers,
  isRepeated,
  mayBeThere,
  momentOf,
  type NaiveFacts,
  type NaiveOperation,
} from './naive-facts.js';

type Step = WriteEvent | ReadEvent;

/** The session guarantees, implemented literally from their definitions. */
export function naiveSessions(facts: NaiveFacts): readonly (readonly [CheckName, boolean])[] {
  const asking = (...all: readonly GuaranteeName[]): string[] =>
    facts.clients.filter((client) => all.every((guarantee) => facts.guarantees(client).includes(guarantee)));
  const ryw = asking('read-your-writes').flatMap((client) => ownWrites(facts, client));
  const reads = asking('monotonic-reads').flatMap((client) => [
    ...earlierReads(facts, client),
    ...earlierRemovals(facts, client),
  ]);
  const follow = asking('writes-follow-reads').flatMap((client) => knownBefore(facts, client, 'read'));
  const writes = asking('monotonic-writes').flatMap((client) => knownBefore(facts, client, 'write'));
  const four = asking('read-your-writes', 'monotonic-reads', 'writes-follow-reads', 'monotonic-writes');
  return [
    ['read-your-writes', ryw.some(({ isOld }) => isOld)],
    ['read-your-writes-set', ryw.some(({ isUnclaimed }) => isUnclaimed)],
    ['monotonic-reads', reads.some(({ isOld }) => isOld) || asking('monotonic-reads').some((it) => isBack(facts, it))],
    ['monotonic-reads-set', reads.some(({ isUnclaimed }) => isUnclaimed)],
    ['writes-follow-reads', follow.some((pair) => isOutOfOrder(facts, pair))],
    ['writes-follow-reads-set', follow.some((pair) => isApart(facts, pair))],
    ['monotonic-writes', writes.some((pair) => isOutOfOrder(facts, pair))],
    ['monotonic-writes-set', writes.some((pair) => isApart(facts, pair))],
    ['causal', isCausalBroken(facts, four)],
  ];
}

/** A value is shown that expired no later than another one that the client has seen expire. */
function isBack(facts: NaiveFacts, client: string): boolean {
  const steps = facts.steps(client);
  return steps.some((read, at) => {
    if (read.type !== 'read' || read.stamp === undefined || read.expires === undefined) return false;
    const { expires } = read;
    const told = steps.slice(0, at).filter((step) => step.type === 'read' && step.stamp === undefined) as ReadEvent[];
    return told.some((it) => (it.expires ?? 0) >= expires);
  });
}

interface Judged {
  readonly isOld: boolean;
  readonly isUnclaimed: boolean;
}

/** Each read against the session's last write of the key before it. */
function ownWrites(facts: NaiveFacts, client: string): Judged[] {
  const steps = facts.steps(client);
  return steps.flatMap((read, at) => {
    if (read.type !== 'read') return [];
    const before = facts.before(client, at);
    const wrote = before.filter((step) => isAccepted(step) && step.key === read.key) as WriteEvent[];
    const newest = Math.max(...wrote.map(({ clientTime }) => clientTime));
    const last = wrote.findLast(({ clientTime }) => clientTime === newest);
    if (last === undefined) return [];
    const own = facts.operationOf(last);
    const isRead = before
      .slice(before.indexOf(last))
      .some((step) => step.type === 'read' && step.key === read.key && step.stamp !== undefined);
    const isReplaced = isRead && facts.guarantees(client).includes('monotonic-reads');
    const { seen } = read;
    const isUnclaimed = seen !== undefined && !isReplaced && isLacking(seen, own.stamps);
    return [{ isOld: isOlder(facts, read, own), isUnclaimed }];
  });
}

/** Each read against what the session had read of the key before it. */
function earlierReads(facts: NaiveFacts, client: string): Judged[] {
  const steps = facts.steps(client);
  return steps.flatMap((read, at) => {
    if (read.type !== 'read') return [];
    const before = facts.before(client, at);
    const found = before.filter((step) => step.type === 'read' && step.key === read.key && step.stamp !== undefined);
    const last = found.at(-1);
    if (last === undefined) return [];
    // What was older than what it had seen already is held against the read that returned it, and not counted again.
    const topOf = (all: typeof found): Stamp | null =>
      all.reduce<Stamp | null>((so, { stamp }) => {
        return so === null || (stamp !== undefined && !facts.isBeforeStamp(stamp, so)) ? (stamp ?? so) : so;
      }, null);
    const top = topOf(found) as Stamp;
    const sure = topOf(found.filter(({ stamp }) => stamp !== undefined && facts.isStampSure(stamp)));
    const { seen, stamp } = read;
    const isThere = (it: Stamp): boolean => !facts.mayStampBeGone(it, momentOf(read));
    const isOld = sure !== null && (stamp === undefined ? isThere(sure) : facts.isBeforeStamp(stamp, sure));
    const isWritten = before.slice(before.indexOf(last)).some((step) => isNewest(facts, client, step, read.key));
    const isReplaced = isWritten && facts.guarantees(client).includes('read-your-writes');
    if (seen === undefined || isReplaced || facts.possibleAt(top).length > 0) return [{ isOld, isUnclaimed: false }];
    const stamps = facts.operationAt(top)?.stamps ?? [top];
    return [{ isOld, isUnclaimed: isLacking(seen, stamps) }];
  });
}

/** The stamps of the removals that a read of an absent key may have shown, in order; none if that is unknown. */
function removalsAt(facts: NaiveFacts, read: Step): readonly Stamp[] {
  if (read.type !== 'read' || read.stamp !== undefined) return [];
  const { client, key, seen } = read;
  const moment = momentOf(read);
  const onKey = facts.operations.filter((it) => it.key === key);
  const steps = facts.steps(client);
  const known = steps.slice(0, steps.indexOf(read)).filter((it) => it.type === 'read' && it.key === key && it.stamp);
  const claimed = onKey
    .flatMap(({ stamps }) => stamps)
    .filter((it) => seen && covers(seen, it) && facts.isStampSure(it));
  const wasRead = facts.guarantees(client).includes('monotonic-reads') ? known.at(-1)?.stamp : undefined;
  const stamp = seen === undefined ? wasRead : claimed.sort((a, b) => facts.order(a, b)).at(-1);
  const floor = stamp && facts.operationAt(stamp);
  if (stamp === undefined || floor == null || !facts.isStampSure(stamp)) return [];
  if (seen !== undefined && facts.mayBeSkipped(stamp, floor, seen, moment.by)) return [];
  const removals = onKey.filter((it) => {
    const isDeleted = it.value === null && (it.first?.begin ?? -1) <= moment.by;
    return mayBeThere(it) && (isDeleted || (it.ttl !== undefined && facts.earliestEnd(it) <= moment.asOf));
  });
  if (removals.some((it) => isRepeated(it) || it.stamps.length === 0)) return [];
  const sent = removals.filter((it) => (it.first?.begin ?? -1) <= moment.by);
  const possible = sent.flatMap(({ stamps }) => (stamps.every((it) => facts.isBefore(it, floor)) ? [] : stamps));
  return possible.every((it) => facts.isStampSure(it)) ? possible.sort((a, b) => facts.order(a, b)) : [];
}

/** The stamp that the step has written, or has certainly read. */
function stampAt(facts: NaiveFacts, step: Step): Stamp | undefined {
  const possible = removalsAt(facts, step);
  return step.stamp ?? (possible.length === 1 ? possible[0] : undefined);
}

/** Each read against the latest removal of the key that the session had read since it last read a value. */
function earlierRemovals(facts: NaiveFacts, client: string): Judged[] {
  const steps = facts.steps(client);
  return steps.flatMap((read, at) => {
    if (read.type !== 'read') return [];
    const before = facts.before(client, at).filter(({ key }) => key === read.key);
    const since = before.slice(before.findLastIndex((it) => it.type === 'read' && it.stamp !== undefined) + 1);
    const absent = since.map((step) => ({ step, possible: removalsAt(facts, step) })).filter((it) => it.possible[0]);
    const top = absent.sort((a, b) => facts.order(a.possible[0] as Stamp, b.possible[0] as Stamp)).at(-1);
    if (top === undefined) return [];
    const { step, possible } = top;
    const isWritten = since.slice(since.indexOf(step)).some((it) => isNewest(facts, client, it, read.key));
    const isReplaced = isWritten && facts.guarantees(client).includes('read-your-writes');
    const { seen, stamp } = read;
    return {
      isOld: stamp !== undefined && facts.isBeforeStamp(stamp, possible[0] as Stamp),
      isUnclaimed: seen !== undefined && !isReplaced && possible.length === 1 && isLacking(seen, possible),
    };
  });
}

/** True if the step is an accepted write of the key, and the session had none with a later client time before. */
function isNewest(facts: NaiveFacts, client: string, step: Step, key: string): boolean {
  if (!isAccepted(step) || step.key !== key) return false;
  const steps = facts.steps(client);
  return !steps
    .slice(0, steps.indexOf(step))
    .some((other) => isAccepted(other) && other.key === key && other.clientTime > step.clientTime);
}

interface Pair {
  /** Stamps under which replicas accepted a write from its client, and what its session knew before. */
  readonly write: Stamp;
  readonly known: readonly Stamp[];
  /** For each absent key that it had read, the earliest removal that explains it. */
  readonly removals: readonly Stamp[];
}

function knownBefore(facts: NaiveFacts, client: string, type: 'read' | 'write'): Pair[] {
  const steps = facts.steps(client);
  return steps.flatMap((step, at) => {
    if (step.type !== 'write') return [];
    const operation = facts.operationOf(step);
    if (operation.first !== step) return [];
    const before = facts.before(client, at).filter((it) => it.type === type);
    const known = before.map((it) => stampAt(facts, it)).filter((it) => it !== undefined);
    const removals = before.flatMap((it) => removalsAt(facts, it).slice(0, 1));
    return operation.stamps.map((write) => ({ write, known, removals }));
  });
}

function isOutOfOrder(facts: NaiveFacts, { write, known, removals }: Pair): boolean {
  return [...known, ...removals].some((stamp) => facts.order(stamp, write) >= 0);
}

function isApart(facts: NaiveFacts, { write, known }: Pair): boolean {
  return facts.states.some(({ seen }) => covers(seen, write) && known.some((stamp) => isLacking(seen, [stamp])));
}

/** True if none of an operation's stamps is claimed. */
function isLacking(seen: Vector, stamps: readonly Stamp[]): boolean {
  return !stamps.some((stamp) => covers(seen, stamp));
}

function isCausalBroken(facts: NaiveFacts, clients: readonly string[]): boolean {
  /** All operations in the past of the session's steps before `at`. */
  const pasts = new Map<string, Set<NaiveOperation>>();
  const past = (client: string, at: number): Set<NaiveOperation> => {
    const name = `${client} ${at}`;
    const all = pasts.get(name) ?? new Set<NaiveOperation>();
    if (pasts.has(name)) return all;
    pasts.set(name, all);
    for (const step of facts.before(client, at)) {
      const stamp = step.type === 'read' ? stampAt(facts, step) : undefined;
      const operation = step.type === 'write' ? facts.operationOf(step) : stamp && facts.operationAt(stamp);
      if (operation == null || operation.first === null || !clients.includes(operation.client)) continue;
      all.add(operation);
      if (step.type === 'write') continue;
      const sentAt = facts.steps(operation.client).indexOf(operation.first);
      for (const it of past(operation.client, sentAt)) all.add(it);
    }
    return all;
  };
  return clients.some((client) =>
    facts.steps(client).some((read, at) => {
      if (read.type !== 'read') return false;
      const known = [...past(client, facts.before(client, at).length)];
      return clients.some((writer) => {
        const upTo = Math.max(...known.filter((it) => it.client === writer).map(({ clientTime }) => clientTime));
        const its = facts.operations.filter(
          (it) => it.client === writer && it.key === read.key && it.clientTime <= upTo && acknowledged(it) !== null,
        );
        const last = its.sort((a, b) => a.clientTime - b.clientTime).at(-1);
        return last !== undefined && isOlder(facts, read, last);
      });
    }),
  );
}

function isOlder(facts: NaiveFacts, read: ReadEvent, write: NaiveOperation): boolean {
  if (read.stamp !== undefined) return facts.isBefore(read.stamp, write);
  return write.value !== null && !facts.mayBeGone(write, momentOf(read));
}

function isAccepted(step: Step): step is WriteEvent {
  return step.type === 'write' && step.outcome === 'accepted';
}
