import { createServer, type Socket } from 'node:net';
import type { Address } from '../base/address.js';
import { messageOf } from '../base/errors.js';
import type { Log } from '../base/log.js';
import { ConnectionTable, type TableEntry } from './connection-table.js';
import { HELD_BYTES_MAX, IDLE_MS_MIN, LINGER_MS_MAX, STALL_MS_MAX } from './limits.js';
import { listenAt } from './listen.js';
import { seldom } from './throttled-log.js';

/** The connections at a time. Beyond it, the one that was idle longest makes room. */
const CONNECTIONS_MAX = 1_000;

/** Cuts the data of a connection into calls. */
export interface CallSplitter<Call> {
  /** The bytes of a call that has not come whole. */
  readonly heldBytes: number;
  /** Yields the calls that `chunk` completes. Throws if the connection cannot go on. */
  split(chunk: Buffer): Iterable<Call>;
}

/** One connection of a client that sends a call and waits for its reply. */
export interface Dialogue<Call> {
  readonly splitter: CallSplitter<Call>;
  /** Resolves to the reply. Rejects if the connection cannot go on. */
  answer(call: Call): Promise<Buffer>;
  /** Resolves to the last reply for a client whose connection cannot go on; absent, or null: it gets none. */
  lastWords?(thrown: unknown): Promise<Buffer | null>;
}

export interface CallListener {
  readonly address: Address;
  close(): void;
}

/**
 * Answers the clients of an older system, one call of a connection after the other. `clients` names them in the log, as in
 * "a metaDR client".
 */
export async function listenToCalls<Call>(
  at: Address,
  clients: string,
  begin: () => Dialogue<Call>,
  log: Log,
): Promise<CallListener> {
  const table = new ConnectionTable<Connection<Call>>({
    connectionsMax: CONNECTIONS_MAX,
    heldBytesMax: HELD_BYTES_MAX,
    idleMsMin: IDLE_MS_MIN,
  });
  const refusals = seldom(log);
  // A client that has sent its last call and ended its side still waits for the reply.
  const server = createServer({ noDelay: true, allowHalfOpen: true }, (socket) => {
    const refusal = table.makeRoom();
    if (refusal !== null) {
      refusals.warn({ connectionsMax: CONNECTIONS_MAX }, `closed a connection of ${clients}: ${refusal}`);
      socket.on('error', () => undefined).destroy();
      return;
    }
    const connection = new Connection(socket, begin(), table);
    table.add(connection);
    void connection.serve().then((why) => {
      table.remove(connection);
      log.debug?.({ peer: socket.remoteAddress ?? null }, `${clients} has gone: ${why}`);
    });
  });
  const address = await listenAt(server, at);
  server.on('error', (error) => log.warn({}, `${clients} could not be accepted: ${error.message}`));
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

  /** Answers one call after the other, and reads no further meanwhile. Resolves with the reason when the connection has ended. */
  async serve(): Promise<string> {
    const socket = this.#socket;
    const { splitter } = this.#dialogue;
    // An error also ends the loop below, unless it comes while a call is answered.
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
      await this.#sendLast((await this.#dialogue.lastWords?.(thrown)) ?? null);
      return messageOf(thrown);
    } finally {
      socket.destroy();
    }
  }

  /** Resolves when the client has taken the reply. It must take some of it now and then. */
  async #send(reply: Buffer): Promise<void> {
    this.#table.holds(this, reply.length);
    this.#socket.setTimeout(STALL_MS_MAX);
    await new Promise<void>((resolve, reject) => {
      this.#socket.write(reply, (error) => (error == null ? resolve() : reject(error)));
    });
    this.#socket.setTimeout(0);
  }

  /** Ends the connection with a reply. Data that nobody reads would have the system take the reply back. */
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
