import { describeChange, describeOperation, quoted } from './describe.js';
import { restoreGivenStamps } from './given-stamps.js';
import type { GroupHistoryEvent } from './group/events.js';
import type {
  Header,
  HistoryEvent,
  LifeEvent,
  LoggedWrite,
  ReadEvent,
  Reading,
  Stamp,
  StateEvent,
  WriteEvent,
} from './history.js';
import type { Merges } from './merge.js';
import {
  areOneBatch,
  type Client,
  mayBeWritten,
  namePlace,
  type Operation,
  type Place,
  type PlaceOrder,
  placeOrder,
} from './operation.js';
import { Origins } from './origins.js';
import type { Findings } from './report.js';
import type { State } from './state.js';
import type { TransactionEvent } from './transactions/events.js';

/** The reading of a clock that the observer could not read. */
const ANY_TIME: Reading = [0, Number.POSITIVE_INFINITY];

const NO_COPIES: readonly Place[] = [];

/** All operations and stamped writes on one key. */
export interface KeyRecord {
  readonly operations: Operation[];
  readonly places: Place[];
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
  readonly order: PlaceOrder;
  readonly origins = new Origins();
  readonly clients = new Map<string, Client>();
  readonly keys = new Map<string, KeyRecord>();
  readonly operations: Operation[] = [];
  readonly states: State[] = [];
  readonly lives: LifeEvent[] = [];
  readonly transactions: TransactionEvent[] = [];
  /** The operations on the tree and the keys of a group. */
  readonly ofGroup: GroupHistoryEvent[] = [];
  reads = 0;
  writes = 0;
  readonly #findings: Findings;
  /** The operations by client and client time. Only the parts of a batch share both. */
  readonly #byName = new Map<Client, Map<number, Operation[]>>();
  /** For each client, the latest write, in total order, that it has read or written. */
  readonly #last = new Map<Client, Place>();
  readonly #lastTimes = new Map<Client, number>();
  readonly #lastEnds = new Map<Client, number>();
  readonly #resubmitted = new Set<Place>();
  /** Pruned log entries whose writes have not appeared in the history yet. */
  readonly #unexplained: LoggedWrite[] = [];
  /**
   * For each client, the batch or multi-key read of its last event (null if none), and the latest write that it knew
   * before that.
   */
  readonly #lastWhole = new Map<Client, { readonly name: string | null; readonly after: Place | null }>();

