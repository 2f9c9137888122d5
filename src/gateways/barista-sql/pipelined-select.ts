import type pg from 'pg';
import type { Content } from './calls.js';
import { isPlainSelect } from './plain-select.js';
import type { Statement } from './statement.js';

/** The SQLSTATE for a write in a read-only transaction. */
const READ_ONLY = '25006';
/** Characters whose text and binary forms are identical in every encoding. */
const PLAIN = /^[\t\n -[\]-~]*$/;

/** Returns the parameters as strings if the statement can run as a `PipelinedSelect`; otherwise null. */
export function plainValues(text: string, parameters: readonly Buffer[]): readonly string[] | null {
  const values = parameters.map((bytes) => bytes.toString('latin1'));
  return values.every((value) => PLAIN.test(value)) && isPlainSelect(text) ? values : null;
}

interface Texts {
  /** The statements that begin the transaction. The last one returns true if the select's result may be used. */
  readonly before: readonly string[];
  readonly select: string;
  readonly values: readonly string[];
}

/** Executes a select together with its session bookkeeping in one round trip. */
export class PipelinedSelect implements pg.Submittable {
  /** Resolves to null if the caller must roll back and execute the call step by step. */
  readonly result: Promise<Content | null>;
  readonly #texts: Texts;
  readonly #statement: Statement;
  /** The number of completed statements. */
  #complete = 0;
  #isUsable = false;
  #resolve: (content: Content | Promise<Content> | null) => void = () => undefined;

  constructor(texts: Texts, statement: Statement) {
    this.#texts = texts;
    this.#statement = statement;
    this.result = new Promise((resolve) => {
      this.#resolve = resolve;
    });
  }

  submit(connection: pg.Connection): void {
    const { before, select, values } = this.#texts;
    connection.stream.cork();
    for (const [at, text] of [...before, select, 'commit'].entries()) {
      const isSelect = at === before.length;
      connection.parse({ name: '', text, types: [] }, true);
      connection.bind({ values: isSelect ? [...values] : [] }, true);
      if (isSelect) connection.describe({ type: 'P' }, true);
      connection.execute(null, true);
    }
    connection.sync();
    connection.stream.uncork();
  }

  get #isAtSelect(): boolean {
    return this.#complete === this.#texts.before.length;
  }

  handleRowDescription(description: Parameters<Statement['handleRowDescription']>[0]): void {
    this.#statement.handleRowDescription(description);
  }

  handleDataRow(row: Parameters<Statement['handleDataRow']>[0]): void {
    if (this.#isAtSelect) this.#statement.handleDataRow(row);
    else this.#isUsable = row.fields[0] === 't';
  }

  handleCommandComplete(): void {
    this.#complete += 1;
  }

  handleReadyForQuery(): void {
    if (!this.#isUsable) return this.#resolve(null);
    this.#statement.handleReadyForQuery();
    this.#resolve(this.#statement.result);
  }

  handleError(error: { readonly code?: string; readonly severity?: string }): void {
    const isOfSelect = this.#isAtSelect && this.#isUsable && error.code !== READ_ONLY;
    if (error.severity === 'ERROR' && !isOfSelect) return this.#resolve(null);
    this.#statement.handleError(error);
    this.#resolve(this.#statement.result);
  }
}
