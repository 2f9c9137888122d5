import type { MemberEntry, MemberNumber } from '../raft/entry.js';
import type { Message } from '../raft/message.js';
import { encodeMessages, type Header } from '../raft/message-codec.js';
import type { HeldCalls } from './held-calls.js';

/** The most bytes of messages in one call. */
const CALL_BYTES_MAX = 8 * 1024 * 1024;

/** Sends messages to a member. Calls `ended` when the call completes, whether or not they arrived. */
export type Deliver = (to: MemberNumber, member: MemberEntry, messages: Uint8Array, ended: () => void) => void;

/** Sends Raft messages to peers, in new calls or in the replies to theirs. */
export class Outbox {
  readonly #held: HeldCalls;
  readonly #deliver: Deliver;
  /**
   * The snapshot chunk in flight to each member. Over a slow link Raft resends a chunk before it has arrived, and the
   * next chunk would queue behind the duplicates.
   */
  readonly #chunks = new Map<MemberNumber, string>();

  constructor(held: HeldCalls, deliver: Deliver) {
    this.#held = held;
    this.#deliver = deliver;
  }

  /** `member` is null if the address is unknown. Then only the reply to a held call can carry the messages. */
  send(to: MemberNumber, member: MemberEntry | null, messages: readonly Message[], header: Header | null): void {
    const others: Message[] = [];
    for (const message of messages) {
      if (message.kind !== 'piece' || member === null) others.push(message);
      else this.#sendChunk(to, member, message, header);
    }
    if (others.length === 0) return;
    const together = encodeMessages(others, header);
    if (together.length <= CALL_BYTES_MAX) this.#send(to, member, together);
    else for (const message of others) this.#send(to, member, encodeMessages([message], header));
  }

  #send(to: MemberNumber, member: MemberEntry | null, bytes: Uint8Array): void {
    if (!this.#held.answer(to, bytes) && member !== null) this.#deliver(to, member, bytes, () => undefined);
  }

  #sendChunk(
    to: MemberNumber,
    member: MemberEntry,
    chunk: Extract<Message, { kind: 'piece' }>,
    header: Header | null,
  ): void {
    const name = `${chunk.snapshot.index} ${chunk.offset}`;
    if (this.#chunks.get(to) === name) return;
    this.#chunks.set(to, name);
    this.#deliver(to, member, encodeMessages([chunk], header), () => {
      if (this.#chunks.get(to) === name) this.#chunks.delete(to);
    });
  }
}
