import { BaristaError } from '../../base/errors.js';
import { baseIdOf, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { fail } from '../../base/outcome.js';
import { ANYBODY, type Principal } from '../../base/principal.js';
import { type Answering, withAnswers } from '../core/messages/calls.js';
import type { KvOperation } from '../machine/kv.js';
import type { Driver } from './driver.js';
import type { LinkKeeper } from './link-keeper.js';
import type { StallWatch } from './loop/flush-gate.js';

/** The driver as a network service: it authenticates peers, refuses writes after a stall, and delegates links. */
export function served(
  driver: Driver,
  stalls: StallWatch,
  keeper: () => LinkKeeper | null,
): Answering<KvOperation, Uint8Array> {
  return withAnswers<KvOperation, Uint8Array>(driver, {
    pull: (request, done, principal = ANYBODY) => {
      const impostor = checkPeer(principal, request.from);
      if (impostor === null) driver.pull(request, done);
      else done(fail(impostor));
    },
    news: (news, done, principal = ANYBODY) => {
      const impostor = checkPeer(principal, news.from);
      if (impostor === null) driver.news(news, done);
      else done(fail(impostor));
    },
    write: (request, done, principal) => {
      const refusal = stalls.refusal();
      if (refusal === null) driver.write(request, done, principal);
      else done(fail(refusal));
    },
    ...linkCalls(driver, keeper),
  });
}

/** The calls that change links. The keeper, if the replica has one, stores the changes. */
export function linkCalls(
  driver: Driver,
  keeper: () => LinkKeeper | null,
): Pick<Answering<KvOperation, Uint8Array>, 'link' | 'unlink'> {
  return {
    link: (request, done) => (keeper() ?? driver).link(request, done),
    unlink: (request, done) => (keeper() ?? driver).unlink(request, done),
  };
}

/** The error if the caller is not the replica `from`; null if it is, or if authentication is off. */
function checkPeer(principal: Principal, from: Origin): BaristaError | null {
  if (principal.kind === 'anybody') return null;
  const id = baseIdOf(replicaIdOf(from));
  if (principal.kind === 'replica' && baseIdOf(principal.id as ReplicaId) === id) return null;
  const shown =
    principal.kind === 'nobody'
      ? 'no certificate'
      : `the certificate of ${principal.kind === 'user' ? `user ${principal.name}` : `replica ${principal.id}`}`;
  const message = `replica ${id} presented ${shown}. Start it with the certificate of replica ${id}`;
  return new BaristaError('ERR_TLS', message);
}
