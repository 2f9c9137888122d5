import { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import { type CachedClient, Evictions } from './evictions.js';
import {
  type ClientCommand,
  decodeCommand,
  GROUP_VERSION,
  readChanged,
  readList,
  readNode,
  type Space,
  writeChanged,
  writeNode,
} from './group-codec.js';
import { type Changed, type Node, type NodeEvent, Nodes, type ReadableNodes } from './nodes.js';
import { NO_OWNER, type OwnedClient, restoreOwners, writeOwners } from './owners.js';
import { ResultCache } from './result-cache.js';
import { CACHED_BYTES_MAX, SqlState } from './sql-state.js';

/** The most cached results per client, which is also the most commands that a client has in flight. */
const ANSWERS_MAX = 1_024;

/** The limits are part of the state machine, so all members must have the same. */
export interface StateLimits {
  /** The most clients with cached results. The least recently active one is evicted first. */
  readonly clientsMax: number;
  /** The most bytes of cached SQL results. */
  readonly sqlBytesMax: number;
  /** The most nodes of the tree, and the most keys. This limit and the following ones apply from version 2 on. */
  readonly nodesMax: number;
  readonly sessionsMax: number;
  /** The most bytes of cached results. Beyond it those of the least recently active clients are evicted. */
  readonly answerBytesMax: number;
}

const STATE_LIMITS: StateLimits = {
  clientsMax: 100_000,
  sqlBytesMax: CACHED_BYTES_MAX,
  nodesMax: 2_000_000,
  sessionsMax: 65_536,
  answerBytesMax: 64 * 1024 * 1024,
};

/** The estimated memory of a result, and of each path in it, without the text. */
const ANSWER_BYTES = 64;
/** The most keys that one entry expires. */
const EXPIRED_MAX = 1_000;
/** The longest session timeout that the wire carries, in milliseconds. */
const TIMEOUT_MS_MAX = 0x7fff_ffff;
/** Starts a snapshot of version 2 or later. It is not a valid number, so a member of version 1 cannot misread it. */
const SNAPSHOT_MARK = new Uint8Array(8).fill(0xff);

/** The result of a command, with the index of the log entry that executed it. */
export interface Answer {
  readonly index: number;
  readonly result: Changed;
  /**
   * True if the leader has refused the command's `since`, and the member that replies has made no other attempt. The
   * result is then `forgotten`, and `index` is the leader's.
   */
  readonly isStale?: true;
}

/** A node that changed, and the log entry that changed it. */
export interface IndexedEvent extends NodeEvent {
  readonly space: Space;
  readonly index: number;
}

interface Client extends CachedClient, OwnedClient {
  /** Results that the client may not have received yet. */
  readonly answers: ResultCache<Answer>;
  /** The results up to this client time have been evicted. */
  answered: number;
}

export interface OpenSession {
  readonly timeoutMs: number;
  /** The index of the entry that opened it, or last changed its timeout. */
  readonly opened: number;
}

/** The most nodes that are encoded in one step of a snapshot. */
const NODES_PER_STEP = 2_000;

const DONE: Changed = { kind: 'changed', nodes: [] };
export const FORGOTTEN: Changed = { kind: 'fault', fault: 'forgotten', at: 0, version: 0 };
const FULL: Changed = { kind: 'fault', fault: 'full', at: 0, version: 0 };

/**
 * The replicated state machine of a group: the tree, the keys, the sessions, and the results cached for retries. Only
 * log entries change it, so it is identical on all members.
 */
export class GroupState {
  #spaces: Readonly<Record<Space, Nodes>> = { tree: new Nodes(true), keys: new Nodes(false) };
  /** Least recently active first. */
  #clients = new Map<string, Client>();
  /** The most recently active client. */
  #lastClient = '';
  /** The open sessions, by client. */
  #sessions = new Map<string, OpenSession>();
  /** Change it only by `apply`. */
  readonly sql: SqlState;
  readonly #evictions = new Evictions();
  readonly #limits: StateLimits;
  readonly #onSession: (client: string) => void;
  #version = 1;
  #clock = 0;
  #answerBytes = 0;

  /** `onSession` is called after an entry has opened or closed the session of a client. */
  constructor(onSession: (client: string) => void = () => undefined, limits: Partial<StateLimits> = {}) {
    this.#onSession = onSession;
    this.#limits = { ...STATE_LIMITS, ...limits };
    this.sql = new SqlState(this.#limits.sqlBytesMax);
  }

  /** The version of the rules and of the snapshot format. The first command of version 2 raises it for good. */
  get version(): number {
    return this.#version;
  }

  /** The group clock in milliseconds: the latest timestamp that a leader has logged. */
  get clock(): number {
    return this.#clock;
  }

  /** True if the state has reached a limit that version 1 does not enforce. */
  get needsUpgrade(): boolean {
    const { nodesMax, sessionsMax, answerBytesMax } = this.#limits;
    const nodes = Math.max(this.#spaces.tree.size, this.#spaces.keys.size);
    const isAtLimit = nodes >= nodesMax || this.#sessions.size >= sessionsMax || this.#answerBytes > answerBytesMax;
    return this.#version === 1 && isAtLimit;
  }

  /** The size of the names and values of both spaces. */
  get nodeBytes(): number {
    return this.#spaces.tree.bytes + this.#spaces.keys.bytes;
  }

  /** The nodes of a space. Change them only through `apply`. */
  nodes(space: Space): ReadableNodes {
    return this.#spaces[space];
  }

  hasSession(client: string): boolean {
    return this.#sessions.has(client);
  }

  /** The open sessions, by client. */
  sessions(): ReadonlyMap<string, OpenSession> {
    return this.#sessions;
  }

  /** The number of clients without a session that the cache holds before it evicts one. */
  get clientRoom(): number {
    return this.#limits.clientsMax - this.#sessions.size;
  }

  /** The result that `apply` would return for a duplicate of a command; null if it would execute the command. */
  answerTo(client: string, clientTime: number, index: number): Answer | null {
    const known = this.#clients.get(client);
    if (known === undefined) return null;
    return known.answers.get(clientTime) ?? (clientTime <= known.answered ? { index, result: FORGOTTEN } : null);
  }

  /** The user to whom a client's results belong; undefined if the client is not in the cache. */
  ownerOf(client: string): string | undefined {
    return this.#clients.get(client)?.owner;
  }

  /** True if a command without an answer may have been executed after the entry `since`. */
  mayHaveForgotten(client: string, since: number): boolean {
    return this.#evictions.mayHaveForgotten(this.#clients.get(client), since);
  }

  /** Executes a command. A duplicate is not executed, and gets the original result. Never throws. */
  apply(index: number, bytes: Uint8Array): Answer & { readonly events: readonly IndexedEvent[] } {
    const command = tryDecode(bytes);
    // Every member skips a malformed entry. Throwing would crash each of them, again at every restart.
    if (command === null) return { index, result: FORGOTTEN, events: [] };
    const { client, clientTime, answered, action } = command;
    if ('now' in action) this.#advance(action.now);
    if (action.kind === 'expire') {
      const expired = this.#spaces.keys.expire(this.#clock, EXPIRED_MAX);
      return { index, result: DONE, events: indexed(expired, 'keys', index) };
    }
    if (action.kind === 'end') {
      // A leader names the entry that opened the expired session, because the client may have reopened it since.
      const isOther = clientTime === 0 && answered > 0 && this.#sessions.get(client)?.opened !== answered;
      return { index, result: DONE, events: isOther ? [] : this.#closeSession(client, index) };
    }
    const known = this.#touchClient(client);
    known.owner ||= command.user ?? NO_OWNER;
    known.answers.forgetBelow(answered, this.#release);
    known.answered = Math.max(known.answered, answered - 1);
    const before = known.answers.get(clientTime);
    if (before !== undefined) return { ...before, events: [] };
    if (clientTime <= known.answered) return { index, result: FORGOTTEN, events: [] };
    const { result, events } = this.#execute(command, index);
    known.executed = index;
    known.answers.add(clientTime, { index, result });
    this.#answerBytes += bytesOf(result);
    if (known.answers.size > ANSWERS_MAX) this.#forgetFirst(known);
    if (this.#version > 1 && this.#answerBytes > this.#limits.answerBytesMax) this.#trimAnswers();
    return { index, result, events };
  }

  /** The whole state as bytes. States that came from the same log give equal bytes. */
  snapshot(): Uint8Array {
    const encoding = this.encode();
    for (;;) {
      const { done, value } = encoding.next();
      if (done === true) return value;
    }
  }

  /** Encodes the state as it is at this call, in steps of about a millisecond: commands may be applied between them. */
  encode(): Generator<void, Uint8Array, void> {
    const spaces = Object.values(this.#spaces).map((nodes) => nodes.all());
    const clients = new ByteWriter();
    this.#writeClients(clients);
    this.sql.write(clients);
    this.#evictions.write(clients, this.#clients.values());
    this.sql.writeEvictions(clients);
    writeOwners(clients, [...this.#clients.values(), ...this.sql.clients()]);
    return encodeAll(spaces, clients.take(), this.#version, this.#clock);
  }

  #writeClients(writer: ByteWriter): void {
    writer.number(this.#clients.size);
    for (const [name, { answers, answered }] of this.#clients) {
      const session = this.#sessions.get(name);
      writer.text(name);
      writer.number(session === undefined ? 0 : session.timeoutMs + 1);
      if (session !== undefined) writer.number(session.opened);
      writer.number(answered);
      writer.number(answers.size);
      for (const [clientTime, { index, result }] of answers.entries()) {
        writer.number(clientTime);
        writer.number(index);
        writeChanged(writer, result);
      }
    }
  }

  /** `index` is that of the snapshot's last entry. Only a snapshot of release 0.3.0 or earlier needs it. */
  restore(bytes: Uint8Array, index = 0): void {
    const isMarked = SNAPSHOT_MARK.every((byte, at) => bytes[at] === byte);
    const reader = new ByteReader(bytes.subarray(isMarked ? SNAPSHOT_MARK.length : 0));
    const version = isMarked ? reader.number() : 1;
    if (version > GROUP_VERSION) throw new RangeError(`a snapshot of group version ${version}: upgrade this member`);
    this.#clock = isMarked ? reader.number() : 0;
    const read = (isTree: boolean): Nodes =>
      new Nodes(
        isTree,
        readList(reader, () => readNode(reader, version)),
      );
    this.#spaces = { tree: read(true), keys: read(false) };
    this.#setVersion(version);
    this.#answerBytes = 0;
    this.#sessions = new Map();
    this.#lastClient = '';
    this.#clients = new Map(
      readList(reader, () => {
        const [name, timeout] = [reader.uncachedText(), reader.number()];
        if (timeout > 0) this.#sessions.set(name, { timeoutMs: timeout - 1, opened: reader.number() });
        const answered = reader.number();
        const answers = new ResultCache<Answer>();
        for (let left = reader.number(); left > 0; left--) {
          const [clientTime, index] = [reader.number(), reader.number()];
          const result = readChanged(reader);
          answers.add(clientTime, { index, result });
          this.#answerBytes += bytesOf(result);
        }
        return [name, { answered, answers, executed: 0, forgotten: 0, owner: NO_OWNER }] as const;
      }),
    );
    this.sql.restore(reader);
    this.#evictions.restore(reader, this.#clients.values(), index, this.#clients.size >= this.#limits.clientsMax);
    this.sql.restoreEvictions(reader, index);
    restoreOwners(reader, [...this.#clients.values(), ...this.sql.clients()]);
  }

  #execute(
    { client, action }: ClientCommand,
    index: number,
  ): { readonly result: Changed; readonly events: readonly IndexedEvent[] } {
    if (action.kind !== 'change') {
      return { result: action.kind === 'open' ? this.#open(client, action.timeoutMs, index) : DONE, events: [] };
    }
    const { space, changes } = action;
    const session = this.hasSession(client) ? client : null;
    const { result, events } = this.#spaces[space].change(changes, session, index, this.#clock);
    return { result, events: indexed(events, space, index) };
  }

  #open(client: string, timeoutMs: number, index: number): Changed {
    if (this.#version > 1 && this.#sessions.size >= this.#limits.sessionsMax && !this.hasSession(client)) return FULL;
    this.#sessions.set(client, { timeoutMs: Math.min(timeoutMs, TIMEOUT_MS_MAX), opened: index });
    this.#onSession(client);
    return DONE;
  }

  #closeSession(client: string, index: number): readonly IndexedEvent[] {
    if (this.#sessions.delete(client)) this.#onSession(client);
    return indexed(this.#spaces.tree.end(client), 'tree', index);
  }

  #advance(now: number): void {
    this.#clock = Math.max(this.#clock, now);
    if (this.#version === 1) this.#setVersion(2);
  }

  #setVersion(version: number): void {
    this.#version = version;
    const countMax = version === 1 ? Number.POSITIVE_INFINITY : this.#limits.nodesMax;
    for (const nodes of Object.values(this.#spaces)) nodes.countMax = countMax;
  }

  readonly #release = ({ result }: Answer): void => {
    this.#answerBytes -= bytesOf(result);
  };

  /** Evicts a client's oldest result. A retry of that command then fails with `forgotten`, and is not applied again. */
  #forgetFirst(client: Client): void {
    const { clientTime, answer } = client.answers.forgetFirst();
    client.answered = Math.max(client.answered, clientTime);
    this.#release(answer);
  }

  /** Frees a quarter of the limit, so that the scan of the clients is rare. */
  #trimAnswers(): void {
    const target = 0.75 * this.#limits.answerBytesMax;
    for (const client of this.#clients.values()) {
      while (client.answers.size > 0 && this.#answerBytes > target) this.#forgetFirst(client);
      if (this.#answerBytes <= target) return;
    }
  }

  #touchClient(name: string): Client {
    const known = this.#clients.get(name);
    if (known !== undefined && name === this.#lastClient) return known;
    this.#lastClient = name;
    const client = known ?? {
      answers: new ResultCache<Answer>(),
      answered: 0,
      owner: NO_OWNER,
      ...this.#evictions.admit(),
    };
    this.#clients.delete(name);
    this.#clients.set(name, client);
    if (this.#clients.size <= this.#limits.clientsMax) return client;
    for (const [other, evicted] of this.#clients) {
      if (this.#sessions.has(other) || other === name) continue;
      for (const [, answer] of evicted.answers.entries()) this.#release(answer);
      this.#evictions.evict(evicted);
      this.#clients.delete(other);
      break;
    }
    return client;
  }
}

function tryDecode(bytes: Uint8Array): ClientCommand | null {
  try {
    const command = decodeCommand(bytes);
    return command.client === '' ? null : command;
  } catch {
    return null;
  }
}

function indexed(events: readonly NodeEvent[], space: Space, index: number): readonly IndexedEvent[] {
  return events.map(({ path, version }) => ({ path, version, space, index }));
}

function bytesOf(result: Changed): number {
  let bytes = ANSWER_BYTES;
  if (result.kind === 'changed') for (const { path } of result.nodes) bytes += ANSWER_BYTES + path.length;
  return bytes;
}

/** The nodes of a space, as parallel arrays. */
interface AllNodes {
  readonly paths: readonly string[];
  readonly nodes: readonly Node[];
}

function* encodeAll(
  spaces: readonly AllNodes[],
  clients: Uint8Array,
  version: number,
  clock: number,
): Generator<void, Uint8Array, void> {
  const writer = new ByteWriter();
  if (version > 1) {
    writer.raw(SNAPSHOT_MARK);
    writer.number(version);
    writer.number(clock);
  }
  for (const { paths, nodes } of spaces) {
    writer.number(paths.length);
    for (const [at, path] of paths.entries()) {
      writeNode(writer, path, nodes[at] as Node, version);
      if (at % NODES_PER_STEP === NODES_PER_STEP - 1) yield;
    }
  }
  writer.raw(clients);
  return writer.cut();
}
