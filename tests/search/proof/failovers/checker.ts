import type { Lsn } from '../../../../src/group/postgres/failover/timeline.js';
import type { Database, WalRecord } from './wal.js';

/** Checks a failover history against the commits that clients have observed. */
export class FailoverChecker {
  /** The first violation; null if there is none. */
  violation: string | null = null;
  /** The number of times that the promised WAL has grown. */
  promises = 0;
  /** The WAL that clients have seen or had acknowledged, by position. It must never change. */
  readonly #promised: WalRecord[] = [];

  fail(what: string): void {
    this.violation ??= what;
  }

  /** Notes that a client has learned that the WAL of `data` up to `lsn` is committed. */
  promise(data: Database, lsn: Lsn, member: number): void {
    const common = Math.min(lsn, this.#promised.length);
    if (data.at(common) !== this.#promised[common - 1]) {
      return this.fail(`member ${member} acknowledges position ${lsn} of a history that lacks an acknowledged commit`);
    }
    if (lsn > common) this.promises += 1;
    for (let at = common + 1; at <= lsn; at++) this.#promised.push(data.at(at) as WalRecord);
  }

  /** Checks data that is overwritten with the primary's, and of which no copy is kept. */
  discard(data: Database | null, primary: Database, member: number): void {
    if (data === null || data.isDamaged || data.position === null) return;
    const { lsn } = data.position;
    if (lsn > data.keptUpTo && data.at(lsn) !== primary.at(lsn))
      this.fail(`member ${member} deletes commits that the primary lacks`);
  }

  /** True if the data has every promised commit. */
  isComplete(data: Database | null): boolean {
    return data !== null && !data.isDamaged && data.at(this.#promised.length) === this.#promised.at(-1);
  }

  /** Checks the members that answer clients as the primary at this instant. */
  serving(machines: readonly { readonly number: number; readonly data: Database | null }[]): void {
    if (machines.length > 1)
      this.fail(`members ${machines.map(({ number }) => number).join(' and ')} both serve as the primary`);
    for (const { number, data } of machines) {
      if (!this.isComplete(data)) this.fail(`member ${number} serves, and lacks an acknowledged commit`);
    }
  }
}
