import { decodeCommand, encodeCommand } from '../machine/group-codec.js';
import type { GroupState } from '../machine/group-state.js';

/** While keys wait to expire, the leader logs the group clock this often, in milliseconds. A restart loses at most this much. */
const CHECKPOINT_MS = 5_000;

/**
 * Runs the group clock, by which keys expire. The clock is part of the state, and advances only through the timestamps
 * that leaders put into commands. Each member extrapolates from the last timestamp with its monotonic clock, so a new
 * leader continues the countdowns. The group clock never runs ahead of real time, and ignores wall clocks.
 */
export class KeyExpiry {
  readonly #state: GroupState;
  /** The group clock minus the local one. */
  #offset = 0;
  #isProposed = false;

  constructor(state: GroupState) {
    this.#state = state;
  }

  /** The estimate of the group clock at a local time. */
  clockAt(now: number): number {
    return Math.max(Math.floor(now + this.#offset), this.#state.clock);
  }

  /** Adopts the clock of the state. A leader does not do this for its own entries: it would lose each commit's latency. */
  synchronize(now: number): void {
    this.#offset = this.#state.clock - now;
  }

  /** Allows the next `expire` command, after the last one was applied or leadership has changed. */
  settle(): void {
    this.#isProposed = false;
  }

  /** Adds the group clock to a command with a time to live. */
  stamp(command: Uint8Array, now: number): Uint8Array {
    const { action, ...rest } = decodeCommand(command);
    return action.kind === 'change'
      ? encodeCommand({ action: { ...action, now: this.clockAt(now) }, ...rest })
      : command;
  }

  /** Returns the `expire` command if one is due or `isForced`; null otherwise. The caller must propose it. */
  takeCommand(now: number, isForced: boolean): Uint8Array | null {
    const next = this.#state.nodes('keys').nextExpiry;
    const clock = this.clockAt(now);
    const isDue = next !== undefined && clock >= Math.min(next, this.#state.clock + CHECKPOINT_MS);
    if (this.#isProposed || !(isDue || isForced)) return null;
    this.#isProposed = true;
    return encodeCommand({ client: 'leader', clientTime: 0, answered: 0, action: { kind: 'expire', now: clock } });
  }
}
