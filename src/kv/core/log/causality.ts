import { isDeviceClient } from '../../../base/device-id.js';
import type { ClientId } from '../../../base/ids.js';
import { stampsOf, summaryOf } from '../compaction/summary.js';
import type { KeyEntry } from '../ports.js';
import { VersionVector } from '../version-vector.js';
import { type AcceptStamp, type Causality, type Draft, hasSameStamp, stampOf, type Write } from '../write.js';
import { positionOf } from './key-history.js';
import type { KeyRules } from './key-rules.js';

/*
 * What a write knew of the other writes on its key. Stamps order writes, but cannot tell an update from a conflict. So
 * a put, delete or patch names the writes that it overwrites, and any other overwritten write is a conflict.
 */

/** A patch treats all writes further back than this as seen. */
const PATCH_LOOKBACK = 1_024;
/** The most overwritten writes that a write names for the earlier writes of its client. */
const INHERITED_MAX = 32;

/** Which writes of a key's history a new write knows. */
export interface Knowledge<Op> {
  /** True if the writer had the write. */
  includes(write: Write<Op>): boolean;
  /** The replica's claims, if the writer also had writes beyond them. */
  readonly claimed?: VersionVector;
}

/** The knowledge of a replica's client. Reads show the writes of an unfinished transfer before they are claimed. */
export function shownBy<Op>(claimed: VersionVector): Knowledge<Op> {
  return { includes: () => true, claimed };
}

/** Computes the causal metadata of a new blind write or patch, from the known writes that take effect. */
export function causalityOf<Op, Value>(
  { base, history }: KeyEntry<Op>,
  seen: Knowledge<Op>,
  { client, operation }: Pick<Write<Op>, 'client' | 'operation'>,
  after: number,
  rules: KeyRules<Op, Value>,
  takesEffect: (position: number) => boolean,
): Causality {
  const { machine, order } = rules;
  const isPatch = machine.isPatch(operation);
  if (history.length === 0 && base === null && !isPatch) return {};
  const last = new VersionVector();
  let over: AcceptStamp | undefined;
  let inherited: readonly AcceptStamp[] = [];
  let at = history.length - 1;
  for (; at >= 0; at--) {
    const write = history[at] as Write<Op>;
    if (write.replaced === true || !seen.includes(write)) continue;
    const isBlind = machine.isBlind(write.operation);
    const isFar = isPatch && history.length - at > PATCH_LOOKBACK;
    if (!isBlind) last.raise(write.origin, write.acceptTime);
    if (!isFar && (!isBlind || !takesEffect(at) || (base !== null && order(write, base) <= 0))) continue;
    // The client's earlier write leaves the log because of this one, which takes over its `over` and `overToo`.
    const isOwn = write.client === client && !isPatch;
    if (isOwn) inherited = write.overToo ?? [];
    else if (!isPatch) inherited = inheritedFrom(history, at, client, rules);
    over = isOwn ? write.over : stampOf(write);
    if (!isPatch && over !== undefined && seen.claimed?.includes(over) === false)
      inherited = [...namedByUnclaimed(history, over, seen.claimed, rules), ...inherited];
    break;
  }
  if (at < 0 && base !== null) {
    // Other replicas may still have these writes in their logs.
    const { anchor } = summaryOf(base, rules);
    over = anchor === null ? undefined : stampOf(anchor);
    for (const stamp of stampsOf(base)) if (over === undefined || order(stamp, over) > 0) last.raiseTo([stamp]);
  }
  const overToo: AcceptStamp[] = [];
  if (last.size > 0) for (const [origin, acceptTime] of last.entries()) overToo.push({ origin, acceptTime });
  for (const stamp of inherited) {
    const there = history[positionOf(history, stamp, order)];
    const isHere = (there !== undefined && hasSameStamp(there, stamp)) || stamp.acceptTime <= (base?.acceptTime ?? 0);
    const isNamed = (over?.acceptTime ?? 0) < stamp.acceptTime && last.includes(stamp);
    if (isHere && !isNamed && overToo.length < last.size + INHERITED_MAX) overToo.push(stamp);
  }
  // A patch always has `after`, which distinguishes it from one of an earlier edition.
  const known = isPatch ? Math.max(after, 1) : history.length === 0 ? 0 : after;
  const causality: Pick<Draft<Op>, keyof Causality> = {};
  if (known > 0) causality.after = known;
  if (over !== undefined) causality.over = over;
  if (overToo.length > 0) causality.overToo = overToo;
  return causality;
}

/**
 * The writes that a chain of unclaimed writes, from `last` backwards, was written over. Conflicts are listed among
 * claimed writes, where the chain may be missing.
 */
