import type { Done } from '../../base/outcome.js';
import type { BundleService } from '../../kv/core/ports.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { Bundle } from './bundle.js';
import { BundlePeer } from './bundle-peer.js';

/** Imports a bundle: a replica in this process, or one that is reached over a connection. */
export type BundleTarget = Pick<BundleService<KvOperation>, 'pullThrough'>;

/**
 * Has a replica import a bundle, and answers when all of it is durable. Importing it again continues an interrupted
 * import, and changes nothing after a complete one. Fails before anything is imported, with the code of the obstacle:
 * another cluster, another clock, or a bundle that continues from writes that the replica lacks (ERR_BUNDLE_GAP).
 */
export function importBundle(target: BundleTarget, bundle: Bundle, done: Done<void>): void {
  const { terms, from, since } = bundle.head;
  target.pullThrough({ terms, from, since, seen: bundle.end.seen }, new BundlePeer(bundle), done);
}
