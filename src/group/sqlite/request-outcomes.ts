import { BaristaError } from '../../base/errors.js';
import { fail, type Outcome, succeed } from '../../base/outcome.js';
import type { SqlReply, SqlRequest } from '../host/calls.js';
import type { DatabaseHost } from '../host/ports.js';
import type { SqlOutcome } from '../machine/sql-commit.js';
import { encodeFailure, logicError, RESULT_LOST } from '../machine/sql-values.js';
import { refusalIfForgotten } from './forgotten-requests.js';
import type { JoinedCalls } from './joined-calls.js';

/** The size limit of a result that is cached for retries. */
const CACHED_BYTES_MAX = 16 * 1024;
/** The most requests of which a leader remembers that they timed out in its queue. */
const UNSTARTED_MAX = 1_000;

/** The cached result of a commit whose transaction no longer existed. */
export const OVER = encodeFailure(logicError(noTransaction().message));

/** What a leader knows about the earlier attempts of a request, so that a retry is not executed twice. */
export class RequestOutcomes {
  readonly #host: DatabaseHost;
  readonly #calls: JoinedCalls<SqlReply>;
  /**
   * The applied index at which each of the latest requests left the queue without having started. A client of release
   * 0.3.0 that waits for a lock retries with an old `after`, and would be taken for an evicted one.
   */
  readonly #unstarted = new Map<string, number>();

  constructor(host: DatabaseHost, calls: JoinedCalls<SqlReply>) {
    this.#host = host;
    this.#calls = calls;
  }

  /** The cached outcome of a request; null if this member does not know of its execution. */
  remembered(request: SqlRequest): Outcome<SqlReply> | null {
    const remembered = this.#host.sql.answerTo(request.client, request.clientTime);
    if (remembered === undefined) return null;
    if (remembered === 'forgotten') return fail(resultLost());
    const { index, answer } = remembered;
    // The commit may have been executed, and its result evicted, while the entry with `OVER` was in flight.
    if (answer !== null && Buffer.compare(answer, OVER) === 0)
      return this.refusalIfForgotten(request) ?? fail(noTransaction());
    if (answer !== null) return succeed({ index, answer });
    // The result is too large for the log. It is still here if the write committed between two attempts of its client.
    const kept = this.#calls.keptFor(request);
    return kept?.ok === true && kept.value.index >= index ? kept : fail(resultLost());
  }

  refusalIfForgotten(request: SqlRequest): Outcome<SqlReply> | null {
    const unexecutedAt = request.isAgain ? this.#unstarted.get(nameOf(request)) : 0;
    return refusalIfForgotten(request, this.#host, unexecutedAt);
  }

  noteUnstarted(request: SqlRequest): void {
    const unstarted = this.#unstarted;
    unstarted.delete(nameOf(request));
    unstarted.set(nameOf(request), this.#host.applied);
    if (unstarted.size > UNSTARTED_MAX) unstarted.delete(unstarted.keys().next().value as string);
  }
}

function nameOf({ client, clientTime }: SqlRequest): string {
  return `${clientTime} ${client}`;
}

export function outcomeOf({ client, clientTime, answered, user }: SqlRequest, answer: Uint8Array): SqlOutcome {
  return { client, clientTime, answered, user, answer: answer.length > CACHED_BYTES_MAX ? null : answer };
}

function resultLost(): BaristaError {
  return new BaristaError('ERR_OUTCOME', RESULT_LOST, { reason: 'result-lost' });
}

/** Do not reword the message: it is part of `OVER`, which is stored in the log and compared byte for byte. */
export function noTransaction(): BaristaError {
  return new BaristaError('ERR_TRANSACTION', 'the transaction is not open any more');
}
