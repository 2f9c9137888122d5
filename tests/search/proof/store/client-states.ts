import type { ClientId } from '../../../../src/base/ids.js';
import type { ReadRequest, WriteRequest } from '../../../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../../../src/kv/core/model/version-vector.js';
import type { AcceptStamp } from '../../../../src/kv/core/model/write.js';
import { type Guarantee, Session } from '../../../../src/kv/core/sessions/session.js';
import { type KvOperation, kvMachine } from '../../../../src/kv/machine/kv.js';
import { canonical } from './canonical.js';
import { Interner } from './interner.js';

/** One line of a client's program. */
export interface Line {
  readonly kind: 'put' | 'delete' | 'get';
  readonly key: string;
}

export interface ClientSetup {
  readonly programs: readonly (readonly Line[])[];
  readonly keys: readonly string[];
  /** The guarantees that the sessions ask for. */
  readonly guarantees: readonly Guarantee[];
  /** The guarantees that are checked. */
  readonly promised: readonly Guarantee[];
}

export type OwnRequest = WriteRequest<KvOperation>;

/** A request whose answer the client no longer awaits. It may still arrive. */
interface Late {
  readonly request: OwnRequest;
  readonly needs: VersionVector;
  readonly replica: number;
}

/** The events of a session, in order. They are enough to rebuild it. */
type SessionEvent =
  | { readonly kind: 'write'; readonly line: Line }
  | { readonly kind: 'wrote' | 'found'; readonly key: string; readonly stamp: AcceptStamp };

export interface ClientState {
  readonly index: number;
  /** The index of the next line of the program. */
  readonly at: number;
  /** The request of that line, if the line is a write and its request exists already. */
  readonly pending: OwnRequest | null;
  readonly late: readonly Late[];
  /**
   * For each key, the last write that the client has seen or made, if the guarantees demand that its reads show nothing
   * older.
   */
  readonly last: ReadonlyMap<string, AcceptStamp>;
  /** The highest accept time the client has seen or written. */
  readonly highest: number;
  /** The writes that a replica must hold to accept the client's next write. */
  readonly needs: VersionVector;
  readonly events: readonly SessionEvent[];
  /** The session's read request for each key. */
  readonly reads: ReadonlyMap<string, ReadRequest>;
}

/** Numbers the states of clients, and moves clients from one to the next. Each state has a real session. */
export class ClientStates {
  readonly #setup: ClientSetup;
  readonly #states = new Interner<ClientState>();

  constructor(setup: ClientSetup) {
    this.#setup = setup;
  }

  get size(): number {
    return this.#states.size;
  }

  at(state: number): ClientState {
    return this.#states.at(state);
  }

  start(index: number): number {
    return this.#numberOf({
      index,
      at: 0,
      pending: null,
      late: [],
      last: new Map(),
      highest: 0,
      needs: new VersionVector(),
      events: [],
    });
  }

  /** Returns the next line; null if the program is done. */
  line(state: number): Line | null {
    const { index, at } = this.at(state);
    return this.#setup.programs[index]?.[at] ?? null;
  }

  /** Creates the request for the next line, a write, unless it exists. */
  begin(state: number): { readonly state: number; readonly request: OwnRequest } {
    const client = this.at(state);
    if (client.pending !== null) return { state, request: client.pending };
    const line = this.line(state);
    if (line === null) throw new RangeError('the program is done');
    const request = sessionOf(client, this.#setup).write(line.key, operationOf(client, line));
    return {
      request,
      state: this.#numberOf({ ...client, pending: request, events: [...client.events, { kind: 'write', line }] }),
    };
  }

  /** Records that the pending write was accepted. */
  wrote(state: number, stamp: AcceptStamp): number {
    const client = this.at(state);
    const key = client.pending?.key ?? '';
    const { promised } = this.#setup;
    return this.#next(client, key, stamp, {
      kind: 'wrote',
      isKept: promised.includes('read-your-writes'),
      isNeeded: promised.includes('monotonic-writes'),
    });
  }

  /** Records the result of the current read; null: the key is absent. */
  found(state: number, stamp: AcceptStamp | null): number {
    const client = this.at(state);
    if (stamp === null) return this.#numberOf({ ...client, at: client.at + 1 });
    const { promised } = this.#setup;
    return this.#next(client, this.line(state)?.key ?? '', stamp, {
      kind: 'found',
      isKept: promised.includes('monotonic-reads'),
      isNeeded: promised.includes('writes-follow-reads'),
    });
  }

  /** Records that the client no longer waits for this replica's answer to its pending request. */
  gaveUp(state: number, replica: number): number {
    const client = this.at(state);
    const { pending: request, needs } = client;
    if (request === null) throw new RangeError('nothing is pending');
    return this.#numberOf({ ...client, late: [...client.late, { request, needs, replica }] });
  }

  /** Records that a late request arrived. */
  arrived(state: number, late: Late): number {
    const client = this.at(state);
    return this.#numberOf({ ...client, late: client.late.filter((other) => other !== late) });
  }

  #next(
    client: ClientState,
    key: string,
    stamp: AcceptStamp,
    what: { readonly kind: 'wrote' | 'found'; readonly isKept: boolean; readonly isNeeded: boolean },
  ): number {
    const needs = client.needs.clone();
    if (what.isNeeded) needs.raise(stamp.origin, stamp.acceptTime);
    return this.#numberOf({
      ...client,
      at: client.at + 1,
      pending: null,
      last: what.isKept ? new Map(client.last).set(key, stamp) : client.last,
      highest: Math.max(client.highest, stamp.acceptTime),
      needs,
      events: [...client.events, { kind: what.kind, key, stamp }],
    });
  }

  /** The requests that a session would make at this moment determine all its later ones, so they identify its state. */
  #numberOf(client: Omit<ClientState, 'reads'>): number {
    const { index, at, pending, late, last, highest, needs } = client;
    const session = sessionOf(client, this.#setup);
    const reads = new Map(this.#setup.keys.map((key) => [key, session.read(key)]));
    const kept = [index, at, pending, late.map(canonical).sort(), [...last].map(canonical).sort(), highest, needs];
    const asks = [...reads.values(), session.write('', { kind: 'delete' })];
    return this.#states.numberOf(canonical([kept, asks]), () => ({ ...client, reads }));
  }
}

function sessionOf({ index, events }: Omit<ClientState, 'reads'>, { guarantees }: ClientSetup): Session<KvOperation> {
  const session = new Session<KvOperation>(clientId(index), guarantees);
  for (const event of events) {
    if (event.kind === 'write') session.write(event.line.key, { kind: 'delete' });
    else if (event.kind === 'wrote') session.recordWrite(event.key, event.stamp, kvMachine.isBlind({ kind: 'delete' }));
    else session.recordRead(event.key, event.stamp);
  }
  return session;
}

/** Gives each put a unique value. */
function operationOf({ index, at }: ClientState, { kind }: Line): KvOperation {
  return kind === 'delete' ? { kind } : { kind: 'put', value: new Uint8Array([index, at]) };
}

export function clientId(index: number): ClientId {
  return `c${index + 1}` as ClientId;
}
