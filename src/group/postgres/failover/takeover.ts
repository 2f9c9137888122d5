import type { MemberState } from './ports.js';
import { dropsPasswords, type PrimaryRecord, quorumOf, vacate } from './record.js';

/** The milliseconds for which a primary must have had a fault, and its successor none. */
const PATIENCE_MS = 10_000;
/** That time doubles each time that the same member is replaced again, up to this many times. */
const DOUBLINGS_MAX = 8;
/** A replacement is forgotten after this many milliseconds. */
const FORGET_MS = 3 * 3_600_000;

/**
 * Decides when a healthy member replaces a primary that responds to the group, but cannot serve clients. The ordinary
 * election then keeps every acknowledged commit.
 */
export class Takeover {
  /** The current fault of the primary, and when it was first seen; null if it has none. */
  #fault: { readonly epoch: number; readonly since: number } | null = null;
  /** By member: when it last reported a fault. */
  readonly #faultyAt = new Map<number, number>();
  /** By member: how often it was replaced, and when last. A fault that follows the primary role must not cause circles. */
  readonly #replaced = new Map<number, { readonly count: number; readonly epoch: number; readonly at: number }>();

  /** Call it while this member is not the leader, and so does not see whether a fault lasts. */
  interrupt(): void {
    this.#fault = null;
  }

  /** Returns the record that replaces the primary; null if it stays. `states` are those of the voters that respond. */
  next(record: PrimaryRecord, states: ReadonlyMap<number, MemberState>, now: number): PrimaryRecord | null {
    const { primary, epoch, isReady } = record;
    for (const [number, { fault }] of states) if (fault !== undefined) this.#faultyAt.set(number, now);
    if (primary === null || states.get(primary)?.fault === undefined) {
      this.#fault = null;
      return null;
    }
    if (this.#fault?.epoch !== epoch) this.#fault = { epoch, since: now };
    const last = this.#replaced.get(primary);
    // The write of a replacement in this epoch may have failed.
    const count = last === undefined || now > last.at + FORGET_MS ? 0 : last.count - Number(last.epoch === epoch);
    const isDue = now >= this.#fault.since + PATIENCE_MS * 2 ** Math.min(count, DOUBLINGS_MAX);
    if (!isDue || record.isPaused === true || (isReady && record.switchTo !== undefined)) return null;
    const switchTo = this.#successor(record, states, now);
    if (switchTo === undefined) return null;
    this.#replaced.set(primary, { count: count + 1, epoch, at: now });
    // A switchover sends all WAL to the standbys, but only a primary that is ready has any.
    return isReady ? { ...record, switchTo } : vacate({ ...record, switchTo }, false);
  }

  #successor(record: PrimaryRecord, states: ReadonlyMap<number, MemberState>, now: number): number | undefined {
    const { primary, epoch, isReady, voters } = record;
    const able = [...states].filter(([number, state]) => {
      const hasDatabase = number === primary || (isReady ? state.role === 'follows' : state.position !== undefined);
      return hasDatabase && state.epoch === epoch && state.lacksSpace !== true;
    });
    // Without a quorum of working disks no successor could commit, and the open sessions would be lost for nothing.
    if (able.length < quorumOf(voters)) return undefined;
    return able
      .filter(([number]) => !dropsPasswords(record, number))
      .filter(([number]) => now >= (this.#faultyAt.get(number) ?? Number.NEGATIVE_INFINITY) + PATIENCE_MS)
      .sort(([, a], [, b]) => (a.behind?.bytes ?? 0) - (b.behind?.bytes ?? 0))[0]?.[0];
  }
}
