import { deviceOfClient } from '../../../base/device-id.js';
import { leavesOf } from '../../../base/fields.js';
import type { Origin } from '../../../base/ids.js';
import { once } from '../../../base/once.js';
import type { Explained, Listed } from '../conflicts/conflict-index.js';
import { unfold } from '../keys/trail.js';
import type { WriteLog } from '../log/write-log.js';
import { findLast, withoutRange } from '../model/history.js';
import type { Write } from '../model/write.js';
import { JUDGED_KEYS_MAX } from './conflict-listing.js';

/** A longer history without puts and deletes is searched for a device's conflicts only if this many last writes include a patch. */
const SEARCHED_WRITES_MAX = 512;

/** Finds the conflicts that a device has lost. A `device` is a result of `deviceOfClient`. */
export class DeviceLosses<Op, Value> {
  readonly #log: WriteLog<Op, Value>;

  constructor(log: WriteLog<Op, Value>) {
    this.#log = log;
  }

  /** The open conflicts of a key, whoever has lost them. */
  on(key: string): readonly Listed[] {
    return this.#log.conflicts.on(key);
  }

  /** The number of writes that a search of the key may replay. */
  lengthOf(key: string): number {
    return this.#log.storage.view(key).length;
  }

  /** Adds the operation and the fields. */
  inFull(listed: Listed): Explained<Op> {
    return this.#log.conflicts.explained(listed);
  }

  /** False if the loser has at most one field, or is no JSON object. */
  mayLoseMore(listed: Listed): boolean {
    return leavesOf(this.#log.rules.machine.fieldsOf(this.operationOf(listed))).length > 1;
  }

  /** The losing operation, as its writer made it. */
  operationOf(listed: Listed): Op {
    const operation = this.#log.conflicts.operationOf(listed);
    return this.#log.rules.machine.outdatedOf(operation)?.original ?? operation;
  }

  /** The milliseconds that have passed of the time for which a conflict is kept. */
  ageOf({ key, lost }: Listed): number {
    return this.#log.ledger.ageOf(key, lost.stamp);
  }

  /**
   * Returns a test of whether a conflict that is not open was dismissed or retracted. Compaction leaves no record of either, so it rules
   * out the other reasons for its absence. After those, the device may have the only copy of the losing write.
   */
  resolvedOn(key: string): (stamp: string, ageMs: number) => boolean {
    const { storage, rules, seen, ledger } = this.#log;
    const { dismissed, isTotal } = rules.machine;
    const dismissals = once(() => new Set(storage.history(key).map(({ operation }) => dismissed(operation))));
    // Another replica may have listed a write that this one has only as a part of a total.
    const hasTotal = once(() => ledger.on(key).some(({ operation }) => isTotal(operation)));
    return (stamp, ageMs) => {
      const [time, ...origin] = stamp.split('@');
      if (dismissals().has(stamp)) return true;
      return seen.covers(origin.join('@') as Origin, Number(time)) && ageMs < ledger.completeForMs && !hasTotal();
    };
  }

  /** The open conflicts that a device has lost on a key. None if `lostBy` would not search the key. */
  lostOn(device: string, key: string): readonly Listed[] {
    const isOfDevice = ({ lost }: Listed): boolean => deviceOfClient(lost.client) === device;
    if (!this.hasWriteOf(device, key)) return [];
    return this.on(key).filter((listed) => listed.rule !== 'late' && isOfDevice(listed));
  }

  /** True if the key is searched, and has a write of the device that may yet lose, or lose a further field. */
  hasWriteOf(device: string, key: string): boolean {
    const { storage, rules, histories, ledger } = this.#log;
    if (ledger.on(key).some(({ lost }) => deviceOfClient(lost.client) === device)) return true;
    const { isBlind, isPatch } = rules.machine;
    const history = storage.view(key);
    const isOfDevice = ({ client }: Write<Op>): boolean => deviceOfClient(client) === device;
    const overwrites = ({ operation }: Write<Op>): boolean => isBlind(operation) || isPatch(operation);
    // Judging a busy counter at each state of each device would cost too much.
    const recent = withoutRange(history, 0, history.length - SEARCHED_WRITES_MAX);
    const mayHaveLost = histories.mayHaveBlind(key) || history.at(0)?.overruled === true;
    if (recent.length < history.length && !mayHaveLost && findLast(recent, overwrites) === undefined) return false;
    if (histories.lastOfDevice(key, device, isOfDevice) !== undefined) return true;
    // A patch may overwrite a put or patch that is compacted.
    const base = storage.base(key);
    if (base === null) return false;
    const lastOperation = histories.indexOf(key)?.lastOperation;
    if (findLast(history, ({ operation }) => isPatch(operation), lastOperation) === undefined) return false;
    const { floor, writes } = unfold(base, rules);
    return (floor !== null && isOfDevice(floor)) || writes.some(isOfDevice);
  }

  /** The keys under the prefixes on which a device has lost a conflict. */
  keysLostUnder(device: string, prefixes: readonly string[]): readonly string[] {
    if (prefixes.length === 0) return [];
    const { conflicts } = this.#log;
    conflicts.refresh('', JUDGED_KEYS_MAX);
    const keys = conflicts.all.filter(({ lost }) => deviceOfClient(lost.client) === device).map(({ key }) => key);
    return keys.filter((key) => prefixes.some((prefix) => key.startsWith(prefix)));
  }

  /** The conflicts that a device has lost: those on these keys, and all that are compacted. */
  lostBy(device: string, keys: Iterable<string>): readonly Listed[] {
    const searched = new Set([...keys, ...this.#log.ledger.lostBy(device).map(({ key }) => key)]);
    return [...searched].flatMap((key) => this.lostOn(device, key));
  }
}
