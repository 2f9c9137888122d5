import type { ClientId } from '../../base/ids.js';
import type { BatchPart, BatchRequest, ReadRequest, WriteRequest } from './messages/messages.js';
import { VersionVector } from './version-vector.js';
import type { AcceptStamp } from './write.js';

export type Guarantee = 'read-your-writes' | 'monotonic-reads' | 'writes-follow-reads' | 'monotonic-writes';

export const GUARANTEES: readonly Guarantee[] = [
  'read-your-writes',
  'monotonic-reads',
  'writes-follow-reads',
  'monotonic-writes',
];

export const DEFAULT_GUARANTEES: readonly Guarantee[] = ['read-your-writes', 'monotonic-reads'];

/**
 * How many keys have needs of their own. Beyond that, the needs of the keys that were touched longest ago are merged.
 */
const KEYS_MAX = 1_024;

/** All that a session carries from one request to the next, beside its client id and time. */
export interface SessionState {
  readonly guarantees: readonly Guarantee[];
  /** The highest accept time that the session has read or written. */
  readonly highest: number;
  readonly writeNeeds: VersionVector;
  /** The needs of every key that `keyNeeds` does not name. */
  readonly otherNeeds: VersionVector;
  /** In the order of their last use. */
  readonly keyNeeds: readonly (readonly [key: string, needs: VersionVector])[];
}

/**
 * Knows what a client has seen and written, and so what a replica must hold to serve it (Terry et al., PDIS 1994). It
 * keeps the needs of the read guarantees for each key, and those of the write guarantees for the whole session. A
 * session that asks for all four is causal, also across keys: its reads need all that it has read and written, too.
 *
 * A write is stamped after everything that the session has read and written, whatever its guarantees, so that its own
 * order holds in every log.
 */
export class Session<Op> {
  readonly client: ClientId;
  readonly #guarantees: ReadonlySet<Guarantee>;
  /** By key, in the order of their last use. No vector in it is changed: a request under way may hold it. */
  readonly #needs = new Map<string, VersionVector>();
  /** The needs of every other key. They are more than a key must have, since they are those of all merged keys. */
  #otherNeeds = new VersionVector();
  /** The needs of writes: the session's reads (writes-follow-reads) and writes (monotonic-writes), as asked for. */
  readonly #writeNeeds = new VersionVector();
  #clientTime = 0;
  #highest = 0;
  /** The highest accept time at which something had expired, as far as the session was told. */
  #expired = 0;

  constructor(client: ClientId, guarantees: readonly Guarantee[] = DEFAULT_GUARANTEES) {
    this.client = client;
    this.#guarantees = new Set(guarantees);
  }

  /**
   * Goes on with what another session had seen and written. `client` must be a new id, since the other session may
   * still use its own, with its client times.
   */
  static resume<Op>(client: ClientId, state: SessionState): Session<Op> {
    const session = new Session<Op>(client, state.guarantees);
    session.#highest = state.highest;
    // The other session was told of nothing that expired later.
    session.#expired = state.highest;
    session.#writeNeeds.merge(state.writeNeeds);
    session.#otherNeeds = state.otherNeeds.clone();
    for (const [key, needs] of state.keyNeeds) session.#needs.set(key, needs.clone());
    return session;
  }

