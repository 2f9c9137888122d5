import { BaristaError } from '../../base/errors.js';
import {
  type ConflictCursor,
  type ConflictsFrom,
  type ConflictsReply,
  type Conflict as CoreConflict,
  cursorBehindLoser,
} from '../../kv/core/messages/conflict.js';
import type { Gap } from '../../kv/core/messages/gap.js';
import { hasSameStamp } from '../../kv/core/model/write.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { allOf } from './async-loop.js';
import type { Conflicts, Loss } from './calls.js';
import { encodeConflictCursor } from './conflict-cursor.js';
import { missingWrites } from './missing-writes.js';
import type { CursorScope } from './position-bytes.js';

type Reply = ConflictsReply<KvOperation>;

type Page = Extract<Reply, { kind: 'conflicts' }>;

/** Requests a page. */
export type AskConflicts = (from: ConflictsFrom, conflictsMax?: number) => Promise<Reply>;

export interface ConflictSteps<V> {
  readonly ask: AskConflicts;
  /** Converts a conflict for the program, and records it as read. Null if its value is invalid and skipped. */
  read(conflict: CoreConflict<KvOperation>, gaps: readonly Gap[] | undefined): Loss<V> | null;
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
    for await (const { conflicts, cursor, gaps } of pagesOf(this.#steps.ask, this.#from)) {
      // The first page has conflicts only if the list began at a cursor.
      const before = this.#position ?? cursor;
      for (const [at, conflict] of conflicts.entries()) {
        const given = this.#steps.read(conflict, gaps);
        const [{ stamp }, next] = [conflict.lost, conflicts[at + 1]?.lost.stamp];
        const isInBatch = next !== undefined && hasSameStamp(next, stamp);
        this.#position = cursorBehindLoser(before, cursor, stamp, isInBatch ? conflict.key : undefined);
        if (given !== null) yield given;
      }
      this.#position = cursor;
    }
    return undefined;
  }

  toArray(): Promise<Loss<V>[]> {
    return allOf(this);
  }

  async count(): Promise<number> {
    const from = this.#position === null ? this.#from : ({ kind: 'cursor', cursor: this.#position } as const);
    let count = 0;
    // A replica that is still searching its log sends no total, so its conflicts are fetched and counted.
    const ask: AskConflicts = (at) => this.#steps.ask(at, count === 0 ? 1 : undefined);
    for await (const { conflicts, total } of pagesOf(ask, from)) {
      if (total !== undefined) return count + total;
      count += conflicts.length;
    }
    return count;
  }
}

/** Yields the pages from a position on. Each is requested once the one before it is consumed. */
export async function* pagesOf(ask: AskConflicts, start: ConflictsFrom): AsyncGenerator<Page, undefined> {
  for (let from = start; ;) {
    const reply = await ask(from);
    if (reply.kind === 'missing')
      throw missingWrites(`no responding replica has the required writes: ${reply.missing}`, reply);
    yield reply;
    if (!reply.more) return undefined;
    from = { kind: 'cursor', cursor: reply.cursor };
  }
}
