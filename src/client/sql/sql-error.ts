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

const LOST_ADVICE = 'Do not repeat the write. Query the rows that it changed.';

/**
 * A write got no reply: it may have taken effect, or still may. `retry` resends the same request, which is applied at
 * most once. Its result therefore reveals the outcome, including the rows of `returning`.
 */
export class SqlOutcomeError extends BaristaError {
  readonly retry: (options?: GroupCallOptions) => Promise<SqlResult>;

  constructor(cause: BaristaError, retry: (options?: GroupCallOptions) => Promise<SqlResult>) {
    const isLost = cause.reason === 'result-lost';
    const message = isLost ? cause.message : `the outcome is unknown: ${cause.message}`;
    const reason = isRetryFutile(cause) ? cause.reason : undefined;
    super('ERR_OUTCOME', message, isLost ? { cause, reason, advice: LOST_ADVICE } : { cause, reason });
    this.retry = retry;
  }
}

/** True if no retry can return the result of a write, which was applied or may have been. */
export function isRetryFutile(thrown: unknown): thrown is BaristaError {
  return thrown instanceof BaristaError && (thrown.reason === 'result-lost' || thrown.reason === 'forgotten');
}
