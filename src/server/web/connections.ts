import type { IncomingMessage } from 'node:http';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { Channel } from '../../device/protocol/messages.js';
import type { DeviceConnection } from '../../device/service/connection.js';
import { malformed } from '../../device/service/parse.js';
import type { DeviceService } from '../../device/service/service.js';
import type { Rewind } from '../../kv/core/reads/claimed-state.js';
import { ConnectionTable, type TableEntry } from '../../net/connection-table.js';
import type { RequestHeaders } from './api.js';
import type { Authenticate } from './authentication.js';
import type { WebGrant } from './http.js';
import { DEVICES_BYTES_MAX, PENDING_AGE_MS, PENDING_BYTES_MAX, PENDING_MAX, UNSENT_BYTES_MAX } from './limits.js';

/** A WebSocket, or a sequence of polls. */
export interface Transport extends Channel {
  /** Drops the connection and its buffers at once. */
  destroy(): void;
}

/**
 * Limits the number and the memory of an endpoint's device connections. Those that are not authenticated have limits of
 * their own, so that they cannot displace the others.
 */
export class Connections {
  readonly service: DeviceService<WebGrant>;
  readonly authenticate: Authenticate;
  readonly rewindFor: (request: IncomingMessage | null) => Rewind;
  readonly pending = new ConnectionTable<Connection>({
    connectionsMax: PENDING_MAX,
    heldBytesMax: PENDING_BYTES_MAX,
    idleMsMin: PENDING_AGE_MS,
  });
  readonly admitted: ConnectionTable<Connection>;
  /** True while the server is closing or closed. */
  isClosed = false;
  readonly #devicesMax: number;
  /** The admitted connections of each user, oldest first. */
  readonly #byUser = new Map<string, Set<Connection>>();

  constructor(
    service: DeviceService<WebGrant>,
    authenticate: Authenticate,
    devicesMax: number,
    rewindFor: Connections['rewindFor'],
  ) {
    this.rewindFor = rewindFor;
    this.service = service;
    this.authenticate = authenticate;
    this.#devicesMax = devicesMax;
    this.admitted = new ConnectionTable({ connectionsMax: devicesMax, heldBytesMax: DEVICES_BYTES_MAX, idleMsMin: 0 });
  }

  /** Throws ERR_OVERLOADED if there is no room for another connection, and ERR_CLOSED if the endpoint is closed. */
  makeRoom(): void {
    if (this.isClosed) throw new BaristaError('ERR_CLOSED', 'the server is stopping');
    const refusal = this.pending.makeRoom();
    if (refusal !== null) throw new BaristaError('ERR_OVERLOADED', `the server is busy: ${refusal}`);
  }

  /** Admits an authenticated connection, or returns why not. At the limit, the user with most connections makes room. */
  admit(connection: Connection, user: string): BaristaError | null {
    const own = this.#byUser.get(user) ?? new Set();
    if (this.admitted.load.connections >= this.#devicesMax) {
      let most = own;
      for (const connections of this.#byUser.values()) if (connections.size > most.size) most = connections;
      if (most.size <= own.size + 1) {
        return new BaristaError('ERR_OVERLOADED', `the server has its limit of ${this.#devicesMax} devices`);
      }
      const [oldest] = most;
      oldest?.evict();
    }
    this.pending.remove(connection);
    this.admitted.add(connection);
    this.#byUser.set(user, own.add(connection));
    return null;
  }

  release(connection: Connection, user: string): void {
    const own = this.#byUser.get(user);
    if (own?.delete(connection) === true && own.size === 0) this.#byUser.delete(user);
  }
}

/** Joins a transport to the device service. The transport calls `ended` once it holds nothing more. */
export class Connection implements TableEntry {
  readonly #all: Connections;
  readonly #transport: Transport;
  readonly #device: DeviceConnection<WebGrant>;
  /** Null after the end. */
  #table: ConnectionTable<Connection> | null;
  /** Null until it is admitted. */
  #user: string | null = null;
  /** Kept only until the hello. */
  #headers: RequestHeaders;
  /** The hello stays in memory while it is authenticated. */
  #helloLength = 0;

  /** `request` is null for a device in this process. */
  constructor(all: Connections, transport: Transport, request: IncomingMessage | null) {
    this.#all = all;
    this.#transport = transport;
    this.#headers = request?.headers ?? {};
    this.#table = all.pending;
    all.pending.add(this);
    this.#device = all.service.connect(
      transport,
      (user, token, done) => this.#authorize(user, token, done),
      all.rewindFor(request),
    );
  }

  /** Only connections that are not authenticated may be evicted. */
  get isIdle(): boolean {
    return this.#table === this.#all.pending;
  }

  receive(text: string): void {
    if (this.isIdle) this.#helloLength += text.length;
    this.#device.receive(text);
  }

  /** Like `receive`. It inflates nothing for a connection that is not authenticated, or has failed. */
  receivePacked(unpack: () => string): void {
    if (this.#device.isClosed) return;
    let text: string;
    try {
      if (this.isIdle) throw malformed('a compressed message arrived before the welcome');
      text = unpack();
    } catch (thrown) {
      return this.fail(toBaristaError(thrown));
    }
    this.receive(text);
  }

  /** Records the bytes of the incomplete incoming message, and of the unsent messages. */
  holds(incoming: number, unsent: number): void {
    if (unsent > UNSENT_BYTES_MAX) return this.evict();
    this.#table?.holds(this, incoming + unsent + this.#helloLength + this.#device.heldLength);
  }

  fail(error: BaristaError): void {
    this.#device.fail(error);
  }

  evict(): void {
    if (this.#table !== null) this.#all.service.counts.rejected += 1;
    this.ended();
    this.#transport.destroy();
  }

  ended(): void {
    this.#table?.remove(this);
    this.#table = null;
    if (this.#user !== null) this.#all.release(this, this.#user);
    this.#device.close();
  }

  #authorize(user: string, token: string | undefined, done: Done<WebGrant>): void {
    const headers = this.#headers;
    this.#headers = {};
    this.#all.authenticate({ user, token, headers }).then(
      (grant) => {
        // The service refuses the grant of another user.
        if (this.#table === null || grant.user !== user) return done(succeed(grant));
        const refusal = this.#all.admit(this, user);
        if (refusal !== null) return done(fail(refusal));
        [this.#table, this.#user, this.#helloLength] = [this.#all.admitted, user, 0];
        done(succeed(grant));
      },
      (thrown: unknown) => done(fail(toBaristaError(thrown))),
    );
  }
}
