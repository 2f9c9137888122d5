import { baseIdOf, type ReplicaId } from '../../base/ids.js';
import { BaseChanges } from './base-changes.js';
import { describeChange, describeOperation, quoted } from './describe.js';
import type { DeviceEvent } from './device/events.js';
import { restoreGivenStamps } from './given-stamps.js';
import type { GroupHistoryEvent } from './group/events.js';
import type {
  AcceptEvent,
  Header,
  HistoryEvent,
  LifeEvent,
  LoggedWrite,
  ReadEvent,
  Reading,
  RevertEvent,
  Stamp,
  StateEvent,
  WriteEvent,
} from './history.js';
import { Incidents } from './incidents.js';
import type { Merges } from './merge.js';
import {
  areOneBatch,
  type Client,
  mayBeWritten,
  nameStamp,
  type Operation,
  type Position,
  type StampedWrite,
  type WriteOrder,
  writeOrder,
} from './operation.js';
import { Origins } from './origins.js';
import type { Findings } from './report.js';
import type { State } from './state.js';
import type { TransactionEvent } from './transactions/events.js';

/** The reading of a clock that the observer could not read. */
const ANY_TIME: Reading = [0, Number.POSITIVE_INFINITY];

const NO_WRITES: readonly StampedWrite[] = [];

/** All operations and stamped writes on one key. */
export interface KeyRecord {
  readonly operations: Operation[];
  readonly stampedWrites: StampedWrite[];
  /** True if the key has a read-modify-write operation, so that its values differ from those that clients sent. */
  isChanged: boolean;
}

/**
 * A history, indexed for the checks: each operation, stamp and vector once, with the events that refer to them.
 * Building it detects ids and stamps that two writes share.
 */
export class Recording {
  readonly header: Header;
  readonly merges: Merges;
  readonly order: WriteOrder;
  readonly origins = new Origins();
  readonly incidents = new Incidents(this.origins);
  readonly bases: BaseChanges;
  readonly clients = new Map<string, Client>();
  readonly keys = new Map<string, KeyRecord>();
  readonly operations: Operation[] = [];
  readonly states: State[] = [];
  readonly lifecycle: LifeEvent[] = [];
  readonly reverts: RevertEvent[] = [];
  readonly transactions: TransactionEvent[] = [];
  /** The operations on the tree and the keys of a group. */
  readonly ofGroup: GroupHistoryEvent[] = [];
  readonly ofDevices: DeviceEvent[] = [];
  /** By the name of a device's write, its stamps and the times of their acceptance. */
  readonly acceptances = new Map<string, (Position & { readonly at: number })[]>();
  reads = 0;
  writes = 0;
  readonly #findings: Findings;
  /** The operations by client and client time. Only the parts of a batch share both. */
  readonly #byName = new Map<Client, Map<number, Operation[]>>();
  /** For each client, the latest write, in total order, that it has read or written. */
  readonly #last = new Map<Client, StampedWrite>();
  readonly #lastTimes = new Map<Client, number>();
  readonly #lastEnds = new Map<Client, number>();
  readonly #resubmitted = new Set<StampedWrite>();
  /** Pruned log entries whose writes have not appeared in the history yet. */
  readonly #unexplained: LoggedWrite[] = [];
  /**
   * For each client, the batch or multi-key read of its last event (null if none), and the latest write that it knew
   * before that.
   */
  readonly #lastBatch = new Map<Client, { readonly name: string | null; readonly after: StampedWrite | null }>();

  constructor(header: Header, findings: Findings, merges: Merges) {
    this.header = header;
    this.merges = merges;
    this.order = writeOrder(header.tieBreak);
    this.bases = new BaseChanges(this.origins, header.bases === true);
    this.#findings = findings;
  }

  /** True if the history shows every stamp of every operation, and every event that may excuse a violation. */
  get isComplete(): boolean {
    return this.header.complete === true;
  }

  /** The distance in accept time within which a retry yields to its first copy. */
  get retryDistance(): number {
    return this.header.dated ? Number.POSITIVE_INFINITY : this.header.retryWindow;
  }

