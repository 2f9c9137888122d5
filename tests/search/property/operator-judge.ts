import { isDeepStrictEqual } from 'node:util';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { stampOrder } from '../../../src/kv/core/model/write.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { type Placed, searchReplays } from '../../../src/lab/check/replays.js';
import { conflictsOf } from '../../kv/core/replicas.js';
import {
  type Copy,
  INCREMENTS_MAX,
  type Machine,
  nameOf,
  type OperatorCluster,
  useOf,
  type Written,
} from './operator-cluster.js';

const order = stampOrder('higher');
const decoder = new TextDecoder();

/** The number of keys that were judged, and by each reason the number whose value differed from the exact one. */
export type Tally = Record<string, number>;

/**
 * Judges a key by the replay of its writes in stamp order. A difference is excused only by an event that the cluster
 * has recorded for one of these writes, and each operation must then still count once or be listed.
 */
export class Judge {
  readonly #cluster: OperatorCluster;
  readonly #tally: Tally;
  /** The keys on which a write has outlived a dropped tombstone, each with the value that it would have otherwise. */
  readonly recreated = new Map<string, string | null>();

  constructor(cluster: OperatorCluster, tally: Tally = {}) {
    this.#cluster = cluster;
    this.#tally = tally;
  }

  /** A replica that serves a session which has seen a write shows that write, or a later put. */
  claims({ replica }: Machine): string | null {
    const cluster = this.#cluster;
    for (const key of cluster.story.keys) {
      if (!['counter', 'puts'].includes(useOf(key))) continue;
      const [shown, writes] = [cluster.shown(replica, key), cluster.on(key)];
      const put = writes.find(({ operation }) => operation.kind === 'put' && decoder.decode(operation.value) === shown);
      for (const write of writes) {
        const [copy, retry] = write.copies;
        const needs = new VersionVector([[copy.origin, copy.acceptTime]]);
        // Two branches of a logical clock have the same stamps, so a session cannot say which one it has seen.
        if (copy.isDestroyed || (cluster.world.isLogical && cluster.isOnBranch(copy))) continue;
        if (retry !== undefined || replica.reader.missing(needs, key) !== null) continue;
        // A renamed branch breaks ties by its new name.
        const isRenamedTie = (other: Copy): boolean =>
          other.acceptTime === copy.acceptTime && cluster.isOnBranch(other);
        const isLater = (other: Copy): boolean => order(other, copy) >= 0 || isRenamedTie(other);
        // Anti-entropy may omit this put if the replica's version vector covers a later one. If the later put's record was
        // destroyed, the replica has neither value until background repair restores the key.
        const isLostOverwriter = (it: Copy): boolean => it.isDestroyed && isLater(it) && replica.seen().includes(it);
        if (useOf(key) === 'puts' && writes.some(({ copies }) => copies.some(isLostOverwriter))) continue;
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
    const [shown, all] = [cluster.shown(machines[0].replica, key), cluster.on(key)];
    const copies = all.flatMap((write) => write.copies);
    const conflicts = machines.map((it) => conflictsOf(it.replica).filter((conflict) => conflict.key === key));
    const firstLate = copies.find(({ isLate }) => isLate);
    const mayFoldEarly = world.retires || world.revertsDisks || world.trailBytesMax;
    if (firstLate !== undefined && !mayFoldEarly) return `${nameOf(firstLate.write)} was not waited for by a trail`;
    const firsts = all.map((write) => write.copies.toSorted(order).slice(0, 1));
    const exact = this.#replay(firsts);
    if (this.#isSame(key, exact, shown))
      return this.#hidden(key, firsts) ?? this.#listed(all, conflicts) ?? this.#shownAndListed(key, shown, conflicts);
    if (shown === null && this.#wasDropped(key, firsts)) return this.#count('dropped by a fast clock');
    const wrong = `${key} is ${shown}, and its writes come to ${exact}`;
    const excuse = this.#excuse(all, shown, conflicts.flat().length > 0);
    if (excuse === null) return conflicts.flat().length === 0 ? `${wrong}, and no conflict is listed` : wrong;
    if (excuse === 'tombstone dropped') this.recreated.set(key, exact);
    if (excuse === 'lost disk or overtaken retry' || copies.some(({ isDestroyed }) => isDestroyed))
      return this.#count(excuse);
    return this.#once(all, shown, conflicts) ?? this.#count(excuse);
  }

  /** A trail drops overwritten patches. Once it is full, or after a late delete, those decide where a field stands in the text. */
  #isSame(key: string, replayed: string | null, shown: string | null): boolean {
    if (replayed === shown || useOf(key) !== 'document') return replayed === shown;
    const isLateDelete = ({ operation, copies }: Written): boolean =>
      operation.kind === 'delete' && copies.some(({ isPassed }) => isPassed);
    const mayReorder = this.#cluster.world.trailBytesMax !== undefined || this.#cluster.on(key).some(isLateDelete);
    return mayReorder && isDeepStrictEqual(JSON.parse(replayed), JSON.parse(shown));
  }

  /** Returns the first cause whose writes, with those of the causes before it, explain the value; null if none does. */
  #excuse(all: readonly Written[], shown: string | null, isListed: boolean, asOf?: number): string | null {
    const { world } = this.#cluster;
    const use = useOf(all[0].key);
    const copies = all.flatMap((write) => write.copies).sort(order);
    // These need no trail, or keep theirs after a retirement.
    const isAlwaysExact =
      ['puts', 'deletes', 'tags', 'counter'].includes(use) ||
      (!world.trailBytesMax && ['staff', 'document', 'coupon'].includes(use));
    const causes: Record<string, (it: Placed<Copy>) => Placed<Copy>> = {
      'lost disk or overtaken retry': (it) => it,
      'record destroyed': (it) =>
        it.write.isDestroyed ? { ...late(it, Number.POSITIVE_INFINITY), mayRepeat: true } : it,
      'tombstone dropped': (it) => withoutTombstone(it, copies),
      'folded before a late write': (it) => (it.write.isLate && isListed && !isAlwaysExact ? late(it) : it),
    };
    const isUnrenamed = ({ write }: Placed<Copy>): boolean => !this.#cluster.isOnBranch(write);
    let placed = all.flatMap(placedOf).sort((a, b) => order(a.write, b.write));
    for (const [cause, touch] of Object.entries(causes)) {
      placed = placed.map(touch);
      // Only a write on a branch can be renamed, so the others keep their order.
      const unrenamed = placed.filter(isUnrenamed);
      for (const ordered of world.isLogical ? tieOrders(placed) : [placed]) {
        if (ordered.filter(isUnrenamed).some((it, at) => it !== unrenamed[at])) continue;
        const result = this.#search(ordered, shown, asOf);
        if (result === 'found') return ordered === placed ? cause : 'renamed tie';
      }
    }
    return null;
  }

  #search(placed: readonly Placed<Copy>[], shown: string | null, asOf?: number) {
    const { key } = placed[0].write.write;
    const use = useOf(key);
    const [isText, isStock, onlyGrows] = [use === 'text', use === 'stock', use === 'tags' || use === 'counter'];
    const resultOf = (applied: readonly Copy[]) => this.#fold(applied).value();
    // Three reductions keep the search within its limit. A replay never skips an increment or a tag that the final value
    // includes. On a key that only grows, it never applies one that the final value lacks. And the partial replays that
    // can reach the final value only if a later put overwrites them count as one state.
    const isKept = ({ write: { write } }: Placed<Copy>): boolean =>
      (onlyGrows || (isStock && write.operation.kind === 'increment')) &&
      write.copies.length === 1 &&
      times(shown, write) > 0;
    const needsOverwrite = (applied: readonly Copy[]): boolean =>
      isStock &&
      applied.some(({ write, operation }) =>
        operation.kind === 'increment' ? times(shown, write) === 0 : !startsFrom(shown, operation),
      );
    const narrowed = placed.map((it) => (isKept(it) ? { ...it, mayBeLost: false } : it));
    return searchReplays<Copy, readonly Copy[]>(narrowed, {
      start: [],
      apply: (before, copy) => {
        if (onlyGrows && times(shown, copy.write) === 0) return [];
        const applied = kvMachine.isBlind(copy.operation) ? [copy] : [...before, copy];
        return !isText || shown?.startsWith(decoder.decode(resultOf(applied))) ? [applied] : [];
      },
      isShown: (applied) => this.#isSame(key, this.#shownBy(applied, asOf), shown),
      name: (applied) =>
        needsOverwrite(applied) ? 'needs overwrite' : `${this.#fold(applied).expires} ${resultOf(applied)}`,
    });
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
      const shown = cluster.shown(replica, key);
      const asOf = replica.timeOfDay(cluster.now + skewMs);
      const exact = this.#replay(chosen, asOf);
      if (shown === exact) continue;
      const isDisplaced = ({ isLate, write }: Copy): boolean => isLate || write.copies.some((it) => it.isOvertaken);
      if (chosen.flat().some(isDisplaced) && this.#excuse(cluster.on(key), shown, true, asOf) !== null) continue;
      if (shown === null && this.#wasDropped(key, chosen)) return this.#count('dropped by a fast clock');
      return `${key} is ${shown} at ${replica.origin}, and its writes come to ${exact}`;
    }
    return null;
  }

  /** True if some replica has dropped a value of the key, and the value of these copies expires no later than that. */
  #wasDropped(key: string, chosen: readonly (readonly Copy[])[]): boolean {
    return this.#replay(chosen, this.#cluster.dropped.get(key) ?? 0) === null;
  }

  /** The put-if-absent whose value the key has is not listed as inapplicable. */
  #shownAndListed(key: string, shown: string | null, conflicts): string | null {
    const isShown = ({ rule, operation }): boolean =>
      rule === 'inapplicable' && operation.kind === 'putIfAbsent' && `${Buffer.from(operation.value)}` === shown;
    return useOf(key) === 'coupon' && conflicts.flat().some(isShown) ? `${key} is ${shown}, which is listed` : null;
  }

