import { bytesOf } from '../../base/byte-codec.js';
import { isUnsent } from '../../base/errors.js';
import type { ClientId, ReplicaId } from '../../base/ids.js';
import type { Done, Outcome } from '../../base/outcome.js';
import { mayBeAccepted } from '../../base/retry/failures.js';
import { Client } from '../../client/client.js';
import type { Submission } from '../../kv/core/messages/calls.js';
import type { ReadReply, ReadRequest, WriteReply } from '../../kv/core/messages/messages.js';
import type { FoundValue, ReadManyReply, ReadManyRequest } from '../../kv/core/messages/read.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import type { ClientConnection } from '../../kv/core/ports/connections.js';
import { Session } from '../../kv/core/sessions/session.js';
import type { ClockKind } from '../../kv/core/time/clock.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { ReadEvent, WriteEvent } from '../check/history.js';
import { type Action, type GroupAction, isGroupAction, isSqlAction, type SqlAction } from './actions.js';
import { GroupClient, type GroupClientParts } from './group/group-client.js';
import { MemberCalls } from './group/member-calls.js';
import { carriedBy, shownOf, stampOf } from './observe.js';
import type { PlannedClient } from './plan.js';
import type { ReplicaHost, ReplicaNetwork } from './replica-calls.js';
import type { Routine } from './routines.js';
import type { Claims, SimMachine } from './sim-machine.js';
import { SqlClient } from './sqlite/sql-client.js';

/** Milliseconds that the client waits for one replica. */
const TIMEOUT_MS = 1_000;
/** The most queued operations. Further ones are dropped, since a blocked user stops sending requests. */
const WAITING_MAX = 8;

/** Error codes that a client may get, whatever the faults, besides those that leave a write in doubt. */
const EXPECTED: ReadonlySet<string> = new Set(['ERR_OVERLOADED', 'ERR_CLOCK_DRIFT', 'ERR_BEHIND', 'ERR_COPIED']);

type ClientAction = Exclude<Extract<Action, { readonly client: string }>, GroupAction | SqlAction | Routine>;
type BatchAction = Extract<ClientAction, { readonly kind: 'batch' | 'batchFor' }>;
type WriteAction = Exclude<ClientAction, { readonly kind: 'get' | 'getMany' | 'batch' | 'batchFor' | 'roam' }>;

export interface SimClientParts {
  readonly planned: PlannedClient;
  /** The kind of clock of all replicas. */
  readonly clock: ClockKind;
  readonly retryWindowMs: number;
  readonly network: ReplicaNetwork;
  readonly machines: () => readonly SimMachine[];
  /** Called when a write, or a batch, is acknowledged. */
  readonly onAccepted?: (stamp: AcceptStamp, keys: readonly string[], operation: KvOperation) => void;
  /** The dependencies of the group client; null if the run has no group. */
  readonly group: Pick<GroupClientParts, 'observer' | 'random'> | null;
}

/**
 * A client of the simulated world: the real client, which executes one operation at a time. Its results are recorded.
 */
export class SimClient {
  readonly host: ReplicaHost;
  readonly session: Session<KvOperation>;
  /** The keys that the client has written or read. */
  readonly keys = new Set<string>();
  /** The code of the last error; null if there was none since the last read began. */
  refusal: string | null = null;
  readonly #parts: SimClientParts;
  readonly #client: Client;
  /** Runs the group operations, concurrently with those on the store; null if there is no group. */
  readonly group: GroupClient | null;
  readonly sql: SqlClient | null;
  readonly #calls: MemberCalls | null;
  readonly #waiting: ClientAction[] = [];
  #isBusy = false;
  #preferred: string | null = null;
  /**
   * For the operation in progress: the machine that answered last, the client time, and whether a replica may have
   * accepted it without an answer.
   */
  #answeredBy: SimMachine | null = null;
  #clientTime = 0;
  #isUncertain = false;
  /** True if the operation was retried after such an attempt. */
  #isRepeated = false;
  /** The time at which the write in progress was first sent; null if it was not. */
  #sentAt: number | null = null;
  #copiesBefore = 0;
  /** The number of multi-key reads so far. */
  #together = 0;

