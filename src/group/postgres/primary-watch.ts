import type { Group, MemberState } from './failover/ports.js';
import type { PrimaryRecord } from './failover/record.js';

/** The milliseconds between two polls, and those for which a reply counts. */
const POLL_MS = 1_000;
const VALID_MS = 5_000;

/** Polls the state of the primary at another member. The record alone also names a primary that is long gone. */
export class PrimaryWatch {
  readonly #group: Pick<Group, 'ask'>;
  #last: { readonly state: MemberState; readonly until: number } | null = null;
  #epoch: number | null = null;
  #dueAt = 0;

  constructor(group: Pick<Group, 'ask'>) {
    this.#group = group;
  }

  /** Null unless the primary of the current epoch has responded recently. */
  get state(): MemberState | null {
    const last = this.#last;
    return last?.state.epoch === this.#epoch && performance.now() < last.until ? last.state : null;
  }

  tick({ epoch, primary, isReady }: PrimaryRecord, self: number): void {
    this.#epoch = epoch;
    if (primary === null || primary === self || !isReady || performance.now() < this.#dueAt) return;
    this.#dueAt = performance.now() + POLL_MS;
    this.#group.ask(primary, (reply) => {
      if (typeof reply !== 'string' && reply.state?.epoch === epoch)
        this.#last = { state: reply.state, until: performance.now() + VALID_MS };
      else if (reply !== 'silent') this.#last = null;
    });
  }
}
