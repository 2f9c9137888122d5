import { type Done, type Outcome, succeed } from '../../../base/outcome.js';
import type { BundleOffer, ImportReply } from '../messages/bundle.js';
import type { PullRequest } from '../messages/messages.js';
import type { ImportConnection, PeerConnection } from '../ports/connections.js';

/** A reverse pull: the remote replica returns its requests in replies, and `source` answers them. */
export function reversePull<Op>(
  connection: Omit<ImportConnection<Op>, 'close'>,
  offer: BundleOffer,
  source: Pick<PeerConnection<Op>, 'pull'>,
  timeoutMs: number,
  done: Done<void>,
): void {
  let isOver = false;
  const next = (reply: Outcome<ImportReply>): void => {
    if (isOver) return;
    isOver = !reply.ok || (reply.value.request === null && reply.value.requests === undefined);
    if (!reply.ok) return done(reply);
    if (isOver) return done(succeed(undefined));

    const { number, request, requests = [], index = 0 } = reply.value;
    const answer = (asked: PullRequest, place: { readonly index?: number }): void =>
      source.pull(asked, timeoutMs, (batch) => connection.importBatch({ number, batch, ...place }, timeoutMs, next));
    if (request !== null) answer(request, {});
    for (const [at, asked] of requests.entries()) answer(asked, { index: index + at });
  };
  connection.beginImport(offer, timeoutMs, next);
}
