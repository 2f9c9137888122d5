import { createServer, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import type { Address } from '../../base/address.js';
import { messageOf } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import type { CallListener } from '../../net/call-listener.js';
import { ConnectionTable, type TableEntry } from '../../net/connection-table.js';
import { HELD_BYTES_MAX, IDLE_MS_MIN, STALL_MS_MAX } from '../../net/limits.js';
import { listenAt } from '../../net/listen.js';
import { throttledLog } from '../../net/throttled-log.js';
import {
  closeWhenUnresponsive,
  encodeMessage,
  framed,
  GrpcError,
  messageSplitter,
  SESSION_MEMORY_MB,
  STATUS,
} from './grpc.js';

/** Beyond this number, the connection that has been idle longest is evicted. */
const CONNECTIONS_MAX = 1_000;
/** The maximum number of concurrent calls per connection. */
const CALLS_MAX = 100;
/** The HTTP/2 flow control window. The default is slow on high-latency links. */
const WINDOW_BYTES = 1024 * 1024;

/** Handles one message of a call, until the client cancels. Throwing a GrpcError ends the call with its status. */
export type Method = (message: Buffer, gone: AbortSignal) => Promise<Uint8Array>;

/** The service for one connection. */
export interface Served {
  /** The methods by their paths, like `/package.Service/Method`. */
  readonly methods: ReadonlyMap<string, Method>;
  /** Called when the connection has closed. */
  readonly close: () => void;
}

export interface GrpcService {
  readonly serve: () => Served;
  /** The longest message that a client may send, in bytes. */
  readonly messageBytesMax: number;
  readonly log: Log;
}

/** Serves unencrypted gRPC over Node's HTTP/2. */
export async function serveGrpc(at: Address, service: GrpcService): Promise<CallListener> {
  const { log } = service;
  const table = new ConnectionTable<Connection>({
    connectionsMax: CONNECTIONS_MAX,
    heldBytesMax: HELD_BYTES_MAX,
    idleMsMin: IDLE_MS_MIN,
  });
  const settings = { maxConcurrentStreams: CALLS_MAX, initialWindowSize: WINDOW_BYTES };
  const server = createServer({ settings, maxSessionMemory: SESSION_MEMORY_MB });
  const refusals = throttledLog(log);
  server.on('session', (session) => {
    session.on('error', (error) => log.debug?.({}, `a gRPC connection failed: ${error.message}`));
    const refusal = table.makeRoom();
    if (refusal !== null) {
      refusals.warn({ connectionsMax: CONNECTIONS_MAX }, `closed a gRPC connection: ${refusal}`);
      session.destroy();
      return;
    }
    const connection = new Connection(session, service, table);
    table.add(connection);
    // A client that vanished may hold a transaction that blocks other clients.
    const stopMonitoring = closeWhenUnresponsive(session, STALL_MS_MAX);
    session.on('close', () => {
      stopMonitoring();
      table.remove(connection);
      connection.close();
    });
    session.on('stream', (stream, headers) => void connection.serve(stream, `${headers[':path']}`));
  });
  const address = await listenAt(server, at);
  server.on('error', (error) => log.warn({}, `cannot accept a gRPC connection: ${error.message}`));
  return {
    address,
    close: () => {
      server.close();
      for (const connection of table.connections()) connection.evict();
    },
  };
}

class Connection implements TableEntry {
  readonly #session: ServerHttp2Session;
  readonly #served: Served;
  readonly #messageBytesMax: number;
  readonly #table: ConnectionTable<Connection>;
  /** The bytes that each open call holds. */
  readonly #calls = new Map<ServerHttp2Stream, number>();

  constructor(session: ServerHttp2Session, service: GrpcService, table: ConnectionTable<Connection>) {
    this.#session = session;
    this.#served = service.serve();
    this.#messageBytesMax = service.messageBytesMax;
    this.#table = table;
  }

  get isIdle(): boolean {
    return this.#calls.size === 0;
  }

  evict(): void {
    this.#session.destroy();
  }

  close(): void {
    this.#served.close();
  }

  /** Handles the messages of a call one at a time, pausing reads meanwhile. */
  async serve(stream: ServerHttp2Stream, path: string): Promise<void> {
    this.#holds(stream, 0);
    this.#table.used(this);
    stream.on('error', () => undefined);
    const gone = new AbortController();
    stream.once('close', () => gone.abort());
    stream.on('timeout', () => stream.close());
    stream.setTimeout(STALL_MS_MAX);
    let end: GrpcError | null = null;
    stream.on('wantTrailers', () => {
      const { status, message } = end ?? { status: STATUS.ok, message: '' };
      stream.sendTrailers({ 'grpc-status': `${status}`, 'grpc-message': encodeMessage(message) });
    });
    stream.respond(
      { ':status': 200, 'content-type': 'application/grpc', 'grpc-accept-encoding': 'identity' },
      { waitForTrailers: true },
    );
    try {
      await this.#answer(stream, path, gone.signal);
    } catch (thrown) {
      end = thrown instanceof GrpcError ? thrown : new GrpcError(STATUS.internal, messageOf(thrown));
    }
    stream.end();
    // A rejected client may still be sending.
    stream.resume();
    this.#calls.delete(stream);
    this.#holds(null, 0);
  }

  async #answer(stream: ServerHttp2Stream, path: string, gone: AbortSignal): Promise<void> {
    const method = this.#served.methods.get(path);
    if (method === undefined) throw new GrpcError(STATUS.unimplemented, `this server has no method ${path}`);
    const splitter = messageSplitter(this.#messageBytesMax);
    for await (const chunk of stream.iterator({ destroyOnReturn: false })) {
      for (const message of splitter.split(chunk as Buffer)) {
        // The timeout applies to the client, not to the method.
        stream.setTimeout(0);
        const answer = framed(await method(message, gone));
        this.#holds(stream, answer.length);
        stream.setTimeout(STALL_MS_MAX);
        await new Promise<void>((resolve, reject) => {
          stream.write(answer, (error) => (error == null ? resolve() : reject(error)));
        });
      }
      this.#holds(stream, splitter.heldBytes);
    }
    if (splitter.heldBytes > 0) throw new GrpcError(STATUS.invalidArgument, 'the call ends within a message');
  }

  #holds(stream: ServerHttp2Stream | null, bytes: number): void {
    if (stream !== null) this.#calls.set(stream, bytes);
    this.#table.holds(
      this,
      [...this.#calls.values()].reduce((sum, held) => sum + held, 0),
    );
  }
}
