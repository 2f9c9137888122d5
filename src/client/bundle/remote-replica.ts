import type { Done } from '../../base/outcome.js';
import { reversePull } from '../../kv/core/anti-entropy/reverse-pull.js';
import type { BundleOffer, ExportReply, ExportRequest } from '../../kv/core/messages/bundle.js';
import type { BundleConnection, PeerConnection } from '../../kv/core/ports/connections.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { BundleSource } from './export.js';
import type { BundleTarget } from './import.js';

/** Exports and imports bundles at a remote replica. */
export class RemoteBundleReplica implements BundleSource, BundleTarget {
  readonly #connection: BundleConnection<KvOperation>;
  readonly #timeoutMs: number;

  /** `timeoutMs` limits each call. */
  constructor(connection: BundleConnection<KvOperation>, timeoutMs: number) {
    this.#connection = connection;
    this.#timeoutMs = timeoutMs;
  }

  exportBatch(request: ExportRequest, done: Done<ExportReply<KvOperation>>): void {
    this.#connection.exportBatch(request, this.#timeoutMs, done);
  }

  pullThrough(offer: BundleOffer, peer: PeerConnection<KvOperation>, done: Done<void>): void {
    reversePull(this.#connection, offer, peer, this.#timeoutMs, done);
  }
}
