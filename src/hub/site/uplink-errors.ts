import { type BaristaError, toBaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';

/** What can fail: reaching the hub, sending a page, applying a feed, and recovering writes from the hub. */
export type Job = 'link' | 'send' | 'feed' | 'recover';

/** Keeps the error of each job of an uplink until that job succeeds. An error that persists is logged once. */
export class UplinkErrors {
  readonly #log: Log;
  readonly #isClosed: () => boolean;
  readonly #errors = new Map<Job, BaristaError>();
  /** The message of the problem at the last call of `warnOnce`. */
  #warned: string | null = null;

  constructor(log: Log, isClosed: () => boolean) {
    this.#log = log;
    this.#isClosed = isClosed;
  }

  get isEmpty(): boolean {
    return this.#errors.size === 0;
  }

  /** The error of the job's last attempt; null if it succeeded. */
  of(job: Job): BaristaError | null {
    return this.#errors.get(job) ?? null;
  }

  /** Runs a job. Records a failure, logs it unless it is the same as before, and throws it. */
  async attempt<T>(job: Job, work: () => Promise<T>): Promise<T> {
    try {
      const result = await work();
      const hadFailed = this.#errors.delete(job);
      if (hadFailed && this.isEmpty) this.#log.info({}, 'the link to the hub works again');
      return result;
    } catch (thrown) {
      const error = toBaristaError(thrown);
      if ([...this.#errors.values()].every(({ code }) => code !== error.code)) this.#warn(error);
      this.#errors.set(job, error);
      throw error;
    }
  }

  /** Logs a problem that fails no job, unless it is the same as at the last call. */
  warnOnce(problem: BaristaError | null): void {
    if (problem !== null && problem.message !== this.#warned) this.#warn(problem);
    this.#warned = problem?.message ?? null;
  }

  #warn({ code, message, advice }: BaristaError): void {
    if (!this.#isClosed()) this.#log.warn({ code }, `${message}. ${advice}`);
  }
}
