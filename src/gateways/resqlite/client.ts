import { once } from 'node:events';
import { type ClientHttp2Session, connect, constants } from 'node:http2';
import { type Address, nameAddress, readAddress } from '../../base/address.js';
import { messageOf } from '../../base/errors.js';
import { SLOWEST_BYTES_PER_MS, STALL_MS_MAX } from '../../net/limits.js';
import { decodeMessage, endWhenSilent, framed, GrpcError, messageSplitter, SESSION_MEMORY_MB, STATUS } from './grpc.js';
import { type Content, decode, encode } from './protobuf.js';
import { COMMAND_REQUEST, COMMAND_RESPONSE, RAFT } from './schema.js';

/** The longest answer, in bytes. */
const ANSWER_BYTES_MAX = 256 * 1024 * 1024;
/** The data that a server may send ahead, in bytes. */
const WINDOW_BYTES = 1024 * 1024;
/** How long a server may take to say that it speaks HTTP/2, in milliseconds. */
const GREETING_MS_MAX = 5_000;
/** Says of a server that was reached why it cannot be used, by the code of Node's error. */
const STRANGE: Readonly<Record<string, string>> = {
  ABORT_ERR: 'does not speak gRPC, or hangs',
  ERR_HTTP2_ERROR: 'does not speak gRPC',
};
/** The beginnings of statements that open a transaction or end it. */
const BOUNDS = /^\s*(?:begin|savepoint|commit|end|release|rollback)\b/gim;
/** How often a request is sent, each time to the server that the one before has named as the leader. */
const TRIES_MAX = 5;

/** Thrown for a statement that was not carried out. */
export class CommandError extends Error {}

/** Thrown when there is no such server. Nothing was sent. */
export class UnreachableError extends GrpcError {
  constructor(server: Address, why: string) {
    super(STATUS.unavailable, `${nameAddress(server)}: ${why}`);
  }
}

/** A client of ReSqlite's servers, which finds the leader. */
export class ResqliteClient {
  #server: Address;
  #session: ClientHttp2Session | null = null;
  /** True if the last commands have left a transaction open, which ends with the connection. */
  #isInTransaction = false;

  constructor(server: Address) {
    this.#server = server;
  }

  close(): void {
    this.#session?.destroy();
    this.#session = null;
  }

  /** Sends statements that answer nothing. Rejects with a CommandError, or with a GrpcError if the call failed. */
  async run(command: string): Promise<void> {
    await this.#ask({ command });
    const bound = command.match(BOUNDS)?.at(-1)?.trim().toLowerCase();
    if (bound !== undefined) this.#isInTransaction = bound === 'begin' || bound === 'savepoint';
  }

  /** Returns the rows of the last statement, a line for each. */
  async read(query: string): Promise<string> {
    return this.#ask({ query });
  }

  async #ask(request: Content): Promise<string> {
    for (let tries = 1; ; tries++) {
      const { responseStatus, newLeaderId, queryResponse = '' } = await this.#call(request);
      if (responseStatus === undefined) return `${queryResponse}`;
      const leader = readAddress(`${newLeaderId ?? ''}`);
      if (responseStatus !== STATUS.failedPrecondition || leader === null || tries === TRIES_MAX) {
        throw new CommandError(queryResponse === '' ? describe(responseStatus) : `${queryResponse}`);
      }
      this.close();
      this.#server = leader;
    }
  }

  async #call(request: Content, isAgain = false): Promise<Content> {
    const session = await this.#open();
    const stream = session.request({
      ':method': 'POST',
      ':path': `/${RAFT.name}/ClientCommand`,
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    let end: Readonly<Record<string, unknown>> = {};
    for (const event of ['response', 'trailers']) {
      stream.on(event, (headers: typeof end) => {
        end = headers;
      });
    }
    const message = framed(encode(COMMAND_REQUEST, request));
    stream.end(message);
    const lookNoLonger = endWhenSilent(session, STALL_MS_MAX + message.length / SLOWEST_BYTES_PER_MS);
    const splitter = messageSplitter(ANSWER_BYTES_MAX);
    let answer: Content | null = null;
    try {
      for await (const chunk of stream) {
        for (const message of splitter.split(chunk as Buffer)) answer = decode(COMMAND_RESPONSE, message);
      }
    } catch (thrown) {
      if (stream.rstCode === constants.NGHTTP2_REFUSED_STREAM && !isAgain) {
        // A server that ends has not taken the request.
        this.close();
        return await this.#call(request, true);
      }
      throw thrown instanceof GrpcError ? thrown : new GrpcError(STATUS.unavailable, messageOf(thrown));
    } finally {
      lookNoLonger();
    }
    const { 'grpc-status': status, 'grpc-message': said = 'the connection was lost' } = end;
    if (status === '0' && answer !== null) return answer;
    throw new GrpcError(Number(status ?? STATUS.unavailable), decodeMessage(`${said}`));
  }

  async #open(): Promise<ClientHttp2Session> {
    if (this.#session !== null && !this.#session.closed && !this.#session.destroyed) return this.#session;
    if (this.#isInTransaction) {
      this.#isInTransaction = false;
      throw new GrpcError(STATUS.unavailable, 'the connection was lost, and the open transaction with it');
    }
    const session = connect(`http://${nameAddress(this.#server)}`, {
      settings: { initialWindowSize: WINDOW_BYTES },
      maxSessionMemory: SESSION_MEMORY_MB,
    });
    const closed = new AbortController();
    session.once('close', () => closed.abort());
    try {
      const signal = AbortSignal.any([closed.signal, AbortSignal.timeout(GREETING_MS_MAX)]);
      await once(session, 'remoteSettings', { signal });
    } catch (thrown) {
      session.on('error', () => undefined).destroy();
      const cause = thrown instanceof AggregateError ? thrown.errors[0] : thrown;
      const strange = cause instanceof Error && 'code' in cause ? STRANGE[`${cause.code}`] : undefined;
      if (strange !== undefined) throw new GrpcError(STATUS.unavailable, `${nameAddress(this.#server)} ${strange}`);
      throw new UnreachableError(this.#server, messageOf(cause));
    }
    // The calls of a connection fail with it.
    session.on('error', () => undefined);
    this.#session = session;
    return session;
  }
}

function describe(status: unknown): string {
  if (status === STATUS.aborted) return 'no majority of the servers has the command';
  return status === STATUS.failedPrecondition ? 'the server knows no leader' : `the server answered with ${status}`;
}
