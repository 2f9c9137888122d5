import type {
  History,
  LifeEvent,
  LoggedWrite,
  ReadEvent,
  Reading,
  Stamp,
  StateEvent,
  Vector,
} from '../../../src/lab/check/history.js';
import type { CheckName } from '../../../src/lab/check/report.js';
import {
  acknowledged,
  covers,
  isOneWhole,
  isRepeated,
  isSameName,
  isSameStamp,
  mayBeThere,
  momentOf,
  NaiveFacts,
  type NaiveMoment,
  type NaiveOperation,
  type Sighting,
  same,
  timeOf,
} from './naive-facts.js';
import { naiveSessions } from './naive-sessions.js';

const ANY_TIME: Reading = [0, Number.POSITIVE_INFINITY];

/** Each check, implemented literally from its definition by a full scan. True: the history breaks it. */
export function checkNaively(history: History): ReadonlyMap<CheckName, boolean> {
  const facts = new NaiveFacts(history);
  const shown = naiveShown(facts);
  return new Map<CheckName, boolean>([
    ['operations', naiveOperations(facts)],
    ['stamps', naiveStamps(facts)],
    ['order', naiveOrder(facts)],
    ['vectors', naiveVectors(facts)],
    ['prefix', naivePrefix(facts)],
    ['store', naiveStore(facts)],
    ['oracle', shown.some(({ value }) => value !== null)],
    ['at-most-once', naiveAtMostOnce(facts)],
    ['deletes', shown.some(({ value }) => value === null) || naiveTombstones(facts)],
    ['expiry', naiveExpiry(facts)],
    ['durability', naiveDurability(facts)],
    ['convergence', naiveConvergence(facts)],
    ...naiveSessions(facts),
    ['atomicity', naiveAtomicity(facts)],
  ]);
}

/** True if one name denotes two operations. */
export function hasDoubleName({ events, writes }: NaiveFacts): boolean {
  const named = [...writes, ...events.flatMap((event) => (event.type === 'state' ? event.log : []))];
  return named.some((a) =>
    named.some(
      (b) => isSameName(a, b) && (a.key !== b.key || a.value !== b.value || a.ttl !== b.ttl || a.part !== b.part),
    ),
  );
}

/** Names, answers and sightings that cannot all be true. */
function naiveOperations(facts: NaiveFacts): boolean {
  const { events, writes, reads, operations, sightings } = facts;
  const isUnasked = operations.some((it) => it.tries.length === 0 || (!mayBeThere(it) && it.stamps.length > 0));
  const isUnwritten = sightings.some(
    ({ stamp, key, value }) =>
      !operations.some((it) => it.stamps.some((other) => same(other, stamp))) &&
      !operations.some((it) => it.key === key && it.value === value && mayBeThere(it)),
  );
  const isEarly = reads.some(({ stamp, end }) => {
    const read = operations.find(({ stamps }) => stamp !== undefined && stamps.some((other) => same(other, stamp)));
    return end !== null && read !== undefined && (read.first?.begin ?? Number.NEGATIVE_INFINITY) > end;
  });
  const done = events.filter((event) => event.type === 'write' || event.type === 'read');
  const isOverlapping = done.some((a, at) =>
    done.slice(at + 1).some((b) => {
      const own = done.filter(({ client }) => client === b.client);
      const isContinued = isOneWhole(own[own.indexOf(b) - 1], b);
      return a.client === b.client && b.begin < (a.end ?? a.begin) && !isContinued;
    }),
  );
  const isBack = writes.some((a, at) =>
    writes.some(
      (b, later) =>
        later > at &&
        a.client === b.client &&
        a.clientTime > b.clientTime &&
        !writes.slice(0, later).some((c) => c.client === b.client && c.clientTime === b.clientTime),
    ),
  );
  return hasDoubleName(facts) || isUnasked || isUnwritten || isEarly || isOverlapping || isBack;
}

