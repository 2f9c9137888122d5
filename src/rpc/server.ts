import { createServer, type Server, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Address } from '../base/address.js';
import { type Log, SILENT_LOG } from '../base/log.js';
import type { Metrics } from '../base/metrics.js';
import { type Done, fail, succeed } from '../base/outcome.js';
import { ANYBODY } from '../base/principal.js';
import { type GroupService, NO_GROUP } from '../group/host/calls.js';
import type { ReplicaService } from '../kv/core/ports/connections.js';
import type { KvOperation } from '../kv/machine/kv.js';
import { carrierOf } from '../net/carrier.js';
import { ConnectionTable, type Load } from '../net/connection-table.js';
import {
  BACKLOG,
  CONNECTIONS_MAX,
  FRAME_BYTES_MAX,
  HELD_BYTES_MAX,
  IDLE_MS_MIN,
  STALL_MS_MAX,
  WAIT_MS_MAX,
} from '../net/limits.js';
import { startError } from '../net/listen.js';
import { isLoopback } from '../net/local-network.js';
import { type Admitted, type Arrival, SecureListener } from '../net/secure-listener.js';
import { throttledLog } from '../net/throttled-log.js';
import type { CredentialFiles } from '../net/tls/credential-files.js';
import { Turns } from '../net/turns.js';
import type { LinkedPeers } from './calling-peer.js';
import type { ConfirmDrop } from './confirm-drop.js';
import type { AnswerFleet } from './fleet.js';
import type { InspectionService } from './inspection.js';
import type { RecordBackup } from './record-backup.js';
import type { Remains } from './remains.js';
import { servedMethods } from './served-methods.js';
import { ServerConnection } from './server-connection.js';

export interface ListenOptions {
  readonly host: string;
  /** The port; 0 chooses one that is free. */
  readonly port: number;
  readonly service: ReplicaService<KvOperation, Uint8Array>;
  /** Serves the group calls; absent if the replica is in no group. */
  readonly group?: GroupService;
  /** Absent if the server keeps no record of backups. */
  readonly recordBackup?: RecordBackup;
  readonly remains?: Remains;
  /** Absent if the server passes on no inspections. */
  readonly inspections?: InspectionService;
  /** Absent if the server keeps no records of the fleet. */
  readonly fleet?: AnswerFleet;
  readonly confirmDrop?: ConfirmDrop;
  /** The server's certificates; absent: plain TCP without authentication. */
  readonly tls?: CredentialFiles | null;
  /** Overrides for the defaults in limits.ts. */
  readonly frameBytesMax?: number;
  readonly connectionsMax?: number;
  readonly stallMsMax?: number;
  readonly waitMsMax?: number;
  readonly idleMsMin?: number;
  readonly heldBytesMax?: number;
  /** Absent: no connection counts for a link. */
  readonly peers?: LinkedPeers;
  readonly log?: Log;
  readonly metrics?: Metrics | undefined;
}

export interface Listener {
  /** The requested host, and the bound port. */
  readonly address: Address;
  /** True if only this machine can connect. */
  readonly isLocal: boolean;
  /** The number of connections, and their memory for partial frames and unsent replies. */
  readonly load: Load;
  /** True while it closes every new connection, because it has too many. */
  readonly isFull?: boolean;
  /** Serves a connection that the web port has accepted, within the same limits. Absent without certificates. */
  readonly accept?: (stream: Duplex) => void;
  /** Sends the pending replies and closes every connection. Completes when all have closed. */
  close(done: Done<void>): void;
}

/** Serves a replica to Thrift clients, in the framed, binary, multiplexed protocol. */
export function listen(options: ListenOptions, done: Done<Listener>): void {
  const { host, port, log = SILENT_LOG } = options;
  const connectionsMax = options.connectionsMax ?? CONNECTIONS_MAX;
  const table = new ConnectionTable<Arrival>({
    connectionsMax,
    heldBytesMax: options.heldBytesMax ?? HELD_BYTES_MAX,
    idleMsMin: options.idleMsMin ?? IDLE_MS_MIN,
  });
  const turns = new Turns();
  const settings = {
    table,
    turns,
    methods: servedMethods(
      options.service,
      options.group ?? NO_GROUP,
      options.metrics,
      options.recordBackup,
      options.remains,
      options.inspections,
      options.fleet,
      options.confirmDrop,
    ),
    onArriving: () => options.service.arriving(),
    frameBytesMax: options.frameBytesMax ?? FRAME_BYTES_MAX,
    stallMsMax: options.stallMsMax ?? STALL_MS_MAX,
    waitMsMax: options.waitMsMax ?? WAIT_MS_MAX,
    peers: options.peers,
    log,
    refusals: throttledLog(log),
  };
  const serve = ({ socket, principal, refusal }: Admitted): void => {
    const connection = new ServerConnection(socket, principal, settings, refusal);
    table.add(connection);
    const peer = carrierOf(socket).remoteAddress ?? null;
    log.debug?.({ peer, ...table.load }, 'a client connected');
    socket.on('close', () => {
      table.remove(connection);
      log.debug?.({ peer, ...table.load }, 'a client disconnected');
    });
  };
  const secure =
    options.tls == null
      ? null
      : new SecureListener({
          files: options.tls,
          handshakeMsMax: settings.stallMsMax,
          log: settings.refusals,
          onSettled: (arrival, admitted) => {
            table.remove(arrival);
            if (admitted !== null) serve(admitted);
          },
        });
  const accept = (socket: Socket): void => {
    turns.accepted();
    const refusal = table.makeRoom();
    if (refusal !== null) {
      settings.refusals.warn({ connectionsMax }, `closed a connection: ${refusal}`);
      socket.on('error', () => undefined);
      socket.destroy();
      return;
    }
    if (secure === null) serve({ socket, principal: ANYBODY, refusal: null });
    else table.add(secure.accept(socket));
  };
  const server = createServer({ noDelay: true }, accept);
  const acceptStream = (stream: Duplex): void => (server.listening ? accept(stream as Socket) : void stream.destroy());

  const onStartError = (cause: unknown): void => done(fail(startError(host, port, cause)));
  server.once('error', onStartError);
  try {
    server.listen({ port, host, backlog: BACKLOG }, () => {
      server.off('error', onStartError);
      server.on('error', (error) => log.warn({ error: error.message }, `cannot accept a connection: ${error.message}`));
      done(succeed(Object.assign(listenerOf(server, host, table), secure && { accept: acceptStream })));
    });
  } catch (thrown) {
    onStartError(thrown);
  }
}

function listenerOf(server: Server, host: string, table: ConnectionTable<Arrival>): Listener {
  const bound = server.address();
  const port = typeof bound === 'object' && bound !== null ? bound.port : 0;
  return {
    address: { host, port },
    isLocal: typeof bound === 'object' && isLoopback(bound?.address),
    get load() {
      return table.load;
    },
    get isFull() {
      return table.isFull;
    },
    close: (done) => {
      // A second close yields an error, which is harmless.
      server.close(() => done(succeed(undefined)));
      for (const connection of table.connections()) connection.close();
    },
  };
}
