import { type Done, type Outcome, succeed } from '../../../base/outcome.js';
import type { BundleOffer, ImportReply } from '../messages/bundle.js';
import type { ImportConnection, PeerConnection } from '../ports.js';

/**
 * Has a replica pull the offered writes through calls that this side makes. The replica's requests come in its replies,
 * and `way` answers them. Calls `done` when the replica has taken all of them. `timeoutMs` is for each call.
 */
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
