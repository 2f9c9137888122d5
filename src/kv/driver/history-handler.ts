import type { BaristaError } from '../../base/errors.js';
import { type Done, fail, outcomeOf, succeed } from '../../base/outcome.js';
import type { Clock } from '../../base/time.js';
import type { Answering } from '../core/calls.js';
import type { ConflictsReply, ConflictsRequest } from '../core/messages/conflict.js';
import type { HistoryReply, HistoryRequest } from '../core/messages/history.js';
import type { Heard } from '../core/reader.js';
import type { Replica } from '../core/replica.js';
import { type KvOperation, kvMachine } from '../machine/kv.js';
import type { FlushGate } from './loop/flush-gate.js';

export interface HistoryHandlerParts {
  readonly core: () => Replica<KvOperation, Uint8Array>;
  readonly gate: FlushGate;
  readonly clock: Clock;
  /** The error while nothing can be read; null if reads are possible. */
  readonly outage: () => BaristaError | null;
  /** Returns what is known of the writes that other replicas hold. */
  readonly heard: () => Heard;
}

/** Answers questions about the outcome of writes. */
export class HistoryHandler implements Answering<KvOperation, never, 'history' | 'conflicts'> {
  readonly #parts: HistoryHandlerParts;

  constructor(parts: HistoryHandlerParts) {
    this.#parts = parts;
  }

  history(request: HistoryRequest, done: Done<HistoryReply<KvOperation>>): void {
    const { core, gate, clock, outage, heard } = this.#parts;
    const refusal = outage() ?? gate.overload();
    if (refusal !== null) return done(fail(refusal));
    const reply = core().reader.history(request, heard(), clock.now());
    // The reply says for each write that it is on disk here, so it waits for every change.
    gate.answer(done, succeed(reply), 'anything', reply.kind === 'history' ? bytesOf(reply) : 0);
  }

  conflicts(request: ConflictsRequest, done: Done<ConflictsReply<KvOperation>>): void {
    const { core, gate, outage } = this.#parts;
    const refusal = outage() ?? gate.overload();
    if (refusal !== null) return done(fail(refusal));
    const reply = core().reader.conflicts(request);
    const bytes = reply.kind === 'conflicts' ? sizeOf(reply.conflicts) : 0;
    // Writes of other replicas are durable there, so the answer waits for own writes only.
    gate.answer(done, outcomeOf<ConflictsReply<KvOperation>>(reply), 'own writes', bytes);
  }
}

function bytesOf({ base, writes }: Extract<HistoryReply<KvOperation>, { kind: 'history' }>): number {
  return sizeOf(base === null ? writes : [base, ...writes]);
}

function sizeOf(entries: readonly { readonly operation: KvOperation }[]): number {
  return entries.reduce((sum, { operation }) => sum + kvMachine.sizeOf(operation), 0);
}
