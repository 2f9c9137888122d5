import { isDeepStrictEqual } from 'node:util';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { stampOrder } from '../../../src/kv/core/model/write.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { conflictsOf } from '../../kv/core/replicas.js';
import { type Copy, type Machine, nameOf, type OperatorCluster, useOf, type Written } from './operator-cluster.js';

const order = stampOrder('higher');
const decoder = new TextDecoder();

/** The most replays that are tried for one key. */
const REPLAYS_MAX = 4_096;

/** The number of keys that were judged, and by each reason the number whose value differed from the exact one. */
export type Tally = Record<string, number>;

/**
 * Judges a key by the replay of its writes in stamp order. A difference is excused only by an event that the cluster
 * has recorded for one of these writes, and each operation must then still count once or be listed.
 */
export class Judge {
  readonly #cluster: OperatorCluster;
  readonly #tally: Tally;

  constructor(cluster: OperatorCluster, tally: Tally = {}) {
    this.#cluster = cluster;
    this.#tally = tally;
  }

  /** A replica that serves a session which has seen a write shows that write, or a later put. */
  claims({ replica }: Machine): string | null {
    const cluster = this.#cluster;
    // Two branches of a logical clock have the same stamps, so a session cannot say which one it has seen.
    if (cluster.world.isLogical) return null;
    for (const key of cluster.story.keys) {
      if (!['counter', 'puts'].includes(useOf(key)) || cluster.damaged.has(key)) continue;
      const [shown, writes] = [cluster.shown(replica, key), cluster.on(key)];
      const put = writes.find(({ operation }) => operation.kind === 'put' && decoder.decode(operation.value) === shown);
      for (const write of writes) {
        const [copy, retry] = write.copies;
        const needs = new VersionVector([[copy.origin, copy.acceptTime]]);
        if (retry !== undefined || replica.reader.missing(needs, key) !== null) continue;
        const isLater = (other: Copy): boolean => order(other, copy) >= 0;
        const isShown = useOf(key) === 'counter' ? times(shown, write) > 0 : put?.copies.some(isLater);
        if (!isShown) return `${replica.origin} claims ${nameOf(write)}, and shows ${key}=${shown}`;
      }
    }
    return null;
  }

  end(): string | null {
    const { story, world, written, wasRepaired } = this.#cluster;
    const isCalm = world.horizonMs === null && !world.revertsDisks;
    if (isCalm && wasRepaired) return 'a replica needed a repair';
    const overtaken = written.flatMap(({ copies }) => copies).find(({ isOvertaken }) => isOvertaken);
    if (isCalm && overtaken !== undefined) return `${nameOf(overtaken.write)} was compacted before its retry arrived`;
    return story.keys.map((key) => this.#key(key)).find((wrong) => wrong !== null) ?? null;
  }

  #count(reason: string): null {
    this.#tally[reason] = (this.#tally[reason] ?? 0) + 1;
    return null;
  }

