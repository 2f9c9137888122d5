import type { Done } from '../../base/outcome.js';
import type { BundleService } from '../../kv/core/ports.js';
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
  const { terms, from, since } = bundle.head;
  target.pullThrough({ terms, from, since, seen: bundle.end.seen }, new BundlePeer(bundle), done);
}