  constructor(header: Header, findings: Findings, merges: Merges) {
    this.header = header;
    this.merges = merges;
    this.order = placeOrder(header.tieBreak);
    this.#findings = findings;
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
        this.lives.push(event);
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
    }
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
      operation.after = this.#lastWhole.get(client)?.after ?? null;
      if (clientTime < last) {
        this.#findings.violated(
          'operations',
          () => `the client time of ${client.id} decreased: ${last} was used before ${describeOperation(operation)}`,
        );
      }
    } else if (mayBeWritten(event.outcome) && operation.outcome !== 'accepted') operation.outcome = event.outcome;
    this.#lastTimes.set(client, Math.max(last, clientTime));
    operation.repeated ||= !isFirst || event.repeated === true;
    let accepted: Place | null = null;
    if (event.outcome === 'accepted' && event.stamp !== undefined) {
      accepted = this.#place(event.stamp, { key, value, change });
      this.#stands(operation, accepted);
      operation.accepted ??= accepted;
      operation.acceptedAt = Math.min(operation.acceptedAt, end ?? begin);
      this.#passed(client, accepted);
    }
    client.steps.push({ kind: 'write', operation, isFirst, accepted, begin, end, replica });
  }

  #takeRead(event: ReadEvent): void {
    this.reads += 1;
    const { key, begin, end, replica, outcome, together = null } = event;
    const client = this.#actor(event);
    if (outcome !== 'found' && outcome !== 'absent') return;
    const seen = event.seen === undefined ? null : this.origins.claims(event.seen);
    const found = outcome === 'found' && event.stamp !== undefined ? event.stamp : null;
    const { value = null, expires = null, asOf = ANY_TIME } = event;
    const place = found === null ? null : this.#shown(found, key, value);
    client.steps.push({
      kind: 'read',
      client,
      key,
      begin,
      end,
      replica,
      outcome,
      found: place,
      value,
      expires,
      asOf,
      seen,
      together,
    });
    this.#key(key);
    if (place !== null) this.#passed(client, place);
  }

  #takeState(event: StateEvent): void {
    const { at, replica, incarnation, base, stable, final } = event;
    const log = event.log.map((write) => this.#logged(write));
    this.states.push({
      at,
      origin: this.origins.at(replica, incarnation),
      seen: this.origins.claims(event.seen),
      // `received` is omitted. An abandoned transfer leaves writes that no vector covers, so no check can rely on it.
      base,
      stable,
      log,
      names: new Set(log.filter((_, i) => event.log[i]?.replaced === true)),
      store: event.store.map(([key, value, stamp]) => this.#shown(stamp, key, value)),
      values: event.store.map(([, value]) => value),
      ends: event.store.map(([, , , expires = null]) => expires),
      asOf: event.asOf ?? ANY_TIME,
      final,
    });
  }

  #logged(logged: LoggedWrite): Place {
    return logged.replaced === true ? this.#named(logged) : this.#whole(logged);
  }

  /** Finds the operation of a pruned log entry. Its client's event may come later in the history. */
  #named(logged: LoggedWrite, isLast = false): Place {
    const { stamp, client, clientTime, key } = logged;
    const named = this.#byName.get(this.#client(client))?.get(clientTime) ?? [];
    const operation = named.find((other) => other.key === key);
    if (operation === undefined && isLast) return this.#whole(logged);
    if (operation === undefined) {
      this.#unexplained.push(logged);
      return this.#at(stamp, key, undefined);
    }
    const place = this.#place(stamp, operation);
    this.#stands(operation, place);
    if (logged.resubmitted === true) this.#resubmitted.add(place);
    return place;
  }

  #whole({ stamp, client, clientTime, key, value, resubmitted, part, ...write }: LoggedWrite): Place {
    const { ttl = null, expires = null } = write;
    const isDelete = value === null && (write.change ?? null) === null;
    // A replica that knows no other member leaves a tombstone for an expired value. Like a total, it replaces compacted
    // writes.
    const change = isDelete && this.#hadAnEnd(client, clientTime, key) ? 'total' : (write.change ?? null);
    const place = this.#place(stamp, { key, value, change });
    place.expires = expires;
    if (change !== 'total') {
      const what = { key, value, change, ttl, isPart: part === true };
      const operation = this.#operation(this.#client(client), clientTime, what);
      if (operation !== null) this.#stands(operation, place);
    }
    if (resubmitted === true) this.#resubmitted.add(place);
    return place;
  }

  #hadAnEnd(client: string, clientTime: number, key: string): boolean {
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
    const name = wholeOf(event);
    const isPart = name !== null && this.#lastWhole.get(client)?.name === name;
    if (!isPart) this.#lastWhole.set(client, { name, after: this.#last.get(client) ?? null });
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
      key = { operations: [], places: [], isChanged: false };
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
        places: [],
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
  #place(stamp: Stamp, { key, value, change }: Pick<Place, 'key' | 'value' | 'change'>): Place {
    const place = this.#at(stamp, key, value);
    if (place.isShown && (change !== null || (place.value === value && place.other === null))) {
      place.isShown = false;
      place.value = value;
      place.change = change;
    } else if (place.value !== value || place.change !== change) {
      this.#standsForTwo(place, key, value);
    }
    return place;
  }

  /**
   * Records the write behind a value in a read or a store. For a read-modify-write operation the value may differ each
   * time.
   */
  #shown(stamp: Stamp, key: string, value: string | null): Place {
    const place = this.#at(stamp, key, value);
    if (place.change === null && place.value !== value) {
      if (place.isShown) place.other = value;
      else this.#standsForTwo(place, key, value);
    }
    return place;
  }

  /** Returns the write with a stamp, creating it if necessary. `value` is undefined if it is not known. */
  #at([time, replica, incarnation]: Stamp, key: string, value: string | null | undefined): Place {
    this.#findings.looked('stamps');
    const origin = this.origins.at(replica, incarnation);
    const places = this.origins.placesOf(origin);
    const same = places.get(time) ?? [];
    let place = same.find((other) => other.key === key);
    if (place === undefined) {
      place = {
        origin,
        time,
        key,
        value: value ?? null,
        change: null,
        expires: null,
        isShown: true,
        isUnseen: value === undefined,
        other: null,
        operation: null,
        mayBe: [],
        copies: NO_COPIES,
      };
      places.set(time, [...same, place]);
      this.#key(key).places.push(place);
    } else if (place.isUnseen && value !== undefined) {
      place.value = value;
      place.isUnseen = false;
    }
    return place;
  }

  #standsForTwo(there: Place, key: string, value: string | null): void {
    this.#findings.violated('stamps', () => {
      const shown = (of: string, what: string | null) => `${of} = ${quoted(what)}`;
      return `the stamp ${namePlace(there)} identifies two writes: ${shown(there.key, there.value)}, and ${shown(key, value)}`;
    });
  }

  /** Records that `place` is a stamp of `operation`. */
  #stands(operation: Operation, place: Place): void {
    if (place.operation === operation) return;
    if (place.operation === null) {
      if (!place.isShown && (place.value !== operation.value || place.change !== operation.change)) return;
      place.operation = operation;
      operation.places.push(place);
      return;
    }
    const other = place.operation;
    this.#findings.violated('stamps', () => {
      return `the stamp ${namePlace(place)} was given twice: to ${describeOperation(other)} and to ${describeOperation(operation)}`;
    });
  }

  #passed(client: Client, place: Place): void {
    const last = this.#last.get(client);
    if (last === undefined || this.order(last, place) < 0) this.#last.set(client, place);
  }

  /**
   * Ends the recording. If only reads and stores have shown a stamp, and exactly one operation can have it, the stamp
   * is assigned to that operation.
   */
  end(): void {
    for (const logged of this.#unexplained.splice(0)) this.#named(logged, true);
    for (const { places, operations } of this.keys.values()) {
      const unknown = places.filter(({ operation, change }) => operation === null && change === null);
      if (unknown.length === 0) continue;
      const sent = operations.filter(({ outcome }) => mayBeWritten(outcome));
      if (sent.some(({ change }) => change !== null)) {
        // The value that was shown may differ from what any of these operations carries.
        for (const place of unknown) place.mayBe = sent;
        continue;
      }
      for (const place of unknown) if (place.other !== null) this.#standsForTwo(place, place.key, place.other);
      const byValue = new Map<string | null, Operation[]>();
      for (const operation of operations) {
        const same = byValue.get(operation.value);
        if (same === undefined) byValue.set(operation.value, [operation]);
        else same.push(operation);
      }
      for (const place of unknown) {
        const possible = (byValue.get(place.value) ?? []).filter(({ outcome }) => mayBeWritten(outcome));
        const [only] = possible;
        if (only !== undefined && possible.length === 1) this.#stands(only, place);
        else place.mayBe = possible;
      }
    }
    for (const origin of this.origins.all) {
      for (const places of this.origins.placesOf(origin).values()) if (places.length > 1) this.#areOneBatch(places);
    }
    restoreGivenStamps(this, this.#resubmitted);
  }

  /** Checks that several keys under one stamp belong to one batch, as far as their operations are known. */
  #areOneBatch(places: readonly Place[]): void {
    const [first, ...others] = places.filter(({ operation }) => operation !== null) as [Place?, ...Place[]];
    if (first?.operation == null) return;
    const strange =
      others.find(({ operation }) => operation !== null && !areOneBatch(first.operation as Operation, operation)) ??
      (first.operation.isPart ? undefined : places.find((place) => place !== first));
    if (strange !== undefined) this.#standsForTwo(first, strange.key, strange.value);
  }
}

/** Identifies the batch or multi-key read that the event belongs to; null if there is none. */
function wholeOf(event: WriteEvent | ReadEvent): string | null {
  if (event.type === 'write') return event.part === true ? `write ${event.clientTime} ${event.begin}` : null;
  return event.together === undefined ? null : `read ${event.together}`;
}
