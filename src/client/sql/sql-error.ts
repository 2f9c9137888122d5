import { BaristaError } from '../../base/errors.js';
import type { SqlFailure } from '../../group/machine/sql-values.js';
import type { GroupCallOptions } from '../group/call-options.js';
import type { SqlResult } from './sql.js';

/** Says that SQLite refuses a statement. */
export class SqlError extends BaristaError implements SqlFailure {
  readonly errcode: number;
  readonly errstr: string;
  readonly offset: number;

  constructor({ message, errcode, errstr, offset }: SqlFailure) {
    super('ERR_SQL', message);
    this.errcode = errcode;
    this.errstr = errstr;
    this.offset = offset;
  }
}

/**
 * Says that no answer came to a request that changes a database: it may have taken effect, or may yet. `retry` sends the
 * same request again. It counts once, so the answer tells what became of it, with the rows of `returning`.
 */
export class SqlOutcomeError extends BaristaError {
  readonly retry: (options?: GroupCallOptions) => Promise<SqlResult>;

  constructor(cause: BaristaError, retry: (options?: GroupCallOptions) => Promise<SqlResult>) {
    super('ERR_OUTCOME', `it is not known whether this took effect: ${cause.message}`, { cause });
    this.retry = retry;
  }
}
