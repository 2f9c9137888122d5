import { messageOf } from '../../../base/errors.js';
import type { SqlFailure } from '../../machine/sql-values.js';

export const READ_ONLY: SqlFailure = {
  message: 'attempt to write a readonly database',
  errcode: 8,
  errstr: 'attempt to write a readonly database',
  offset: 0,
};

/** Converts an exception. One that is not SQLite's counts as a logic error. */
export function failureOf(thrown: unknown): SqlFailure {
  const { errcode = 1, errstr = 'SQL logic error' } = thrown as Partial<SqlFailure>;
  return { message: messageOf(thrown), errcode, errstr, offset: 0 };
}
