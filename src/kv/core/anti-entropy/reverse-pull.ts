import { type Done, type Outcome, succeed } from '../../../base/outcome.js';
import type { BundleOffer, ImportReply } from '../messages/bundle.js';
import type { ImportConnection, PeerConnection } from '../ports/connections.js';

/** A reverse pull: the remote replica returns its requests in replies, and `source` answers them. */
export function reversePull<Op>(
  connection: Omit<ImportConnection<Op>, 'close'>,
  offer: BundleOffer,
  source: Pick<PeerConnection<Op>, 'pull'>,
  timeoutMs: number,
  done: Done<void>,
): void {
  const next = (reply: Outcome<ImportReply>): void => {
    if (!reply.ok) return done(reply);
    const { number, request } = reply.value;
    if (request === null) return done(succeed(undefined));
    source.pull(request, timeoutMs, (batch) => connection.importBatch({ number, batch }, timeoutMs, next));
  };
  connection.beginImport(offer, timeoutMs, next);
}
