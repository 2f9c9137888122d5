import { Digest } from '../../../base/hash.js';
import { compareKeys, type ReplicaId } from '../../../base/ids.js';
import { isExpired } from '../log/key-history.js';
import type { WriteLog } from '../log/write-log.js';
import type { CompareRequest, Comparison } from '../messages/messages.js';
import type { VersionVector } from '../version-vector.js';
import { buildPage, joinPage } from './snapshot-transfer.js';

/** The approximate size of a range's values, and the limit for the log writes in a repair. */
const RANGE_BYTES_MAX = 2 * 1024 * 1024;
/** The rate limit for digests, across all peers. */
const KEYS_PER_MS = 32;
const BURST_MS = 250;

interface Range {
  /** The last key of the range; null if no key follows. */
  readonly upTo: string | null;
  readonly keys: number;
  /** Null if the range cannot be compared at present. */
  readonly digest: number | null;
}

/**
 * Background repair: compares one range of keys with each pull that asks for it. A differing range is bisected down to
 * one key, whose base and writes are merged with the peer's. So a repair never deletes what a peer merely lacks.
 */
export class Comparisons<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  readonly #next = new Map<ReplicaId, CompareRequest>();
  /** The wall clock time at which the rate limit has recovered. */
  #freeAt = 0;
  /** The number of ranges that were found equal, and of keys that were repaired, since the start. */
  readonly counts = { equal: 0, repaired: 0 };

  constructor(log: WriteLog<Op, Value>) {
    this.#log = log;
  }

  /** True while a difference from the peer is being located. */
  isLocating(peer: ReplicaId): boolean {
    return this.request(peer).keysMax < this.#log.limits.compareKeys;
  }

  request(peer: ReplicaId): CompareRequest {
    return this.#next.get(peer) ?? { after: null, keysMax: this.#log.limits.compareKeys };
  }

  answer({ after, keysMax }: CompareRequest, asOf: number, now: number): Comparison<Op> | undefined {
    const log = this.#log;
    const { compareKeys: most } = log.limits;
    // The wall clock may have been set back.
    this.#freeAt = Math.min(Math.max(this.#freeAt, now), now + 2 * BURST_MS);
    if (this.#freeAt > now + BURST_MS || log.hasBeyond(log.seen)) return undefined;
    const { upTo, keys, digest } = this.#digest(after, null, Math.min(keysMax, most), asOf, log.seen);
    this.#freeAt += keys / KEYS_PER_MS;
    if (keysMax > 1) return { upTo, digest, asOf };
    const limits = { writesMax: most, bytesMax: RANGE_BYTES_MAX };
    const page = buildPage(log, { after, upTo, ...limits, hasArchive: true, hasCompacted: () => false });
    const [key] = log.archive.keys(after ?? undefined);
    const writes = key === undefined ? [] : log.storage.history(key);
    const fits = writes.reduce((bytes, write) => bytes + log.bytesOf(write), 0) <= RANGE_BYTES_MAX;
    return { upTo, digest, asOf, page, writes: fits ? [...writes] : [] };
  }

  /** Processes the reply of a peer whose vector `theirs` this replica dominates. True if a key was repaired. */
  take(peer: ReplicaId, asked: CompareRequest, answer: Comparison<Op>, theirs: VersionVector): boolean {
    const log = this.#log;
    const { compareKeys: most } = log.limits;
    const { upTo, digest, asOf, page, writes = [] } = answer;
    const own = log.hasBeyond(log.seen) ? null : this.#digest(asked.after, upTo, 2 * most, asOf, theirs).digest;
    const differs = own !== null && digest !== null && own !== digest;
    if (differs && page === undefined) {
      this.#next.set(peer, { after: asked.after, keysMax: Math.ceil(asked.keysMax / 2) });
      return false;
    }
    const after = differs && page !== undefined ? page.upTo : upTo;
    this.#next.set(peer, { after, keysMax: after === null ? most : Math.min(2 * asked.keysMax, most) });
    if (own !== null && own === digest) this.counts.equal += 1;
    if (!differs || page === undefined) return false;
    const before = log.storage.size;
    const changed = joinPage(log, page, theirs);
    log.insertAllReceived(writes, { isRepair: true });
    const repaired = Math.max(changed, Number(log.storage.size > before));
    this.counts.repaired += repaired;
    return repaired > 0;
  }

  /** The digest of the values after `after`; null if one of them depends on a write that `held` does not cover. */
  #digest(after: string | null, end: string | null, keysMax: number, asOf: number, held: VersionVector): Range {
    const log = this.#log;
    const { machine } = log.rules;
    const digest = new Digest();
    let [keys, bytes, isKnown, isCut, last] = [0, 0, true, false, after];
    log.archive.walk(after, false, (key, entry) => {
      if (end !== null && compareKeys(key, end) > 0) return false;
      isCut = keys >= keysMax || bytes >= (held === log.seen ? 1 : 4) * RANGE_BYTES_MAX;
      if (isCut) return false;
      [keys, last] = [keys + 1, key];
      const folded = log.readEntry(key, entry, log.seen);
      isKnown &&= folded?.kind !== 'unknown' && entry.history.every((it) => held.includes(it));
      if (folded?.kind !== 'value' || isExpired(folded, asOf)) return true;
      bytes += machine.sizeOfValue(folded.value);
      digest.text(key);
      digest.number(machine.digest(folded.value));
      digest.number(folded.expires ?? 0);
      digest.number(folded.last.acceptTime);
      return true;
    });
    return { upTo: isCut ? last : null, keys, digest: isKnown ? digest.value() : null };
  }
}
