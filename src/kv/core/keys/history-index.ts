import { isDeviceClient } from '../../../base/device-id.js';
import type { ClientId } from '../../../base/ids.js';
import { appendTo } from '../../../base/list-map.js';
import { countEarlier, type History } from '../model/history.js';
import type { KeyRules } from '../model/key-rules.js';
import { withdrawsCopies } from '../model/resubmitted.js';
import { VersionVector } from '../model/version-vector.js';
import { type AcceptStamp, hasSameStamp, isMoved, stampOf, type Write } from '../model/write.js';
import { Authors } from './authors.js';
import { ClientTable } from './client-table.js';
import { writeAt } from './key-history.js';
import { memberOf } from './overruling.js';
import { hasLargeValue } from './pruning.js';
import { RepeatWriters } from './repeat-writers.js';
import { Spans } from './spans.js';

/* The memory of an empty index, and of each origin and listed write in it, in bytes. */
const INDEX_BYTES = 2_048;
const ORIGIN_BYTES = 64;
const LISTED_BYTES = 256;

/** The number of writes that are decoded at a time while an index is built. */
const BUILD_WRITES = 1_024;

/** Answers questions about one long history without a scan of it. It holds none of the writes. */
export class HistoryIndex<Op, Value> {
  readonly clients = new ClientTable();
  /** Covers all writes. */
  readonly latest = new VersionVector();
  /** The number of blind writes, and of those whose values are worth dropping. */
  blinds = 0;
  largeValues = 0;
  /** No blind write, and no other operation, has a higher accept time. */
  lastBlind = 0;
  lastOperation = 0;
  /** No dismissal has a higher accept time. */
  lastDismissal = 0;
  /** False if no write starts a time to live. */
  hasTtl = false;
  /** True if a write was moved or withdraws its copies, which may then be at any distance. */
  hasFarCopies = false;
  /** False if no write is of a device. */
  hasDevices = false;
  readonly #repeatWriters = new RepeatWriters();
  readonly #history: () => History<Op>;
  readonly #rules: KeyRules<Op, Value>;
  /** The stamps by client time, in order, of the clients for which `clients` could not answer. */
  readonly #listed = new Map<ClientId, Map<number, readonly AcceptStamp[]>>();
  #listedWrites = 0;
  #authors: Authors | null = null;
  /** The stamps of the changes of each set member, and under null those of puts and deletes. Built on first use. */
  #rivals: Map<string | null, AcceptStamp[]> | null = null;
  #rivalCount = 0;
  /**
   * The writes with predecessors other than the write before them, and those that may replace earlier ones of their
   * clients.
   */
  readonly #overwriting = new Spans();
  readonly #replacing = new Spans();

  /** `history` returns the current writes. The owner must report each change of them. */
  constructor(history: () => History<Op>, rules: KeyRules<Op, Value>) {
    this.#history = history;
    this.#rules = rules;
    let previous: Write<Op> | undefined;
    for (let from = 0; from < history().length; from += BUILD_WRITES) {
      for (const write of history().slice(from, from + BUILD_WRITES)) {
        this.#add(write, previous);
        previous = write;
      }
    }
  }

