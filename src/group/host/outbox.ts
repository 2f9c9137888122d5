import type { MemberEntry, MemberNumber } from '../raft/entry.js';
import type { Message } from '../raft/message.js';
import { encodeMessages, type Header } from '../raft/message-codec.js';
import type { HeldTells } from './held-tells.js';

/** The most bytes of messages in one call. */
const TOLD_BYTES_MAX = 8 * 1024 * 1024;

/** Sends messages to a member. Calls `ended` when the call completes, whether or not they arrived. */
export type Bring = (to: MemberNumber, member: MemberEntry, messages: Uint8Array, ended: () => void) => void;

/** Sends Raft messages to peers, in new calls or in the replies to theirs. */
export class Outbox {
  readonly #held: HeldTells;
  readonly #bring: Bring;
  /**
   * The snapshot chunk in flight to each member. Over a slow link Raft resends a chunk before it has arrived, and the
   * next chunk would queue behind the duplicates.
   */
  readonly #pieces = new Map<MemberNumber, string>();

  constructor(held: HeldTells, bring: Bring) {
    this.#held = held;
    this.#bring = bring;
  }

  /** `member` is null if the address is unknown. Then only the reply to a held call can carry the messages. */
  tell(to: MemberNumber, member: MemberEntry | null, messages: readonly Message[], header: Header | null): void {
    const others: Message[] = [];
    for (const message of messages) {
      if (message.kind !== 'piece' || member === null) others.push(message);
      else this.#bringPiece(to, member, message, header);
    }
    if (others.length === 0) return;
    const together = encodeMessages(others, header);
    if (together.length <= TOLD_BYTES_MAX) this.#send(to, member, together);
    else for (const message of others) this.#send(to, member, encodeMessages([message], header));
  }

  #send(to: MemberNumber, member: MemberEntry | null, bytes: Uint8Array): void {
    if (!this.#held.answer(to, bytes) && member !== null) this.#bring(to, member, bytes, () => undefined);
  }

  #bringPiece(
    to: MemberNumber,
    member: MemberEntry,
    piece: Extract<Message, { kind: 'piece' }>,
    header: Header | null,
  ): void {
    const name = `${piece.snapshot.index} ${piece.offset}`;
    if (this.#pieces.get(to) === name) return;
    this.#pieces.set(to, name);
    this.#bring(to, member, encodeMessages([piece], header), () => {
      if (this.#pieces.get(to) === name) this.#pieces.delete(to);
    });
  }
}
