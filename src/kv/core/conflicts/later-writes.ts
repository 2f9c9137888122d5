import { deviceOfClient, isDeviceClient } from '../../../base/device-id.js';
import type { ClientId, Origin } from '../../../base/ids.js';
import { isInCausalOrder } from '../editions/resubmitted.js';
import { hasSeen, knows, namedOperationsOf, names, namesOf, reachOf, replaces, sparedBy } from '../keys/causality.js';
import type { KeyRules } from '../model/key-rules.js';
import { type AcceptStamp, boundOf, hasSameStamp, nameOperation, type StampOrder, type Write } from '../model/write.js';

/* Both classes follow a scan of a key's history from its end, and answer for the write that the scan has reached. */

/** A patch is compared with this many later patches of each origin, to find one that it lost to. */
const RIVALS_MAX = 64;
/** A patch that lost is compared with this many later patches, to find those that replace its fields. */
export const SUCCESSORS_MAX = 256;

/** The later puts and deletes that may replace a write. */
export class Replacers<Op> {
  readonly #order: StampOrder;
  /** By client. A write is left out if another replaces all that it replaces. */
  readonly #writes = new Map<ClientId, readonly Write<Op>[]>();

  constructor(order: StampOrder) {
    this.#order = order;
  }

  /** Adds a put or delete. False if a later write already replaces all that it replaces. */
  add(write: Write<Op>): boolean {
    const order = this.#order;
    const open = this.#writes.get(write.client)?.filter((it) => sparedBy(it, order) < write.acceptTime) ?? [];
    const isCovered = open.some((it) => reachOf(it) >= reachOf(write) && sparedBy(it, order) <= sparedBy(write, order));
    this.#writes.set(write.client, isCovered ? open : [...open, write]);
    return !isCovered;
  }

  /** The later writes that replace the write. */
  of(write: Write<Op>): readonly Write<Op>[] {
    return this.#writes.get(write.client)?.filter((later) => replaces(later, write, this.#order)) ?? [];
  }
}

/** The later writes that may have overwritten a write, knowingly or not. */
export class LaterWrites<Op, Value> {
  readonly #rules: KeyRules<Op, Value>;
  /** By accept time, the stamps that later puts and deletes name. */
  readonly #named = new Map<number, { readonly origin: Origin; readonly by: Write<Op> }[]>();
  /** The puts and deletes so far, by the name of their operation. Several are copies of a retried write. */
  readonly #copies = new Map<string, Write<Op>[]>();
  /** The puts and deletes whose named operations the scan has not passed yet. */
  #ranges: Write<Op>[] = [];
  /** By origin, a put or delete that records nothing. It had the earlier writes of its origin. */
  readonly #silent = new Map<Origin, Write<Op>>();
  /** By origin, a put or delete that has inherited the name of an operation. That names the operations before it too. */
  readonly #heirs = new Map<Origin, Write<Op>>();
  /** The patches, the latest first. */
  readonly #patches: Write<Op>[] = [];
  readonly #patchesByOrigin = new Map<Origin, { readonly run: Write<Op>[]; hasDevices: boolean }>();
  /** The nearest operation that is not idempotent. */
  #folding: Write<Op> | null = null;

  constructor(rules: KeyRules<Op, Value>) {
    this.#rules = rules;
  }