  constructor(parts: SimClientParts) {
    this.#parts = parts;
    const { planned, network, clock } = parts;
    this.host = network.host(planned.id);
    const { process } = this.host;
    this.session = new Session(planned.id as ClientId, planned.guarantees);
    this.#client = new Client(this.session, TIMEOUT_MS, {
      retryWindowMs: clock === 'logical' ? Number.POSITIVE_INFINITY : parts.retryWindowMs,
      startStopwatch: () => {
        const begun = process.now();
        return () => process.now() - begun;
      },
    });
    const { machines, group } = parts;
    const shared = group && { host: this.host, calls: new MemberCalls(this.host, machines, group.random), ...group };
    this.#calls = shared?.calls ?? null;
    this.group = shared && new GroupClient(shared);
    this.sql = shared && new SqlClient(shared);
    network.recorder.history({ type: 'session', client: planned.id, guarantees: planned.guarantees });
  }

  get isIdle(): boolean {
    return !this.#isBusy && this.#waiting.length === 0;
  }

  do(action: ClientAction | GroupAction | SqlAction): void {
    if (isSqlAction(action)) return this.sql?.do(action);
    if (isGroupAction(action)) return this.group?.do(action);
    if (this.#waiting.length >= WAITING_MAX) return this.#parts.network.recorder.fault('operation-left-out');
    this.#queue(action);
  }

  /**
   * Reads a known key twice, since the first attempt may use a dead connection. These reads follow all queued
   * operations, so `refusal` then reflects them.
   */
  probe(): void {
    const [key] = this.keys;
    if (key === undefined) return;
    for (let i = 0; i < 2; i++) this.#queue({ kind: 'get', client: this.host.name, key });
  }

  #queue(action: ClientAction): void {
    this.#waiting.push(action);
    this.host.process.run(() => this.#next());
  }

  /** Links the client to all machines: its own first, then the others in their order. */
  relink(): void {
    const { planned, machines } = this.#parts;
    const all = machines();
    const own = all.filter(({ id }) => id === this.#preferred);
    const others = all.filter(({ id }) => id !== this.#preferred);
    this.#client.close();
    for (const [rank, machine] of [...own, ...others].slice(0, planned.tries ?? all.length).entries()) {
      // The client tries replicas in the order of their ids, so their ranks serve as ids.
      this.#client.attach(`${rank}` as ReplicaId, this.#listening(machine));
    }
  }

  #next(): void {
    if (this.#isBusy) return;
    const action = this.#waiting.shift();
    if (action === undefined) return;
    if (action.kind === 'roam') {
      this.#preferred = action.replica;
      this.relink();
      this.#calls?.roam();
      return this.#next();
    }
    this.#isBusy = true;
    this.#answeredBy = null;
    this.#isUncertain = false;
    this.#isRepeated = false;
    this.#sentAt = null;
    this.#copiesBefore = this.host.copies;
    for (const key of 'keys' in action ? action.keys : [action.key]) this.keys.add(key);
    if (action.kind === 'get') this.#read([action.key], false);
    else if (action.kind === 'getMany') this.#read(action.keys, true);
    else if (action.kind === 'batch' || action.kind === 'batchFor') this.#write(action, putOf(action));
    else this.#write(action, operationOf(action));
  }

  #end(): void {
    // The next operation starts in a new step. Otherwise a client that is refused synchronously would loop forever.
    this.host.process.soon(() => {
      this.#isBusy = false;
      this.#next();
    });
  }

  #write(action: WriteAction | BatchAction, operation: KvOperation): void {
    const begin = this.#parts.network.recorder.now;
    const done = (outcome: Outcome<WriteReply>): void => this.#wrote(action, operation, begin, outcome);
    if ('keys' in action)
      this.#client.batch(
        action.keys.map((key) => ({ key, operation })),
        done,
      );
    else this.#client.write(action.key, operation, done);
  }

  #wrote(action: WriteAction | BatchAction, operation: KvOperation, begin: number, outcome: Outcome<WriteReply>): void {
    const { recorder } = this.#parts.network;
    const events =
      'keys' in action
        ? action.keys.map((key) => ({ part: true as const, ...this.#writeEvent(key, operation, begin, outcome) }))
        : [this.#writeEvent(action.key, operation, begin, outcome)];
    const [first] = events as [WriteEvent];
    recorder.operations[first.outcome] += 1;
    if (outcome.ok && outcome.value.kind === 'accepted')
      this.#parts.onAccepted?.(outcome.value.stamp, 'keys' in action ? action.keys : [action.key], operation);
    for (const event of events) recorder.history(event);
    this.#end();
  }

  #writeEvent(key: string, operation: KvOperation, begin: number, outcome: Outcome<WriteReply>): WriteEvent {
    const carried = carriedBy(operation, this.#parts.clock);
    const head = {
      type: 'write',
      client: this.host.name,
      key,
      clientTime: this.#clientTime,
      begin,
      ...carried,
    } as const;
    const answered = this.#answered(outcome);
    const repeated = this.#isRepeated || this.#isDoubled ? { repeated: true as const } : {};
    if (outcome.ok && outcome.value.kind === 'accepted') {
      return { outcome: 'accepted', stamp: stampOf(outcome.value.stamp), ...head, ...answered, ...repeated };
    }
    return this.#isUncertain || this.#isDoubled
      ? { outcome: 'unknown', code: 'ERR_DEP', ...head, ...answered, ...repeated }
      : { outcome: outcome.ok ? 'missing' : 'failed', ...head, ...answered, ...repeated };
  }

  /** Reads one key, or several from one state. */
  #read(keys: readonly string[], isTogether: boolean): void {
    const { recorder } = this.#parts.network;
    const begin = recorder.now;
    const done = (outcome: Outcome<ReadReply<Uint8Array> | ReadManyReply<Uint8Array>>): void => {
      const answered = this.#answered(outcome);
      const reply = outcome.ok ? outcome.value : null;
      const claims = claimsOf(reply);
      if (isTogether) this.#together += 1;
      const together = isTogether ? { together: this.#together } : {};
      const events = keys.map((key, i): ReadEvent => {
        const shown = endOf(reply, i);
        return { type: 'read', client: this.host.name, key, begin, ...together, ...answered, ...claims, ...shown };
      });
      recorder.operations[(events[0] as ReadEvent).outcome] += 1;
      for (const event of events) recorder.history(event);
      this.#end();
    };
    if (isTogether) return this.#client.readMany(keys, done);
    this.refusal = null;
    this.#client.read(keys[0] as string, done);
  }

  /**
   * True if the network duplicated a request of the operation. The duplicate may be accepted after the original was
   * refused.
   */
  get #isDoubled(): boolean {
    return this.host.copies > this.#copiesBefore;
  }

  #answered(outcome: Outcome<unknown>): { end: number; replica: string | null; code?: string } {
    const { recorder } = this.#parts.network;
    const answered = { end: recorder.now, replica: this.#answeredBy?.id ?? null };
    if (outcome.ok) return answered;
    const { code, message } = outcome.error;
    recorder.code(code);
    this.refusal = code;
    if (!EXPECTED.has(code) && !mayBeAccepted(code))
      recorder.failed(`client ${this.host.name} was told ${code}: ${message}`);
    return { code, ...answered };
  }

  /**
   * Checks that a write which may have been accepted is not retried after the retry window, when replicas may have
   * forgotten it.
   */
  #checkWindow(): void {
    const { network, clock, retryWindowMs } = this.#parts;
    const { recorder } = network;
    this.#sentAt ??= recorder.now;
    const sinceMs = recorder.now - this.#sentAt;
    if (clock === 'logical' || !this.#isUncertain || sinceMs < retryWindowMs) return;
    recorder.failed(`client ${this.host.name} sent a write again after ${sinceMs} ms, beyond the retry window`);
  }

  /** Opens a connection to the machine that records its answers. */
  #listening(machine: SimMachine): ClientConnection<KvOperation, Uint8Array> {
    const connection = this.host.connect(machine.host.address);
    const note = <T>(done: Done<T>): Done<T> => {
      return (outcome) => {
        if (outcome.ok) this.#answeredBy = machine;
        else if (mayBeAccepted(outcome.error.code) && !isUnsent(outcome.error)) this.#isUncertain = true;
        done(outcome);
      };
    };
    return {
      write: (request: Submission<KvOperation>, timeoutMs, done: Done<WriteReply>) => {
        this.#clientTime = request.clientTime;
        this.#isRepeated ||= this.#isUncertain;
        this.#checkWindow();
        connection.write(request, timeoutMs, note(done));
      },
      read: (request: ReadRequest, timeoutMs, done: Done<ReadReply<Uint8Array>>) => {
        connection.read(request, timeoutMs, note(done));
      },
      readMany: (request: ReadManyRequest, timeoutMs, done: Done<ReadManyReply<Uint8Array>>) => {
        connection.readMany(request, timeoutMs, note(done));
      },
      close: () => connection.close(),
    };
  }
}

