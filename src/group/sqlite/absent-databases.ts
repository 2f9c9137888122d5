import type { Done } from '../../base/outcome.js';
import type { Cancel } from '../../base/time.js';
import type { SqlReply, SqlRequest } from '../host/calls.js';
import type { DatabaseHost } from '../host/ports.js';
import { DatabaseReaders } from './database-readers.js';
import { answerChunk, startRead, tooLong } from './database-reads.js';
import { JoinedCalls } from './joined-calls.js';
import { LargeResults } from './large-results.js';
import { ABSENT_PATH } from './process/messages.js';
import type { DatabaseSystem } from './system.js';

/** The readers exit after this time without a query, in milliseconds. */
const IDLE_MS = 1_000;

/** Serves queries on databases that do not exist from one empty in-memory database, so an unused name costs nothing. */
export class AbsentDatabases {
  readonly #system: DatabaseSystem;
  readonly #readers: DatabaseReaders;
  readonly #answers: LargeResults;
  readonly #calls: JoinedCalls<SqlReply>;
  #cancelIdle: Cancel = () => undefined;

  /** The files of large results start with `prefix`. */
  constructor(prefix: string, system: DatabaseSystem) {
    this.#system = system;
    this.#readers = new DatabaseReaders(ABSENT_PATH, system, () => false);
    this.#answers = new LargeResults(prefix, system.timers);
    this.#calls = new JoinedCalls(system.timers);
  }

  /** True if it holds a large result for this request. */
  has(request: SqlRequest): boolean {
    return this.#answers.has(request);
  }

  answerChunk(request: SqlRequest, done: Done<SqlReply>): boolean {
    return answerChunk(this.#answers, request, done);
  }

  read(request: SqlRequest, { applied }: Pick<DatabaseHost, 'applied'>, done: Done<SqlReply>): void {
    this.#calls.join(request, request.budgetMs, done, (answered) => {
      const end = startRead(request, applied, { readers: this.#readers, answers: this.#answers }, (reply) => {
        this.#exitWhenIdle();
        answered(reply);
      });
      return { end, isRunning: () => true, timeoutError: tooLong, isKept: false };
    });
  }

  close(): void {
    this.#answers.close();
    this.#readers.restart();
    this.#cancelIdle();
  }

  #exitWhenIdle(): void {
    this.#cancelIdle();
    this.#cancelIdle = this.#system.timers.after(IDLE_MS, () =>
      this.#readers.isIdle ? this.#readers.restart() : this.#exitWhenIdle(),
    );
  }
}
