import { BaristaError } from '../../base/errors.js';
import { compareKeys, type Origin } from '../../base/ids.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import { firstWhole } from '../../kv/core/anti-entropy/batch.js';
import type { PullBatch, PullRequest, SnapshotPage, UpdateNotice } from '../../kv/core/messages/messages.js';
import type { PeerConnection } from '../../kv/core/ports.js';
import { VersionVector } from '../../kv/core/version-vector.js';
import type { Write } from '../../kv/core/write.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { type Bundle, type Part, readPart } from './bundle.js';
import type { Place } from './format.js';

type Batch = PullBatch<KvOperation>;

/** Progress through the bundle: everything before `place` was read. */
interface Progress {
  readonly place: Place;
  /** The last accept time of each origin among the writes that were read. */
  readonly passed: VersionVector;
  /** The last snapshot key that was read; null if none was. */
  readonly passedKey: string | null;
}

/** A pull request, with what the requester has already received. */
interface Question {
  readonly request: PullRequest;
  readonly resumed: boolean;
  readonly base: VersionVector;
  /** True if the requester still needs the bundle's snapshot. `after` is the last snapshot key that it has. */
  readonly wantsStore: boolean;
  readonly after: string | null;
}

/**
 * Serves pulls from a bundle as the exporting replica would have: the requester states its position and receives the
 * next batch. The rules of any pull therefore hold: an import may be interrupted, resumed (also from another peer) and
 * repeated.
 *
 * Every reply carries the vector, the compaction status and the report from the time the last part was exported. This
 * is sound: a write that was pruned before its part was exported was replaced by a write in a later part, or by one
 * that `since` covers.
 */
export class BundlePeer implements PeerConnection<KvOperation> {
  readonly #bundle: Bundle;
  #progress: Progress;
  /** Caches the part at `#progress`. */
  #read: { readonly at: number; readonly part: Part | null; readonly next: Place } | null = null;

  constructor(bundle: Bundle) {
    this.#bundle = bundle;
    this.#progress = this.#beginning;
  }

  /** Allows one pull at a time. */
  pull(request: PullRequest, _timeoutMs: number, done: Done<Batch>): void {
    const { head, end, store } = this.#bundle;
    const refusal = this.#refusalOf(request.from);
    if (refusal !== null) return done(fail(refusal));
    const { resume } = request;
    const resumed = resume !== null && end.seen.dominates(resume.target);
    const base = resume !== null && resumed ? resume.received : request.seen;
    if (!base.dominates(head.since)) {
      return done(
        fail(new BaristaError('ERR_BUNDLE_GAP', `${request.from} is missing the writes that the bundle builds on`)),
      );
    }
    const wantsStore = store !== null && !base.dominates(store.vector);
    const after = wantsStore && request.store?.time === store.time ? request.store.after : null;
    const question = { request, resumed, base, wantsStore, after };
    if (base.dominates(end.seen)) return done(succeed(this.#batch(question, [], null, false)));
    if (!this.#isPast(question)) this.#progress = this.#beginning;
    this.#answer(question, done);
  }

  news(_news: UpdateNotice, _timeoutMs: number, done: Done<void>): void {
    done(succeed(undefined));
  }

  close(): void {}

  /**
   * Rejects a replica that the exporter would have rejected. This is how a replica that syncs only through bundles
   * learns that it needs a new incarnation.
   */
  #refusalOf(requester: Origin): BaristaError | null {
    const { head, end } = this.#bundle;
    if (end.report.retired.includes(requester)) {
      return new BaristaError(
        'ERR_RETIRED',
        `${requester} is retired according to ${head.from}, which exported the bundle`,
      );
    }
    return null;
  }

  get #beginning(): Progress {
    return { place: this.#bundle.firstPart, passed: new VersionVector(), passedKey: null };
  }

  /** True if the requester has received everything that was read so far. */
  #isPast({ base, wantsStore, after }: Question): boolean {
    const { passed, passedKey } = this.#progress;
    if (!base.dominates(passed)) return false;
    if (!wantsStore || passedKey === null) return true;
    return after !== null && compareKeys(passedKey, after) <= 0;
  }

  #answer(question: Question, done: Done<Batch>): void {
    this.#readPart((outcome) => {
      if (!outcome.ok) return done(outcome);
      const { part, next } = outcome.value;
      // No writes follow the sections of a backup.
      if (part === null || part.chunk !== undefined) return done(succeed(this.#batch(question, [], null, false)));
      const batch = part.store === null ? this.#writesOf(question, part) : this.#pageOf(question, part.store);
      if (batch !== null) return done(succeed(batch));
      this.#pass(part, next);
      this.#answer(question, done);
    });
  }

  /** Returns a batch of the part's writes that the requester is missing; null if there are none. */
  #writesOf(question: Question, { writes }: Part): Batch | null {
    const { base, request } = question;
    const asked = writes.filter(({ origin, acceptTime }) => !base.covers(origin, acceptTime));
    return asked.length === 0 ? null : this.#batch(question, firstWhole(asked, request.writesMax), null, true);
  }

  #pageOf(question: Question, page: SnapshotPage<KvOperation>): Batch | null {
    const { wantsStore, after } = question;
    if (!wantsStore || (after !== null && page.upTo !== null && compareKeys(page.upTo, after) <= 0)) return null;
    if (after === null || page.after === after) return this.#batch(question, [], page, true);
    const entries = page.entries.filter(({ key }) => compareKeys(key, after) > 0);
    return this.#batch(question, [], { ...page, after, entries }, true);
  }

  #batch(
    { request, resumed }: Question,
    writes: readonly Write<KvOperation>[],
    store: SnapshotPage<KvOperation> | null,
    more: boolean,
  ): Batch {
    const { head, end } = this.#bundle;
    // `shared` holds the fields that a batch takes from the end block unchanged.
    const { entries, replaced, ...shared } = end;
    const given = store?.entries.length ?? writes.length;
    const left = more && request.resume === null ? Math.max(entries - given, 0) : null;
    const report = request.report ? end.report : null;
    const batch = { ...shared, from: head.from, resumed, writes, seen: end.seen.clone(), more, store, left, report };
    return replaced === undefined ? batch : { ...batch, replaced: replaced.clone() };
  }

  #pass({ writes, store }: Part, place: Place): void {
    const { passed, passedKey } = this.#progress;
    for (const { origin, acceptTime } of writes) passed.raise(origin, acceptTime);
    if (store !== null && store.upTo === null) passed.merge(store.vector);
    this.#progress = { place, passed, passedKey: store?.upTo ?? passedKey };
  }

  /** Reads the part at `#progress`. A part that is sent in several batches, or requested again, is read only once. */
  #readPart(done: Done<{ readonly part: Part | null; readonly next: Place }>): void {
    const { place } = this.#progress;
    if (this.#read?.at === place.at) return done(succeed(this.#read));
    readPart(this.#bundle.bytes, place, this.#bundle.head.terms.protocol, (outcome) => {
      if (outcome.ok) this.#read = { at: place.at, ...outcome.value };
      done(outcome);
    });
  }
}
