import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { BaristaError, type ErrorCode, toBaristaError } from '../../base/errors.js';
import type { SqlRequest } from '../../group/host/calls.js';
import type { SqlAnswer, SqlParams, SqlValue } from '../../group/machine/sql-values.js';
import type { GroupCallOptions } from '../group/call-options.js';
import { ClientTimes } from '../group/client-times.js';
import type { Semaphore } from '../group/semaphore.js';
import { checkOptions } from '../session/call-options.js';
import { Deadline } from '../session/deadline.js';
import { TIMEOUT_MS } from '../session/limits.js';
import type { SqlOptions, SqlReadOptions, SqlResult, SqlRow, SqlRun } from './sql.js';
import { checkParams, RUN } from './sql-options.js';
import type { SessionOptions } from './sql-session.js';

/** The maximum encoded size of the rows that one call returns. In memory they take several times as much. */
const ROWS_BYTES_MAX = 256 * 1024 * 1024;
/** The maximum attempts to read a result when the member that holds its remaining rows is lost. */
const TRIES_MAX = 5;
const NOTHING: SqlAnswer = { changes: 0, lastInsertRowid: 0, columns: [], rows: [], failure: null };

/** A client as the group knows it: its id, and the client times of its requests. */
export interface Caller {
  readonly id: string;
  readonly times: ClientTimes;
}

/** The prefix of caller ids, so that clients waiting for a transaction can see which process owns it. */
const PROGRAM = `${hostname()}/${process.pid}/`;

export function newCaller(): Caller {
  return { id: `${PROGRAM}${randomUUID()}`, times: new ClientTimes() };
}

/** A chunk of a result, with its encoded size. */
export type Chunk = SqlAnswer & { readonly bytes: number };

export interface SqlCall {
  readonly call: string;
  readonly kind: SqlRequest['kind'];
  readonly text?: string;
  readonly params?: SqlParams | undefined;
  readonly options: SqlReadOptions & SessionOptions;
  /** True to decode the rows on demand. */
  readonly isSliced?: boolean;
}

/** The calls that a database and a transaction have in common. */
export abstract class SqlCaller<Options extends SqlOptions> {
  protected abstract ask(asked: SqlCall): Promise<SqlAnswer>;
  /** Executes a statement, and yields its result in chunks. */
  protected abstract resultChunks(asked: Omit<SqlCall, 'kind'>, options: Options): AsyncGenerator<Chunk, undefined>;
  protected abstract readonly slots: Semaphore;

  /**
   * Waits for a slot, then makes the call with the remaining timeout. So a program may start any number of concurrent
   * calls.
   */
  protected async withSlot<O extends GroupCallOptions, T>(
    call: string,
    options: O,
    work: (options: O) => Promise<T>,
  ): Promise<T> {
    let left = options;
    if (!this.slots.tryAcquire()) {
      const deadline = new Deadline(options.timeoutMs ?? TIMEOUT_MS, options.signal);
      await this.slots.wait(call, deadline).catch((thrown) => Promise.reject(advised(thrown, false)));
      left = { ...options, timeoutMs: deadline.leftMs };
    }
    try {
      return await work(left);
    } finally {
      this.slots.release();
    }
  }