function naiveStamps(facts: NaiveFacts): boolean {
  const { sightings } = facts;
  return sightings.some((a) =>
    sightings.some((b) => {
      if (isSameStamp(a.stamp, b.stamp) && a.key !== b.key) return !mayBeOneBatch(facts, a, b);
      if (!same(a.stamp, b.stamp)) return false;
      if (a.key !== b.key || a.value !== b.value) return true;
      if (a.client === undefined || b.client === undefined) return false;
      return a.client !== b.client || a.clientTime !== b.clientTime;
    }),
  );
}

/** Unless one is known to be of another write than the other. */
function mayBeOneBatch(facts: NaiveFacts, a: Sighting, b: Sighting): boolean {
  const [one, other] = [nameOf(facts, a), nameOf(facts, b)];
  if (one === null || other === null) return (one ?? other)?.part === true || one === other;
  return areParts(one, other);
}

function nameOf({ sightings }: NaiveFacts, sighting: Sighting): Named | null {
  // Not the operation with that stamp: if a name denotes two writes, it is the first of them.
  const named = [sighting, ...sightings].find((it) => it.client !== undefined && same(it.stamp, sighting.stamp));
  return named ?? null;
}

type Named = Pick<NaiveOperation, 'client' | 'clientTime' | 'part'>;

function areParts(a: Named, b: Named): boolean {
  return a.part === true && b.part === true && a.client === b.client && a.clientTime === b.clientTime;
}

function naiveOrder(facts: NaiveFacts): boolean {
  const isWrong = facts.operations.some((operation) => {
    const after = facts.after(operation);
    return after !== null && operation.stamps.some((stamp) => facts.order(after, stamp) >= 0);
  });
  const isUnsorted = ({ log }: StateEvent): boolean =>
    log.some((write, at) => {
      const before = log[at - 1];
      if (before === undefined || facts.order(before.stamp, write.stamp) < 0) return false;
      const [one, other] = [facts.operationAt(before.stamp), facts.operationAt(write.stamp)];
      const isSame = isSameStamp(before.stamp, write.stamp) && before.key !== write.key;
      return !(isSame && one !== null && other !== null && areParts(one, other));
    });
  return isWrong || facts.states.some(isUnsorted);
}

function naiveVectors(facts: NaiveFacts): boolean {
  const { states, operations, reads } = facts;
  const isBelow = (seen: Vector, before: Vector): boolean =>
    before.some((stamp) => stamp[0] > 0 && !covers(seen, stamp));
  const ofReplica = (replica: string): StateEvent[] =>
    states.filter((state) => state.replica === replica).sort((a, b) => a.at - b.at);
  const isStateWrong = states.some((state) => {
    const { replica, incarnation, at, seen } = state;
    const all = ofReplica(replica);
    const before = all[all.indexOf(state) - 1];
    const isBack =
      before?.incarnation === incarnation &&
      !facts.isLost(replica, incarnation, before.at, at) &&
      isBelow(seen, before.seen);
    const isForgotten = operations.some((operation) => {
      const told = acknowledged(operation);
      if (told === null || told.at >= at || told.stamp[1] !== replica || told.stamp[2] !== incarnation) return false;
      return !covers(seen, told.stamp) && !facts.isLost(replica, incarnation, Number.NEGATIVE_INFINITY, at);
    });
    return isBack || isForgotten;
  });
  const isReadWrong = reads.some(({ seen, replica, begin, end }) => {
    if (seen === undefined || replica === null) return false;
    const all = ofReplica(replica);
    const before = all.findLast(({ at }) => at < begin);
    const after = all.find(({ at }) => at >= begin);
    if (before === undefined || after === undefined || before.incarnation !== after.incarnation) return false;
    if (after.at < (end ?? begin) || facts.isLost(replica, before.incarnation, before.at, after.at)) return false;
    return isBelow(seen, before.seen);
  });
  return isStateWrong || isReadWrong;
}