  /** A put that no later write had seen, and that its client did not overwrite, is listed at every replica. */
  #listed(all: readonly Written[], conflicts): string | null {
    if (all.length === 0 || !['puts', 'deletes'].includes(useOf(all[0].key))) return null;
    const copies = all.flatMap((write) => write.copies).sort(order);
    for (const write of all) {
      const [first] = write.copies.toSorted(order);
      // The retry of an earlier write counts too, because a replica that lacks the first copy shows it.
      const later = copies.filter((it) => it.write !== write && order(it, first) >= 0);
      // A destroyed record takes its knowledge, or its conflict, with it.
      if (later.length === 0 || [...write.copies, ...later].some(({ isDestroyed }) => isDestroyed)) continue;
      // A fork or a move gives a write an origin such as a~0#7, with the same accept time.
      const isOfWrite = ({ lost: { stamp } }): boolean =>
        write.copies.some((it) => stamp.acceptTime === it.acceptTime && machineOf(stamp) === machineOf(it));
      const listings = conflicts.map((own) => own.some(isOfWrite));
      if (listings.includes(false) && this.#mustBeListed(write, later))
        return `${nameOf(write)} lost, and is not listed everywhere`;
      // With a logical clock, a write of another branch may have the same stamp, and be the one that is listed.
      const isAmbiguous = copies.some(
        (it) => it.write !== write && it.acceptTime === first.acceptTime && this.#cluster.isOnBranch(it),
      );
      if (listings.includes(true) && !isAmbiguous && this.#wasSeen(write, later))
        return `${nameOf(write)} was seen, and is listed`;
    }
    return null;
  }

  /** True for a put that one of the later copies has overwritten, if none of them can have seen it. */
  #mustBeListed(write: Written, later: readonly Copy[]): boolean {
    const follows = (other: Written): boolean =>
      positionsOf(other).every((it) => positionsOf(write).every((own) => order(it, own) > 0));
    const winner = later.find((it) => follows(it.write));
    if (write.operation.kind !== 'put' || winner === undefined) return false;
    const value = decoder.decode(write.operation.value);
    const mayHaveSeen = (it: Copy): boolean =>
      it.write.client === write.client ||
      it.isJoining ||
      it.saw === value ||
      write.copies.some((own) => this.#hasKnown(it, own));
    if (later.some(mayHaveSeen)) return false;
    // The only copy of the loser or of a winner went with a disk, or the loser arrived after its winner's tombstone was dropped.
    if ([...write.copies, ...later].some((it) => it.isDoubtful) || write.copies.some((it) => it.isForgotten))
      return false;
    if (this.#cluster.world.horizonMs === null) return true;
    // The bug `conflict-at-some-replicas`: the winner has left the logs, because its client has replaced it. The next
    // write names the winner, so the base seems to have seen the loser.
    return !later.some((it) => it.write !== winner.write && it.write.client === winner.write.client);
  }

  /** True if the write was overwritten knowingly, whichever of the later copies its replica showed. */
  #wasSeen({ operation, copies }: Written, later: readonly Copy[]): boolean {
    // The bug `conflict-at-some-replicas`: beyond the horizon, the other copy of a retried write may lose on its own.
    if (copies.length > 1 && this.#cluster.world.horizonMs !== null) return false;
    // A retry without effect hides the write from the next one, which then overwrites it unseen.
    if (positionsOf(later[0].write).some((it) => it !== later[0])) return false;
    // So does a write that was shown from an unclaimed snapshot, and then went with its disk.
    if (later[0].isDoubtful) return false;
    // A put cannot name a delete whose tombstone its replica has dropped.
    const isDropped = ({ forgot }: Copy): boolean =>
      operation.kind === 'delete' && copies.some((it) => forgot?.includes(it));
    return later.every((it) => copies.some((own) => this.#hasKnown(it, own)) && !isDropped(it));
  }

  #hasKnown({ knew, had }: Copy, earlier: Copy): boolean {
    return this.#cluster.isOnBranch(earlier) ? had.includes(earlier) : knew.includes(earlier);
  }

  /** The value that results from these copies in stamp order, at a time of day. Default: that of the first machine. */
  #replay(chosen: readonly (readonly Copy[])[], asOf?: number): string | null {
    return this.#shownBy(chosen.flat().sort(order), asOf);
  }

  #shownBy(applied: readonly Copy[], asOf?: number): string | null {
    const { now, machines } = this.#cluster;
    const [{ replica, skewMs }] = machines;
    const folding = this.#fold(applied);
    const value = folding.value();
    const isExpired = (folding.expires ?? Number.POSITIVE_INFINITY) <= (asOf ?? replica.timeOfDay(now + skewMs));
    return value === undefined || isExpired ? null : decoder.decode(value);
  }

  #fold(applied: readonly Copy[]) {
    const { world } = this.#cluster;
    const folding = kvMachine.begin(undefined);
    for (const { write, acceptTime, date, operation } of applied) {
      const after = (ms: number): number => acceptTime + ms * (world.isLogical ? 1 : 2_048);
      folding.apply(world.hasWrongClocks ? operation : kvMachine.accepted(write.operation, after, false), date);
    }
    return folding;
  }
}