/** Returns the claims that the machine added to its answer, in the form of a history. */
function claimsOf(reply: object | null): Pick<ReadEvent, 'seen' | 'asOf'> {
  if (reply === null || !('seen' in reply && 'asOf' in reply)) return {};
  const { seen, asOf } = reply as Claims;
  return seen === null ? { asOf } : { seen, asOf };
}

/** Returns the outcome of a read for its key at index `place`. A `reply` of null means that there was none. */
function endOf(reply: ReadReply<Uint8Array> | ReadManyReply<Uint8Array> | null, place = 0) {
  switch (reply?.kind) {
    case undefined:
      return { outcome: 'failed' } as const;
    case 'missing':
      return { outcome: 'missing' } as const;
    case 'absent':
      return absentOf(reply);
    case 'found':
      return foundOf(reply);
    case 'values': {
      const found = reply.values[place] ?? null;
      return found === null ? absentOf(reply) : foundOf(found);
    }
  }
}

function foundOf({ value, stamp, expires }: FoundValue<Uint8Array>) {
  const found = { outcome: 'found', value: shownOf(value), stamp: stampOf(stamp) } as const;
  return expires === undefined ? found : { expires, ...found };
}

function absentOf({ expired }: { readonly expired?: number }) {
  return expired === undefined ? ({ outcome: 'absent' } as const) : ({ outcome: 'absent', expires: expired } as const);
}

