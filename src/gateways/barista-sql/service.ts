import { randomUUID } from 'node:crypto';
import { type Address, parseAddress } from '../../base/address.js';
import { DialedSocket } from '../../net/dialed-socket.js';
import {
  type Call,
  type Connection,
  type ConnectionParams,
  type Content,
  connectionContent,
  errorContent,
  readReply,
  type SessionCall,
  versionContent,
  writeCall,
} from './calls.js';
import { type Login, NO_PASSWORD } from './connection.js';
import { DatabaseError, toDatabaseError } from './database-error.js';
import { MessageSplitter } from './message-splitter.js';
import { type Arrival, RemoteTransactionError, Session, type SessionContext } from './session.js';

/** The maximum number of sessions whose passwords a member keeps. The least recently used is evicted. */
const SESSIONS_MAX = 10_000;
/** The maximum number of PostgreSQL connections that a member keeps for idle clients. */
const IDLE_CONNECTIONS_MAX = 8;
/** The connect and reply timeouts for calls forwarded to another member. */
const CONNECT_MS_MAX = 3_000;
const REPLY_MS_MAX = 90_000;

/** The id prefix by which every member recognizes clients of the draft version of the service. */
const DRAFT = 'draft-';
const DEFAULT_USER = 'postgres';
const SEQ = /^[+-]?\d{1,19}$/;

export interface ServiceOptions extends Omit<SessionContext, 'self'> {
  /** Returns the address at which other members reach this service. */
  reachedAt(): Promise<string>;
}

/** Serves Barista SQL calls on one member. */
export class BaristaSql {
  readonly #reachedAt: () => Promise<string>;
  /** Shared by all sessions. The address is known once the member has joined a group. */
  readonly #context: SessionContext & { self: string };
  /** Keyed by client id, user and database; least recently used first. */
  readonly #sessions = new Map<string, Session>();
  /** The sessions that may have a connection, least recently used first. */
  readonly #connected = new Set<Session>();

  constructor({ reachedAt, ...context }: ServiceOptions) {
    this.#reachedAt = reachedAt;
    this.#context = { ...context, self: '' };
  }

  close(): void {
    for (const session of this.#connected) session.release();
  }

  /** Never rejects: errors are encoded as replies. `isRemote`: the caller is on a machine that needs a password. */
  async answer(call: Call, isRemote: boolean): Promise<Content> {
    const receivedAt = performance.now();
    if (call.name === 'get_version') return versionContent();
    try {
      this.#context.self = await this.#reachedAt();
      switch (call.name) {
        case 'connect':
          return await this.#open({ ...call.params, client_id: `${DRAFT}${randomUUID()}` }, receivedAt, isRemote);
        case 'open_connection':
          return await this.#open({ client_id: randomUUID(), ...call.params }, receivedAt, isRemote);
        default:
          return await this.#call(call, receivedAt, isRemote);
      }
    } catch (thrown) {
      return errorContent(toDatabaseError(thrown));
    }
  }

  async #open(
    params: ConnectionParams & { readonly client_id: string },
    receivedAt: number,
    isRemote: boolean,
  ): Promise<Content> {
    const { client_id, password = null, user, database } = params;
    checkText(password ?? '');
    const login = { ...this.#loginOf({ ...params, user: user ?? DEFAULT_USER }), password, isRemote };
    const name = nameOf(client_id, login);
    const known = this.#sessions.get(name);
    const isSame = known?.login.password === password && known.login.isRemote === isRemote;
    const session = isSame ? known : this.#begin(client_id, login);
    // A concurrent duplicate of this call must find the same session. A different password must be verified first.
    if (known === undefined) this.#remember(name, session);
    try {
      await this.#serialize(session, () => this.#openSession(session, { seq: seqOf(params), receivedAt, gone: null }));
    } catch (thrown) {
      if (known === undefined) this.#sessions.delete(name);
      throw thrown;
    }
    if (session !== known) known?.release();
    this.#remember(name, session);
    return connectionContent({
      client_id,
      ...(user === undefined ? {} : { user }),
      ...(database === undefined ? {} : { database }),
    });
  }

  /** Opens a session. If another member owns its transaction, rolls that back first. */
  async #openSession(session: Session, arrival: Arrival): Promise<void> {
    try {
      await session.open(arrival);
    } catch (thrown) {
      if (!(thrown instanceof RemoteTransactionError)) throw thrown;
      const { user, database } = session.login;
      const connection = { client_id: session.id, user, database };
      await forwardToMember(thrown.member, { name: 'rollback_txn', connection, query: '', parameters: [] });
      await session.open({ ...arrival, gone: thrown.member });
    }
  }

