import type { Socket } from 'node:net';
import { Frames } from './frames.js';
import type { Gate } from './gate.js';
import { writeError } from './messages.js';
import { pump } from './pump.js';

/** A single statement that cannot end a transaction. Any other text may commit. */
const WITHIN_TRANSACTION =
  /^\s*(?:select|insert|update|delete|merge|with|values|table|show|fetch|declare|copy|lock|savepoint|release|explain|create|alter|drop|truncate)\b[^;\0]*;?\s*\0/i;
/** A statement that makes a transaction writable. */
const READ_WRITE =
  /(?:^|;)\s*(?:begin|start|set)\b[^;'\0]{0,200}?(?:read\s+write|transaction_read_only\s*(?:=|to)\s*'?(?:off|f|n|0))/i;
/** A setting with which a commit becomes visible before the standbys have it. */
export const ASYNCHRONOUS_COMMIT = /synchronous[_-]commit[\s"',=]+(?:to\b[\s"']*)?(?:of|local|remote_write|f|n|0|\$)/i;
const SET_LOCAL = /\bset\s+local\s+synchronous_commit\b/i;

const code = (letter: string): number => letter.charCodeAt(0);
const [QUERY, PARSE, BIND, EXECUTE, SYNC, CALL, TERMINATE] = [...'QPBESFX'].map(code);
const [READY, ERROR, IDLE] = [...'ZEI'].map(code);

const RECONNECT = 'Reconnect.';
const CHECK_OUTCOME =
  'Reconnect, and resolve it by a unique key that it inserted: see "Unknown outcomes" in docs/guide/postgres.md.';

export interface SessionOptions {
  /** Holds the responses of the primary at this member; absent: the server is a standby, or at another member. */
  readonly gate?: Gate | undefined;
  /** True if the client asked to read at this member. */
  readonly isReadOnly?: boolean;
  /** True if the client is another member, which reports the outcome to its own client. */
  readonly isRelayed?: boolean;
  /** True if the connection's options lower `synchronous_commit`. */
  readonly isAsynchronous?: boolean;
}

/**
 * A proxied client session. It tracks enough of the protocol to report the outcome of the client's transaction when the
 * server is lost.
 */
export class Session {
  readonly #options: SessionOptions;
  readonly #client: Socket;
  readonly #server: Socket;
  readonly #requests = new Frames();
  readonly #responses = new Frames();
  /** The number of requests that PostgreSQL has not finished. */
  #pending = 0;
  /** True while a request of several messages is incomplete. */
  #isPartial = false;
  /** True if a pending request may have committed a transaction. */
  #mayCommit = false;
  /** Whether the unnamed statement, and the unnamed portal, may commit when they are executed. */
  #statementMayCommit = true;
  #portalMayCommit = true;
  #isInTransaction = false;
  /** For how long the session's commits may skip the wait for the standbys. */
  #asynchronous: 'never' | 'transaction' | 'session';
  /** True after the first ReadyForQuery. */
  #isBegun = false;
  /** True once either side has announced that it closes the connection. */
  #isOver = false;

  constructor(client: Socket, server: Socket, options: SessionOptions) {
    const { gate, isRelayed = false, isAsynchronous = false } = options;
    this.#options = options;
    this.#client = client;
    this.#server = server;
    this.#asynchronous = isAsynchronous ? 'session' : 'never';
    pump(client, server, { onData: (chunk) => this.#onRequest(chunk) });
    pump(server, client, {
      ...(gate === undefined ? {} : { pass: gate.pass }),
      onData: (chunk) => this.#onResponse(chunk),
      onEnd: () => {
        if (!this.#isOver && !isRelayed && this.#responses.isBetween) client.write(this.#disconnectError());
      },
    });
    server.on('close', () => gate?.endAsynchronous(this));
  }

  #onRequest(chunk: Buffer): void {
    this.#requests.push(chunk, (type, content) => {
      if (type === QUERY || type === SYNC || type === CALL) {
        this.#pending += 1;
        this.#isPartial = false;
      } else this.#isPartial = true;
      if (type === TERMINATE) this.#isOver = true;
      if (type === QUERY) this.#mayCommit = this.#inspect(content) || this.#mayCommit;
      if (type === PARSE) {
        const mayCommit = this.#inspect(content.subarray(content.indexOf(0) + 1));
        if (content.length === 0 || content[0] === 0) this.#statementMayCommit = mayCommit;
      }
      // The name of the portal comes first, then that of the statement. The text of a named one is not kept.
      if (type === BIND) this.#portalMayCommit = content[0] !== 0 || content[1] !== 0 || this.#statementMayCommit;
      if (type === EXECUTE) this.#mayCommit ||= content[0] !== 0 || this.#portalMayCommit;
    });
    if (this.#asynchronous !== 'never') this.#options.gate?.beginAsynchronous(this);
  }

  /** Inspects the SQL of a request, as far as it has arrived. Returns true if it may commit. */
  #inspect(content: Buffer): boolean {
    const text = content.toString('latin1');
    if (this.#options.gate !== undefined) {
      if (this.#asynchronous !== 'session' && ASYNCHRONOUS_COMMIT.test(text)) {
        this.#asynchronous = SET_LOCAL.test(text) && this.#isInTransaction ? 'transaction' : 'session';
      }
      if (this.#options.isReadOnly === true && READ_WRITE.test(text)) this.#refuseWrites();
    }
    return !WITHIN_TRANSACTION.test(text);
  }

  /** Needed only at the primary: a standby rejects writes itself. */
  #refuseWrites(): void {
    this.#isOver = true;
    this.#server.destroy();
    if (this.#responses.isBetween)
      this.#client.write(
        writeError('25006', 'a connection with barista.read=here is read-only', 'Connect without that option.'),
      );
  }

  #onResponse(chunk: Buffer): void {
    this.#responses.push(chunk, (type, content) => {
      if (type === ERROR) this.#isOver ||= /\0V(?:FATAL|PANIC)\0/.test(content.toString('latin1'));
      if (type !== READY) return;
      // The first one responds to the startup message, after which requests may already be pipelined.
      if (this.#isBegun) this.#pending = Math.max(this.#pending - 1, 0);
      this.#isBegun = true;
      this.#isInTransaction = content[0] !== IDLE;
      if (this.#pending > 0 || this.#isPartial) return;
      this.#mayCommit = false;
      if (this.#asynchronous === 'never') return;
      this.#options.gate?.endAsynchronous(this);
      if (this.#asynchronous === 'transaction' && !this.#isInTransaction) this.#asynchronous = 'never';
    });
  }

  #disconnectError(): Buffer {
    if (!this.#isBegun) return writeError('57P03', 'the connection to PostgreSQL was lost', RECONNECT);
    if (this.#options.isReadOnly === true)
      return writeError('57P01', 'the member that served this read-only connection has stopped', RECONNECT);
    const isBusy = this.#pending > 0 || this.#isPartial;
    if (isBusy && (this.#mayCommit || !this.#isInTransaction)) {
      return writeError('08007', 'the primary was lost, and may have committed the transaction', CHECK_OUTCOME);
    }
    const what = this.#isInTransaction ? 'the transaction was rolled back' : 'no transaction was open';
    return writeError('57P01', `the primary was lost: ${what}`, RECONNECT);
  }
}