  /** Adds the next event, in the order of the history. */
  take(event: HistoryEvent): void {
    switch (event.type) {
      case 'session': {
        const client = this.#client(event.client);
        client.guarantees = new Set(event.guarantees);
        client.hasSession = true;
        break;
      }
      case 'write':
        this.#takeWrite(event);
        break;
      case 'read':
        this.#takeRead(event);
        break;
      case 'state':
        this.#takeState(event);
        break;
      case 'life':
        this.origins.at(event.replica, event.incarnation);
        this.lifecycle.push(event);
        break;
      case 'accept':
        this.#takeAcceptance(event);
        break;
      case 'move':
        for (const write of event.writes) this.#logged(write);
        this.incidents.take(event);
        break;
      case 'compaction':
      case 'gap':
      case 'loss':
        this.incidents.take(event);
        break;
      case 'fold':
      case 'drop':
        this.bases.take(event);
        break;
      case 'skip':
      case 'fault':
      case 'unjudged':
        break;
      case 'revert':
        this.origins.revert(event.last);
        this.reverts.push(event);
        break;
      case 'fork':
        this.origins.rename(event.from, event.to);
        break;
      case 'groupChange':
      case 'groupRead':
        if (event.type === 'groupChange') this.writes += 1;
        else this.reads += 1;
        this.ofGroup.push(event);
        break;
      case 'transaction':
        if (event.steps.some((step) => 'append' in step)) this.writes += 1;
        else this.reads += 1;
        this.transactions.push(event);
        break;
      default:
        if (event.type === 'deviceWrite') this.writes += 1;
        if (event.type === 'deviceView') this.reads += 1;
        this.ofDevices.push(event);
    }
  }

