import { BaristaError, type ErrorCode } from '../../base/errors.js';
import type { SqlDatabase } from '../../client/sql/sql.js';
import { SqlConnection } from '../../client/sql/sql-connection.js';
import { statementsOf } from '../../group/machine/split-sql.js';
import { STATUS } from './grpc.js';
import { type Content, decode, encode } from './protobuf.js';
import { printRows } from './rows.js';
import { COMMAND_REQUEST, COMMAND_RESPONSE } from './schema.js';

/** The errors without advice: programs know SQLite's messages as they are, and no client of ReSqlite sets a time limit. */
const PLAIN: readonly ErrorCode[] = ['ERR_SQL', 'ERR_SQL_BUSY'];

/** The most bytes of printed rows in one answer, and in all answers that are being assembled. */
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;
const ANSWERS_BYTES_MAX = 256 * 1024 * 1024;

/** The bytes of the answers that are being assembled for all clients of a listener. */
export interface AnswerMemory {
  bytes: number;
}

/** Answers the commands of one client from a database that every member has, so that none refers to a leader. */
export class Commands {
  readonly #connection: SqlConnection;
  readonly #memory: AnswerMemory;

  constructor(database: SqlDatabase, memory: AnswerMemory) {
    this.#memory = memory;
    // The files of ReSqlite break foreign keys, and write texts in double quotes.
    this.#connection = new SqlConnection(database, { foreignKeys: false, looseQuotes: true });
  }

  /** Answers a command. `gone` says that nobody waits for it any longer, so that no statement blocks the others for good. */
  async answer(message: Uint8Array, gone: AbortSignal): Promise<Uint8Array> {
    const { command = '', query = '' } = decode(COMMAND_REQUEST, message);
    return encode(COMMAND_RESPONSE, await this.#answer(`${command}`, `${query}`, gone));
  }

  /** Takes back a transaction that the client has left open. */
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