  get bytes(): number {
    const lists =
      LISTED_BYTES * (this.#listed.size + this.#listedWrites + this.#rivalCount) +
      this.#overwriting.bytes +
      this.#replacing.bytes;
    const writers = this.clients.bytes + this.#repeatWriters.bytes + (this.#authors?.bytes ?? 0);
    return INDEX_BYTES + writers + ORIGIN_BYTES * this.latest.size + lists;
  }

  /** True if most spans are of writes that were pruned since, so that a new index would be much smaller. */
  get isBloated(): boolean {
    return this.#overwriting.size + this.#replacing.size + this.#rivalCount > 4 * this.#history().length + BUILD_WRITES;
  }

  inserted(write: Write<Op>, position: number): void {
    const history = this.#history();
    this.#add(write, position === 0 ? undefined : history.at(position - 1));
    const next = history.at(position + 1);
    if (next !== undefined) this.#notePredecessors(next, write);
  }

  removed(write: Write<Op>): void {
    this.clients.remove(write);
    this.#repeatWriters.removed(write);
    this.#count(write, -1);
    const times = this.#listed.size === 0 ? undefined : this.#listed.get(write.client);
    if (times === undefined) return;
    const left = times.get(write.clientTime)?.filter((other) => !hasSameStamp(other, write)) ?? [];
    if (left.length > 0) times.set(write.clientTime, left);
    else times.delete(write.clientTime);
    if (times.size === 0) this.#listed.delete(write.client);
    this.#listedWrites -= 1;
  }

  /** Notes that a write was replaced by one with the same stamp, client, client time and predecessors. */
  exchanged(former: Write<Op>, write: Write<Op>): void {
    this.#authors?.add(write);
    this.#count(former, -1);
    this.#count(write, 1);
  }

  /** The client's writes with this client time, in order. */
  copiesOf(client: ClientId, clientTime: number): readonly Write<Op>[] {
    const { count, highest, last, isInOrder } = this.clients.get(client);
    if (count === 0 || clientTime > highest) return [];
    if (!isInOrder || clientTime < highest) return this.#writesAt(this.#timesOf(client).get(clientTime) ?? []);
    const history = this.#history();
    const writes = history.slice(countEarlier(history, last), countEarlier(history, last + 1));
    return writes.filter((write) => write.client === client && write.clientTime === clientTime);
  }

  /** Built on first use, since the single puts and increments of sessions never need it. */
  get authors(): Authors {
    if (this.#authors !== null) return this.#authors;
    const authors = new Authors();
    const history = this.#history();
    for (let from = 0; from < history.length; from += BUILD_WRITES)
      for (const write of history.slice(from, from + BUILD_WRITES)) authors.add(write);
    this.#authors = authors;
    return authors;
  }

  /** The writes that may overrule a placed operation, in order. */
  rivalsOf(write: Write<Op>): readonly Write<Op>[] {
    const { machine, order } = this.#rules;
    const [member] = memberOf(write, machine) ?? [];
    const placedAt = write.placedAt ?? 0;
    if (member === undefined && this.lastBlind <= placedAt) return [];

    const history = this.#history();
    if (this.#rivals === null) {
      this.#rivals = new Map();
      for (let from = 0; from < history.length; from += BUILD_WRITES)
        for (const it of history.slice(from, from + BUILD_WRITES)) this.#noteRival(it);
    }
    return [...(this.#rivals.get(null) ?? []), ...((member && this.#rivals.get(member)) || [])]
      .filter((stamp) => stamp.acceptTime > placedAt && order(stamp, write) < 0)
      .sort(order)
      .flatMap((stamp) => writeAt(history, stamp, order) ?? []);
  }

  #noteRival(write: Write<Op>): void {
    if (this.#rivals === null) return;
    const { machine } = this.#rules;
    const name = machine.isBlind(write.operation) ? null : memberOf(write, machine)?.[0];
    if (name === undefined) return;
    appendTo(this.#rivals, name, stampOf(write));
    this.#rivalCount += 1;
  }

  /** See `RepeatWriters.positions`. Null also if the other clients' writes can affect pruning. */
  positionsOfWriters(from: number): readonly number[] | null {
    if (this.lastOperation > 0 || this.hasDevices || this.hasFarCopies) return null;
    return this.#repeatWriters.positions(this.#history(), this.clients, from);
  }

  /** All writes of the client, in order. */
  writesOf(client: ClientId): readonly Write<Op>[] {
    return this.#writesAt([...this.#timesOf(client).values()].flat().sort(this.#rules.order));
  }

  /** True if the history has no duplicate of the write: none with the same client and client time. */
  isOnlyCopy({ client, clientTime }: Write<Op>): boolean {
    return this.clients.get(client).isInOrder || this.#timesOf(client).get(clientTime)?.length === 1;
  }

  /**
   * The accept time of the last write that may have one of these as a predecessor, replace it or yield to it. They
   * begin the history. It leaves out the next put or delete, if that only overwrites the write before it.
   */
  lastAffecting(writes: readonly Write<Op>[]): number {
    for (const spans of [this.#overwriting, this.#replacing]) spans.trim(writes[0]?.acceptTime ?? 0);
    const upTo = writes.at(-1)?.acceptTime ?? 0;
    const lastReplacing = this.#replacing.lastReferring(upTo);
    let end = this.#overwriting.lastReferring(upTo);
    for (const { client, clientTime } of writes) {
      const { isInOrder, last } = this.clients.get(client);
      end = Math.max(end, Math.min(last, isInOrder ? lastReplacing : this.lastBlind));
      if (!isInOrder) end = Math.max(end, this.#timesOf(client).get(clientTime)?.at(-1)?.acceptTime ?? 0);
    }
    return end;
  }

  #add(write: Write<Op>, previous: Write<Op> | undefined): void {
    const { origin, acceptTime, client, operation, keepsOwnWritesUpTo = 0 } = write;
    const { machine } = this.#rules;
    const own = this.clients.add(write);
    // Taking an origin apart is slow, so each is examined once.
    this.hasFarCopies ||= withdrawsCopies(write) || (!this.latest.has(origin) && isMoved(write));
    this.latest.raise(origin, acceptTime);
    this.#count(write, 1);
    this.#authors?.add(write);
    this.#noteRival(write);
    this.hasTtl ||= machine.hasTtl(operation);
    if (machine.dismissed(operation) !== null) this.lastDismissal = Math.max(this.lastDismissal, acceptTime);
    const times = this.#listed.size === 0 ? undefined : this.#listed.get(client);
    if (times !== undefined) this.#list(times, write);
    const isBlind = machine.isBlind(operation);
    this.hasDevices ||= isDeviceClient(client);
    if (isBlind) this.#repeatWriters.added(write, own);
    // A patch may take the fields of any earlier one, and any earlier write may overrule that of a device.
    const isPatch = machine.isPatch(machine.outdatedOf(operation)?.original ?? operation);
    if (isBlind ? isDeviceClient(client) : isPatch) this.#overwriting.add(0, acceptTime);
    else if (write.placedAt !== undefined) this.#overwriting.add(write.placedAt, acceptTime);
    else this.#notePredecessors(write, previous);
    if (isBlind && own.last > keepsOwnWritesUpTo) this.#replacing.add(keepsOwnWritesUpTo + 1, acceptTime);
  }

  #count(write: Write<Op>, by: number): void {
    if (this.#rules.machine.isBlind(write.operation)) {
      this.blinds += by;
      this.lastBlind = Math.max(this.lastBlind, write.acceptTime);
      if (hasLargeValue(write, this.#rules)) this.largeValues += by;
    } else this.lastOperation = Math.max(this.lastOperation, write.acceptTime);
  }

  #notePredecessors({ over, overToo, operation, acceptTime }: Write<Op>, previous: Write<Op> | undefined): void {
    if (!this.#rules.machine.isBlind(operation)) return;
    if (overToo === undefined && (over === undefined || (previous !== undefined && hasSameStamp(over, previous))))
      return;
    let from = over?.acceptTime ?? 0;
    for (const stamp of overToo ?? []) from = Math.min(from, stamp.acceptTime);
    // An operation that was inherited as a predecessor also implies earlier operations.
    this.#overwriting.add(
      overToo !== undefined && this.lastOperation > 0 && from !== over?.acceptTime ? 0 : from,
      acceptTime,
    );
  }

  /** Lists the writes of a client on first use. */
  #timesOf(client: ClientId): ReadonlyMap<number, readonly AcceptStamp[]> {
    const known = this.#listed.get(client);
    if (known !== undefined) return known;
    const times = new Map<number, readonly AcceptStamp[]>();
    const history = this.#history();
    const { count, last } = this.clients.get(client);
    for (let at = countEarlier(history, last + 1) - 1, left = count; at >= 0 && left > 0; at--) {
      const write = history.at(at) as Write<Op>;
      if (write.client !== client) continue;
      this.#list(times, write);
      left -= 1;
    }
    if (times.size > 0) this.#listed.set(client, times);
    return times;
  }

  #list(times: Map<number, readonly AcceptStamp[]>, write: Write<Op>): void {
    const copies = times.get(write.clientTime);
    const stamp = stampOf(write);
    // Several writes have one client time only if the operation was sent again.
    times.set(write.clientTime, copies === undefined ? [stamp] : [...copies, stamp].sort(this.#rules.order));
    this.#listedWrites += 1;
  }

  #writesAt(stamps: readonly AcceptStamp[]): readonly Write<Op>[] {
    return stamps.map((stamp) => writeAt(this.#history(), stamp, this.#rules.order) as Write<Op>);
  }
}