  #takeAcceptance({ at, stamp, writes, write }: AcceptEvent): void {
    const position = this.origins.issue(stamp);
    for (const part of writes) this.#logged(part);
    if (write !== undefined) this.acceptances.set(write, [...(this.acceptances.get(write) ?? []), { ...position, at }]);
  }

  #takeWrite(event: WriteEvent): void {
    this.writes += 1;
    this.#findings.looked('operations');
    const client = this.#actor(event);
    const { clientTime, key, value, change = null, ttl = null, begin, end, replica } = event;
    const isPart = event.part === true;
    const operation = this.#operation(client, clientTime, { key, value, change, ttl, isPart });
    if (operation === null) return;
    const last = this.#lastTimes.get(client) ?? -1;
    const isFirst = operation.outcome === null;
    if (isFirst) {
      operation.outcome = event.outcome;
      operation.begin = begin;
      operation.after = this.#lastBatch.get(client)?.after ?? null;
      if (clientTime < last) {
        this.#findings.violated(
          'operations',
          () => `the client time of ${client.id} decreased: ${last} was used before ${describeOperation(operation)}`,
        );
      }
    } else if (mayBeWritten(event.outcome) && operation.outcome !== 'accepted') operation.outcome = event.outcome;
    this.#lastTimes.set(client, Math.max(last, clientTime));
    operation.repeated ||= !this.isComplete && (!isFirst || event.repeated === true);
    let accepted: StampedWrite | null = null;
    if (event.outcome === 'accepted' && event.stamp !== undefined) {
      accepted = this.#recordWrite(event.stamp, { key, value, change });
      this.#assignStamp(operation, accepted);
      operation.accepted ??= accepted;
      operation.acceptedAt = Math.min(operation.acceptedAt, end ?? begin);
      this.#noteKnown(client, accepted);
    }
    const seen = event.seen === undefined ? null : this.origins.claims(event.seen);
    client.steps.push({ kind: 'write', operation, isFirst, accepted, seen, begin, end, replica });
  }

  #takeRead(event: ReadEvent): void {
    this.reads += 1;
    const { key, begin, end, replica, outcome, together = null } = event;
    const client = this.#actor(event);
    if (outcome !== 'found' && outcome !== 'absent') return;
    const seen = event.seen === undefined ? null : this.origins.claims(event.seen);
    const found = outcome === 'found' && event.stamp !== undefined ? event.stamp : null;
    const { value = null, expires = null, asOf = ANY_TIME } = event;
    const stamped = found === null ? null : this.#recordShown(found, key, value);
    client.steps.push({
      kind: 'read',
      client,
      key,
      begin,
      end,
      replica,
      outcome,
      found: stamped,
      basis: event.basis?.flatMap((stamp) => this.#known(stamp, key) ?? []) ?? NO_WRITES,
      value,
      expires,
      asOf,
      seen,
      together,
    });
    this.#key(key);
    if (stamped !== null) this.#noteKnown(client, stamped);
  }

  #known(stamp: Stamp, key: string): StampedWrite | undefined {
    return this.origins
      .writesOf(this.origins.issuerOf(stamp))
      .get(stamp[0])
      ?.find((it) => it.key === key);
  }

  #takeState(event: StateEvent): void {
    const { at, replica, incarnation, base, stable, final } = event;
    const log = event.log.map((write) => this.#logged(write));
    this.states.push({
      at,
      origin: this.origins.at(replica, incarnation),
      seen: this.origins.claims(event.seen),
      // `received` is omitted. An abandoned transfer leaves writes that no vector covers, so no check can rely on it.
      isAlone: event.seen.every(([, of]) => baseIdOf(of as ReplicaId) === baseIdOf(replica as ReplicaId)),
      base,
      stable,
      log,
      names: new Set(log.filter((_, i) => event.log[i]?.replaced === true)),
      store: event.store.map(([key, value, stamp]) => this.#recordShown(stamp, key, value)),
      values: event.store.map(([, value]) => value),
      ends: event.store.map(([, , , expires = null]) => expires),
      asOf: event.asOf ?? ANY_TIME,
      conflicts: event.conflicts ?? null,
      final,
    });
  }

  #logged(logged: LoggedWrite): StampedWrite {
    return logged.replaced === true ? this.#recordPruned(logged) : this.#recordFull(logged);
  }

  /** Finds the operation of a pruned log entry. Its client's event may come later in the history. */
  #recordPruned(logged: LoggedWrite, isLast = false): StampedWrite {
    const { stamp, client, clientTime, key } = logged;
    const named = this.#byName.get(this.#client(client))?.get(clientTime) ?? [];
    const operation = named.find((other) => other.key === key);
    if (operation === undefined && isLast) return this.#recordFull(logged);
    if (operation === undefined) {
      this.#unexplained.push(logged);
      return this.#at(stamp, key, undefined);
    }
    const stamped = this.#recordWrite(stamp, operation);
    this.#assignStamp(operation, stamped);
    if (logged.resubmitted === true) this.#resubmitted.add(stamped);
    return stamped;
  }

  #recordFull({ stamp, client, clientTime, key, value, resubmitted, part, ...write }: LoggedWrite): StampedWrite {
    const { ttl = null, expires = null, date } = write;
    const isDelete = value === null && (write.change ?? null) === null;
    // A replica that knows no other member leaves a tombstone for an expired value. Like a total, it replaces compacted
    // writes.
    const change = isDelete && this.#hadTtl(client, clientTime, key) ? 'total' : (write.change ?? null);
    const stamped = this.#recordWrite(stamp, { key, value, change });
    this.#checkUnchanged(stamped, expires, date ?? stamped.time);
    if (change !== 'total') {
      const what = { key, value, change, ttl, isPart: part === true };
      const operation = this.#operation(this.#client(client), clientTime, what);
      if (operation !== null) this.#assignStamp(operation, stamped);
    }
    if (resubmitted === true) this.#resubmitted.add(stamped);
    return stamped;
  }

  /** A write keeps its date and its expiry for ever, at every replica. */
  #checkUnchanged(stamped: StampedWrite, expires: number | null, date: number): void {
    if (this.header.dated && stamped.date !== null && (stamped.date !== date || stamped.expires !== expires)) {
      const times = `the date ${date} and the expiry ${expires}, after ${stamped.date} and ${stamped.expires}`;
      this.#findings.violated('expiry', () => `${nameStamp(stamped)} on ${stamped.key} has ${times}`);
    }
    stamped.date = date;
    stamped.expires = expires;
  }

  #hadTtl(client: string, clientTime: number, key: string): boolean {
    const named = this.#byName.get(this.#client(client))?.get(clientTime) ?? [];
    return named.some((operation) => operation.key === key && operation.ttl !== null);
  }

  #client(id: string): Client {
    let client = this.clients.get(id);
    if (client === undefined) {
      client = { id, guarantees: new Set(), hasSession: false, steps: [] };
      this.clients.set(id, client);
      this.#byName.set(client, new Map());
    }
    return client;
  }

  /** Returns the client of an operation, and checks that its operations do not overlap. */
  #actor(event: WriteEvent | ReadEvent): Client {
    const { client: id, begin, end } = event;
    const client = this.#client(id);
    const name = batchIdOf(event);
    const isPart = name !== null && this.#lastBatch.get(client)?.name === name;
    if (!isPart) this.#lastBatch.set(client, { name, after: this.#last.get(client) ?? null });
    const lastEnd = this.#lastEnds.get(client) ?? Number.NEGATIVE_INFINITY;
    if (begin < lastEnd && !isPart) {
      this.#findings.violated('operations', () => {
        return `client ${id} began an operation at ${begin} ms, before its last one ended, at ${lastEnd} ms`;
      });
    }
    this.#lastEnds.set(client, Math.max(lastEnd, end ?? begin));
    return client;
  }

  #key(name: string): KeyRecord {
    let key = this.keys.get(name);
    if (key === undefined) {
      key = { operations: [], stampedWrites: [], isChanged: false };
      this.keys.set(name, key);
    }
    return key;
  }

  /** Returns the operation with this id; null if the id belongs to a different one. */
  #operation(
    client: Client,
    clientTime: number,
    what: Pick<Operation, 'key' | 'value' | 'change' | 'ttl' | 'isPart'>,
  ): Operation | null {
    const { key, value, change, ttl, isPart } = what;
    const named = this.#byName.get(client)?.get(clientTime) ?? [];
    const known = named.find((other) => other.key === key) ?? named.find((other) => !(other.isPart && isPart));
    if (known === undefined) {
      const operation: Operation = {
        client,
        clientTime,
        key,
        value,
        change,
        ttl,
        outcome: null,
        begin: Number.NEGATIVE_INFINITY,
        acceptedAt: Number.POSITIVE_INFINITY,
        accepted: null,
        repeated: false,
        after: null,
        isStamped: false,
        stampedWrites: [],
        isPart,
      };
      this.#byName.get(client)?.set(clientTime, [...named, operation]);
      this.operations.push(operation);
      const record = this.#key(key);
      record.operations.push(operation);
      record.isChanged ||= change !== null;
      return operation;
    }
    const isSame = known.key === key && known.value === value && known.change === change && known.ttl === ttl;
    if (isSame && known.isPart === isPart) return known;
    this.#findings.violated('operations', () => {
      const other = describeChange(what);
      return `${client.id}:${clientTime} names two operations: ${describeOperation(known)}, and a ${other}`;
    });
    return null;
  }

  /** Records a write that was acknowledged to a client, or that a log contains. */
  #recordWrite(stamp: Stamp, { key, value, change }: Pick<StampedWrite, 'key' | 'value' | 'change'>): StampedWrite {
    const stamped = this.#at(stamp, key, value);
    if (stamped.isShown && (change !== null || (stamped.value === value && stamped.other === null))) {
      stamped.isShown = false;
      stamped.value = value;
      stamped.change = change;
    } else if (stamped.value !== value || stamped.change !== change) {
      this.#reportSharedStamp(stamped, key, value);
    }
    return stamped;
  }

  /**
   * Records the write behind a value in a read or a store. For a read-modify-write operation the value may differ each
   * time.
   */
  #recordShown(stamp: Stamp, key: string, value: string | null): StampedWrite {
    const stamped = this.#at(stamp, key, value);
    if (stamped.change === null && stamped.value !== value) {
      if (stamped.isShown) stamped.other = value;
      else this.#reportSharedStamp(stamped, key, value);
    }
    return stamped;
  }

  /** Returns the write with a stamp, creating it if necessary. `value` is undefined if it is not known. */
  #at(stamp: Stamp, key: string, value: string | null | undefined): StampedWrite {
    this.#findings.looked('stamps');
    const [time] = stamp;
    const origin = this.origins.issuerOf(stamp);
    const stampedWrites = this.origins.writesOf(origin);
    const same = stampedWrites.get(time) ?? [];
    let stamped = same.find((other) => other.key === key);
    if (stamped === undefined) {
      stamped = {
        origin,
        time,
        key,
        value: value ?? null,
        change: null,
        expires: null,
        date: null,
        isShown: true,
        isUnseen: value === undefined,
        other: null,
        operation: null,
        candidates: [],
        copies: NO_WRITES,
      };
      stampedWrites.set(time, [...same, stamped]);
      this.#key(key).stampedWrites.push(stamped);
    } else if (stamped.isUnseen && value !== undefined) {
      stamped.value = value;
      stamped.isUnseen = false;
    }
    return stamped;
  }

  #reportSharedStamp(there: StampedWrite, key: string, value: string | null): void {
    this.#findings.violated('stamps', () => {
      const shown = (of: string, what: string | null) => `${of} = ${quoted(what)}`;
      return `the stamp ${nameStamp(there)} identifies two writes: ${shown(there.key, there.value)}, and ${shown(key, value)}`;
    });
  }

  /** Records that `stamped` is a stamp of `operation`. */
  #assignStamp(operation: Operation, stamped: StampedWrite): void {
    operation.isStamped = true;
    if (stamped.operation === operation) return;
    if (stamped.operation === null) {
      if (!stamped.isShown && (stamped.value !== operation.value || stamped.change !== operation.change)) return;
      stamped.operation = operation;
      operation.stampedWrites.push(stamped);
      return;
    }
    const other = stamped.operation;
    this.#findings.violated('stamps', () => {
      return `the stamp ${nameStamp(stamped)} was given twice: to ${describeOperation(other)} and to ${describeOperation(operation)}`;
    });
  }

  #noteKnown(client: Client, stamped: StampedWrite): void {
    const last = this.#last.get(client);
    if (last === undefined || this.order(last, stamped) < 0) this.#last.set(client, stamped);
  }

  /**
   * Ends the recording. If only reads and stores have shown a stamp, and exactly one operation can have it, the stamp
   * is assigned to that operation.
   */
  end(): void {
    for (const logged of this.#unexplained.splice(0)) this.#recordPruned(logged, true);
    for (const { stampedWrites, operations } of this.keys.values()) {
      const unknown = stampedWrites.filter(({ operation, change }) => operation === null && change === null);
      if (unknown.length === 0) continue;
      const sent = operations.filter(({ outcome }) => mayBeWritten(outcome));
      if (sent.some(({ change }) => change !== null)) {
        // The value that was shown may differ from what any of these operations carries.
        for (const stamped of unknown) stamped.candidates = sent;
        continue;
      }
      for (const stamped of unknown)
        if (stamped.other !== null) this.#reportSharedStamp(stamped, stamped.key, stamped.other);
      const byValue = new Map<string | null, Operation[]>();
      for (const operation of operations) {
        const same = byValue.get(operation.value);
        if (same === undefined) byValue.set(operation.value, [operation]);
        else same.push(operation);
      }
      for (const stamped of unknown) {
        const possible = (byValue.get(stamped.value) ?? []).filter(({ outcome }) => mayBeWritten(outcome));
        const [only] = possible;
        if (only !== undefined && possible.length === 1) this.#assignStamp(only, stamped);
        else stamped.candidates = possible;
      }
    }
    for (const origin of this.origins.all) {
      for (const stampedWrites of this.origins.writesOf(origin).values())
        if (stampedWrites.length > 1) this.#areOneBatch(stampedWrites);
    }
    if (!this.isComplete) restoreGivenStamps(this, this.#resubmitted);
  }

  /** Checks that several keys under one stamp belong to one batch, as far as their operations are known. */
  #areOneBatch(stampedWrites: readonly StampedWrite[]): void {
    const [first, ...others] = stampedWrites.filter(({ operation }) => operation !== null) as [
      StampedWrite?,
      ...StampedWrite[],
    ];
    if (first?.operation == null) return;
    const unexpected =
      others.find(({ operation }) => operation !== null && !areOneBatch(first.operation as Operation, operation)) ??
      (first.operation.isPart ? undefined : stampedWrites.find((stamped) => stamped !== first));
    if (unexpected !== undefined) this.#reportSharedStamp(first, unexpected.key, unexpected.value);
  }
}

/** Identifies the batch or multi-key read that the event belongs to; null if there is none. */
function batchIdOf(event: WriteEvent | ReadEvent): string | null {
  if (event.type === 'write') return event.part === true ? `write ${event.clientTime} ${event.begin}` : null;
  return event.together === undefined ? null : `read ${event.together}`;
}
