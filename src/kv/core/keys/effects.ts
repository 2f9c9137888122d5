import { isDeviceClient } from '../../../base/device-id.js';
import type { ClientId } from '../../../base/ids.js';
import type { History } from '../model/history.js';
import { isWithinRetries, type KeyRules } from '../model/key-rules.js';
import { withdrawalsIn, yieldsToCopy } from '../model/resubmitted.js';
import type { Write } from '../model/write.js';
import { isOverrulable, isOverruled, isPlacedOperation, madeOf, overrules, Rivals } from './overruling.js';

/* Which writes of a key take effect. A retry may give one operation several stamps, and it counts at the lowest. */

/** True if the write replaces the value of its key: it is blind, and its value was not dropped. */
export function setsValue<Op, Value>(write: Write<Op>, { machine }: Pick<KeyRules<Op, Value>, 'machine'>): boolean {
  return write.valueDropped !== true && machine.isBlind(write.operation);
}

/**
 * True if `later` takes no effect because of `earlier`, an effective write of the same client on the same key.
 *
 * A retry that two replicas accepted takes effect at the lower stamp. That copy may have been pruned by a later blind
 * write of the client, so a blind write also yields to such a write. Compaction waits until the retries of a write have
 * arrived, so replicas can forget it and still converge. A device may retry at any time (device-writes.ts).
 */
export function yieldsTo<Op, Value>(later: Write<Op>, earlier: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  if (isPastRetries(later, earlier, rules)) return false;
  const { isBlind } = rules.machine;
  if (earlier.clientTime !== later.clientTime) {
    return earlier.clientTime > later.clientTime && isBlind(later.operation) && isBlind(earlier.operation);
  }
  return yieldsToCopy(later, earlier, isBlind(later.operation));
}

function isPastRetries<Op, Value>(later: Write<Op>, earlier: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  return !isWithinRetries(later.acceptTime - earlier.acceptTime, rules) && !isDeviceClient(later.client);
}

/** Decides which writes on one key take effect. */
export class Effects<Op, Value> {
  readonly #rules: KeyRules<Op, Value>;
  readonly #isWithdrawn: ((write: Write<Op>) => boolean) | null;
  /** By client, its writes so far that others may yield to, and the highest of their client times. */
  readonly #clients = new Map<ClientId, { highest: number; readonly effective: Write<Op>[] }>();
  readonly #rivals: Rivals<Op>;

  /** `history` contains all writes that may affect the result, in order. */
  constructor(history: readonly Write<Op>[], rules: KeyRules<Op, Value>) {
    this.#rules = rules;
    this.#rivals = new Rivals(rules.machine);
    this.#isWithdrawn = withdrawalsIn(history, rules.retryWindow);
  }

  /** True if the write takes effect. The caller asks for each write in order, from the first. */
  take(write: Write<Op>): boolean {
    if (!this.takeAmongOwn(write) || this.overrules(write)) return false;
    this.#rivals.add(write);
    return true;
  }

  /** Notes a compacted put or delete, which overrules like one of the history. */
  addCompacted(write: Write<Op>): void {
    this.#rivals.add(write);
  }

  /** True if the write is overruled, by one of the earlier writes passed to `take` or by its own record. */
  overrules(write: Write<Op>): boolean {
    const { machine } = this.#rules;
    if (!isOverrulable(write, machine)) return false;
    return isOverruled(write, machine) || this.overrulerOf(write) !== null;
  }

  /** The earlier write passed to `take` that overrules the write; null if there is none. */
  overrulerOf(write: Write<Op>): Write<Op> | null {
    return this.#rivals.overrulerOf(write);
  }

  /** Like `take`, but considers only the writes of the same client. */
  takeAmongOwn(write: Write<Op>): boolean {
    if (this.yields(write)) return false;
    // Some replicas lack a withdrawn write, so no other yields to it. Its value still counts, since sessions may need
    // it.
    if (this.#isWithdrawn?.(write) === true) return setsValue(write, this.#rules);
    const client = this.#clients.get(write.client);
    if (client === undefined) this.#clients.set(write.client, { highest: write.clientTime, effective: [write] });
    else {
      client.highest = Math.max(client.highest, write.clientTime);
      client.effective.push(write);
    }
    return true;
  }

  /** True if the write yields to one of the earlier writes passed to `take`. */
  yields(write: Write<Op>): boolean {
    const client = this.#clients.get(write.client);
    // A write with a later client time than theirs yields to none of them.
    if (client === undefined || write.clientTime > client.highest) return false;
    for (let i = client.effective.length - 1; i >= 0; i--) {
      const earlier = client.effective[i] as Write<Op>;
      // The earlier ones are further away still.
      if (isPastRetries(write, earlier, this.#rules)) break;
      if (yieldsTo(write, earlier, this.#rules)) return true;
    }
    return false;
  }
}

/** True if the write at `position` takes no effect: it yields to an earlier write, is overruled, or is withdrawn. */
export function isSuperseded<Op, Value>(
  history: readonly Write<Op>[],
  position: number,
  rules: KeyRules<Op, Value>,
): boolean {
  const write = history[position] as Write<Op>;
  if (mayBeOverruled(history, position, rules)) {
    const effects = new Effects(history, rules);
    for (let at = 0; at < position; at++) effects.take(history[at] as Write<Op>);
    return !effects.take(write);
  }
  if (!history.some((other) => other !== write && other.client === write.client)) return false;
  const own = history.filter(({ client }) => client === write.client);
  const effects = new Effects(own, rules);
  for (const other of own) {
    const isEffective = effects.take(other);
    if (other === write) return !isEffective;
  }
  return false;
}

/** False if the write at `position` is certainly not overruled. */
function mayBeOverruled<Op, Value>(history: History<Op>, position: number, rules: KeyRules<Op, Value>): boolean {
  return mayBeOverruledAfter(history, position, history.at(position) as Write<Op>, rules);
}

/** Like `mayBeOverruled`, for a write that follows the first `count` writes of the history, and need not be in it. */
export function mayBeOverruledAfter<Op, Value>(
  history: History<Op>,
  count: number,
  write: Write<Op>,
  { machine }: KeyRules<Op, Value>,
): boolean {
  if (!isOverrulable(write, machine)) return false;
  if (isOverruled(write, machine)) return true;
  const made = madeOf(write);
  for (let at = count - 1; at >= 0 && (history.at(at) as Write<Op>).acceptTime > made; at--) {
    const earlier = history.at(at) as Write<Op>;
    if (overrules(earlier, write) && (machine.isBlind(earlier.operation) || isPlacedOperation(write, machine)))
      return true;
  }
  return false;
}
