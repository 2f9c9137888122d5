import { setTimeout as pause } from 'node:timers/promises';
import type * as Driver from 'mongodb';
import { backoffMs } from '../../base/retry/backoff.js';
import { monotonicMs } from '../../net/system.js';
import { ENGINE_CALL_MS_MAX, STATEMENT_MS_MAX } from '../limits.js';
import type { InSession } from './mongo-documents.js';
import { type Refused, RowsRefused } from './mongo-refusals.js';

/** How long a transaction is attempted again. The driver's `withTransaction` would outlast the call by 90 seconds. */
const RETRIES_MS_MAX = ENGINE_CALL_MS_MAX - STATEMENT_MS_MAX;

/** Runs transactions on MongoDB, with retries that end before the call does. */
export class MongoTransactions {
  readonly #driver: typeof Driver;
  readonly #client: Driver.MongoClient;

  constructor(driver: typeof Driver, client: Driver.MongoClient) {
    this.#driver = driver;
    this.#client = client;
  }

  /** A refused row aborts its transaction. So the next attempt gets the reasons so far, to set those rows aside. */
  async settingAside<T>(
    work: (refused: Refused, inSession: InSession) => Promise<T>,
    transaction = (attempt: (inSession: InSession) => Promise<T>): Promise<T> => this.#atomically(attempt),
  ): Promise<T> {
    const refused = new Map<string, string>();
    const end = monotonicMs() + RETRIES_MS_MAX;
    for (;;) {
      try {
        return await transaction((inSession) => work(refused, inSession));
      } catch (thrown) {
        // After a failure the site halves its page, until the time suffices.
        if (!(thrown instanceof RowsRefused) || monotonicMs() > end) throw thrown;
        for (const [key, reason] of thrown.reasons) refused.set(key, reason);
      }
    }
  }

  /** Attempts a transaction again while it conflicts with others. */
  async persistently<T>(work: (inSession: InSession) => Promise<T>): Promise<T> {
    for (let ms = 5, end = monotonicMs() + RETRIES_MS_MAX; ; ms = backoffMs(ms, 1, 200)) {
      try {
        return await this.#atomically(work);
      } catch (thrown) {
        const isTransient =
          thrown instanceof this.#driver.MongoError && thrown.hasErrorLabel('TransientTransactionError');
        if (!isTransient || monotonicMs() > end) throw thrown;
        await pause(ms * Math.random());
      }
    }
  }

  /** Attempts a transaction once. The driver's own retries would spin while a dead worker's transaction is open. */
  #atomically<T>(work: (inSession: InSession) => Promise<T>): Promise<T> {
    return this.#client.withSession(async (session) => {
      const writeConcern = { w: 'majority', wtimeoutMS: STATEMENT_MS_MAX } as const;
      session.startTransaction({ readConcern: { level: 'snapshot' }, writeConcern, maxCommitTimeMS: STATEMENT_MS_MAX });
      const result = await work({ session });
      await session.commitTransaction();
      return result;
    });
  }
}
