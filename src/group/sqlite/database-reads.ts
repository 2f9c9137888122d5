import { BaristaError } from '../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { SqlReply, SqlRequest } from '../host/calls.js';
import { errcodeOf, NO_ANSWER, TAKES_LONGER } from '../machine/sql-values.js';
import type { DatabaseReaders } from './database-readers.js';
import type { LargeResults } from './large-results.js';
import { isDiskCode } from './process/disk-fault.js';
import type { Statement } from './process/messages.js';
import { restartedError } from './proposals.js';

/** Executes a query whose result reflects the log up to `index`. Returns a function that cancels it. */
export function startRead(
  request: SqlRequest,
  index: number,
  { readers, answers }: { readonly readers: DatabaseReaders; readonly answers: LargeResults },
  done: (reply: Outcome<SqlReply>, commits: number) => void,
): () => void {
  const chunkFile = request.piece === undefined ? undefined : answers.newFile();
  let isLong = false;
  const end = readers.read(statementOf(request, chunkFile), (answer, commits, isPart) => {
    if (answer === null) {
      answers.release(request);
      return done(fail(restartedError()), 0);
    }
    // The client may have released the result while the process was still producing it.
    if (isLong) return answers.grow(request, !isPart);
    // Another member may have room.
    if (!isPart && isDiskCode(errcodeOf(answer))) return done(fail(diskFails('this member is full or has failed')), 0);
    isLong = isPart;
    done(
      chunkFile !== undefined && isPart ? answers.begin(request, chunkFile, index, end) : succeed({ index, answer }),
      commits,
    );
  });
  return end;
}

/** Serves a chunk of a large result, or releases the result. Returns false for any other request. */
export function answerChunk(answers: LargeResults, request: SqlRequest, done: Done<SqlReply>): boolean {
  if (request.kind === 'release') {
    answers.release(request);
    done(succeed({ index: 0, answer: NO_ANSWER }));
    return true;
  }
  const { piece = 0, budgetMs } = request;
  if (piece === 0 && !answers.has(request)) return false;
  answers.answer(request, piece, budgetMs, done);
  return true;
}

export function statementOf(
  request: SqlRequest,
  chunkFile: string | undefined,
): Statement & { readonly kind: 'begin' | 'run' } {
  const { kind, text, parameters, foreignKeys, looseQuotes, session } = request;
  const isScript = kind === 'script';
  return {
    kind: kind === 'begin' ? kind : 'run',
    isScript,
    text,
    parameters,
    foreignKeys,
    looseQuotes,
    pieces: chunkFile,
    session,
  };
}

export function diskFails(what: string): BaristaError {
  return new BaristaError('ERR_NO_MAJORITY', `the disk of ${what}`);
}

export function tooLong(): BaristaError {
  return new BaristaError('ERR_SQL_BUSY', TAKES_LONGER, { reason: 'still-executing' });
}
