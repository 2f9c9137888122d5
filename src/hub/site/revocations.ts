import { bytesOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { type Origin, replicaIdOf } from '../../base/ids.js';
import type { Revocations } from '../engine.js';
import { digestOfRevocations, type HubCalls } from '../protocol.js';
import { fittingRecords } from '../worker/revocations.js';
import type { HubView } from './hub-view.js';
import type { LocalStore } from './local-store.js';

/** The revocations that a replica with certificates has received. */
export interface SitePermissions {
  isRevoked(replica: string): boolean;
  /** The signed records about restricted or revoked replicas and keys, newest first. `textOf` reads a key of the store. */
  records(textOf: (key: string) => string | null): readonly string[];
  /** The one of these records that has lifted the revocation of a replica; null if there is none. */
  liftAmong(records: readonly string[], replica: string): string | null;
  /** The key for a record that a trusted CA has signed, and that the replica lacks; otherwise null. */
  newKeyOf(record: string): string | null;
}

/**
 * Keeps the revocations of a site and of its hub alike, and says which of the hub's writes the site may take. The hub
 * refuses a revoked replica once it knows, but may have taken its writes in the meantime.
 */
export class SiteRevocations {
  readonly #store: LocalStore;
  readonly #permissions: SitePermissions | undefined;
  #barred: ReadonlyMap<string, Revocations['barred'][number]>;
  /** The subject of the last exchange. Another is due when that changes. */
  #exchanged = '';

  constructor(store: LocalStore, permissions?: SitePermissions, known?: Revocations | null) {
    this.#store = store;
    this.#permissions = permissions;
    this.#barred = new Map(known?.barred.map((entry) => [entry[0], entry]));
  }

  /** The accept time up to which the site may take an origin's writes from the hub; infinite unless it is revoked. */
  limitOf(origin: Origin): number {
    return this.#isBarred(origin)
      ? Math.max(this.#barred.get(origin)?.[1] ?? 0, this.#heldOf(origin))
      : Number.POSITIVE_INFINITY;
  }

  /** The accept time up to which the operator has rejected an origin's writes beyond its limit. */
  rejectedOf(origin: Origin): number {
    return this.#barred.get(origin)?.[2] ?? 0;
  }

  /**
   * Calls the hub if either side has news. `digest` is from its reply to `state`, and the view must be aligned. True if
   * the limits have changed, so that the view is outdated.
   */
  async exchange(link: HubCalls, digest: string | undefined, { cursor }: HubView): Promise<boolean> {
    const records = this.#records();
    if (digest === undefined || (digest === '' && records.length === 0)) return false;
    const known = cursor.reached
      .join(this.#store.core.seen())
      .sorted()
      .map(([origin]) => origin);
    if (this.#exchanged === this.#subjectOf(digest, records, known)) return false;

    const held = known.map((origin) => [origin, this.#heldOf(origin)] as const);
    const { head } = await link.call({ call: 'revocations', records, held });
    const hasChanged = JSON.stringify([...this.#barred.values()]) !== JSON.stringify(head.barred);
    this.#barred = new Map(head.barred.map((entry) => [entry[0], entry]));
    if (this.#adopt(head.records))
      this.#exchanged = this.#subjectOf(digestOfRevocations(head), records, known, new Map(held));
    return hasChanged;
  }

  #records(): readonly string[] {
    return fittingRecords(this.#permissions?.records((key) => this.#store.text(key)) ?? []);
  }

  /** A replica that was restored from a backup gets back the revocations since. False if it cannot write now. */
  #adopt(records: readonly string[]): boolean {
    const store = this.#store;
    if (!store.core.reader.claimed.isReadable || store.core.incarnation.hasLeft) return false;
    for (const record of records) {
      const key = this.#permissions?.newKeyOf(record) ?? null;
      if (key !== null) store.write([{ key, operation: { kind: 'put', value: bytesOf(record) } }]);
    }
    return true;
  }

  #subjectOf(
    digest: string,
    records: readonly string[],
    origins: readonly Origin[],
    held?: ReadonlyMap<Origin, number>,
  ): string {
    const barred = origins.filter((origin) => this.#barred.has(origin) || this.#isBarred(origin));
    return JSON.stringify([
      digest,
      records,
      barred.map((origin) => [origin, held?.get(origin) ?? this.#heldOf(origin)]),
    ]);
  }

  #isBarred(origin: Origin): boolean {
    if (origin === this.#store.core.origin) return false;
    return this.#barred.has(origin) || this.#permissions?.isRevoked(replicaIdOf(origin)) === true;
  }

  /** Covers the writes that the replica has received from peers, or recovered from the hub. */
  #heldOf(origin: Origin): number {
    return this.#store.core.exchange.timelines.timelineOf(origin).reach;
  }
}

/** Reports the writes of revoked replicas that wait for the operator; null if there are none. */
export function unacceptedWrites({ undecided }: HubView): BaristaError | null {
  if (undecided.length === 0) return null;
  const ids = [...new Set(undecided.map(replicaIdOf))].join(', ');
  const message = `the hub has writes of revoked replica ${ids} that may have arrived after the revocation`;
  const advice =
    "The site ignores them, and the hub keeps them. `barista hub review` with the site's name lists them, and can accept " +
    'them. If the site has a token, replace it with `barista hub add --new-token`.';
  return new BaristaError('ERR_HUB', message, { advice });
}