function machineOf({ origin }): string {
  return origin.split(/[~#]/)[0];
}

/** A write takes effect at its first copy, or at either if compaction has overtaken one. */
function positionsOf({ copies }: Written): readonly Copy[] {
  return copies.some(({ isOvertaken }) => isOvertaken) ? copies : copies.toSorted(order).slice(0, 1);
}

/** The copies at which an operation may take effect: the first, unless that was lost or compaction overtook it. */
function placedOf(operation: Written): Placed<Copy>[] {
  const { copies } = operation;
  const [first, second] = copies.toSorted(order);
  // A retry that went with its disk cannot stand in for a first copy that is gone too.
  const isDoubtful = second?.isDoubtful === true && (first.isDoubtful || first.isDestroyed);
  const mayRepeat = copies.some((it) => it.isRepeated);
  const common = { operation, late: null, isBlind: kvMachine.isBlind(operation.operation), mayRepeat };
  const mayGiveWay = second !== undefined && (first.isOvertaken || second.isOvertaken);
  const placed = [{ ...common, write: first, time: first.acceptTime, mayBeLost: first.isDoubtful || mayGiveWay }];
  return second === undefined
    ? placed
    : [...placed, { ...common, write: second, time: second.acceptTime, mayBeLost: isDoubtful }];
}

function late(it: Placed<Copy>, upTo = Math.max(it.time, it.write.passedUpTo)): Placed<Copy> {
  return { ...it, late: { origin: it.write.branch, upTo }, mayBeLost: true };
}

/** A write that a dropped tombstone would have removed may follow it. Their removal is then void. */
function withoutTombstone(it: Placed<Copy>, copies: readonly Copy[]): Placed<Copy> {
  const undoes = (removal: Copy, copy: Copy): boolean =>
    removal.isDroppedRemoval &&
    (copy === removal || (copy.operation.kind === 'setAdd' && copy.operation.member === removal.operation.member));
  const removes = (removal: Copy, copy: Copy): boolean =>
    (removal.operation.kind === 'delete' || removal.operation.expires !== undefined || undoes(removal, copy)) &&
    (order(copy, removal) <= 0 || (!kvMachine.isBlind(copy.operation) && copy.date < removal.operation.expires));
  const outlived = copies.filter((removal) =>
    copies.some((copy) => copy !== removal && copy.isForgotten && removes(removal, copy)),
  );
  if (!outlived.some((removal) => removes(removal, it.write))) return it;
  return it.write.isForgotten ? late(it) : { ...it, mayBeLost: true };
}

/** Yields the writes in each order of those with equal accept times. The origin decides it, and a renamed branch has another. */
function* tieOrders(placed: readonly Placed<Copy>[], from = 0): Generator<readonly Placed<Copy>[]> {
  if (from === placed.length) return yield placed;
  yield* tieOrders(placed, from + 1);
  for (let at = from + 1; placed[at]?.write.acceptTime === placed[from].write.acceptTime; at++)
    yield* tieOrders(placed.with(from, placed[at]).with(at, placed[from]), from + 1);
}

/** True if the number is that of the put plus increments. */
function startsFrom(value: string | null, operation): boolean {
  const start = Number(decoder.decode(operation.value));
  return Math.floor((Number(value ?? 0) - start) / 4 ** INCREMENTS_MAX) === 0;
}

/** How often the operation shows in the value. */
function times(value: string | null, { operation }: Written): number {
  if (operation.kind === 'increment') return Math.floor(Number(value ?? 0) / operation.by) % 4;
  if (operation.kind === 'setAdd') return Number(JSON.parse(value ?? '[]').includes(operation.member));
  return (value ?? '').split(';').filter((part) => `${part};` === decoder.decode(operation.bytes)).length;
}