  /** Like `withSlot`, for a chunked result. The slot is held until the first chunk arrives. */
  async *#chunksWithSlot(asked: Omit<SqlCall, 'kind'>, given: Options): AsyncGenerator<Chunk, undefined> {
    const { pieces, first } = await this.withSlot(asked.call, given, async (options) => {
      const begun = this.resultChunks({ ...asked, options }, options);
      return { pieces: begun, first: await begun.next() };
    });
    try {
      if (first.done === true) return undefined;
      yield first.value;
      return yield* pieces;
    } finally {
      await pieces.return(undefined);
    }
  }

  async run(sql: string, params?: SqlParams, options: SqlOptions = {}): Promise<SqlRun> {
    checkParams(params);
    checkOptions(options, RUN, 'run');
    const { changes, lastInsertRowid } = await this.withSlot('run', options, (left) =>
      this.ask({ call: 'run', kind: 'run', text: sql, params, options: left }),
    );
    return { changes, lastInsertRowid };
  }

  async all<Row = SqlRow>(sql: string, params?: SqlParams, options = {} as Options): Promise<Row[]> {
    const rows: Row[] = [];
    await this.#collect({ call: 'all', text: sql, params, options }, options, rows, ({ columns, rows: some }) => {
      const names = columns.map(({ name }) => name);
      for (const row of some) rows.push(rowOf(names, row));
    });
    return rows;
  }

  async get<Row = SqlRow>(sql: string, params?: SqlParams, options = {} as Options): Promise<Row | undefined> {
    for await (const { columns, rows } of this.#chunksWithSlot({ call: 'get', text: sql, params, options }, options)) {
      const names = columns.map(({ name }) => name);
      return rows[0] === undefined ? undefined : rowOf(names, rows[0]);
    }
    return undefined;
  }

  async query(sql: string, params?: SqlParams, options = {} as Options): Promise<SqlResult> {
    const rows: (readonly SqlValue[])[] = [];
    const last = await this.#collect({ call: 'query', text: sql, params, options }, options, rows, (piece) => {
      for (const row of piece.rows) rows.push(row);
    });
    const { changes, lastInsertRowid, columns } = last;
    return { changes, lastInsertRowid, columns, rows };
  }

  async *each<Row = SqlRow>(sql: string, params?: SqlParams, options = {} as Options): AsyncGenerator<Row, undefined> {
    for await (const { columns, rows } of this.#chunksWithSlot({ call: 'each', text: sql, params, options }, options)) {
      const names = columns.map(({ name }) => name);
      for (const row of rows) yield rowOf(names, row);
    }
    return undefined;
  }

  async *pieces(sql: string, params?: SqlParams, options = {} as Options): AsyncGenerator<SqlResult, undefined> {
    for await (const piece of this.#chunksWithSlot({ call: 'pieces', text: sql, params, options }, options)) {
      const { changes, lastInsertRowid, columns, rows } = piece;
      yield { changes, lastInsertRowid, columns, rows };
    }
    return undefined;
  }

  async exec(text: string, options: SqlOptions = {}): Promise<void> {
    checkOptions(options, RUN, 'exec');
    await this.withSlot('exec', options, (left) => this.ask({ call: 'exec', kind: 'script', text, options: left }));
  }

  /**
   * Consumes all chunks of a result, and restarts if the member that holds the rest is lost. Returns the last chunk.
   */
  async #collect(
    asked: Omit<SqlCall, 'kind'>,
    options: Options,
    rows: unknown[],
    take: (piece: Chunk) => void,
  ): Promise<SqlAnswer> {
    for (let tries = 1; ; tries++) {
      let last: SqlAnswer = NOTHING;
      let bytes = 0;
      try {
        for await (const piece of this.#chunksWithSlot(asked, options)) {
          bytes += piece.bytes;
          if (bytes > ROWS_BYTES_MAX) throw tooManyRows(asked.call);
          take(piece);
          last = piece;
        }
        return last;
      } catch (thrown) {
        if (toBaristaError(thrown).code !== 'ERR_SNAPSHOT' || tries === TRIES_MAX) throw thrown;
        rows.length = 0;
      }
    }
  }
}

/** Builds a row object as node:sqlite does. */
function rowOf<Row>(names: readonly string[], values: readonly SqlValue[]): Row {
  const row = Object.create(null) as Record<string, SqlValue>;
  for (let i = 0; i < names.length; i++) row[names[i] as string] = values[i] as SqlValue;
  return row as Row;
}

/**
 * Advice for calls that certainly had no effect. The catalogue's advice leaves that open, because other calls share it.
 */
const UNCHANGED: Readonly<Partial<Record<ErrorCode, string>>> = {
  ERR_NO_MAJORITY: 'Nothing was changed. Start the members that are down: barista group status lists them.',
  ERR_CONN: 'Nothing was changed. Check the address, and that a replica is running there.',
  ERR_TIMEOUT: 'Nothing was changed. The replica is busy, hung or unreachable.',
};

/** Adds advice to the error of a call that certainly failed. Within a transaction it may still have been executed. */
export function advised(thrown: unknown, inTransaction: boolean): unknown {
  if (!(thrown instanceof BaristaError)) return thrown;
  const unchanged = inTransaction ? undefined : UNCHANGED[thrown.code];
  if (unchanged !== undefined) return thrown.advised(unchanged);
  const advice = 'This program has the transaction open. Within a transaction, call tx.run() instead of db.run().';
  return thrown.reason === 'locked-by-caller' ? thrown.advised(advice) : thrown;
}

function tooManyRows(call: string): BaristaError {
  const message = `${call}: the rows take more than ${ROWS_BYTES_MAX} bytes`;
  return new BaristaError('ERR_SQL', message, {
    advice: 'Stream them instead: for await (const row of db.each(...)).',
  });
}
