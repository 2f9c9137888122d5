import { createServer, type Server, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import type { Address } from '../base/address.js';
import { type BaristaError, messageOf } from '../base/errors.js';
import type { Log } from '../base/log.js';
import type { Principal } from '../base/principal.js';
import type { GateState } from '../failover/term.js';
import type { SecureDialer } from '../rpc/secure-dialer.js';
import { listenAt } from '../rpc/server.js';
import { OWN_ROLE } from './control-connection.js';
import { type Access, Entrance, refuse } from './entrance.js';
import { type Opening, readByte, readOpening } from './first-message.js';
import { Gate, type Pass } from './gate.js';
import { type First, type MemberRequest, writeError, writeStartup } from './messages.js';
import { pump } from './pump.js';
import { Session } from './session.js';
import { join, type Primary, reach, reachSocket, YES } from './way-to-primary.js';

/** How long a client waits for a primary. Most changes of it take a second or two. */
const WAIT_MS_MAX = 15_000;
const TRY_AGAIN_MS = 30;
/** The most connections of clients and members at a time. PostgreSQL has a limit of its own, max_connections. */
const CONNECTIONS_MAX = 5_000;

/** An option of a connection for Barista, as in `options=-cbarista.read=here`. */
const OPTION = /(?:^|\s)-(?:c\s*|-)barista\.(\S*)/;

/** The PostgreSQL of this member, as its door sees it. */
export interface Inside {
  /** True once the replica is a member of its group. */
  readonly isMember: boolean;
  /** True while the member takes no part in its group, since its disk fails. */
  readonly hasDiskFault: boolean;
  readonly socket: string;
  readonly epoch: number;
  /** Whether the primary is here, and may answer clients. */
  readonly gate: GateState;
  /** True if the primary is here, and takes standbys. */
  readonly isPrimary: boolean;
  /** True if the member may be read as it is. */
  readonly isReadable: boolean;
  /** The primary at another member. */
  readonly primary: Primary | null;
}

/** How connections are secured; absent: they are not. */
export interface DoorSecurity {
  readonly secure?: SecureDialer | undefined;
  readonly access?: Access | undefined;
}

/** A connection with PostgreSQL, and what lets pass what that says; absent: all passes. */
interface Reached {
  readonly socket: Socket;
  readonly pass?: Pass;
}

/**
 * The port that speaks PostgreSQL's protocol. It brings each client to the primary, wherever that is, and takes what other
 * members bring.
 */
export class Door {
  readonly #inside: Inside;
  readonly #secure: SecureDialer | undefined;
  /** Null if the server has no certificates. */
  readonly #entrance: Entrance | null;
  readonly #log: Log;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  /** The connections of clients to the primary, at this member or another. */
  readonly #sessions = new Set<Socket>();
  readonly #gate: Gate;

  constructor(inside: Inside, { secure, access }: DoorSecurity, log: Log) {
    this.#inside = inside;
    this.#secure = secure;
    this.#entrance = access === undefined ? null : new Entrance(access, log);
    this.#log = log;
    this.#gate = new Gate(() => inside.gate);
    this.#server = createServer({ noDelay: true }, (socket) => this.#accept(socket));
  }

  async listen(at: Address): Promise<Address> {
    const address = await listenAt(this.#server, at);
    this.#server.on('error', (error) => this.#log.warn({}, `a client was not accepted: ${error.message}`));
    return address;
  }

  /** Ends the sessions with the primary. One at another member may never end by itself, as when its machine hangs. */
  endSessions(): void {
    for (const socket of this.#sessions) socket.destroy();
    this.#sessions.clear();
  }

  /** Takes no more clients. The present ones stay. */
  stopListening(): void {
    this.#server.close();
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(socket: Socket): void {
    if (this.#sockets.size >= CONNECTIONS_MAX) {
      socket.on('error', () => undefined).end(writeError('53300', `there are ${CONNECTIONS_MAX} connections already`));
      return;
    }
    this.#sockets.add(socket);
    socket.on('error', () => undefined).on('close', () => this.#sockets.delete(socket));
    this.#serve(socket).catch((thrown) => {
      this.#log.debug?.({ peer: socket.remoteAddress ?? null }, `a client was refused: ${messageOf(thrown)}`);
      if (!socket.destroyed) socket.end(writeError('08P01', messageOf(thrown)));
    });
  }

  async #serve(raw: Socket): Promise<void> {
    const entrance = this.#entrance;
    let socket = raw;
    /** The other side, once a secure connection has told who it is. */
    let principal: Principal | null = null;
    for (;;) {
      const opening = await readOpening(socket);
      if (opening === null) return void socket.destroy();
      const { first } = opening;
      if (first.kind === 'encryption' || first.kind === 'handshake') {
        const isWanted = entrance !== null && principal === null && (first.kind === 'handshake' || first.isTls);
        if (first.kind === 'encryption') socket.write(isWanted ? 'S' : 'N');
        else if (!isWanted) throw new Error('this server speaks no TLS');
        if (!isWanted) continue;
        const secure = await entrance.secure(socket);
        if (secure === null) return;
        ({ socket, principal } = secure);
        socket.on('error', () => undefined);
        continue;
      }
      // Clients ask for this in plain text, also if their session is secure. The request holds a secret.
      if (first.kind === 'cancel') return this.#cancel(socket, opening.bytes);
      const refusal = await this.#refusal(first, principal);
      if (refusal !== null) return void socket.end(writeError('28000', refusal.message, refusal.advice));
      if (first.kind === 'member') return this.#serveMember(socket, first.request);
      return this.#serveClient(socket, first, opening);
    }
  }

  /** Says why the other side may not connect; null if it may. */
  async #refusal(
    first: Extract<First, { kind: 'member' | 'startup' }>,
    principal: Principal | null,
  ): Promise<BaristaError | null> {
    const role = first.kind === 'startup' ? (first.parameters.get('user') ?? '') : null;
    if (role === OWN_ROLE) return refuse(`role "${OWN_ROLE}" is for Barista itself`, 'Connect as user=postgres.');
    if (this.#entrance === null) return null;
    if (principal === null) return refuse('this server takes only secure connections', 'Add sslmode=verify-ca.');
    if (role === null)
      return principal.kind === 'replica' ? null : refuse('only a replica may do that', 'Connect as a client does.');
    return this.#entrance.refusal(principal, role);
  }

  async #serveClient(
    socket: Socket,
    { version, parameters }: Extract<First, { kind: 'startup' }>,
    { bytes }: Opening,
  ): Promise<void> {
    const options = parameters.get('options') ?? '';
    const option = OPTION.exec(options)?.[1];
    const isHere = option === 'read=here';
    if (option !== undefined && !isHere) {
      const text = `connections have no option barista.${option}`;
      return void socket.end(writeError('22023', text, 'Write barista.read=here to read at this member.'));
    }
    // The primary would take changes, and the next one at this member would not.
    const readOnly = new Map(parameters).set('options', `${options} -c default_transaction_read_only=on`);
    const startup = isHere ? writeStartup(version, readOnly) : bytes;
    const until = performance.now() + WAIT_MS_MAX;
    while (!socket.destroyed) {
      const there = isHere ? await this.#reachHere() : await this.#reachPrimary();
      if (there !== null) {
        there.socket.write(startup);
        // PostgreSQL speaks first. If it is lost before, the client can still go to the next primary.
        const first = await readByte(there.socket);
        if (first !== null) {
          there.socket.unshift(Buffer.from([first]));
          new Session(socket, there.socket, { pass: there.pass, isReadOnly: isHere });
          return;
        }
      }
      if (performance.now() > until || this.#inside.hasDiskFault) {
        return void socket.end(this.#noPrimary(isHere));
      }
      await pause(TRY_AGAIN_MS);
    }
  }

  /** Tells a client that has waited in vain what to do. */
  #noPrimary(isHere: boolean): Buffer {
    if (!this.#inside.isMember) {
      const hint = 'Found the group first, or have the replica join it: see `barista group status`.';
      return writeError('57P03', 'this replica is no member of a group yet', hint);
    }
    if (this.#inside.hasDiskFault) {
      const hint = 'Connect to another member: `barista group status` names them.';
      return writeError('57P03', 'this member takes no part in its group, since its disk fails', hint);
    }
    const text = isHere ? 'this member does not follow the primary yet' : 'no member leads PostgreSQL';
    return writeError('57P03', text, 'A majority of the members must run: see `barista group status`.');
  }

  async #reachHere(): Promise<Reached | null> {
    const socket = this.#inside.isReadable ? await reachSocket(this.#inside.socket) : null;
    return socket && { socket };
  }

  async #reachPrimary(): Promise<Reached | null> {
    const { gate, primary } = this.#inside;
    if (gate === 'open') {
      const socket = await this.#openSession();
      return socket && { socket, pass: this.#gate.pass };
    }
    // Another member holds back itself what must not be known yet.
    const socket = primary === null ? null : await reach(primary, 'session', this.#secure);
    if (socket === null || primary?.epoch !== this.#inside.epoch) {
      socket?.destroy();
      return null;
    }
    return { socket: this.#registered(socket) };
  }

  /** Connects to the primary at this member, for as long as it leads. */
  async #openSession(): Promise<Socket | null> {
    const there = this.#inside.gate === 'open' ? await reachSocket(this.#inside.socket) : null;
    // The member may have lost the lead meanwhile.
    if (there === null || this.#inside.gate !== 'open') {
      there?.destroy();
      return null;
    }
    return this.#registered(there);
  }

  #registered(session: Socket): Socket {
    this.#sessions.add(session);
    return session.on('close', () => this.#sessions.delete(session));
  }

  async #serveMember(socket: Socket, { wants, epoch }: MemberRequest): Promise<void> {
    const inside = this.#inside;
    const isAtPrimary = epoch === inside.epoch && inside.isPrimary;
    const there = isAtPrimary ? await (wants === 'wal' ? reachSocket(inside.socket) : this.#openSession()) : null;
    if (there === null) return void socket.end('N');
    socket.write(Buffer.from([YES]));
    if (wants === 'wal') return join(socket, there);
    pump(socket, there);
    pump(there, socket, { pass: this.#gate.pass });
  }

  /** Brings a cancel request to where its session may be. PostgreSQL ignores those of others. */
  async #cancel(socket: Socket, bytes: Buffer): Promise<void> {
    const places = await Promise.all([this.#reachHere(), this.#reachPrimary()]);
    for (const place of places) place?.socket.on('error', () => undefined).end(bytes);
    // A client goes on once the connection has ended, and expects the request to have arrived by then.
    await Promise.all(
      places.map((place) => place && new Promise((resolve) => place.socket.once('close', resolve).resume())),
    );
    socket.end();
  }
}
