import { type Done, succeed } from '../../base/outcome.js';
import type { Cancel, Timers } from '../../base/time.js';
import type { MemberNumber } from '../raft/entry.js';
import type { TellReply } from './calls.js';

/**
 * The milliseconds that a call waits at most. The second number is for a member that can be answered in no other way, so
 * that an answer may wait for a slow disk.
 */
const HELD_MS = 20;
const HELD_UNKNOWN_MS = 500;
const NOTHING: TellReply = { messages: new Uint8Array() };

interface Held {
  readonly calls: Done<TellReply>[];
  readonly cancel: Cancel;
}

/** Holds the calls that bring messages of other members until there is an answer, which needs no call of its own then. */
export class HeldTells {
  readonly #timers: Timers;
  readonly #held = new Map<MemberNumber, Held>();

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** `isKnown`: messages reach the member by calls, too. */
  hold(from: MemberNumber, isKnown: boolean, done: Done<TellReply>): void {
    const held = this.#held.get(from);
    if (held !== undefined) return void held.calls.push(done);
    const cancel = this.#timers.after(isKnown ? HELD_MS : HELD_UNKNOWN_MS, () => this.#end(from, NOTHING));
    this.#held.set(from, { calls: [done], cancel });
  }

  /** True if a call of the member is held. */
  has(from: MemberNumber): boolean {
    return this.#held.has(from);
  }

  /** Answers the calls of a member with messages for it. False if none waits. */
  answer(to: MemberNumber, messages: Uint8Array): boolean {
    return this.#end(to, { messages });
  }

  /** Answers all calls. */
  release(): void {
    for (const from of [...this.#held.keys()]) this.#end(from, NOTHING);
  }

  #end(number: MemberNumber, reply: TellReply): boolean {
    const held = this.#held.get(number);
    if (held === undefined) return false;
    this.#held.delete(number);
    held.cancel();
    for (const [at, done] of held.calls.entries()) done(succeed(at === 0 ? reply : NOTHING));
    return true;
  }
}
