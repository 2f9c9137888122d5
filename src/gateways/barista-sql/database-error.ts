import { messageOf } from '../../base/errors.js';

/** The number of characters of an SQLSTATE. */
const STATE_LENGTH = 5;

/** An error that clients get as a DBException. */
export class DatabaseError extends Error {
  override readonly name = 'DatabaseError';
  /** One of PostgreSQL's codes, such as 42P01. */
  readonly state: string;
  /** The SQLSTATE, followed by PostgreSQL's detail, hint and position. */
  readonly details: string;

  constructor(state: string, message: string, details = '', cause?: unknown) {
    super(message, { cause });
    this.state = state;
    this.details = `SQLSTATE ${state}${details === '' ? '' : `. ${details}`}`;
  }

  /** The SQLSTATE packed as in PostgreSQL's C code: six bits per character, the first one lowest. */
  get number(): number {
    let number = 0;
    for (let at = STATE_LENGTH - 1; at >= 0; at--) number = number * 64 + ((this.state.charCodeAt(at) - 48) & 0x3f);
    return number;
  }
}

/** The codes of errors that come from the server or its connections, not from a statement. */
const TRANSIENT_STATE = /^(?:08(?!P01)|57P0[1-3]|53300)/;
/** The messages of `pg` for a lost connection, which has no error code. */
const LOST = /^(?:Connection terminated|timeout expired|Client has encountered a connection error)/;

/** True if a retry on another connection may succeed. */
export function isTransient(thrown: unknown): boolean {
  if (thrown instanceof DatabaseError) return false;
  const state = stateOf(thrown);
  if (state !== null) return TRANSIENT_STATE.test(state);
  // Socket errors have a code.
  return (thrown as { readonly code?: string }).code !== undefined || LOST.test(messageOf(thrown));
}

/** The SQLSTATE; null if the error is not from PostgreSQL. */
function stateOf(thrown: unknown): string | null {
  const { code, severity } = thrown as { readonly code?: string; readonly severity?: string };
  return severity === undefined ? null : (code ?? null);
}

/** Converts any error from `pg` into an error for clients. */
export function toDatabaseError(thrown: unknown): DatabaseError {
  if (thrown instanceof DatabaseError) return thrown;
  const { message, detail, hint, position } = thrown as {
    readonly message: string;
    readonly detail?: string;
    readonly hint?: string;
    readonly position?: string;
  };
  const details = [
    ...(detail === undefined ? [] : [detail]),
    ...(hint === undefined ? [] : [hint]),
    ...(position === undefined ? [] : [`At character ${position} of the statement.`]),
  ];
  return new DatabaseError(stateOf(thrown) ?? '08006', message, details.join(' '), thrown);
}