function naivePrefix(facts: NaiveFacts): boolean {
  const { states, operations, header } = facts;
  const holds = (state: StateEvent, stamp: Stamp, operation: NaiveOperation): boolean => {
    if (stamp[0] <= state.base) return true;
    if (state.log.some((write) => same(write.stamp, stamp))) return true;
    const isReplaced = state.log.some(
      (write) =>
        write.key === operation.key &&
        write.client === operation.client &&
        write.clientTime > operation.clientTime &&
        facts.order(stamp, write.stamp) < 0,
    );
    if (isReplaced || facts.mayBeSkipped(stamp, operation, state.seen, state.at)) return true;
    const told = acknowledged(operation);
    const isSure = told !== null && same(told.stamp, stamp) && !isRepeated(operation);
    return state.base > 0 && stamp[0] - header.retryWindow < state.base && !isSure;
  };
  return states.some((state, at) => {
    const before = states
      .slice(0, at)
      .findLast(({ replica, incarnation }) => replica === state.replica && incarnation === state.incarnation);
    const isOwnMissing = state.log.some(
      ({ stamp }) => stamp[1] === state.replica && stamp[2] === state.incarnation && !covers(state.seen, stamp),
    );
    const isMissing = operations.some((operation) =>
      operation.stamps.some((stamp) => {
        if (!covers(state.seen, stamp)) return false;
        const isNew = before === undefined || !covers(before.seen, stamp);
        const hasLeft = before?.log.some((write) => same(write.stamp, stamp)) === true;
        return (isNew || hasLeft) && !holds(state, stamp, operation);
      }),
    );
    return isOwnMissing || isMissing;
  });
}

function naiveStore(facts: NaiveFacts): boolean {
  const { retryWindow } = facts.header;
  const mayYield = (later: LoggedWrite, earlier: LoggedWrite): boolean => {
    if (later.client !== earlier.client || later.stamp[0] - earlier.stamp[0] >= retryWindow) return false;
    return earlier.clientTime >= later.clientTime;
  };
  return facts.states.some(({ log, store, base, asOf = ANY_TIME }) =>
    log.some(({ key }) => {
      const writes = log.filter((write) => write.key === key);
      const before = (write: LoggedWrite): LoggedWrite[] => writes.slice(0, writes.indexOf(write));
      const isSure = (write: LoggedWrite): boolean => !before(write).some((earlier) => mayYield(write, earlier));
      const isIdle = (write: LoggedWrite): boolean =>
        before(write).some((earlier) => mayYield(write, earlier) && isSure(earlier));
      const last = writes.findLastIndex(isSure);
      const possible = writes.filter((write, at) => at === last || (at > last && !isIdle(write)));
      const entry = store.find(([name]) => name === key);
      return !possible.some(({ value, stamp }) => {
        const isCompacted = entry === undefined || (entry[2][0] <= base && facts.order(stamp, entry[2]) < 0);
        if (stamp[0] <= base && isCompacted) return true;
        if (entry !== undefined) return value !== null && same(entry[2], stamp);
        const end = facts.endOf(stamp);
        return value === null || (end !== null && end <= asOf[1]);
      });
    }),
  );
}

interface Shown {
  readonly key: string;
  readonly stamp: Stamp | null;
  readonly seen: Vector;
  readonly when: NaiveMoment;
}

/** The operations that something shown is wrong about. */
function naiveShown(facts: NaiveFacts): NaiveOperation[] {
  const { states, reads, operations } = facts;
  const keys = [...new Set([...operations.map(({ key }) => key), ...facts.sightings.map(({ key }) => key)])];
  const shown: Shown[] = [
    ...states.flatMap((state) =>
      keys.map((key) => {
        const stamp = state.store.find(([name]) => name === key)?.[2] ?? null;
        return { key, stamp, seen: state.seen, when: stateMoment(state) };
      }),
    ),
    ...reads.flatMap((read) => {
      const { key, stamp = null, seen } = read;
      return seen === undefined ? [] : [{ key, stamp, seen, when: momentOf(read) }];
    }),
  ];
  return shown.flatMap(({ key, stamp, seen, when }) => {
    const onKey = operations.filter((operation) => operation.key === key && facts.isSure(operation));
    const isDue = (operation: NaiveOperation, at: Stamp): boolean =>
      covers(seen, at) && !facts.mayBeSkipped(at, operation, seen, when.by);
    if (stamp !== null) {
      return onKey.filter(
        (operation) =>
          operation.stamps.some((other) => isDue(operation, other) && facts.order(other, stamp) > 0) &&
          facts.isBefore(stamp, operation),
      );
    }
    const claimed = facts.sightings.filter((it) => it.key === key && covers(seen, it.stamp)).map((it) => it.stamp);
    const last = claimed.filter((a) => !claimed.some((b) => b[1] === a[1] && b[2] === a[2] && b[0] > a[0]));
    return onKey.filter(
      (operation) =>
        operation.value !== null &&
        operation.stamps.some((other) => isDue(operation, other) && last.some((it) => same(it, other))) &&
        !facts.mayBeGone(operation, when),
    );
  });
}

