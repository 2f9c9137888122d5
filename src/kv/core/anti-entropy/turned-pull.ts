import { type Done, type Outcome, succeed } from '../../../base/outcome.js';
import type { BundleOffer, ImportReply } from '../messages/bundle.js';
import type { ImportConnection, PeerConnection } from '../ports.js';

/** A reverse pull: the remote replica returns its requests in replies, and `way` answers them. */
export function turnedPull<Op>(
  connection: Omit<ImportConnection<Op>, 'close'>,
  offer: BundleOffer,
  way: Pick<PeerConnection<Op>, 'pull'>,
  timeoutMs: number,
  done: Done<void>,
): void {
  const goOn = (reply: Outcome<ImportReply>): void => {
    if (!reply.ok) return done(reply);
    const { number, request } = reply.value;
    if (request === null) return done(succeed(undefined));
    way.pull(request, timeoutMs, (batch) => connection.importBatch({ number, batch }, timeoutMs, goOn));
  };
  connection.beginImport(offer, timeoutMs, goOn);
}
