import type { Done } from '../../base/outcome.js';
import type { BundleOffer } from '../../kv/core/messages/bundle.js';
import type { BundleService } from '../../kv/core/ports/connections.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { Bundle } from './bundle.js';
import { BundlePeer } from './bundle-peer.js';

/** Imports a bundle: a replica in this process, or a remote one. */
export type BundleTarget = Pick<BundleService<KvOperation>, 'pullThrough'>;

/**
 * Imports a bundle into a replica, and completes when all of it is durable. A repeated import resumes an interrupted
 * one, and changes nothing after a complete one. Fails before importing anything if the cluster or the clock kind
 * differs, or if the bundle builds on writes that the replica is missing (ERR_BUNDLE_GAP).
 */
export function importBundle(target: BundleTarget, bundle: Bundle, done: Done<void>): void {
  target.pullThrough(offerOf(bundle), new BundlePeer(bundle), done);
}

/** What a replica checks before it imports the bundle. */
export function offerOf({ head: { terms, from, since }, end }: Bundle): BundleOffer {
  return { terms, from, since, seen: end.seen };
}