function stateMoment({ at, asOf = ANY_TIME }: StateEvent): NaiveMoment {
  return { by: at, asOf: asOf[1] };
}

function naiveTombstones({ states, header }: NaiveFacts): boolean {
  return states.some(
    ({ final, stable, log, seen, replica }) =>
      final &&
      stable > 0 &&
      (seen.some(([, of]) => of !== replica) || log.length > (header.aloneWritesMax ?? 65_536)) &&
      log.some(({ value, stamp }) => value === null && stamp[0] <= stable - 3 * header.retryWindow),
  );
}

function naiveAtMostOnce(facts: NaiveFacts): boolean {
  const isTwice = (stamp: Stamp, seen: Vector, compacted: number): boolean => {
    const operation = facts.operationAt(stamp);
    if (operation === null) return false;
    const first = operation.stamps.filter(
      (other) => other[0] < stamp[0] && stamp[0] - other[0] < facts.header.retryWindow && covers(seen, other),
    );
    const isOvertaken = (at: Stamp): boolean =>
      facts.operations.some(
        ({ client, key, clientTime, stamps }) =>
          client === operation.client &&
          key === operation.key &&
          clientTime > operation.clientTime &&
          stamps.some((other) => facts.order(other, at) < 0),
      );
    return first.some((at) => !isOvertaken(at) && !(stamp[0] <= compacted && facts.mayArriveLate(at)));
  };
  return (
    facts.states.some(({ store, seen, base }) => store.some(([, , stamp]) => isTwice(stamp, seen, base))) ||
    facts.reads.some(
      ({ stamp, seen, asOf = ANY_TIME }) => stamp !== undefined && seen !== undefined && isTwice(stamp, seen, asOf[1]),
    )
  );
}

function naiveDurability(facts: NaiveFacts): boolean {
  const { states, operations } = facts;
  const finals = states.filter(({ final }) => final);
  const diskOf = (replica: string, incarnation: number): string | undefined =>
    facts.lives.find((it) => it.event === 'start' && it.replica === replica && it.incarnation === incarnation)?.disk;
  const isLeft = (replica: string, incarnation: number, since: number): boolean => {
    const disk = diskOf(replica, incarnation);
    const isLater = (it: StateEvent | LifeEvent): boolean => it.replica === replica && it.incarnation >= incarnation;
    const isLost = facts.lives.some((it) => it.event === 'lost' && it.at >= since && isLater(it) && it.disk === disk);
    return !isLost && finals.some((it) => isLater(it) && diskOf(replica, it.incarnation) === disk);
  };
  const mayBeGone = (stamp: Stamp, at: number): boolean =>
    !isLeft(stamp[1], stamp[2], at) &&
    !states.some((state) => covers(state.seen, stamp) && isLeft(state.replica, state.incarnation, state.at));
  const isThere = ({ stamps }: NaiveOperation, { seen, log }: StateEvent): boolean =>
    stamps.some((stamp) => covers(seen, stamp) || log.some((write) => same(write.stamp, stamp)));
  return finals.some((final) =>
    operations.some((operation) => {
      const told = acknowledged(operation);
      if (told === null || told.at >= final.at) return false;
      const { client, key, clientTime } = operation;
      const isHere = operations.some(
        (it) => it.client === client && it.key === key && it.clientTime >= clientTime && isThere(it, final),
      );
      return !isHere && !mayBeGone(told.stamp, operation.first?.begin ?? told.at);
    }),
  );
}

