import { isUtf8 } from 'node:buffer';
import type pg from 'pg';
import { BinaryWriter } from '../../net/thrift.js';
import { type CellForm, type Content, resultContent, writeTuple } from './calls.js';
import { BYTEA, cellOf } from './cells.js';
import { DatabaseError } from './database-error.js';

/** The maximum encoded size of the rows of a result. */
const RESULT_BYTES_MAX = 64 * 1024 * 1024;

/** The parts of PostgreSQL's messages that a statement needs. */
interface RowDescription {
  readonly fields: readonly { readonly name: string; readonly dataTypeID: number }[];
}
interface DataRow {
  readonly fields: readonly (string | null)[];
}
interface ParameterDescription {
  readonly dataTypeIDs: readonly number[];
}
interface CopyConnection {
  sendCopyFail(reason: string): void;
}

/**
 * Executes one statement, encoding its rows as they arrive. Without parameters, the text may contain several
 * statements; the first result set is returned. `pg` calls the `handle…` methods.
 */
export class Statement implements pg.Submittable {
  /** Settles when PostgreSQL has responded. */
  readonly result: Promise<Content>;
  readonly #text: string;
  readonly #parameters: readonly Buffer[];
  readonly #cells: CellForm;
  readonly #rows = new BinaryWriter(RESULT_BYTES_MAX);
  #rowCount = 0;
  #columns: RowDescription['fields'] | null = null;
  /** True once the rows of a later statement arrive. */
  #isOver = false;
  #error: DatabaseError | null = null;
  #connection: pg.Connection | null = null;
  /** True while PostgreSQL waits for the parameters. */
  #isAsked = false;
  #resolve: (content: Content) => void = () => undefined;
  #reject: (error: unknown) => void = () => undefined;

  constructor(text: string, parameters: readonly Buffer[], cells: CellForm) {
    this.#text = text;
    this.#parameters = parameters;
    this.#cells = cells;
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  submit(connection: pg.Connection): void {
    this.#connection = connection;
    if (this.#parameters.length === 0) {
      connection.query(this.#text);
      return;
    }
    this.#isAsked = true;
    connection.once('parameterDescription', this.#bind);
    connection.parse({ name: '', text: this.#text, types: [] }, true);
    connection.describe({ type: 'S' }, true);
    connection.flush();
  }

  /** Sends the parameters once their types are known: bytea as bytes, everything else as text. */
  readonly #bind = ({ dataTypeIDs }: ParameterDescription): void => {
    const connection = this.#connection;
    if (connection === null) return;
    const wrong = this.#parameters.findIndex((bytes, at) => dataTypeIDs[at] !== BYTEA && !isUtf8(bytes));
    if (wrong === -1) {
      const values = this.#parameters.map((bytes, at) => (dataTypeIDs[at] === BYTEA ? bytes : bytes.toString('utf8')));
      connection.bind({ values }, true);
      connection.execute(null, true);
    } else this.#error = new DatabaseError('22021', `the value for $${wrong + 1} is not UTF-8`);
    this.#isAsked = false;
    connection.sync();
  };

  handleRowDescription({ fields }: RowDescription): void {
    if (this.#columns === null) this.#columns = fields;
    else this.#isOver = true;
  }

  handleDataRow({ fields }: DataRow): void {
    if (this.#isOver || this.#error !== null) return;
    const cells = fields.map((text, at) => cellOf(this.#columns?.[at]?.dataTypeID ?? 0, text));
    try {
      writeTuple(this.#rows, cells, this.#cells);
      this.#rowCount += 1;
    } catch (thrown) {
      const limit = `${RESULT_BYTES_MAX / 1024 / 1024} MiB`;
      this.#error = new DatabaseError('54000', `the result has more than ${limit}`, 'Use limit and offset.', thrown);
      this.#reject(this.#error);
      // Otherwise PostgreSQL would send the rest of the result.
      this.#connection?.stream.destroy();
    }
  }

  handleReadyForQuery(): void {
    if (this.#error !== null) return this.#reject(this.#error);
    const names = (this.#columns ?? []).map(({ name }) => name);
    this.#resolve(resultContent(this.#rows.since(0), this.#rowCount, names));
  }

  handleError(error: unknown): void {
    this.#connection?.off('parameterDescription', this.#bind);
    if (this.#isAsked) this.#connection?.sync();
    this.#reject(error);
  }

  handleCopyInResponse(connection: CopyConnection): void {
    connection.sendCopyFail('this service has no data for COPY: use INSERT');
  }

  handleCopyData(): void {
    this.#error ??= new DatabaseError('0A000', 'this service does not return the data of COPY: use SELECT');
  }

  handleCommandComplete(): void {}
  handleEmptyQuery(): void {}
}
