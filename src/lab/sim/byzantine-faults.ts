import { BaristaError } from '../../base/errors.js';
import type { Origin, ReplicaId } from '../../base/ids.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import type { PullBatch, PullRequest } from '../../kv/core/messages/messages.js';
import type { Replica } from '../../kv/core/replica/replica.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { falsifyReply, falsifyRequest } from './byzantine.js';
import type { ReplicaHost, ReplicaNetwork, SimConnection } from './replica-calls.js';

interface ByzantineParts {
  readonly id: ReplicaId;
  readonly network: ReplicaNetwork;
  readonly random: Random;
  /** The falsified batches, each with a description. */
  readonly lies: WeakMap<object, string>;
  /** Returns the machines to which this one is linked. */
  readonly peers: () => readonly { readonly id: ReplicaId; readonly host: ReplicaHost; readonly origin: Origin }[];
}

type Core = Replica<KvOperation, Uint8Array>;

/** Makes one machine send Byzantine messages for a while, and checks that it rejects those of others. */
export class ByzantineFaults {
  /** Until this time, about half of its pulls and of its replies to pulls are falsified. */
  until = 0;
  readonly #parts: ByzantineParts;

  constructor(parts: ByzantineParts) {
    this.#parts = parts;
  }

  get #isByzantine(): boolean {
    return this.until > this.#parts.network.scheduler.now && this.#parts.random.below(2) === 0;
  }

  falsifyReplies(request: PullRequest, done: Done<PullBatch<KvOperation>>): Done<PullBatch<KvOperation>> {
    if (!this.#isByzantine) return done;
    const { random, network, lies } = this.#parts;
    return (outcome) => {
      const lie = outcome.ok ? falsifyReply(outcome.value, request, random) : null;
      if (lie === null) return done(outcome);
      network.recorder.fault('lie');
      lies.set(lie.said, lie.what);
      done(succeed(lie.said));
    };
  }

  falsifyRequests(connection: SimConnection, to: ReplicaHost | undefined): SimConnection {
    const pull = connection.pull.bind(connection);
    connection.pull = (request, timeoutMs, done) => {
      const asked = this.#parts.peers().find(({ host }) => host === to);
      if (asked === undefined || !this.#isByzantine) return pull(request, timeoutMs, done);
      const { random, network } = this.#parts;
      const { recorder } = network;
      const { origin } = asked;
      const { what, said } = falsifyRequest(request, origin, random);
      recorder.fault('lie-in-asking');
      pull(said, timeoutMs, (outcome) => {
        // If the replica has taken another incarnation meanwhile, it does not know all stamps of the previous one.
        const isSame = asked.origin === origin;
        if (outcome.ok && isSame) recorder.failed(`${asked.id} answered ${this.#parts.id}, which ${what}`);
        // The Byzantine sender drops the reply, which does not match its real state.
        done(fail(new BaristaError('ERR_PROTOCOL', what)));
      });
    };
    return connection;
  }

  /** Checks that the replica rejects falsified batches, and that they change nothing. */
  checkBatches(replica: Core): void {
    const { lies, network } = this.#parts;
    const { recorder } = network;
    const integrate = replica.integrate.bind(replica);
    replica.integrate = (peer, request, batch, now, askedAt) => {
      const lie = lies.get(batch);
      if (lie === undefined) return integrate(peer, request, batch, now, askedAt);
      const before = stateOf(replica);
      const outcome = integrate(peer, request, batch, now, askedAt);
      const isIgnored = outcome.kind === 'integrated' && !outcome.fresh;
      if (outcome.kind !== 'refused' && !isIgnored)
        recorder.failed(`${this.#parts.id} took the word of ${peer}, which ${lie}`);
      const after = stateOf(replica);
      if (before !== after)
        recorder.failed(`${this.#parts.id} was changed by ${peer}, which ${lie}: ${before} => ${after}`);
      return outcome;
    };
  }
}

/** Returns the state that a falsified batch could change beyond its own transfer. */
function stateOf(replica: Core): string {
  return `${replica.seen()} base ${replica.status.base} writes ${replica.status.logSize} retired ${replica.membership.retired}`;
}
