import { once } from 'node:events';
import { type ClientHttp2Session, connect, constants } from 'node:http2';
import { type Address, formatAddress, parseAddress } from '../../base/address.js';
import { messageOf } from '../../base/errors.js';
import { systemCodeOf } from '../../base/file-error.js';
import { DialedSocket } from '../../net/dialed-socket.js';
import { SLOWEST_BYTES_PER_MS, STALL_MS_MAX } from '../../net/limits.js';
import {
  closeWhenUnresponsive,
  decodeMessage,
  framed,
  GrpcError,
  messageSplitter,
  SESSION_MEMORY_MB,
  STATUS,
} from './grpc.js';
import { type Content, decode, encode } from './protobuf.js';
import { COMMAND_REQUEST, COMMAND_RESPONSE, RAFT } from './schema.js';

const ANSWER_BYTES_MAX = 256 * 1024 * 1024;
/** The HTTP/2 flow control window. */
const WINDOW_BYTES = 1024 * 1024;
/** The timeout for the server's HTTP/2 settings. */
const GREETING_MS_MAX = 5_000;
/** Why a reachable server is unusable, by Node error code. */
const PROTOCOL_PROBLEMS: Readonly<Record<string, string>> = {
  ABORT_ERR: 'does not speak gRPC, or hangs',
  ERR_HTTP2_ERROR: 'does not speak gRPC',
};
/** Matches statements that begin or end a transaction. */
const BOUNDS = /^\s*(?:begin|savepoint|commit|end|release|rollback)\b/gim;
/** The maximum number of attempts of a request while following leader redirects. */
const ATTEMPTS_MAX = 5;

/** Thrown for a statement that was not executed. */
export class CommandError extends Error {}

/** Thrown when the server is unreachable. Nothing was sent. */
export class UnreachableError extends GrpcError {
  constructor(server: Address, why: string) {
    super(STATUS.unavailable, `${formatAddress(server)}: ${why}`);
  }
}

/** A ReSqlite client that follows redirects to the leader. */
export class ResqliteClient {
  #server: Address;
  #session: ClientHttp2Session | null = null;
  /** True while a transaction is open. It is aborted if the connection is lost. */
  #isInTransaction = false;

  constructor(server: Address) {
    this.#server = server;
  }

  close(): void {
    this.#session?.destroy();
    this.#session = null;
  }

  /** Sends statements that return no rows. Rejects with a CommandError, or with a GrpcError if the call failed. */
  async run(command: string): Promise<void> {
    await this.#request({ command });
    const bound = command.match(BOUNDS)?.at(-1)?.trim().toLowerCase();
    if (bound !== undefined) this.#isInTransaction = bound === 'begin' || bound === 'savepoint';
  }

  /** Returns the rows of the last statement, a line for each. */
  async read(query: string): Promise<string> {
    return this.#request({ query });
  }

  async #request(request: Content): Promise<string> {
    for (let tries = 1; ; tries++) {
      const { responseStatus, newLeaderId, queryResponse = '' } = await this.#call(request);
      if (responseStatus === undefined) return `${queryResponse}`;
      const leader = parseAddress(`${newLeaderId ?? ''}`);
      if (responseStatus !== STATUS.failedPrecondition || leader === null || tries === ATTEMPTS_MAX) {
        throw new CommandError(queryResponse === '' ? describe(responseStatus) : `${queryResponse}`);
      }
      this.close();
      this.#server = leader;
    }
  }

  async #call(request: Content, isRetry = false): Promise<Content> {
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
    const stopMonitoring = closeWhenUnresponsive(session, STALL_MS_MAX + message.length / SLOWEST_BYTES_PER_MS);
    const splitter = messageSplitter(ANSWER_BYTES_MAX);
    let answer: Content | null = null;
    try {
      for await (const chunk of stream) {
        for (const message of splitter.split(chunk as Buffer)) answer = decode(COMMAND_RESPONSE, message);
      }
    } catch (thrown) {
      if (stream.rstCode === constants.NGHTTP2_REFUSED_STREAM && !isRetry) {
        // The server is shutting down and has not processed the request.
        this.close();
        return await this.#call(request, true);
      }
      throw thrown instanceof GrpcError ? thrown : new GrpcError(STATUS.unavailable, messageOf(thrown));
    } finally {
      stopMonitoring();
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
    const session = connect(`http://${formatAddress(this.#server)}`, {
      createConnection: () => DialedSocket.to(this.#server),
      settings: { initialWindowSize: WINDOW_BYTES },
      maxSessionMemory: SESSION_MEMORY_MB,
    });
    const closed = new AbortController();
    session.once('close', () => closed.abort());
    const signal = AbortSignal.any([closed.signal, AbortSignal.timeout(GREETING_MS_MAX)]);
    try {
      await once(session, 'remoteSettings', { signal });
    } catch (cause) {
      session.on('error', () => undefined).destroy();
      const problem = PROTOCOL_PROBLEMS[systemCodeOf(cause)];
      if (problem !== undefined) throw new GrpcError(STATUS.unavailable, `${formatAddress(this.#server)} ${problem}`);
      throw new UnreachableError(this.#server, messageOf(cause));
    }
    // Connection errors surface through its calls.
    session.on('error', () => undefined);
    this.#session = session;
    return session;
  }
}

function describe(status: unknown): string {
  if (status === STATUS.aborted) return 'no majority of the servers has the command';
  return status === STATUS.failedPrecondition ? 'the server knows no leader' : `the server answered with ${status}`;
}
