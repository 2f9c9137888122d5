import { BaristaError } from '../../base/errors.js';
import type { SqlFailure } from '../../group/machine/sql-values.js';
import type { GroupCallOptions } from '../group/call-options.js';
import type { SqlResult } from './sql.js';

/** SQLite rejected a statement. */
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
 * A write got no reply: it may have taken effect, or still may. `retry` resends the same request, which is applied at
 * most once. Its result therefore reveals the outcome, including the rows of `returning`.
 */
export class SqlOutcomeError extends BaristaError {
  readonly retry: (options?: GroupCallOptions) => Promise<SqlResult>;

  constructor(cause: BaristaError, retry: (options?: GroupCallOptions) => Promise<SqlResult>) {
    super('ERR_OUTCOME', `the outcome is unknown: ${cause.message}`, { cause });
    this.retry = retry;
  }
}