  /** Adds a put or delete whose names count. */
  addBlind(write: Write<Op>): void {
    if (!isInCausalOrder(write)) return;
    const named = namesOf(write);
    for (const stamp of named) this.addName(stamp, write);
    if (namedOperationsOf(write, this.#rules.order).length > 0) this.#ranges.push(write);
    const isSilent = named.length === 0 && write.after === undefined && write.spares === undefined;
    if (isSilent && !isDeviceClient(write.client)) this.#silent.set(write.origin, write);
  }

  addName({ origin, acceptTime }: AcceptStamp, by: Write<Op>): void {
    const named = this.#named.get(acceptTime);
    if (named === undefined) this.#named.set(acceptTime, [{ origin, by }]);
    else named.push({ origin, by });
  }

  /** Notes that the scan has reached a put or delete, whether or not that is replaced or takes effect. */
  addCopy(write: Write<Op>): void {
    const name = nameOperation(write);
    const copies = this.#copies.get(name);
    if (copies === undefined) this.#copies.set(name, [write]);
    else copies.push(write);
  }

  /** Adds a patch that may replace the fields of an earlier one, but cannot win against it. */
  addSuccessor(write: Write<Op>): void {
    this.#patches.push(write);
  }

  addPatch(write: Write<Op>): void {
    this.addSuccessor(write);
    const own = this.#patchesByOrigin.get(write.origin) ?? { run: [], hasDevices: false };
    own.run.push(write);
    own.hasDevices ||= isDeviceClient(write.client);
    this.#patchesByOrigin.set(write.origin, own);
  }

  /**
   * Notes the write if it is an operation that is not idempotent. Compaction folds it into the value with all patches before
   * it, and does not wait for devices. So that every replica lists the same, no later patch of a device wins against those
   * patches.
   */
  addFolding(write: Write<Op>): void {
    const { machine } = this.#rules;
    const { operation } = write;
    if (machine.isBlind(operation) || machine.isPatch(operation) || machine.isIdempotent(operation)) return;
    if (machine.dismissed(operation) === null) this.#folding = write;
  }

  /** True if the patch is a device's, and such an operation lies between it and the write that the scan has reached. */
  isBeyondFolding(patch: Write<Op>): boolean {
    return this.#folding !== null && this.#rules.order(this.#folding, patch) < 0 && isDeviceClient(patch.client);
  }

  /** Notes that the later patches apply to another value, because the earlier one has expired. */
  forgetRivals(): void {
    this.#patchesByOrigin.clear();
  }

  /** The later puts and deletes that name the write. The caller asks once for each write that is not replaced. */
  namersOf(write: Write<Op>): readonly Write<Op>[] {
    const { machine, order } = this.#rules;
    const isBlind = machine.isBlind(write.operation);
    const namers = (isBlind ? this.#copiesOf(write) : [write]).flatMap((copy) => this.#namersOfStamp(copy));
    const inheritor = namers.find(({ over }) => over !== undefined && order(write, over) < 0);
    if (isBlind) this.#heirs.clear();
    else if (inheritor !== undefined) this.#heirs.set(write.origin, inheritor);
    for (const it of [this.#silent.get(write.origin), this.#heirs.get(write.origin)])
      if (it !== undefined) namers.push(it);
    if (isBlind) this.#silent.delete(write.origin);
    this.#ranges = this.#ranges.filter(({ over }) => over === undefined || order(over, write) < 0);
    // A client's write is spared as the input of an operation, but its client has overwritten it all the same.
    const isOwn = (it: Write<Op>): boolean => it.client === write.client && (it.spares ?? 0) < write.acceptTime;
    return namers.concat(this.#ranges.filter((it) => isOwn(it) || names(it, write, isBlind, order)));
  }

  #namersOfStamp({ origin, acceptTime }: AcceptStamp): readonly Write<Op>[] {
    return (this.#named.get(acceptTime) ?? []).filter((name) => name.origin === origin).map(({ by }) => by);
  }

  /**
   * A put or delete and its later copies, since a writer that had only a copy has seen the write. A copy that spares the
   * write is left out: it may be pruned while the write stays, and the conflict would then appear behind the cursors.
   */
  #copiesOf(write: Write<Op>): readonly Write<Op>[] {
    const counts = (copy: Write<Op>): boolean => copy === write || sparedBy(copy, this.#rules.order) < write.acceptTime;
    return this.#copies.get(nameOperation(write))?.filter(counts) ?? [write];
  }

  /**
   * True if a write was overwritten knowingly, by writes that had not seen its `winner`. Nothing was then lost to the winner.
   * If the winner is the patch `rival`, only the fields that both set matter.
   */
  excuses(write: Write<Op>, namers: readonly Write<Op>[], winner: AcceptStamp, rival: Op | null = null): boolean {
    const { machine, order } = this.#rules;
    // A write may name an expiry, which can have the accept time of the winner and still follow it.
    const lacksWinner = (it: Write<Op>): boolean =>
      !hasSeen(it, winner) && (it.over === undefined || order(it.over, winner) < 0);
    if (namers.some(lacksWinner)) return true;
    if (!machine.isPatch(write.operation)) return false;
    const hasSeenWinner = (later: Write<Op>): boolean =>
      hasSameStamp(later, winner) || (order(later, winner) > 0 && knows(later, winner));
    // A patch before the rival takes the field over even unknowingly. It either wins it, or sets the same value and meets
    // the rival itself. So the verdict needs no retry of that patch, which a trail would have dropped.
    const isBetween = (later: Write<Op>): boolean => rival !== null && order(later, winner) < 0;
    return !machine.hasFieldLeft(write.operation, this.#successorsOf(write, hasSeenWinner, isBetween), rival);
  }

  /**
   * The first later patch that sets a field of this patch to another value, and had not seen it. None for other writes. It
   * precedes the `overwriter`, after which the field is gone anyway.
   */
  rivalOf(patch: Write<Op>, namers: readonly Write<Op>[], overwriter: Write<Op> | null): Write<Op> | undefined {
    const { machine, order } = this.#rules;
    if (!machine.isPatch(patch.operation)) return undefined;
    let first: Write<Op> | undefined;
    for (const { run, hasDevices } of this.#patchesByOrigin.values()) {
      for (let at = run.length - 1; at >= Math.max(0, run.length - RIVALS_MAX); at--) {
        const other = run[at] as Write<Op>;
        const end = first ?? overwriter;
        if (end !== null && order(end, other) < 0) break;
        const isKnown = boundOf(other) === undefined || knows(other, patch);
        // The later patches of an origin know the patch too, unless they come from devices.
        if (isKnown && !hasDevices) break;
        if (isKnown || this.isBeyondFolding(other) || other.client === patch.client) continue;
        if (!this.excuses(patch, namers, other, other.operation)) first = other;
      }
    }
    return first;
  }

  /** The later patches that had seen a patch or are between it and its winner, but had seen neither that nor a later put or delete. */
  *#successorsOf(
    patch: Write<Op>,
    hasSeenWinner: (later: Write<Op>) => boolean,
    isBetween: (later: Write<Op>) => boolean,
  ): Generator<Op> {
    const patches = this.#patches;
    for (let at = patches.length - 1; at >= Math.max(0, patches.length - SUCCESSORS_MAX); at--) {
      const later = patches[at] as Write<Op>;
      if (hasSeenWinner(later) || (later.over !== undefined && this.#rules.order(later.over, patch) > 0)) continue;
      // Another device's patch may arrive at any time, and would retract a conflict that is stable.
      const isOtherDevice =
        isDeviceClient(later.client) && deviceOfClient(later.client) !== deviceOfClient(patch.client);
      const isOwn = later.client === patch.client && later.clientTime > patch.clientTime;
      if (isOwn || isBetween(later) || (!isOtherDevice && knows(later, patch))) yield later.operation;
    }
  }
}
