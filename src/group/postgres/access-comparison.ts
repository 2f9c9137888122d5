import type { GroupView } from './failover/ports.js';
import type { AccessSummary, PrimaryRecord, StoredRecord } from './failover/record.js';
import type { MemberGroup } from './member-group.js';

/** The milliseconds between two attempts to publish. */
const RETRY_MS = 250;

/**
 * Compares the members' access rules. Each publishes a summary in the primary record, so a difference is still reported
 * after the only member that required passwords has failed.
 */
export class AccessComparison {
  readonly #group: MemberGroup;
  #dueAt = 0;

  constructor(group: MemberGroup) {
    this.#group = group;
  }

  /** Stores this member's summary if it has changed. It waits for a failover to end, whose writes it would fail. */
  publish(own: AccessSummary, record: StoredRecord, { self, members }: GroupView): void {
    const isFailingOver = !record.isReady || record.established !== record.epoch || record.switchTo !== undefined;
    if (record.access?.[self]?.digest === own.digest || isFailingOver || performance.now() < this.#dueAt) return;
    const kept = Object.entries(record.access ?? {}).filter(([number]) => members.includes(Number(number)));
    this.#dueAt = Number.POSITIVE_INFINITY;
    this.#group.write(record, { ...record, access: { ...Object.fromEntries(kept), [self]: own } }, () => {
      this.#dueAt = performance.now() + RETRY_MS;
    });
  }

  /** At the primary: names the members whose rules differ from its own. Null if there are none, and at other members. */
  problem({ access = {}, primary }: PrimaryRecord, { self, members }: GroupView): string | null {
    const own = primary === self ? access[self] : undefined;
    if (own === undefined) return null;
    const known = members.filter((number) => access[number] !== undefined);
    const differing = known.filter((number) => access[number]?.digest !== own.digest);
    if (differing.length === 0) return null;
    const namesOf = (numbers: readonly number[]): string =>
      numbers.map((number) => this.#group.member(number)?.replica).join(', ');
    const open = known.filter((number) => access[number]?.isOpen === true);
    const risk =
      open.length > 0 && open.length < known.length
        ? `and clients need no password at ${namesOf(open)}`
        : 'so a failover changes who may log in';
    return `its pg_hba.conf differs from that of ${namesOf(differing)}, ${risk}: give all members the same rules, and reload each`;
  }
}