  get state(): SessionState {
    return {
      guarantees: GUARANTEES.filter((guarantee) => this.#guarantees.has(guarantee)),
      highest: this.#highest,
      writeNeeds: this.#writeNeeds.clone(),
      otherNeeds: this.#otherNeeds.clone(),
      keyNeeds: [...this.#needs],
    };
  }

  /** Makes the request for a new operation, under a client time of its own. A retry sends the same request again. */
  write(key: string, operation: Op): WriteRequest<Op> {
    this.#clientTime += 1;
    return {
      client: this.client,
      clientTime: this.#clientTime,
      key,
      operation,
      after: this.#highest,
      needs: this.#allNeeds(),
    };
  }

  /** Makes the request for several keys as one write. When it is accepted, call `wrote` for each of them. */
  batch(parts: readonly BatchPart<Op>[]): BatchRequest<Op> {
    this.#clientTime += 1;
    return { client: this.client, clientTime: this.#clientTime, parts, after: this.#highest, needs: this.#allNeeds() };
  }

  read(key: string): ReadRequest {
    return { key, needs: this.#isCausal ? this.#allNeeds() : this.needsOf(key), ...this.reading };
  }

  /**
   * The fields that each read carries beside its needs, so that it returns no value of which the session was told that
   * it had expired.
   */
  get reading(): { readonly asOf?: number } {
    return this.#expired > 0 && this.#guarantees.has('monotonic-reads') ? { asOf: this.#expired } : {};
  }

  /**
   * Notes that a read found nothing, or left something out, since that had expired at this accept time. Later writes
   * stand after it.
   */
  missed({ expired = 0 }: { readonly expired?: number }): void {
    this.#expired = Math.max(this.#expired, expired);
    this.#highest = Math.max(this.#highest, expired);
  }

  /** Notes the accept time that a replica's clock shows. Later writes stand after it, and need nothing more. */
  heard(acceptTime: number): void {
    this.#highest = Math.max(this.#highest, acceptTime);
  }

  /** The needs of all `keys` together; null if there are none. */
  readMany(keys: readonly string[]): VersionVector | null {
    if (this.#isCausal) return this.#allNeeds();
    return together(keys.map((key) => this.needsOf(key)));
  }

  /** The needs of every key for which `isIn` is true, whether it was touched or not; null if there are none. */
  readRange(isIn: (key: string) => boolean): VersionVector | null {
    if (this.#isCausal) return this.#allNeeds();
    const touched = [...this.#needs].map(([key, needs]) => (isIn(key) ? needs : null));
    return together([this.#otherNeeds, ...touched]);
  }

  /** The needs of `key`, null if there are none. It is another object whenever they have changed. */
  needsOf(key: string): VersionVector | null {
    return this.#needs.get(key) ?? (this.#otherNeeds.size === 0 ? null : this.#otherNeeds);
  }

  /**
   * Notes that a write was accepted. A blind one replaces the needs of its key, and one that reads its key adds to
   * them. `before` has the key's needs from when the request was made. If they have changed since, another answer came
   * in between, and a blind write adds to them, too.
   */
  wrote(key: string, stamp: AcceptStamp, blind: boolean, before = this.needsOf(key)): void {
    this.#highest = Math.max(this.#highest, stamp.acceptTime);
    if (this.#guarantees.has('monotonic-writes')) this.#writeNeeds.raise(stamp.origin, stamp.acceptTime);
    if (this.#guarantees.has('read-your-writes')) this.#need(key, stamp, blind && before === this.needsOf(key));
  }

  /** Notes that the write to `key` reads `others`. Reads of `key` then need what those need. */
  restsOn(key: string, others: readonly string[]): void {
    if (!this.#guarantees.has('read-your-writes')) return;
    for (const other of others) {
      for (const [origin, acceptTime] of this.needsOf(other)?.entries() ?? []) {
        this.#need(key, { origin, acceptTime }, false);
      }
    }
  }

  /**
   * Notes that a read returned the value that `stamp` wrote. If several writes have a part in the value, `basis` has
   * the last of each origin, and they add to the needs of the key. `before` is what the key needed when the request was
   * made. A read that returned an error changes nothing, and is not noted.
   */
  found(key: string, stamp: AcceptStamp, before = this.needsOf(key), basis?: VersionVector): void {
    this.#saw(key, stamp, basis === undefined && before === this.needsOf(key));
    if (basis === undefined) return;
    for (const [origin, acceptTime] of basis.entries()) this.#saw(key, { origin, acceptTime }, false);
  }

  #saw(key: string, stamp: AcceptStamp, replaces: boolean): void {
    const { origin, acceptTime } = stamp;
    this.#highest = Math.max(this.#highest, acceptTime);
    if (this.#guarantees.has('writes-follow-reads')) this.#writeNeeds.raise(origin, acceptTime);
    if (this.#guarantees.has('monotonic-reads')) this.#need(key, stamp, replaces);
  }

  get #isCausal(): boolean {
    return this.#guarantees.size === GUARANTEES.length;
  }

  #allNeeds(): VersionVector | null {
    return this.#writeNeeds.size === 0 ? null : this.#writeNeeds.clone();
  }

  #need(key: string, stamp: AcceptStamp, replace: boolean): void {
    // The reads of a causal session need what its writes need.
    if (this.#isCausal) return;
    const needs = replace ? new VersionVector() : (this.needsOf(key)?.clone() ?? new VersionVector());
    needs.raise(stamp.origin, stamp.acceptTime);
    this.#needs.delete(key);
    this.#needs.set(key, needs);
    if (this.#needs.size > KEYS_MAX) this.#putTogether(KEYS_MAX / 2);
  }

  /** Merges the needs of the keys that were touched longest ago, until `left` keys have needs of their own. */
  #putTogether(left: number): void {
    const together = this.#otherNeeds.clone();
    for (const [key, needs] of this.#needs) {
      if (this.#needs.size <= left) break;
      together.merge(needs);
      this.#needs.delete(key);
    }
    this.#otherNeeds = together;
  }
}

function together(all: readonly (VersionVector | null)[]): VersionVector | null {
  const merged = new VersionVector();
  for (const needs of all) if (needs !== null) merged.merge(needs);
  return merged.size === 0 ? null : merged;
}
