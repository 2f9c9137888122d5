import { userOfDevice } from '../../base/device-id.js';
import { BaristaError } from '../../base/errors.js';
import { succeed } from '../../base/outcome.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import { type Task, until } from '../../base/task.js';
import type { Conflict, ConflictsFrom, ConflictsReply } from '../../kv/core/messages/conflict.js';
import type { WriteState } from '../../kv/core/messages/read.js';
import { type AcceptStamp, nameStamp } from '../../kv/core/model/write.js';
import { acceptTimeSpan, type ClockKind } from '../../kv/core/time/clock.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { restorable } from '../../kv/machine/kv-restoring.js';
import { PROGRESS_WAIT_MS } from '../protocol/limits.js';
import type { Answers, Request, WireConflict } from '../protocol/messages.js';
import { isUnder, lengthOf, toWire } from '../protocol/values.js';
import type { StoredMark } from './marks.js';
import type { Grant, ServiceContext } from './ports.js';

/** The limits of a listing of conflicts. */
const CONFLICTS_MAX = 1_000;
const CONFLICTS_BYTES_MAX = 1024 * 1024;

type Context = Pick<ServiceContext<Grant>, 'host' | 'timers'>;

/** Answers the requests of one connection. */
export class Requests {
  readonly #context: Context;
  readonly #grant: Grant;
  /** The mark at an earlier request. The current mark of a device that keeps writing is never stable. */
  #earlier: StoredMark | null = null;

  constructor(context: Context, grant: Grant) {
    this.#context = context;
    this.#grant = grant;
  }

  answer(request: Request, mark: StoredMark): Task<Answers[Request['kind']]> {
    return request.kind === 'progress' ? this.#progress(request, mark) : this.#conflicts(request.prefix);
  }

  *#progress({ holders, stable }: Extract<Request, { kind: 'progress' }>, now: StoredMark): Task<Answers['progress']> {
    if (now.stamp === null) return { number: 0, holders: 0, stable: 0 };
    const { number } = now.mark;
    const state = yield* this.#stateOf(now.stamp, holders, stable);
    const answer = { number, holders: state.holders.length };
    if (state.stable) return { ...answer, stable: number };
    this.#earlier ??= now;
    const { stamp, mark } = this.#earlier;
    if (stamp === null || !(yield* this.#stateOf(stamp, 0, false)).stable) return { ...answer, stable: 0 };
    this.#earlier = now;
    return { ...answer, stable: mark.number };
  }

  #stateOf(stamp: AcceptStamp, holders: number, stable: boolean): Task<WriteState> {
    const budgetMs = holders > 0 || stable ? PROGRESS_WAIT_MS : 0;
    return until((done) => this.#context.host.writeState({ stamp, holders, stable, budgetMs }, done));
  }

  *#conflicts(prefix: string): Task<Answers['conflicts']> {
    const { host, timers } = this.#context;
    const { user, read } = this.#grant;
    if (!isUnder(read, prefix)) throw new BaristaError('ERR_DENIED', `${user} may not read ${JSON.stringify(prefix)}`);
    const conflicts: WireConflict[] = [];
    let room = CONFLICTS_BYTES_MAX;
    for (let from: ConflictsFrom = { kind: 'start' }; ;) {
      const request = { prefix, from, needs: null, conflictsMax: CONFLICTS_MAX };
      const reply: ConflictsReply<KvOperation> = yield* until((done) => host.conflicts(request, done));
      if (reply.kind === 'missing') throw new BaristaError('ERR_CONN', 'the replica reopened its data');
      for (const listed of reply.conflicts.filter(({ key }) => !isReservedKey(key))) {
        const conflict = toWireConflict(listed, host.feeds.core.terms.clock);
        if (room <= 0 || conflicts.length >= CONFLICTS_MAX) return { conflicts, more: true };
        conflicts.push(conflict);
        room -= bytesOfConflict(conflict);
      }
      if (!reply.more) return { conflicts, more: false };
      from = { kind: 'cursor', cursor: reply.cursor };
      yield* until<void>((done) => timers.after(0, () => done(succeed(undefined))));
    }
  }
}

export function toWireConflict(
  { key, lost, operation, rule, winner, fields }: Conflict<KvOperation>,
  clock: ClockKind,
): WireConflict {
  const lasting = restorable(operation, lost.date ?? lost.stamp.acceptTime, acceptTimeSpan(clock, 1));
  const lostBy = userOfDevice(lost.client);
  const wonBy = userOfDevice(winner?.client ?? '');
  return {
    key,
    stamp: nameStamp(lost.stamp),
    operation: toWire(lasting),
    rule,
    lostBy,
    wonBy,
    ...(winner && { wonAt: winner.stamp.acceptTime }),
    ...(fields && { fields }),
  };
}

export function bytesOfConflict({ key, operation, fields = [] }: WireConflict): number {
  return 256 + key.length + fields.join().length + ('value' in operation ? lengthOf(operation.value) : 0);
}
