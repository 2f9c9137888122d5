import { BaristaError } from '../../base/errors.js';
import {
  type ConflictCursor,
  type ConflictsFrom,
  type ConflictsReply,
  type Conflict as CoreConflict,
  cursorBehindLoser,
} from '../../kv/core/messages/conflict.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { allOf } from './async-loop.js';
import type { Conflicts, Loss } from './calls.js';
import { encodeConflictCursor } from './conflict-cursor.js';
import { missingWrites } from './missing-writes.js';
import type { CursorScope } from './position-bytes.js';

type Reply = ConflictsReply<KvOperation>;

export interface ConflictSteps<V> {
  /** Requests the next page. */
  ask(from: ConflictsFrom): Promise<Reply>;
  /** Converts a conflict for the program, and records it as read. Null if its value is invalid and skipped. */
  read(conflict: CoreConflict<KvOperation>): Loss<V> | null;
}

/** Iterates over conflicts, and requests the next page once the program has consumed the current one. */
export class SessionConflicts<V> implements Conflicts<V> {
  readonly #steps: ConflictSteps<V>;
  readonly #scope: CursorScope;
  readonly #from: ConflictsFrom;
  /** The position after the last conflict that the program received. */
  #position: ConflictCursor | null;
  #isIterated = false;

  constructor(steps: ConflictSteps<V>, from: ConflictsFrom, scope: CursorScope) {
    this.#steps = steps;
    this.#scope = scope;
    this.#from = from;
    this.#position = from.kind === 'cursor' ? from.cursor : null;
  }

  get cursor(): string | null {
    return this.#position === null ? null : encodeConflictCursor(this.#position, this.#scope);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Loss<V>, undefined> {
    if (this.#isIterated) {
      throw new BaristaError('ERR_OPTION', 'conflicts can be iterated only once: list them again from their cursor');
    }
    this.#isIterated = true;
    this.#position ??= (await this.#ask(this.#from)).cursor;
    for (let more = true; more; ) {
      const before: ConflictCursor = this.#position;
      const reply = await this.#ask({ kind: 'cursor', cursor: before });
      for (const conflict of reply.conflicts) {
        const given = this.#steps.read(conflict);
        this.#position = cursorBehindLoser(before, reply.cursor, conflict.lost.stamp);
        if (given !== null) yield given;
      }
      this.#position = reply.cursor;
      more = reply.more;
    }
    return undefined;
  }

  toArray(): Promise<Loss<V>[]> {
    return allOf(this);
  }

  async #ask(from: ConflictsFrom): Promise<Extract<Reply, { kind: 'conflicts' }>> {
    const reply = await this.#steps.ask(from);
    if (reply.kind === 'conflicts') return reply;
    throw missingWrites(`no responding replica has the required writes: ${reply.missing}`, reply);
  }
}