function namedByUnclaimed<Op, Value>(
  history: readonly Write<Op>[],
  last: AcceptStamp,
  claimed: VersionVector,
  { machine, order }: KeyRules<Op, Value>,
): readonly AcceptStamp[] {
  const named: AcceptStamp[] = [];
  const clients = new Set<ClientId>();
  const end = positionOf(history, last, order);
  let first = end;
  for (let stamp: AcceptStamp | undefined = last; stamp !== undefined && !claimed.includes(stamp); ) {
    const at: number = positionOf(history, stamp, order);
    const write: Write<Op> | undefined = history[at];
    if (write === undefined || !hasSameStamp(write, stamp)) break;
    [stamp, first] = [write.over, at];
    clients.add(write.client);
    // The earliest come first, because they are claimed first and the list is cut.
    named.unshift(...(stamp === undefined ? [] : [stamp]), ...(write.overToo ?? []));
    named.splice(INHERITED_MAX);
  }
  // A write does not name the earlier one of its client, which it prunes only once it is claimed.
  for (let at = end - 1; clients.size > 0 && at >= Math.max(0, first - PATCH_LOOKBACK); at--) {
    const write = history[at] as Write<Op>;
    const isLastClaimed = machine.isBlind(write.operation) && claimed.includes(write) && clients.delete(write.client);
    if (isLastClaimed && !named.some((it) => hasSameStamp(it, write))) named.unshift(stampOf(write));
  }
  return named;
}

/** The writes that the client's last blind write before `end` was written over. That write is about to be pruned. */
function inheritedFrom<Op, Value>(
  history: readonly Write<Op>[],
  end: number,
  client: ClientId,
  { machine }: KeyRules<Op, Value>,
): readonly AcceptStamp[] {
  for (let at = end - 1; at >= Math.max(0, end - PATCH_LOOKBACK); at--) {
    const { client: writer, operation, over, overToo = [] } = history[at] as Write<Op>;
    if (!machine.isBlind(operation)) break;
    if (writer === client) return over === undefined ? overToo : [over, ...overToo];
  }
  return [];
}

/** True if only this write records that its predecessor was overwritten knowingly. It must then not be pruned. */
export function isOnlyWitness<Op>(history: readonly Write<Op>[], position: number): boolean {
  const { over, overToo = [] } = history[position] as Write<Op>;
  const names = (write: Write<Op>, stamp: AcceptStamp): boolean =>
    [write.over ?? write, ...(write.overToo ?? [])].some((named) => hasSameStamp(named, stamp));
  const isOpen = (stamp: AcceptStamp): boolean =>
    history.some((write) => hasSameStamp(write, stamp)) && !history.slice(position + 1).some((it) => names(it, stamp));
  return (over !== undefined && isOpen(over)) || overToo.some(isOpen);
}

/** True if the device or replica that made a blind write, or a patch, had the earlier write `other` or a put after it. */
export function knows<Op>({ origin, client, over, overToo = [] }: Write<Op>, other: AcceptStamp): boolean {
  if (origin === other.origin && !isDeviceClient(client)) return true;
  if (over !== undefined && hasSameStamp(over, other)) return true;
  if ((over?.acceptTime ?? 0) > other.acceptTime) return true;
  return overToo.some((stamp) => stamp.origin === other.origin && stamp.acceptTime >= other.acceptTime);
}

/** Scans a key's history backwards for the writes that a later one overwrote knowingly. */
export class SeenWrites {
  /** The later blind writes that may have overwritten writes not yet scanned. */
  #open: Write<never>[] = [];
  /** The writes that were overwritten by pruned ones. */
  readonly #inherited: AcceptStamp[] = [];

  /** Processes the next earlier write. True if a later blind write overwrote it knowingly. */
  take<Op>(write: Write<Op>, isBlind: boolean): boolean {
    const { acceptTime } = write;
    let isSeen = this.#inherited.some(
      (it) => it.origin === write.origin && (isBlind ? it.acceptTime === acceptTime : it.acceptTime >= acceptTime),
    );
    for (const stamp of (isBlind && write.overToo) || []) {
      if (stamp.acceptTime <= (write.over?.acceptTime ?? 0)) this.#inherited.push(stamp);
    }
    if (this.#open.length > 0) {
      this.#open = this.#open.filter(({ origin, over, overToo }) => {
        if (over === undefined && overToo === undefined) {
          // A replica of an earlier edition does not say what it overwrote, but it had all that it had accepted itself.
          const isOwn = origin === write.origin;
          isSeen ||= isOwn;
          return !(isOwn && isBlind);
        }
        if (over !== undefined && hasSameStamp(over, write)) {
          isSeen = true;
          return false;
        }
        if (over !== undefined && write.acceptTime < over.acceptTime) return false;
        isSeen ||=
          !isBlind && overToo?.some((it) => it.origin === write.origin && it.acceptTime >= write.acceptTime) === true;
        return true;
      });
    }
    // A device names all that it had.
    const hadNothing = write.over === undefined && write.overToo === undefined && isDeviceClient(write.client);
    if (isBlind && write.resubmitted !== true && !hadNothing) this.#open.push(write as Write<never>);
    return isSeen;
  }
}