  async #call(call: SessionCall, receivedAt: number, isRemote: boolean): Promise<Content> {
    const { client_id } = call.connection;
    if (client_id === undefined) throw new DatabaseError('08003', 'the call names no client', 'Set client_id.');
    const login = this.#loginOf(call.connection);
    const name = nameOf(client_id, login);
    checkText(call.query);
    const session = this.#sessions.get(name) ?? this.#begin(client_id, login);
    // Nobody has checked the password of a session that is new, or was opened from this machine.
    if (isRemote && !session.login.isRemote) throw NO_PASSWORD;
    // Draft clients pass the same connection struct to every call.
    const seq = client_id.startsWith(DRAFT) ? null : seqOf(call.connection);
    const arrival = { seq, receivedAt, gone: null };
    this.#remember(name, session);
    return this.#serialize(session, async () => {
      try {
        return await session.call(call, arrival);
      } catch (thrown) {
        if (!(thrown instanceof RemoteTransactionError)) throw thrown;
        const { member } = thrown;
        return (await forwardToMember(member, call)) ?? session.call(call, { ...arrival, gone: member });
      }
    });
  }

  #begin(id: string, login: Login): Session {
    return new Session(id, login, id.startsWith(DRAFT) ? 'struct' : 'binary', this.#context);
  }

  /** Fills in omitted fields from the client's existing session, or else with the defaults of PostgreSQL's clients. */
  #loginOf({ client_id, user, database }: Connection): Login {
    for (const text of [client_id, user, database]) checkText(text ?? '');
    const isNamed = user !== undefined && database !== undefined;
    const fits = ({ id, login }: Session): boolean => id === client_id && login.user === (user ?? login.user);
    const logins = isNamed ? [] : [...this.#sessions.values()].filter(fits).map(({ login }) => login);
    const [known] = logins;
    if (logins.some((login) => login.user !== known?.user))
      throw new DatabaseError('08003', 'several users have this client_id', 'Set user, or choose another client_id.');
    const name = user ?? known?.user ?? DEFAULT_USER;
    return { user: name, database: database ?? known?.database ?? name, password: null, isRemote: false };
  }

  #remember(name: string, session: Session): void {
    this.#sessions.delete(name);
    this.#sessions.set(name, session);
    for (const [other, { isBusy }] of this.#sessions) {
      if (this.#sessions.size <= SESSIONS_MAX) return;
      if (!isBusy) this.#sessions.delete(other);
    }
  }

  async #serialize<Result>(session: Session, work: () => Promise<Result>): Promise<Result> {
    this.#connected.delete(session);
    this.#connected.add(session);
    try {
      return await session.serialize(work);
    } finally {
      for (const other of this.#connected) {
        if (this.#connected.size <= IDLE_CONNECTIONS_MAX) break;
        if (other.isBusy) continue;
        other.release();
        this.#connected.delete(other);
      }
    }
  }
}

function nameOf(id: string, { user, database }: Login): string {
  return JSON.stringify([id, user, database]);
}

/** Returns null if the call has no sequence number, and so is not protected from executing twice. */
function seqOf({ seq_id = '' }: Connection): bigint | null {
  const seq = SEQ.test(seq_id) ? BigInt(seq_id) : null;
  return seq !== null && BigInt.asIntN(64, seq) === seq ? seq : null;
}

/** PostgreSQL strings are NUL-terminated. */
function checkText(text: string): void {
  if (text.includes('\0')) throw new DatabaseError('22021', 'text with a zero byte, which PostgreSQL does not take');
}

/** Forwards a call to another member. Resolves to null if that member does not reply. */
async function forwardToMember(member: string, call: SessionCall): Promise<Content | null> {
  const socket = DialedSocket.to(parseAddress(member) as Address);
  const splitter = new MessageSplitter(Number.MAX_SAFE_INTEGER);
  let timer = setTimeout(() => socket.destroy(), CONNECT_MS_MAX);
  socket.once('connect', () => {
    clearTimeout(timer);
    timer = setTimeout(() => socket.destroy(), REPLY_MS_MAX);
  });
  try {
    socket.write(writeCall(call));
    for await (const chunk of socket) {
      for (const { bytes } of splitter.split(chunk as Buffer)) return readReply(bytes);
    }
  } catch {
    // The member is unreachable.
  } finally {
    clearTimeout(timer);
    socket.destroy();
  }
  return null;
}
