import { type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { succeed } from '../../base/outcome.js';
import type { Answering } from '../../kv/core/messages/calls.js';
import type { PullBatch, PullRequest } from '../../kv/core/messages/messages.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { WithFleetNews } from '../../rpc/fleet.js';
import type { StoreConnection } from '../environment.js';
import type { Fleet } from './fleet.js';

/*
 * Fleet records travel in pull requests and their replies. They so cross a one-way link in both directions, and need no
 * connection of their own. They count only if the pull was admitted.
 */

type Pull = Answering<KvOperation, Uint8Array>['pull'];

/** Adds the exchange to the connection of a link. */
export function askingWithFleet(
  connection: StoreConnection,
  peer: ReplicaId,
  fleet: Fleet | undefined,
): StoreConnection {
  if (fleet === undefined) return connection;
  const plain = connection.pull.bind(connection);
  const pull: StoreConnection['pull'] = (request, timeoutMs, done) => {
    const sent = fleet.records.newsFor(peer, false);
    const whole: WithFleetNews<PullRequest> = sent === undefined ? request : { fleet: sent, ...request };
    plain(whole, timeoutMs, (outcome) => {
      if (outcome.ok && replicaIdOf(outcome.value.from) === peer) {
        const { fleet: news }: WithFleetNews<PullBatch<KvOperation>> = outcome.value;
        fleet.heard(peer, news);
      }
      done(outcome);
    });
  };
  return Object.assign(connection, { pull });
}

export function answeringWithFleet(pull: Pull, fleet: Fleet | undefined): Pull {
  if (fleet === undefined) return pull;
  return (request: WithFleetNews<PullRequest>, done, principal) => {
    const answered: typeof done = (outcome) => {
      // A user who carries bundles may pull in the name of any replica.
      if (!outcome.ok || principal?.kind === 'user') return done(outcome);
      const peer = replicaIdOf(request.from);
      fleet.heard(peer, request.fleet);
      const news = fleet.records.newsFor(peer, request.fleet !== undefined);
      done(news === undefined ? outcome : succeed({ fleet: news, ...outcome.value }));
    };
    pull(request, answered, principal);
  };
}
