import { BaristaError, type ErrorCode } from '../../base/errors.js';
import type { SqlDatabase } from '../../client/sql/sql.js';
import { SqlConnection } from '../../client/sql/sql-connection.js';
import { statementsOf } from '../../group/machine/split-sql.js';
import { STATUS } from './grpc.js';
import { type Content, decode, encode } from './protobuf.js';
import { printRows } from './rows.js';
import { COMMAND_REQUEST, COMMAND_RESPONSE } from './schema.js';

/**
 * The errors reported without advice: programs match SQLite's exact messages, and ReSqlite clients cannot set a
 * timeout.
 */
const PLAIN: readonly ErrorCode[] = ['ERR_SQL', 'ERR_SQL_BUSY'];

/** The maximum size of the printed rows in one response, and in all responses being assembled. */
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;
const ANSWERS_BYTES_MAX = 256 * 1024 * 1024;

/** The total size of the responses being assembled for all clients of a listener. */
export interface AnswerMemory {
  bytes: number;
}

/** Executes the commands of one client. Every member serves the database, so there are no leader redirects. */
export class Commands {
  readonly #connection: SqlConnection;
  readonly #memory: AnswerMemory;

  constructor(database: SqlDatabase, memory: AnswerMemory) {
    this.#memory = memory;
    // ReSqlite's SQL files violate foreign keys, and use double-quoted string literals.
    this.#connection = new SqlConnection(database, { foreignKeys: false, looseQuotes: true });
  }

  /**
   * Executes a command. `gone` aborts it when the client disconnects, so that it cannot block other clients forever.
   */
  async answer(message: Uint8Array, gone: AbortSignal): Promise<Uint8Array> {
    const { command = '', query = '' } = decode(COMMAND_REQUEST, message);
    return encode(COMMAND_RESPONSE, await this.#answer(`${command}`, `${query}`, gone));
  }

  /** Rolls back a transaction that the client left open. */
  async close(): Promise<void> {
    await this.#connection.end();
  }

  async #answer(command: string, query: string, gone: AbortSignal): Promise<Content> {
    try {
      if (command !== '') {
        await this.#connection.exec(command, gone);
        return {};
      }
      if (query === '') return { responseStatus: STATUS.invalidArgument };
      const rows = await this.#rowsOf(query, gone);
      return rows.length === 0 ? {} : { queryResponse: rows };
    } catch (thrown) {
      if (!(thrown instanceof BaristaError)) throw thrown;
      const { code, message, advice } = thrown;
      return {
        responseStatus: STATUS.aborted,
        queryResponse: PLAIN.includes(code) ? message : `${message}. ${advice}`,
      };
    }
  }

  /** Returns the rows of the last statement. */
  async #rowsOf(query: string, gone: AbortSignal): Promise<Uint8Array> {
    let last: string | null = null;
    for (const { text } of statementsOf(query)) {
      if (last !== null) for await (const _ of this.#connection.pieces(last, gone));
      last = text;
    }
    if (last === null) return new Uint8Array();
    // Printed rows are outside the JavaScript heap, and take a fraction of the memory of decoded ones.
    const printed: Buffer[] = [];
    let bytes = 0;
    try {
      for await (const piece of this.#connection.pieces(last, gone)) {
        const lines = printRows(piece);
        printed.push(lines);
        bytes += lines.length;
        this.#memory.bytes += lines.length;
        if (bytes > ANSWER_BYTES_MAX) throw tooLarge(`the rows take more than ${ANSWER_BYTES_MAX} bytes`);
        if (this.#memory.bytes > ANSWERS_BYTES_MAX) throw tooLarge('other large queries use the memory of this member');
      }
      return Buffer.concat(printed);
    } finally {
      this.#memory.bytes -= bytes;
    }
  }
}

function tooLarge(why: string): BaristaError {
  return new BaristaError('ERR_SQL', `${why}: select fewer rows at a time, with LIMIT`);
}
