import { createServer, type Socket } from 'node:net';
import type { Address } from '../base/address.js';
import { messageOf } from '../base/errors.js';
import type { Log } from '../base/log.js';
import { ConnectionTable, type TableEntry } from './connection-table.js';
import { HELD_BYTES_MAX, IDLE_MS_MIN, LINGER_MS_MAX, STALL_MS_MAX } from './limits.js';
import { listenAt } from './listen.js';
import { throttledLog } from './throttled-log.js';

/** Beyond this number, the connection that has been idle longest is evicted. */
const CONNECTIONS_MAX = 1_000;

/** Splits the data of a connection into calls. */
export interface CallSplitter<Call> {
  /** The buffered bytes of an incomplete call. */
  readonly heldBytes: number;
  /** Yields the calls that `chunk` completes. Throws if the connection must be closed. */
  split(chunk: Buffer): Iterable<Call>;
}

/** The request-response protocol of one connection. */
export interface Dialogue<Call> {
  readonly splitter: CallSplitter<Call>;
  /** Resolves to the reply. Rejects if the connection must be closed. */
  answer(call: Call): Promise<Buffer>;
  /** Resolves to a final reply to send before closing the connection after an error; absent or null: none. */
  finalReply?(thrown: unknown): Promise<Buffer | null>;
}

export interface CallListener {
  readonly address: Address;
  close(): void;
}

/**
 * Serves clients of a legacy protocol, one call at a time per connection. `clients` names them in the log, as in "a
 * metaDR client".
 */
export async function listenToCalls<Call>(
  at: Address,
  clients: string,
  begin: (client: Socket) => Dialogue<Call>,
  log: Log,
): Promise<CallListener> {
  const table = new ConnectionTable<Connection<Call>>({
    connectionsMax: CONNECTIONS_MAX,
    heldBytesMax: HELD_BYTES_MAX,
    idleMsMin: IDLE_MS_MIN,
  });
  const refusals = throttledLog(log);
  // A client that has half-closed the connection after its last call still expects the reply.
  const server = createServer({ noDelay: true, allowHalfOpen: true }, (socket) => {
    const refusal = table.makeRoom();
    if (refusal !== null) {
      refusals.warn({ connectionsMax: CONNECTIONS_MAX }, `closed a connection from ${clients}: ${refusal}`);
      socket.on('error', () => undefined).destroy();
      return;
    }
    const connection = new Connection(socket, begin(socket), table);
    table.add(connection);
    void connection.serve().then((why) => {
      table.remove(connection);
      log.debug?.({ peer: socket.remoteAddress ?? null }, `${clients} disconnected: ${why}`);
    });
  });
  const address = await listenAt(server, at);
  server.on('error', (error) => log.warn({}, `cannot accept ${clients}: ${error.message}`));
  return {
    address,
    close: () => {
      server.close();
      for (const connection of table.connections()) connection.evict();
    },
  };
}

class Connection<Call> implements TableEntry {
  readonly #socket: Socket;
  readonly #dialogue: Dialogue<Call>;
  readonly #table: ConnectionTable<Connection<Call>>;
  isIdle = true;

  constructor(socket: Socket, dialogue: Dialogue<Call>, table: ConnectionTable<Connection<Call>>) {
    this.#socket = socket;
    this.#dialogue = dialogue;
    this.#table = table;
  }

  evict(): void {
    this.#socket.destroy();
  }

  /** Serves calls one at a time, pausing reads meanwhile. Resolves with the reason when the connection has closed. */
  async serve(): Promise<string> {
    const socket = this.#socket;
    const { splitter } = this.#dialogue;
    // An error also ends the loop below, unless it occurs while a call is being served.
    socket.on('error', () => undefined);
    socket.on('timeout', () => socket.destroy());
    try {
      for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
        for (const call of splitter.split(chunk as Buffer)) {
          this.#table.used(this);
          this.isIdle = false;
          await this.#send(await this.#dialogue.answer(call));
          this.isIdle = true;
        }
        this.#table.holds(this, splitter.heldBytes);
      }
      return 'it closed the connection';
    } catch (thrown) {
      await this.#sendLast((await this.#dialogue.finalReply?.(thrown)) ?? null);
      return messageOf(thrown);
    } finally {
      socket.destroy();
    }
  }

  /** Resolves when the reply is written. Times out if the client stops reading. */
  async #send(reply: Buffer): Promise<void> {
    this.#table.holds(this, reply.length);
    this.#socket.setTimeout(STALL_MS_MAX);
    await new Promise<void>((resolve, reject) => {
      this.#socket.write(reply, (error) => (error == null ? resolve() : reject(error)));
    });
    this.#socket.setTimeout(0);
  }

  /**
   * Sends a reply and closes the connection. Drains the input, because unread data would cause a reset that discards
   * the reply.
   */
  async #sendLast(reply: Buffer | null): Promise<void> {
    const socket = this.#socket;
    if (reply === null || socket.destroyed) return;
    socket.end(reply);
    socket.resume();
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, LINGER_MS_MAX);
      socket.once('close', () => {
        clearTimeout(timer);
        resolve();
      });
    });
  }
}