  #key(key: string): string | null {
    const cluster = this.#cluster;
    const { world, machines } = cluster;
    this.#count('keys');
    if (cluster.damaged.has(key)) return this.#count('record destroyed');
    const [shown, all] = [cluster.shown(machines[0].replica, key), cluster.on(key)];
    const copies = all.flatMap((write) => write.copies);
    const conflicts = machines.map((it) => conflictsOf(it.replica).filter((conflict) => conflict.key === key));
    const late = copies.find(({ isLate }) => isLate);
    const mayFoldEarly = world.retires || world.revertsDisks || world.trailBytesMax;
    if (late !== undefined && !mayFoldEarly) return `${nameOf(late.write)} was not waited for by a trail`;
    const firsts = all.map((write) => write.copies.toSorted(order).slice(0, 1));
    const exact = this.#replay(firsts);
    // A trail drops overwritten patches. Once it is full, or after a late delete, those decide where a field stands in the text.
    const hasLateDelete = copies.some(({ isPassed, write }) => isPassed && write.operation.kind === 'delete');
    const isReordered =
      (world.trailBytesMax || hasLateDelete) &&
      useOf(key) === 'document' &&
      isDeepStrictEqual(JSON.parse(exact), JSON.parse(shown));
    if (exact === shown || isReordered) return this.#hidden(key, firsts) ?? this.#listed(all, conflicts);
    if (shown === null && this.#wasDropped(key, firsts)) return this.#count('dropped by a fast clock');
    const wrong = `${key} is ${shown}, and its writes come to ${exact}`;
    const choices = all.map(choicesOf);
    if (choices.reduce((count, { length }) => count * length, 1) <= REPLAYS_MAX) {
      for (const chosen of product(choices))
        if (this.#replay(chosen) === shown) return this.#count('lost disk or overtaken retry');
    } else return this.#once(all, shown, conflicts) ?? this.#count('too many choices');
    // Of two equal accept times, the origin decides, and a renamed branch has another.
    const hasTie = copies.some((a) => copies.some((b) => a !== b && a.acceptTime === b.acceptTime));
    if (hasTie && world.isLogical) return this.#once(all, shown, conflicts) ?? this.#count('renamed tie');
    if (copies.some(({ isForgotten }) => isForgotten))
      return this.#once(all, shown, conflicts) ?? this.#count('tombstone dropped');
    // These need no trail, or keep theirs after a retirement.
    const isAlwaysExact =
      ['puts', 'deletes', 'tags'].includes(useOf(key)) ||
      (!world.trailBytesMax && ['staff', 'document', 'coupon'].includes(useOf(key)));
    if (late === undefined || isAlwaysExact) return wrong;
    if (conflicts.flat().length === 0) return `${wrong}, and no conflict is listed`;
    return this.#once(all, shown, conflicts) ?? this.#count('folded before a late write');
  }

  /** Each increment, append and addition counts once, unless it was overwritten, or is in a listed value. */
  #once(all: readonly Written[], shown: string | null, conflicts): string | null {
    const use = useOf(all[0].key);
    if (!['counter', 'stock', 'text', 'tags'].includes(use)) return null;
    const blind = all.filter(({ operation }) => kvMachine.isBlind(operation));
    for (const write of all.filter((it) => !blind.includes(it))) {
      const count = times(shown, write);
      if (count > (write.copies.some(({ isRepeated }) => isRepeated) ? 2 : 1))
        return `${nameOf(write)} counts ${count} times in ${shown}`;
      const mayBeOverwritten = blind.some((put) =>
        put.copies.some(({ acceptTime }) => acceptTime >= write.copies[0].acceptTime || put.at + 2 > write.at),
      );
      if (count > 0 || mayBeOverwritten || write.copies.every(({ isDoubtful }) => isDoubtful)) continue;
      const isListed = conflicts
        .flat()
        .some(({ operation }) => operation.kind === 'total' && times(decoder.decode(operation.value), write) > 0);
      if (
        !isListed ||
        (!write.copies.some(({ isLate }) => isLate) && !all.some(({ copies }) => copies.some(({ isLate }) => isLate)))
      )
        return `${nameOf(write)} is lost from ${shown}`;
    }
    return null;
  }

  /** Every replica shows the value until its own time of day reaches the expiry, unless a fast clock has dropped it. */
  #hidden(key: string, chosen: readonly (readonly Copy[])[]): string | null {
    const cluster = this.#cluster;
    if (!cluster.world.hasWrongClocks || !['mixed', 'cart'].includes(useOf(key))) return null;
    for (const { replica, skewMs } of cluster.machines) {
      const [shown, exact] = [
        cluster.shown(replica, key),
        this.#replay(chosen, replica.timeOfDay(cluster.now + skewMs)),
      ];
      if (shown === exact || chosen.flat().some(({ isLate }) => isLate)) continue;
      if (shown === null && this.#wasDropped(key, chosen)) return this.#count('dropped by a fast clock');
      return `${key} is ${shown} at ${replica.origin}, and its writes come to ${exact}`;
    }
    return null;
  }

