import { BaristaError } from '../../base/errors.js';
import { RETRY_WINDOW_MS_DEFAULT } from '../../base/limits.js';
import { type Outcome, promised } from '../../base/outcome.js';
import { type CallTime, Failover, UNTIMED } from '../../base/retry/failover.js';
import { startStopwatch } from '../../client/session/deadline.js';
import type { Ask, AskOptions, Route } from '../../client/session/route.js';
import type { HoldsReply } from '../../kv/core/messages/read.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import { secureDialer } from '../../net/secure-dialer.js';
import { ReplicaConnection } from '../../rpc/client.js';
import type { ClientRequest } from './client-request.js';

/** Milliseconds that a put waits for the replica's current accept time. */
const TIME_WAIT_MS = 500;

/**
 * The route of a command's session. It tries the replicas of `--at` in their order, so that a `get` finds the value
 * of the `put` before it. The library's own route would choose the nearest one anew for each command, and spend two
 * round trips on that. Each attempt has `--timeout`, and a call has no deadline of its own.
 */
export class OrderedRoute implements Route, Disposable {
  /** Only tokens and cursors name the cluster, and these commands have none. */
  readonly cluster = '';
  readonly #timeoutMs: number;
  #replicas: readonly ReplicaConnection[];
  #heard = 0;

  constructor({ at, tls, timeoutMs }: ClientRequest) {
    const secure = secureDialer(tls);
    this.#replicas = at.map((address) => new ReplicaConnection({ address, secure }));
    this.#timeoutMs = timeoutMs;
  }

  get heard(): number {
    return this.#heard;
  }

  hear(acceptTime: number): void {
    this.#heard = Math.max(this.#heard, acceptTime);
  }

  /** Moves the replicas that are still in their first sync, and then those that do not respond, behind the first other one. */
  async preferSynced(): Promise<void> {
    const replicas = this.#replicas;
    const partial: ReplicaConnection[] = [];
    const silent: ReplicaConnection[] = [];
    for (const [at, replica] of replicas.entries()) {
      const isLastChoice = at === replicas.length - 1 && partial.length === 0;
      const reply = isLastChoice ? { isPartial: false } : await probe(replica, this.#timeoutMs);
      if (reply !== null && reply.isPartial !== true) break;
      (reply === null ? silent : partial).push(replica);
    }
    this.#replicas = [...replicas.slice(partial.length + silent.length), ...partial, ...silent];
  }

  /** Hears the first replica's accept time, if it responds quickly. A put after that time permanently replaces the value. */
  async hearFirst(): Promise<void> {
    const [first] = this.#replicas;
    if (first !== undefined) this.hear((await probe(first, Math.min(this.#timeoutMs, TIME_WAIT_MS)))?.now ?? 0);
  }

  async ask<T>(ask: Ask<T>, { isEnough, isWrite, firstReplica }: AskOptions<T>): Promise<T> {
    const retryWindowMs = isWrite === true ? RETRY_WINDOW_MS_DEFAULT : undefined;
    const elapsedMs = startStopwatch();
    const time = (): CallTime => ({ ...UNTIMED, elapsedMs: elapsedMs() });
    const isAllowed = (replica: ReplicaConnection): boolean => firstReplica?.allows(replica) !== false;
    const failover = new Failover<ReplicaConnection, T>(isEnough, retryWindowMs, isAllowed);
    for (let round = 1; ; round++) {
      let step = failover.round(this.#replicas, time());
      while (step.kind === 'send') {
        const { to } = step;
        step = failover.after(await new Promise<Outcome<T>>((done) => ask(to, this.#timeoutMs, done)), time());
      }
      if (step.kind === 'reply') return step.reply;
      // A round asks each replica once, so the only retry that `first-replica` allows needs a second one.
      if (round === 1 && firstReplica?.isInDoubt === true) continue;
      if (step.kind === 'fail') throw step.error;
      const cause = failover.lastError;
      throw (
        failover.refusal ?? new BaristaError('ERR_CONN', `no replica could be reached: ${cause?.message}`, { cause })
      );
    }
  }

  [Symbol.dispose](): void {
    for (const replica of this.#replicas) replica.close();
  }
}

/** Null if the replica does not respond. */
function probe(replica: ReplicaConnection, timeoutMs: number): Promise<HoldsReply | null> {
  const request = { needs: new VersionVector(), budgetMs: 0 };
  return promised<HoldsReply>((done) => replica.holds(request, timeoutMs, done)).catch(() => null);
}
