import { type Done, succeed } from '../../base/outcome.js';
import type { Cancel, Timers } from '../../base/time.js';
import type { MemberNumber } from '../raft/entry.js';
import type { RaftReply } from './calls.js';

/**
 * The longest hold in milliseconds. The second applies to a peer that only replies can reach, so that a response can
 * wait for a slow disk.
 */
const HELD_MS = 20;
const HELD_UNKNOWN_MS = 500;
const NOTHING: RaftReply = { messages: new Uint8Array() };

interface Held {
  readonly calls: Done<RaftReply>[];
  readonly cancel: Cancel;
}

/** Holds the calls that carry a peer's Raft messages, so that responses can ride on the reply instead of a new call. */
export class HeldCalls {
  readonly #timers: Timers;
  readonly #held = new Map<MemberNumber, Held>();

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** `isKnown`: this member can also call the peer. */
  hold(from: MemberNumber, isKnown: boolean, done: Done<RaftReply>): void {
    const held = this.#held.get(from);
    if (held !== undefined) return void held.calls.push(done);
    const cancel = this.#timers.after(isKnown ? HELD_MS : HELD_UNKNOWN_MS, () => this.#end(from, NOTHING));
    this.#held.set(from, { calls: [done], cancel });
  }

  has(from: MemberNumber): boolean {
    return this.#held.has(from);
  }

  /** Replies to a peer's held calls with messages for it. Returns false if none is held. */
  answer(to: MemberNumber, messages: Uint8Array): boolean {
    return this.#end(to, { messages });
  }

  /** Replies to all held calls. */
  release(): void {
    for (const from of [...this.#held.keys()]) this.#end(from, NOTHING);
  }

  #end(number: MemberNumber, reply: RaftReply): boolean {
    const held = this.#held.get(number);
    if (held === undefined) return false;
    this.#held.delete(number);
    held.cancel();
    for (const [at, done] of held.calls.entries()) done(succeed(at === 0 ? reply : NOTHING));
    return true;
  }
}