  /** True if some replica has dropped a value of the key, and the value of these copies expires no later than that. */
  #wasDropped(key: string, chosen: readonly (readonly Copy[])[]): boolean {
    return this.#replay(chosen, this.#cluster.dropped.get(key) ?? 0) === null;
  }

  /** A put that no later write had seen, and that its client did not overwrite, is listed at every replica. */
  #listed(all: readonly Written[], conflicts): string | null {
    const { world } = this.#cluster;
    if (all.length === 0 || !['puts', 'deletes'].includes(useOf(all[0].key))) return null;
    // Conflicts are local, so a disk that goes back forgets them.
    if (world.restores || world.revertsDisks || world.tombstonesMax === 0) return null;
    const sorted = all.toSorted((a, b) => order(a.copies[0], b.copies[0]));
    for (const [at, write] of sorted.slice(0, -1).entries()) {
      const later = sorted.slice(at + 1);
      // The other copy of a retry is made with other knowledge.
      if ([write, ...later].some(({ copies }) => copies.length > 1)) continue;
      const [stamp] = write.copies;
      // So is that of an earlier write, which a fast clock has stamped later, once compaction has overtaken it.
      if (all.some(({ copies }) => copies.some((it) => it.isOvertaken && order(it, stamp) > 0))) continue;
      // A documented limit: a pruned write cannot say what it had seen, and a base does not.
      const isPruned = ({ client }: Written): boolean => all.filter((it) => it.client === client).length > 1;
      if (world.horizonMs !== null && later.length > 1 && later.some(isPruned)) continue;
      const isSeen = later.some(
        ({ knew, isJoining, saw }) =>
          isJoining || knew.includes(stamp) || saw === decoder.decode(write.operation.value),
      );
      const listings = conflicts.filter((own) => own.some(({ lost }) => order(lost.stamp, stamp) === 0)).length;
      if (write.operation.kind === 'put' && !isSeen && listings < conflicts.length)
        return `${nameOf(write)} lost, and is not listed everywhere`;
      if (listings > 0 && later.every(({ knew }) => knew.includes(stamp)))
        return `${nameOf(write)} was seen, and is listed`;
    }
    return null;
  }

  /** The value that results from these copies in stamp order, at a time of day. Default: that of the first machine. */
  #replay(chosen: readonly (readonly Copy[])[], asOf?: number): string | null {
    const { now, world, machines } = this.#cluster;
    const [{ replica, skewMs }] = machines;
    const folding = kvMachine.begin(undefined);
    for (const { write, acceptTime, date, operation } of chosen.flat().sort(order)) {
      const after = (ms: number): number => acceptTime + ms * (world.isLogical ? 1 : 2_048);
      folding.apply(world.hasWrongClocks ? operation : kvMachine.accepted(write.operation, after, false), date);
    }
    const value = folding.value();
    const isExpired = (folding.expires ?? Number.POSITIVE_INFINITY) <= (asOf ?? replica.timeOfDay(now + skewMs));
    return value === undefined || isExpired ? null : decoder.decode(value);
  }
}

/** The copies at which an operation may take effect: the first, unless that was lost or compaction overtook it. */
function choicesOf({ copies }: Written): readonly (readonly Copy[])[] {
  const [first, second] = copies.toSorted(order);
  const choices = [[first]];
  if (copies.every(({ isDoubtful }) => isDoubtful)) choices.push([]);
  if (second === undefined) return choices;
  if (first.isDoubtful || first.isOvertaken || second.isOvertaken) choices.push([second]);
  if (first.isRepeated || second.isRepeated) choices.push([first, second]);
  return choices;
}

function* product<T>(choices: readonly (readonly T[])[]): Generator<T[]> {
  const [first, ...rest] = choices;
  if (first === undefined) return yield [];
  for (const tail of product(rest)) for (const head of first) yield [head, ...tail];
}

/** How often the operation shows in the value. */
function times(value: string | null, { operation }: Written): number {
  if (operation.kind === 'increment') return Math.floor(Number(value ?? 0) / operation.by) % 4;
  if (operation.kind === 'setAdd') return Number(JSON.parse(value ?? '[]').includes(operation.member));
  return (value ?? '').split(';').filter((part) => `${part};` === decoder.decode(operation.bytes)).length;
}
