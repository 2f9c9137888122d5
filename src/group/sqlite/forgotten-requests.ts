import { fail, type Outcome, succeed } from '../../base/outcome.js';
import { forgottenError, type SqlReply, type SqlRequest, staleSqlReply } from '../host/calls.js';
import type { DatabaseHost } from '../host/ports.js';

/**
 * The leader's refusal of a request whose result may have been evicted; null if no attempt can have been executed
 * without a cached result. `unexecutedAt` is an index up to which the leader knows that none was.
 */
export function refusalIfForgotten(
  request: SqlRequest,
  host: DatabaseHost,
  unexecutedAt = 0,
): Outcome<SqlReply> | null {
  // Clients and members of release 0.3.0 send no `since`. `after` is also a committed index, but they cannot renew it,
  // so their first attempts must pass.
  const since = request.since ?? (request.isAgain && mayChange(request) ? request.after : null);
  if (since === null || !host.sql.mayHaveForgotten(request.client, Math.max(since, unexecutedAt))) return null;
  return request.since === undefined ? fail(forgottenError()) : succeed(staleSqlReply(host.applied));
}

function mayChange({ kind, transaction, session, piece }: SqlRequest): boolean {
  if (transaction !== 0) return kind === 'commit';
  const isSessionQuery = session !== undefined && piece !== undefined;
  return kind === 'script' || kind === 'drop' || (kind === 'run' && !isSessionQuery);
}