function naiveConvergence({ states }: NaiveFacts): boolean {
  const isAtLeast = (a: Vector, b: Vector): boolean => b.every((stamp) => timeOf(a, stamp) >= stamp[0]);
  const isEqual = (a: Vector, b: Vector): boolean => isAtLeast(a, b) && isAtLeast(b, a);
  const isExact = ({ log, store, seen }: StateEvent): boolean =>
    [...log.map(({ stamp }) => stamp), ...store.map(([, , stamp]) => stamp)].every((stamp) => covers(seen, stamp));
  return states.some((a) =>
    states.some((b) => {
      if (a.final && b.final && !isEqual(a.seen, b.seen)) return true;
      if (!isExact(a) || !isExact(b) || !isEqual(a.seen, b.seen)) return false;
      const asOf = Math.max(stateMoment(a).asOf, stateMoment(b).asOf);
      const there = ({ store }: StateEvent) =>
        store.filter(([, , , expires]) => expires === undefined || expires > asOf);
      return JSON.stringify(there(a)) !== JSON.stringify(there(b));
    }),
  );
}

/** Something is shown that has expired, or is said to expire at another time than its first stamp and its time to live say. */
function naiveExpiry(facts: NaiveFacts): boolean {
  const isEndWrong = (stamp: Stamp, expires: number | undefined): boolean => {
    const operation = facts.operationAt(stamp);
    if (operation === null) return false;
    const { ttl } = operation;
    if (ttl === undefined || expires === undefined) return ttl !== expires;
    return expires !== stamp[0] + ttl;
  };
  const isOver = (expires: number | undefined, [least]: Reading): boolean => expires !== undefined && expires <= least;
  return (
    facts.states.some(
      ({ log, store, asOf = ANY_TIME }) =>
        log.some(({ stamp }) => isEndWrong(stamp, facts.endOf(stamp) ?? undefined)) ||
        store.some(([, , stamp, expires]) => isEndWrong(stamp, expires) || isOver(expires, asOf)),
    ) ||
    facts.reads.some(
      ({ stamp, expires, asOf = ANY_TIME }) =>
        stamp !== undefined && (isEndWrong(stamp, expires) || isOver(expires, asOf)),
    )
  );
}

/** A multi-key read that shows one part of a batch, and for another key of the batch an earlier value. */
function naiveAtomicity(facts: NaiveFacts): boolean {
  return facts.clients.some((client) => {
    const steps = facts.steps(client);
    const isTogether = (at: number, other: number): boolean => {
      const [low, high] = [Math.min(at, other), Math.max(at, other)];
      return steps.slice(low, high).every((step, i) => isOneWhole(step, steps[low + i + 1] as (typeof steps)[number]));
    };
    return steps.some((read, at) =>
      steps.some((beside, other) => {
        if (read.type !== 'read' || beside.type !== 'read' || at === other || !isTogether(at, other)) return false;
        const shown = read.stamp === undefined ? null : facts.operationAt(read.stamp);
        return shown?.part === true && isHalf(facts, shown, beside);
      }),
    );
  });
}

function isHalf(facts: NaiveFacts, shown: NaiveOperation, read: ReadEvent): boolean {
  const { key, stamp } = read;
  const batch = facts.operations.filter((other) => areParts(shown, other));
  const part = batch.find((other) => other.key === key);
  if (part === undefined) return false;
  if (stamp === undefined) {
    return part.value !== null && acknowledged(part) !== null && !facts.mayBeGone(part, momentOf(read));
  }
  const at = facts.operationAt(stamp);
  const possible = at === null ? facts.possibleAt(stamp) : [at];
  if (possible.some((it) => it.client === part.client && it.clientTime > part.clientTime)) return false;
  if (batch.some((it) => possible.includes(it))) return false;
  const stamps = batch.flatMap((it) => it.stamps);
  if (stamps.length === 0 || stamps.some((other) => facts.order(stamp, other) >= 0)) return false;
  if (batch.every((it) => acknowledged(it) !== null && !isRepeated(it))) return true;
  const after = facts.after(batch[0] as NaiveOperation);
  return after !== null && facts.order(stamp, after) <= 0;
}