function putOf(action: { readonly value: string; readonly ttlMs?: number }): KvOperation {
  const value = bytesOf(action.value);
  return action.ttlMs === undefined ? { kind: 'put', value } : { kind: 'put', value, ttlMs: action.ttlMs };
}

function operationOf(action: WriteAction): KvOperation {
  switch (action.kind) {
    case 'put':
    case 'putFor':
      return putOf(action);
    case 'putIfAbsent':
      return { kind: action.kind, value: bytesOf(action.value) };
    case 'putIfAbsentFor':
      return { kind: 'putIfAbsent', value: bytesOf(action.value), ttlMs: action.ttlMs };
    case 'delete':
      return { kind: 'delete' };
    case 'increment':
      return { kind: 'increment', by: action.by };
    case 'append':
      return { kind: 'append', bytes: bytesOf(action.value) };
    case 'setAdd':
    case 'setRemove':
      return { kind: action.kind, member: action.member };
    case 'merge': {
      const { procedure, expects, value } = action;
      const expected = expects === 'anything' ? null : expects === 'absent' ? expects : bytesOf(expects.slice(1));
      return { kind: 'merge', procedure, expects: expected, value: bytesOf(value) };
    }
    case 'mergeReading': {
      const { procedure, others: reads, value } = action;
      return { kind: 'merge', procedure, expects: null, value: bytesOf(value), reads };
    }
  }
}
