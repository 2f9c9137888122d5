import type { Origin } from '../../base/ids.js';
import { ORIGINS_MAX } from '../../base/limits.js';
import type { PullBatch } from '../core/messages/messages.js';
import type { WriteState } from '../core/messages/read.js';
import type { SurveyAnswer } from '../core/messages/survey.js';
import type { KvOperation } from '../machine/kv.js';

type Batch = PullBatch<KvOperation>;

/**
 * Knows which replicas keep their data in memory. Each message that says what a replica holds also says that, so no
 * copy is counted before its kind is known. Release 0.8.0 neither says nor relays it.
 */
export class MemoryReplicas {
  readonly #isInMemory: boolean;
  readonly #self: () => Origin;
  readonly #others = new Set<Origin>();

  constructor(isInMemory: boolean, self: () => Origin) {
    this.#isInMemory = isInMemory;
    this.#self = self;
  }

  /** Notes what a neighbour says of itself. */
  heardFrom(from: Origin, { inMemory }: { readonly inMemory?: true | undefined }): void {
    if (inMemory === true) this.#add(from);
    else this.#others.delete(from);
  }

  /** Notes what a report says of the members. */
  takeReport({ report }: Batch): void {
    for (const { origin, inMemory } of report?.attestations ?? []) if (inMemory === true) this.#add(origin);
  }

  takeAnswer({ member, inMemory }: SurveyAnswer): void {
    if (inMemory === true) this.#add(member);
  }

  /** Completes a message of this replica. */
  marked<Message extends object>(message: Message): Message {
    return this.#isInMemory ? { ...message, inMemory: true } : message;
  }

  markedBatch(batch: Batch): Batch {
    if (!this.#isInMemory && this.#others.size === 0) return batch;
    const report = batch.report && {
      ...batch.report,
      attestations: batch.report.attestations.map((one) => this.markedFor(one.origin, one)),
    };
    return { ...batch, standing: this.marked(batch.standing), report };
  }

  /** Completes a statement on a member. */
  markedFor<Statement extends object>(member: Origin, statement: Statement): Statement {
    const isInMemory = member === this.#self() ? this.#isInMemory : this.#others.has(member);
    return isInMemory ? { ...statement, inMemory: true } : statement;
  }

  /** A replica on disk counts only the copies on disk. One in memory promises no durability, and counts all. */
  counted(state: WriteState): WriteState {
    if (this.#isInMemory || this.#others.size === 0) return state;
    const inMemory = state.holders.filter((holder) => this.#others.has(holder));
    if (inMemory.length === 0) return state;
    return { ...state, holders: state.holders.filter((holder) => !this.#others.has(holder)), inMemory };
  }

  /** Each start of such a replica is a new origin, so the oldest are forgotten. */
  #add(origin: Origin): void {
    if (origin === this.#self()) return;
    this.#others.delete(origin);
    this.#others.add(origin);
    if (this.#others.size > ORIGINS_MAX) this.#others.delete(this.#others.values().next().value as Origin);
  }
}
