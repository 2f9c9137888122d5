import { BaristaError } from '../../base/errors.js';
import { Digest } from '../../base/hash.js';
import { compareKeys } from '../../base/ids.js';
import { assert, type Done, fail, isRefused, type Refused, succeed } from '../../base/outcome.js';
import { type DigestReply, type DigestRequest, RANGES_MAX, type RangeDigest } from '../core/messages/digest.js';
import type { FoundValue } from '../core/messages/read.js';
import { VersionVector } from '../core/model/version-vector.js';
import type { KeyEntry } from '../core/ports/storage.js';
import type { Replica } from '../core/replica/replica.js';
import type { KvOperation } from '../machine/kv.js';
import type { ReadContext } from './context.js';

/** The maximum number of keys examined for one reply. */
const KEYS_MAX = 65_536;
/** The number of keys, and of bytes, after which a step yields to other work. */
const STEP_KEYS = 1_024;
const STEP_BYTES = 1024 * 1024;

type Found = FoundValue<Uint8Array> | null;

interface DigestHandlerParts extends ReadContext {
  readonly core: () => Replica<KvOperation, Uint8Array>;
}

/** Computes digests of ranges of keys, in steps, between which the replica serves others. */
export class DigestHandler {
  readonly #parts: DigestHandlerParts;
  #isClosed = false;

  constructor(parts: DigestHandlerParts) {
    this.#parts = parts;
  }

  digest(request: DigestRequest, done: Done<DigestReply>): void {
    const { core, clock, gate, timers, outage } = this.#parts;
    const refusal = outage() ?? gate.overload();
    if (refusal !== null) return done(fail(refusal));
    const seen = core().reader.claims();
    const asOf = Math.max(request.asOf, core().timeOfDay(clock.now()));
    const ranges = new Ranges(request);
    const step = (): void => {
      if (this.#isClosed) return done(fail(new BaristaError('ERR_CLOSED', 'the replica is shutting down')));
      const gone = outage();
      if (gone !== null) return done(fail(gone));
      if (core().status.isCatchingUp) {
        const message = `${core().origin} is catching up, and cannot be compared until it is done`;
        return done(fail(new BaristaError('ERR_BEHIND', message)));
      }
      const refused = ranges.step(core(), asOf);
      if (refused !== null) return done(fail(BaristaError.of(refused.code, refused.message)));
      if (ranges.isOver) gate.answer(done, succeed({ ranges: ranges.digests, seen, asOf }), 'own writes');
      else timers.soon(step);
    };
    step();
  }

  close(): void {
    this.#isClosed = true;
  }
}

/** Divides keys into ranges, and computes the digest of each. */
class Ranges {
  readonly digests: RangeDigest[] = [];
  isOver = false;
  readonly #request: DigestRequest;
  /** The last key examined. */
  #last: string | null;
  #examined = 0;
  #range = new OpenRange();

  constructor(request: DigestRequest) {
    this.#request = request;
    this.#last = request.after;
  }

  /** Examines the next keys. Returns a refusal if a value cannot be computed. */
  step(core: Replica<KvOperation, Uint8Array>, asOf: number): Refused | null {
    const { upTo } = this.#request;
    let keys = 0;
    let bytes = 0;
    let isPaused = false;
    let refused: Refused | null = null;
    core.reader.walk(this.#last, asOf, (key, found, entry) => {
      if (upTo !== null && compareKeys(key, upTo) > 0) return false;
      this.#endBefore(key);
      isPaused = keys >= STEP_KEYS || bytes >= STEP_BYTES || this.#isFull;
      if (isPaused) return false;
      if (found !== null && isRefused(found)) {
        refused = found;
        return false;
      }
      keys += 1;
      bytes += found?.value.length ?? 0;
      this.#take(key, found, entry);
      return true;
    });
    this.#examined += keys;
    if (!isPaused) this.#endAll();
    else if (this.#isFull && this.#range.stored > 0) this.#end(this.#last);
    this.isOver = !isPaused || this.#isFull;
    return refused;
  }

  get #isFull(): boolean {
    return this.digests.length >= RANGES_MAX || this.#examined >= KEYS_MAX;
  }

  #take(key: string, found: Found, entry: KeyEntry<KvOperation>): void {
    const { ends, keysMax, details } = this.#request;
    this.#last = key;
    this.#range.take(key, found);
    if (ends.length > 0 || this.#range.stored < keysMax) return;
    this.#end(key, !details || keysMax > 1 ? null : { stamp: found?.stamp ?? null, writes: writesOf(entry) });
  }

  /** Ends the ranges that were asked for and do not reach to `key`. */
  #endBefore(key: string): void {
    const { ends } = this.#request;
    for (let end = ends[this.digests.length]; end !== undefined && compareKeys(end, key) < 0;) {
      this.#end(end);
      end = ends[this.digests.length];
    }
  }

  #endAll(): void {
    const { ends, upTo } = this.#request;
    for (const end of ends.slice(this.digests.length)) this.#end(end);
    if (this.digests.length === 0 || this.digests.at(-1)?.end !== upTo) this.#end(upTo);
  }

  #end(end: string | null, only: RangeDigest['only'] | null = null): void {
    const { keys, digest } = this.#range;
    this.digests.push({ end, keys, digest: digest.value(), ...(only === null ? {} : { only }) });
    this.#range = new OpenRange();
  }
}

class OpenRange {
  readonly digest = new Digest();
  /** The number of keys with a value, and of those at which something is stored. */
  keys = 0;
  stored = 0;

  take(key: string, found: Found): void {
    this.stored += 1;
    if (found === null) return;
    this.keys += 1;
    this.digest.text(key);
    this.digest.bytes(found.value);
    this.digest.number(found.expires ?? 0);
  }
}

/** For each origin, the last write that is stored at the key. */
function writesOf({ base, history }: KeyEntry<KvOperation>): VersionVector {
  const writes = new VersionVector();
  if (base !== null) writes.raise(base.origin, base.acceptTime);
  for (const { origin, acceptTime } of history) writes.raise(origin, acceptTime);
  assert(writes.size > 0, 'a stored key has writes');
  return writes;
}
